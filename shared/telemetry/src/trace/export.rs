//! The export of spans to a collector, by the OpenTelemetry SDK: OTLP over HTTP.
//!
//! Spans go into a bounded queue, and adding one never waits. A thread of the SDK sends them, and repeats
//! failed requests as the protocol demands. If the collector is slow, absent or misconfigured, spans are
//! lost and counted, and one log line a minute reports it. The service's own work is not affected.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use opentelemetry::{
    Context, InstrumentationScope,
    trace::{SpanContext, SpanKind, TraceContextExt as _},
};
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::{
    Resource,
    trace::{
        BatchConfigBuilder, BatchSpanProcessor, Sampler, SamplingDecision, ShouldSample as _,
        SpanExporter as _, SpanProcessor as _,
    },
};
use tokio::runtime::Handle;

use super::{
    collector::{Counted, Http, Reported},
    lost::Losses,
    span::Span,
};
use crate::{
    metrics::{Metrics, spans::Lost},
    trace::settings::Collector,
};

/// The time for sending the remaining spans when a service stops.
const FINISH_WITHIN: Duration = Duration::from_secs(1);

/// The entry to the queue of spans. Clones share the same queue.
#[derive(Debug, Clone)]
pub struct Tracer(Arc<Queue>);

#[derive(Debug)]
struct Queue {
    processor: BatchSpanProcessor,
    /// The number of spans in the queue. The SDK drops spans that do not fit, and does not report how many.
    waiting: Arc<AtomicUsize>,
    waiting_max: usize,
    losses: Arc<Losses>,
    scope: InstrumentationScope,
    sampler: Sampler,
}

impl Tracer {
    /// Adds a span to the queue. It never waits: if the queue is full, the span is lost and counted.
    pub fn tell(&self, span: Span) {
        let queue = &self.0;
        if queue.waiting.fetch_add(1, Ordering::Relaxed) >= queue.waiting_max {
            queue.waiting.fetch_sub(1, Ordering::Relaxed);
            let reason = "there are more than the collector takes";
            queue.losses.lost(Lost::QueueFull, 1, reason);
            return;
        }
        queue.processor.on_end(span.data(queue.scope.clone()));
    }

    /// Returns the context with the sampling decision of the settings. `is_callers` is true if the
    /// context came with a request. Otherwise its trace begins here.
    pub fn sampled(&self, context: &SpanContext, is_callers: bool) -> SpanContext {
        let above = is_callers.then(|| Context::new().with_remote_span_context(context.clone()));
        let trace = context.trace_id();
        let sampled =
            self.0
                .sampler
                .should_sample(above.as_ref(), trace, "", &SpanKind::Server, &[], &[]);
        let is_wanted = sampled.decision == SamplingDecision::RecordAndSample;
        let flags = context.trace_flags().with_sampled(is_wanted);
        let state = context.trace_state().clone();
        SpanContext::new(trace, context.span_id(), flags, context.is_remote(), state)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot set up HTTP for the collector")]
    Http(#[from] outbound::SetupError),
    /// The source is left out, because its message may contain the address and thus a password.
    #[error("the collector's address cannot be used")]
    Address,
}

/// Starts the export of spans to the configured collector.
pub fn start(
    to: &Collector,
    resource: &Resource,
    metrics: &Arc<Metrics>,
) -> Result<Tracer, StartError> {
    let reported = Reported::default();
    let http = Http::open(to, Handle::current(), reported.clone())?;
    let mut exporter = SpanExporter::builder()
        .with_http()
        .with_http_client(http)
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(&to.endpoint)
        .with_timeout(to.timeout.unwrap_or(Duration::MAX))
        .build()
        .map_err(|_| StartError::Address)?;
    exporter.set_resource(resource);
    let waiting = Arc::<AtomicUsize>::default();
    let losses = Arc::new(Losses::new(metrics.spans.clone()));
    let counted = Counted {
        exporter,
        reported,
        waiting: Arc::clone(&waiting),
        losses: Arc::clone(&losses),
    };
    let config = BatchConfigBuilder::default()
        .with_max_queue_size(to.queue_max)
        .with_scheduled_delay(to.delay)
        .build();
    let scope = InstrumentationScope::builder("control-plane")
        .with_version(env!("CARGO_PKG_VERSION"))
        .build();
    Ok(Tracer(Arc::new(Queue {
        processor: BatchSpanProcessor::new(counted, config),
        waiting,
        waiting_max: to.queue_max,
        losses,
        scope,
        sampler: to.sampler.clone(),
    })))
}

impl Tracer {
    /// Sends the remaining spans, within the time limit for a stop.
    pub async fn finish(&self) {
        let queue = Arc::clone(&self.0);
        // The call blocks on the SDK's thread, which in turn needs this runtime.
        let finishing = tokio::task::spawn_blocking(move || {
            queue.processor.shutdown_with_timeout(FINISH_WITHIN)
        });
        if !matches!(finishing.await, Ok(Ok(()))) {
            tracing::info!("spans are given up that the collector has not taken in time");
        }
    }
}
