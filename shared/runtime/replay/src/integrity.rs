//! Checks that apply to every event: its headers must match those that the writing service would compute from the
//! previous event. [`crate::blame`] checks the hash chain.

use std::collections::BTreeSet;

use contracts::{
    envelope::{Attributes, BorrowedHeaders, Headers},
    event::Service,
    pointer,
    record::{Cause, Head, RecordedEvent},
};
use journal::stored::Raw;
use serde_json::Value;

use crate::{
    origin::{requested_at, writer},
    report::{Change, DifferenceKind},
};

/// An error in an event's headers.
pub struct HeaderError {
    pub kind: DifferenceKind,
    pub message: &'static str,
    pub changes: Vec<Change>,
}

/// Compares the event's headers with the expected ones. `trace` is the execution's `traceparent`: planner, verifier
/// and executor events must have the same trace ID.
pub fn check_headers(
    head: Option<&Head>,
    recorded: &RecordedEvent,
    raw: &Raw,
    trace: Option<&str>,
) -> Vec<HeaderError> {
    let event = &recorded.event;
    let Some(writer) = writer(recorded) else {
        return vec![HeaderError {
            kind: DifferenceKind::Writer,
            message: "the event does not specify a known service as its writer",
            changes: Vec::new(),
        }];
    };
    let attributes = &recorded.attributes;
    let own_trace = attributes.traceparent.as_deref();
    let is_in_other_trace = writer != Service::Intake
        && trace.is_some_and(|trace| trace_id(Some(trace)) != trace_id(own_trace));
    let cause = Cause {
        id: attributes.causation,
        traceparent: if is_in_other_trace { trace } else { own_trace }.map(str::to_owned),
        tracestate: attributes.tracestate.clone(),
    };
    let time = requested_at(event).unwrap_or(attributes.time);
    let aggregate = &recorded.subject.aggregate;
    let expected = Attributes::sealed(aggregate, head, event, writer, &cause, time);
    let expected = expected.with_payload(event, &raw.payload).to_headers();
    // Decoding has already verified that these are event headers.
    let found = raw.headers.iter();
    let found = found.map(|(name, value)| (name.as_str(), value.as_str()));
    if expected.iter().eq(found.clone()) {
        return Vec::new();
    }
    match BorrowedHeaders::from_wire(found) {
        Ok(found) => compare(&expected, &found),
        Err(_) => vec![HeaderError {
            kind: DifferenceKind::Unreadable,
            message: "the message does not have valid event headers",
            changes: Vec::new(),
        }],
    }
}

/// Returns whether the event's ID matches the one derived from its aggregate, version, cause and time. A mismatch reveals
/// a modified subject.
pub fn has_expected_id(recorded: &RecordedEvent) -> bool {
    let attributes = &recorded.attributes;
    let before = recorded.version().checked_sub(1).filter(|it| *it > 0);
    let head = before.map(|version| Head {
        version,
        hash: recorded.hash,
        time: attributes.time,
    });
    let cause = Cause {
        id: attributes.causation,
        ..Cause::default()
    };
    let event = &recorded.event;
    let writer = writer(recorded).unwrap_or(Service::Intake);
    let aggregate = &recorded.subject.aggregate;
    let sealed = Attributes::sealed(
        aggregate,
        head.as_ref(),
        event,
        writer,
        &cause,
        attributes.time,
    );
    sealed.id == attributes.id
}

fn trace_id(traceparent: Option<&str>) -> Option<&str> {
    traceparent.and_then(telemetry::trace::trace_id)
}

fn compare(expected: &Headers, found: &BorrowedHeaders<'_>) -> Vec<HeaderError> {
    let names: BTreeSet<&str> = expected
        .iter()
        .chain(found.iter())
        .map(|(name, _)| name)
        .collect();
    names
        .into_iter()
        // Skip `ce-prevhash`. The `blame` module checks it, because identifying the modified event requires the
        // neighboring events.
        .filter(|name| *name != "ce-prevhash" && expected.get(name) != found.get(name))
        .map(|name| {
            let owned = |value: Option<&str>| value.map(str::to_owned);
            header_error(name, owned(expected.get(name)), owned(found.get(name)))
        })
        .collect()
}

fn header_error(header: &str, expected: Option<String>, found: Option<String>) -> HeaderError {
    let (what, message) = classify_header(header);
    HeaderError {
        kind: what,
        message,
        changes: vec![Change {
            path: pointer::join("/headers", header),
            expected: expected.map(Value::from),
            found: found.map(Value::from),
        }],
    }
}

fn classify_header(header: &str) -> (DifferenceKind, &'static str) {
    match header {
        "ce-id" => (
            DifferenceKind::Id,
            "the event ID does not match the one derived from its aggregate, version and cause",
        ),
        "ce-time" => (
            DifferenceKind::Time,
            "the event time precedes the previous event or does not match the request time",
        ),
        "ce-source" => (
            DifferenceKind::Writer,
            "only a different service may write this event",
        ),
        "traceparent" => (
            DifferenceKind::Header,
            "the event does not belong to the execution's trace",
        ),
        _ => (
            DifferenceKind::Header,
            "the header differs from the value that the event's writer sets",
        ),
    }
}
