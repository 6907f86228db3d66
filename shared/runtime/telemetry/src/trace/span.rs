//! Spans and the derivation of their IDs. The ID types and all other protocol types come from the `opentelemetry`
//! crate.

use std::{
    borrow::Cow,
    time::{Duration, SystemTime},
};

use contracts::{canonical::Digest, ids::EventId, time::Timestamp};
use opentelemetry::{
    InstrumentationScope, KeyValue,
    trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState},
};
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanLinks};

use super::is_well_formed;

/// A finished span and its parent.
#[derive(Debug, Clone, PartialEq)]
pub struct Span {
    pub context: SpanContext,
    pub parent: Option<ParentSpan>,
    pub name: Cow<'static, str>,
    pub kind: SpanKind,
    pub started: Timestamp,
    pub ended: Timestamp,
    pub attributes: Vec<KeyValue>,
    /// The error description, if the operation failed.
    pub error: Option<String>,
}

/// The parent of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ParentSpan {
    pub id: SpanId,
    /// True if the parent came from a request or a message.
    pub is_remote: bool,
}

impl ParentSpan {
    /// Returns a parent in this process.
    pub fn local(id: SpanId) -> Self {
        Self {
            id,
            is_remote: false,
        }
    }

    pub fn remote(id: SpanId) -> Self {
        Self {
            id,
            is_remote: true,
        }
    }
}

impl Span {
    /// Converts the span to the SDK's type.
    pub(super) fn data(self, scope: InstrumentationScope) -> SpanData {
        SpanData {
            span_context: self.context,
            parent_span_id: self
                .parent
                .map_or(SpanId::INVALID, |parent_span| parent_span.id),
            parent_span_is_remote: self.parent.is_some_and(|parent_span| parent_span.is_remote),
            span_kind: self.kind,
            name: self.name,
            start_time: system_time(self.started),
            end_time: system_time(self.ended),
            attributes: self.attributes,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: self.error.map_or(Status::Unset, Status::error),
            instrumentation_scope: scope,
        }
    }
}

fn system_time(at: Timestamp) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(u64::try_from(at.as_millis()).unwrap_or(0))
}

/// Parses a `traceparent` and its `tracestate`. Returns `None` if the `traceparent` is malformed.
pub fn context(traceparent: &str, tracestate: Option<&str>) -> Option<SpanContext> {
    if !is_well_formed(traceparent) {
        return None;
    }
    let mut parts = traceparent.split('-').skip(1);
    let trace = TraceId::from_hex(parts.next()?).ok()?;
    let span = SpanId::from_hex(parts.next()?).ok()?;
    let flags = u8::from_str_radix(parts.next()?, 16).ok()?;
    let flags = TraceFlags::new(flags) & TraceFlags::SAMPLED;
    let state = tracestate.and_then(|text| text.parse().ok());
    let state = state.unwrap_or(TraceState::NONE);
    Some(SpanContext::new(trace, span, flags, true, state))
}

/// Returns the context for the local span with ID `span`, in the same trace as `context`.
pub fn context_in_trace(context: &SpanContext, span: SpanId) -> SpanContext {
    let trace = context.trace_id();
    let flags = context.trace_flags();
    SpanContext::new(trace, span, flags, false, context.trace_state().clone())
}

/// Formats the `traceparent` of a span.
pub fn traceparent(context: &SpanContext) -> String {
    let trace = context.trace_id();
    let span = context.span_id();
    format!("00-{trace}-{span}-{:02x}", context.trace_flags())
}

/// Returns an event's span ID: the first 8 bytes of the event ID.
pub fn event_span_id(id: EventId) -> SpanId {
    span_id_from_bytes(id.uuid().as_bytes())
}

/// Returns the span ID of the worker call that follows the `step.started` event with ID `started`.
pub fn call_span_id(started: EventId) -> SpanId {
    let digest = Digest::of_parts([b"call".as_slice(), started.uuid().as_bytes()]);
    span_id_from_bytes(digest.bytes())
}

/// Returns a random span ID, for spans that have no event.
pub fn random_span_id(bytes: [u8; 32]) -> SpanId {
    span_id_from_bytes(&bytes)
}

/// Builds a span ID from the first 8 bytes. An all-zero ID is invalid, but too unlikely to occur by chance.
fn span_id_from_bytes(bytes: &[u8]) -> SpanId {
    let mut id = [0; 8];
    for (to, from) in id.iter_mut().zip(bytes) {
        *to = *from;
    }
    SpanId::from_bytes(id)
}
