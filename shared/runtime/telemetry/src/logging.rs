//! Logging to standard error. Each decision is logged at `debug`, and everything that an operator needs to know at
//! `info` or above.
//!
//! In every service, lines about an execution include its ID as `execution` and its trace ID as `trace`, so one
//! search finds an execution in all logs. In JSON, both are top-level fields. The IDs are present at every log
//! level, because warnings need them most.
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
use opentelemetry::KeyValue;
use opentelemetry_sdk::{Resource, resource::TelemetryResourceDetector};
use tracing::{Span, error_span, field::Empty};
use tracing_subscriber::{EnvFilter, fmt, fmt::format::JsonFields};

use crate::{
    metrics::Metrics,
    trace::{
        export::{self, Tracer},
        settings::{Collector, TraceSettings},
        trace_id,
    },
};

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    Json,
}

/// Initializes logging. An invalid filter is replaced with `info`, and a warning is logged.
pub fn start(filter: &str, format: LogFormat) {
    let parsed = EnvFilter::try_new(filter);
    let unreadable = parsed.is_err();
    let filter = parsed.unwrap_or_else(|_| EnvFilter::new("info"));
    let builder = fmt()
        .with_env_filter(filter)
        .with_writer(stderr)
        // Do not report logging failures: the report would also go to standard error, which panics if that is a
        // file on a full disk.
        .log_internal_errors(false)
        .with_ansi(stderr().is_terminal());
    // Initializing a second time in the same process has no effect.
    let _ = match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder
            .fmt_fields(JsonFields::new())
            .event_format(json::JsonFormatter)
            .try_init(),
    };
    if unreadable {
        tracing::warn!("invalid log filter: using `info`");
    }
}

/// Returns a logging span whose lines include an aggregate and its trace, if any.
pub fn aggregate_span(aggregate: &AggregateId, traceparent: Option<&str>) -> Span {
    let trace = traceparent.and_then(trace_id);
    match aggregate.kind() {
        // An incident about an execution shares its ID, so log it under `execution` too.
        AggregateKind::Execution | AggregateKind::Incident => {
            error_span!("on", execution = aggregate.id(), trace)
        }
        AggregateKind::Budget
        | AggregateKind::Task
        | AggregateKind::Skill
        | AggregateKind::Policy
        | AggregateKind::Hold
        | AggregateKind::Schedule
        | AggregateKind::Principal => error_span!("on", %aggregate, trace),
    }
}

/// Returns the logging span for handling an operation.
pub fn operation_span(operation: &'static str) -> Span {
    error_span!("asked", operation, execution = Empty, trace = Empty)
}

/// Adds an execution ID to the current logging span, for all subsequent lines.
pub fn record_execution(execution: &str) {
    Span::current().record("execution", execution);
}

/// Adds a trace ID to the current logging span, for all subsequent lines. It can be set only once per span.
pub fn record_trace(traceparent: Option<&str>) {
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

/// Starts the span exporter if a collector is configured. On error, logs it and lets the service run without
/// tracing.
pub fn tracer(process: &Process, traces: &TraceSettings, metrics: &Arc<Metrics>) -> Option<Tracer> {
    for ignored in &traces.ignored {
        tracing::warn!("{ignored}");
    }
    let collector = traces.collector.as_ref()?;
    match export::start(collector, &resource(process, collector), metrics) {
        Ok(started) => Some(started),
        Err(error) => {
            tracing::error!("span export is disabled: {}", outbound::cause(&error));
            None
        }
    }
}

/// Describes the process to the collector. Attributes set by the operator override the defaults.
fn resource(process: &Process, collector: &Collector) -> Resource {
    let defaults = [
        KeyValue::new("service.name", format!("control-plane-{}", process.service)),
        KeyValue::new("service.namespace", "control-plane"),
        KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        KeyValue::new("service.instance.id", process.incarnation.to_string()),
    ];
    let configured = collector.resource.iter().cloned();
    let name = collector.service_name.iter().cloned();
    Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes(defaults)
        .with_attributes(configured.map(|(key, value)| KeyValue::new(key, value)))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
        .build()
}
