//! The trace of an execution: the caller's trace, or one derived from the execution ID.
//!
//! Each event in the log is one span. The span ID is the first 8 bytes of the event ID, and is stored in the
//! event's `traceparent` header even if no spans are exported. A trace in a collector can therefore be compared
//! with the log to detect missing spans.
//!
//! * An event's span starts at the time of the previous event and ends at its own. It shows how long that state
//!   lasted, such as a worker's processing time or the wait for an approver.
//! * Its parent is the event that `ce-causationid` references. Events caused by a timer, a request or another
//!   aggregate are children of the execution's first event. The event that ends a call is a child of that call.
//! * A skill call is a client span under its `step.started`. The worker receives the span ID.
//! * A request is a server span under its caller's span. A request without a caller's trace has a span only if it
//!   creates an execution, and is then the root of that trace.
//!
//! A trace that the caller marks as not sampled is not exported, unless `OTEL_TRACES_SAMPLER` overrides that. Work
//! without a trace has no spans. This applies to incidents, and to skills, policies and reads that were sent
//! without a trace.
//!
//! * [`span`]: spans and their IDs
//! * [`event_span`]: the span of an event
//! * [`settings`]: exporter configuration
//! * [`export`]: exports spans to a collector with the OpenTelemetry SDK
//! * `collector`, `dropped`: collector responses and reporting of dropped spans

mod collector;
mod dropped;
pub mod event_span;
pub mod export;
pub mod settings;
pub mod span;

use contracts::{canonical::Digest, ids::ExecutionId};
use opentelemetry::trace::TraceState;

/// Types from the `opentelemetry` crate that services need to create their own spans.
pub use opentelemetry::{
    KeyValue,
    trace::{SpanContext, SpanId, SpanKind},
};

/// Returns a W3C `traceparent` to store: the caller's if it is well-formed, and otherwise one derived from the
/// execution.
pub fn traceparent(received: Option<&str>, execution: ExecutionId) -> String {
    if let Some(value) = received.filter(|value| is_well_formed(value)) {
        return value.to_owned();
    }
    let hex = Digest::of(execution.to_string().as_bytes()).to_string();
    let (trace, rest) = hex.split_at(32);
    let (span, _) = rest.split_at(16);
    format!("00-{trace}-{span}-01")
}

/// Returns the trace ID of a `traceparent`.
pub fn trace_id(traceparent: &str) -> Option<&str> {
    traceparent.split('-').nth(1)
}

/// Joins several headers into one W3C `tracestate` to store.
///
/// If it exceeds the length that every system must propagate, the last entries are dropped. Returns `None` if it is
/// invalid.
pub fn tracestate<'a>(values: impl IntoIterator<Item = &'a str>) -> Option<String> {
    const BYTES_MAX: usize = 512;
    let values: Vec<&str> = values.into_iter().collect();
    let state: TraceState = values.join(",").parse().ok()?;
    let mut text = state.header();
    while text.len() > BYTES_MAX {
        let (rest, _) = text.rsplit_once(',')?;
        text.truncate(rest.len());
    }
    let is_sendable = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    (is_sendable && !text.is_empty()).then_some(text)
}

/// Returns `true` if the string is a version 00 W3C Trace Context `traceparent`: `00-<32 hex>-<16 hex>-<2 hex>`,
/// with IDs that are not all zero.
pub fn is_well_formed(value: &str) -> bool {
    let parts: Vec<&str> = value.split('-').collect();
    let hex = |text: &str, length: usize| {
        text.len() == length && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
    };
    match parts.as_slice() {
        [version, trace, span, flags] => {
            *version == "00"
                && hex(trace, 32)
                && hex(span, 16)
                && hex(flags, 2)
                && trace.bytes().any(|b| b != b'0')
                && span.bytes().any(|b| b != b'0')
        }
        _ => false,
    }
}
