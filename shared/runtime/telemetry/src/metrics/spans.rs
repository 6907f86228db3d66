//! Metrics of exported and dropped spans.

use prometheus_client::metrics::counter::Counter;

use super::registry::{Counts, MetricRegistry, labels};

labels!(OfReason { reason: &'static str });

/// The reason why a span was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropReason {
    /// Spans were produced faster than the collector accepted them.
    QueueFull,
    /// The collector was unreachable or busy too many times in a row.
    Unreachable,
    /// The collector rejected the span.
    Rejected,
}

#[derive(Debug, Clone)]
pub struct Spans {
    exported: Counter,
    dropped: Counts<OfReason>,
}

impl Default for Spans {
    /// Initializes the series for every reason to zero.
    fn default() -> Self {
        let dropped = Counts::<OfReason>::default();
        for cause in [
            DropReason::QueueFull,
            DropReason::Unreachable,
            DropReason::Rejected,
        ] {
            let reason = cause.as_str();
            drop(dropped.get_or_create(&OfReason { reason }));
        }
        Self {
            exported: Counter::default(),
            dropped,
        }
    }
}

impl DropReason {
    const fn as_str(self) -> &'static str {
        match self {
            Self::QueueFull => "queue_full",
            Self::Unreachable => "unreachable",
            Self::Rejected => "refused",
        }
    }
}

impl Spans {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.plain(
            "spans_exported",
            "Spans accepted by the collector",
            &self.exported,
        );
        registry.family(
            "spans_dropped",
            "Spans dropped, by reason: `queue_full`, `unreachable` or `refused`",
            &self.dropped,
        );
    }

    pub fn record_exported(&self, spans: usize) {
        self.exported.inc_by(spans as u64);
    }

    pub fn record_dropped(&self, cause: DropReason, spans: usize) {
        let reason = cause.as_str();
        let count = self.dropped.get_or_create(&OfReason { reason });
        count.inc_by(spans as u64);
    }
}
