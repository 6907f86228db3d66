//! Logging to standard error: one line for each decision at `debug`, and everything that an
//! operator has to know at `info` and above.
//!
//! Lines about an execution have its id as `execution` and the id of its trace as `trace`. This is
//! so in every service, so an execution can be found in all logs at once. In JSON both are members
//! of the line itself. The ids are present at every log level, because warnings need them most.
//!
//! * [`json`]: one object per line

mod json;

use std::{
    io::{IsTerminal, stderr},
    sync::Arc,
};

use contracts::{
    event::Service,
    ids::Incarnation,
    subject::{AggregateId, AggregateKind},
};
use journal::chain;
use journal::delivery::Message;
use opentelemetry::KeyValue;
use opentelemetry_sdk::{Resource, resource::TelemetryResourceDetector};
use tracing::{Span, error_span, field::Empty};
use tracing_subscriber::{EnvFilter, fmt, fmt::format::JsonFields};

use crate::{
    metrics::Metrics,
    trace::{
        export::{self, Tracer},
        settings::{Collector, Traces},
        trace_id,
    },
};

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    Json,
}

/// Starts logging. An unreadable filter is replaced by `info`, with a warning.
pub fn start(filter: &str, format: LogFormat) {
    let parsed = EnvFilter::try_new(filter);
    let unreadable = parsed.is_err();
    let filter = parsed.unwrap_or_else(|_| EnvFilter::new("info"));
    let builder = fmt()
        .with_env_filter(filter)
        .with_writer(stderr)
        // Internal errors would be written to standard error as well. If that is a file on a full
        // disk, the write panics.
        .log_internal_errors(false)
        .with_ansi(stderr().is_terminal());
    // A second start in the same process has no effect.
    let _ = match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder
            .fmt_fields(JsonFields::new())
            .event_format(json::Lines)
            .try_init(),
    };
    if unreadable {
        tracing::warn!("the log filter cannot be read; using `info`");
    }
}

/// The logging span for handling a message. Lines within it name the message's aggregate.
pub fn woken(message: &Message) -> Span {
    match message {
        Message::Event { recorded, .. } => {
            let traceparent = recorded.attributes.traceparent.as_deref();
            about(&recorded.subject.aggregate, traceparent)
        }
        Message::Timer(timer) => about(&timer.aggregate, None),
        Message::Letter { .. } | Message::Unreadable { .. } => Span::none(),
    }
}

/// A logging span whose lines name an aggregate, and its trace if there is one.
pub fn about(aggregate: &AggregateId, traceparent: Option<&str>) -> Span {
    let trace = traceparent.and_then(trace_id);
    match aggregate.kind() {
        // An incident about an execution has the execution's id.
        AggregateKind::Execution | AggregateKind::Incident => {
            error_span!("on", execution = aggregate.id(), trace)
        }
        AggregateKind::Budget
        | AggregateKind::Skill
        | AggregateKind::Policy
        | AggregateKind::Hold
        | AggregateKind::Schedule => error_span!("on", %aggregate, trace),
    }
}

/// A logging span for carrying out an operation.
pub fn asked(operation: &'static str) -> Span {
    error_span!("asked", operation, execution = Empty, trace = Empty)
}

/// Adds an execution to the current logging span, for the lines that follow.
pub fn is_about(execution: &str) {
    Span::current().record("execution", execution);
}

/// Adds a trace to the current logging span, for the lines that follow. It can be set only once per span.
pub fn belongs_to(traceparent: Option<&str>) {
    if let Some(trace) = traceparent.and_then(trace_id) {
        Span::current().record("trace", trace);
    }
}

/// The identity of a process in its logs and spans.
#[derive(Debug, Clone, Copy)]
pub struct Process {
    pub service: Service,
    pub incarnation: Incarnation,
}

/// Starts the exporter of spans, if a collector is configured. Errors are logged, and the service
/// runs without it.
pub fn tracer(process: &Process, traces: &Traces, metrics: &Arc<Metrics>) -> Option<Tracer> {
    for ignored in &traces.ignored {
        tracing::warn!("{ignored}");
    }
    let to = traces.to.as_ref()?;
    match export::start(to, &resource(process, to), metrics) {
        Ok(started) => Some(started),
        Err(error) => {
            tracing::error!("spans go nowhere: {}", chain(&error));
            None
        }
    }
}

/// Describes the process to the collector. Attributes set by the operator replace the default ones.
fn resource(process: &Process, to: &Collector) -> Resource {
    let own = [
        KeyValue::new("service.name", format!("control-plane-{}", process.service)),
        KeyValue::new("service.namespace", "control-plane"),
        KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        KeyValue::new("service.instance.id", process.incarnation.to_string()),
    ];
    let said = to.resource.iter().cloned();
    let name = to.service_name.iter().cloned();
    Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes(own)
        .with_attributes(said.map(|(key, value)| KeyValue::new(key, value)))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
        .build()
}
