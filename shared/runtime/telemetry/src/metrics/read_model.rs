//! Metrics of the projector's read model and feeds.

use contracts::{operations::execution::WaitingFor, position::Positions};
use prometheus_client::metrics::{
    counter::Counter, family::Family, gauge::Gauge, histogram::Histogram,
};

use super::{
    registry::{MetricRegistry, Stream, labels},
    requests::InFlight,
};

labels!(OfPosition { stream: Stream });
labels!(OfReason { reason: &'static str });

/// Buckets that range from a typical batch to a read model rebuild.
const DELAY_SECONDS: [f64; 12] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0, 300.0, 3600.0,
];

/// The number of waiting executions for each wait reason.
pub type WaitingCounts = [(WaitingFor, i64); WaitingFor::ALL.len()];

#[derive(Debug)]
pub struct ReadModelMetrics {
    position: Family<OfPosition, Gauge>,
    events: Counter,
    delay: Histogram,
    waiting: Family<OfReason, Gauge>,
    readers: Gauge,
}

impl Default for ReadModelMetrics {
    fn default() -> Self {
        Self {
            position: Family::default(),
            events: Counter::default(),
            delay: Histogram::new(DELAY_SECONDS),
            waiting: Family::default(),
            readers: Gauge::default(),
        }
    }
}

impl ReadModelMetrics {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.family(
            "projection_position",
            "Last sequence number of each stream applied to the read model",
            &self.position,
        );
        registry.plain(
            "projected_events",
            "Events applied to the read model",
            &self.events,
        );
        registry.duration(
            "projection_delay",
            "Time from when the broker stored the oldest event of a batch until the batch was applied to \
             the read model, measured across the broker's clock and this process's clock",
            &self.delay,
        );
        registry.family(
            "executions_waiting",
            "Waiting executions by reason: a `draft`, a manual `start`, an `approval`, a `resume`, a step's \
             `retry`, a step's external `completion`, a point in `time`, or the lifting of a `hold`. Updated \
             a few seconds after a change",
            &self.waiting,
        );
        registry.plain(
            "feed_readers",
            "Live feeds that are currently open",
            &self.readers,
        );
    }

    /// Counts a batch of events applied to the read model. `oldest_ms` is the age of its oldest event.
    pub fn record_batch(&self, events: usize, reached: &Positions, oldest_ms: Option<u64>) {
        self.events.inc_by(events as u64);
        self.set_positions(reached);
        if let Some(ms) = oldest_ms {
            self.delay
                .observe(std::time::Duration::from_millis(ms).as_secs_f64());
        }
    }

    pub fn set_positions(&self, reached: &Positions) {
        for position in reached.iter() {
            let stream = Stream::Log(position.stream);
            let gauge = self.position.get_or_create(&OfPosition { stream });
            gauge.set(i64::try_from(position.sequence).unwrap_or(i64::MAX));
        }
    }

    pub fn set_waiting(&self, waiting: WaitingCounts) {
        for (kind, executions) in waiting {
            let reason = kind.as_str();
            self.waiting
                .get_or_create(&OfReason { reason })
                .set(executions);
        }
    }

    /// Counts a feed as open until the returned guard is dropped.
    pub fn track_feed(&self) -> InFlight {
        InFlight::of(&self.readers)
    }
}
