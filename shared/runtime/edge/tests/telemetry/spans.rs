//! The spans that a collector receives.

use contracts::{
    canonical::Digest,
    event::{Event, Service},
    ids::EventId,
    record::{Cause, Head, seal},
    subject::AggregateId,
    time::Timestamp,
};
use opentelemetry::Value;
use telemetry::trace::{
    SpanId,
    event_span::{self, Parent},
    span::{self, ParentSpan, Span},
};
use uuid::Uuid;

use crate::exporting::TRACE;

fn ids(first: u8) -> SpanId {
    SpanId::from_bytes(std::array::from_fn(|index| {
        first + u8::try_from(index).unwrap()
    }))
}

#[test]
fn a_span_id_is_derived_from_its_event() {
    let id = EventId::of(Uuid::from_u128(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff));
    assert_eq!(span::event_span_id(id).to_string(), "0011223344556677");
    assert_ne!(span::call_span_id(id), span::event_span_id(id));
    assert_eq!(span::call_span_id(id), span::call_span_id(id));
}

#[test]
fn a_trace_context_round_trips() {
    let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let context = span::context(text, None).unwrap();
    assert_eq!(span::traceparent(&context), text);
    let unwanted = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-02";
    assert!(!span::context(unwanted, None).unwrap().is_sampled());
    assert_eq!(span::context("00-short-00f067aa0ba902b7-01", None), None);
}

const ID: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192";

fn failed() -> Event {
    let payload = serde_json::json!({
        "executionId": ID,
        "runId": format!("{ID}:1"),
        "stepId": "refund",
        "failedAt": "2026-01-02T03:04:05.678Z",
        "attempt": 2,
        "errorCode": "TIMED_OUT",
        "errorMessage": "Ada's card was refused",
        "retryable": true,
        "outcome": "unknown",
        "rules": 1,
    });
    Event::from_json(contracts::event::EventName::StepFailed, payload).unwrap()
}

fn at(ms: i64) -> Timestamp {
    Timestamp::from_millis(1_700_000_000_000 + ms)
}

/// Returns the span of a failed step that finished 900 ms after the previous event.
fn failed_span(traceparent: Option<&str>, wake: Option<EventId>, parent: Parent) -> Option<Span> {
    let aggregate = AggregateId::execution("demo".parse().unwrap(), ID.parse().unwrap());
    let head = Head {
        version: 6,
        hash: Digest::of(b"before"),
        time: at(100),
    };
    let cause = Cause {
        id: wake,
        traceparent: traceparent.map(str::to_owned),
        tracestate: Some("shop=1".to_owned()),
    };
    let sealed = seal(
        &aggregate,
        Some(&head),
        failed(),
        Service::Executor,
        &cause,
        at(1000),
    );
    let (_, recorded) = sealed.unwrap();
    let span = event_span::span(&recorded, Some(&head), &cause, parent)?;
    assert_eq!(span.context.span_id(), span::event_span_id(recorded.id()));
    let stored = recorded.attributes.traceparent.unwrap();
    assert_eq!(stored, span::traceparent(&span.context));
    assert_eq!(span.context.trace_state().header(), "shop=1");
    Some(span)
}

#[test]
fn a_span_starts_at_the_previous_event_and_is_a_child_of_its_cause() {
    let wake = EventId::of(Uuid::from_u128(7 << 64));
    let span = failed_span(Some(TRACE), Some(wake), Parent::Cause).unwrap();
    assert_eq!((span.started, span.ended), (at(100), at(1000)));
    assert_eq!(
        span.parent,
        Some(ParentSpan::remote(span::event_span_id(wake)))
    );
    assert_eq!(span.name, "execution.step.failed");
    assert_eq!(span.error.as_deref(), Some("TIMED_OUT"));
    let attribute = |key: &str| {
        let mut found = span.attributes.iter().filter(|it| it.key.as_str() == key);
        found.next().map(|it| it.value.clone())
    };
    assert_eq!(attribute(event_span::STEP), Some("refund".into()));
    assert_eq!(attribute(event_span::EXECUTION), Some(ID.into()));
    assert_eq!(attribute(event_span::ATTEMPT), Some(Value::I64(2)));
    // The worker's message may quote its inputs, which must not reach a collector.
    assert!(!format!("{span:?}").contains("Ada"));
}

#[test]
fn a_span_without_a_causing_event_is_a_child_of_the_first_span() {
    let first = ParentSpan::remote(span::context(TRACE, None).unwrap().span_id());
    let timer = EventId::of(Uuid::from_u128(9 << 64));
    let span = failed_span(Some(TRACE), Some(timer), Parent::Trace).unwrap();
    assert_eq!(span.parent, Some(first));
    let span = failed_span(Some(TRACE), None, Parent::Cause).unwrap();
    assert_eq!(span.parent, Some(first));
    let span = failed_span(Some(TRACE), None, Parent::Root).unwrap();
    assert_eq!(span.parent, None);
}

#[test]
fn the_result_of_a_call_is_a_child_of_the_call() {
    let parent = Parent::Span {
        id: ids(5),
        ended: at(990),
    };
    let span = failed_span(Some(TRACE), None, parent).unwrap();
    assert_eq!(span.parent, Some(ParentSpan::local(ids(5))));
    assert_eq!((span.started, span.ended), (at(990), at(1000)));
}

#[test]
fn no_span_is_emitted_without_a_sampled_trace() {
    assert_eq!(failed_span(None, None, Parent::Cause), None);
    let unwanted = TRACE.replace("-01", "-00");
    assert_eq!(failed_span(Some(&unwanted), None, Parent::Cause), None);
}
