//! Exports spans to a collector with the OpenTelemetry SDK, using OTLP over HTTP.
//!
//! Spans are added to a bounded queue without blocking. An SDK thread sends them and retries failed requests as the
//! protocol requires. If the collector is slow, unavailable or misconfigured, spans are dropped and counted, and
//! the loss is logged once a minute. The service itself is not affected.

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
    collector::{CountingExporter, Http, LastReport},
    dropped::DropReporter,
    span::Span,
};
use crate::{
    metrics::{Metrics, spans::DropReason},
    trace::settings::Collector,
};

/// The timeout for flushing the remaining spans on shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// A handle to the span queue. Clones share the same queue.
#[derive(Debug, Clone)]
pub struct Tracer(Arc<Queue>);

#[derive(Debug)]
struct Queue {
    processor: BatchSpanProcessor,
    /// The number of queued spans. It is tracked here because the SDK drops excess spans without reporting how
    /// many.
    span_count: Arc<AtomicUsize>,
    capacity: usize,
    drops: Arc<DropReporter>,
    scope: InstrumentationScope,
    sampler: Sampler,
}

impl Tracer {
    /// Adds a span to the queue without blocking. If the queue is full, the span is dropped and counted.
    pub fn record(&self, span: Span) {
        let queue = &self.0;
        if queue.span_count.fetch_add(1, Ordering::Relaxed) >= queue.capacity {
            queue.span_count.fetch_sub(1, Ordering::Relaxed);
            let reason = "spans are produced faster than the collector accepts them";
            queue.drops.record_dropped(DropReason::QueueFull, 1, reason);
            return;
        }
        queue.processor.on_end(span.data(queue.scope.clone()));
    }

    /// Returns the context with the configured sampler's decision applied. `is_from_caller` is true if the context
    /// came with a request, and false if the trace starts in this process.
    pub fn sampled(&self, context: &SpanContext, is_from_caller: bool) -> SpanContext {
        let parent =
            is_from_caller.then(|| Context::new().with_remote_span_context(context.clone()));
        let trace = context.trace_id();
        let sampled =
            self.0
                .sampler
                .should_sample(parent.as_ref(), trace, "", &SpanKind::Server, &[], &[]);
        let is_sampled = sampled.decision == SamplingDecision::RecordAndSample;
        let flags = context.trace_flags().with_sampled(is_sampled);
        let state = context.trace_state().clone();
        SpanContext::new(trace, context.span_id(), flags, context.is_remote(), state)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot create the HTTP client for the collector")]
    Http(#[from] outbound::SetupError),
    /// The source error is omitted, because its message may contain the URL and therefore a password.
    #[error("invalid collector URL")]
    Address,
}

/// Starts exporting spans to the configured collector.
pub fn start(
    collector: &Collector,
    resource: &Resource,
    metrics: &Arc<Metrics>,
) -> Result<Tracer, StartError> {
    let reported = LastReport::default();
    let http = Http::open(collector, Handle::current(), reported.clone())?;
    let mut exporter = SpanExporter::builder()
        .with_http()
        .with_http_client(http)
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(&collector.endpoint)
        .with_timeout(collector.timeout.unwrap_or(Duration::MAX))
        .build()
        .map_err(|_| StartError::Address)?;
    exporter.set_resource(resource);
    let queued_count = Arc::<AtomicUsize>::default();
    let drop_reporter = Arc::new(DropReporter::new(metrics.spans.clone()));
    let counted = CountingExporter {
        exporter,
        last_report: reported,
        queued: Arc::clone(&queued_count),
        drops: Arc::clone(&drop_reporter),
    };
    let config = BatchConfigBuilder::default()
        .with_max_queue_size(collector.queue_max)
        .with_scheduled_delay(collector.delay)
        .build();
    let scope = InstrumentationScope::builder("control-plane")
        .with_version(env!("CARGO_PKG_VERSION"))
        .build();
    Ok(Tracer(Arc::new(Queue {
        processor: BatchSpanProcessor::new(counted, config),
        span_count: queued_count,
        capacity: collector.queue_max,
        drops: drop_reporter,
        scope,
        sampler: collector.sampler.clone(),
    })))
}

impl Tracer {
    /// Flushes the remaining spans within the shutdown timeout.
    pub async fn finish(&self) {
        let queue = Arc::clone(&self.0);
        // Use a blocking thread: the shutdown call waits for the SDK's export thread, which needs this runtime to
        // send the spans.
        let finishing = tokio::task::spawn_blocking(move || {
            queue.processor.shutdown_with_timeout(FLUSH_TIMEOUT)
        });
        if !matches!(finishing.await, Ok(Ok(()))) {
            tracing::info!("dropping spans that the collector did not accept before shutdown");
        }
    }
}
