//! Metrics of writes to the event log.

use std::collections::BTreeMap;

use contracts::event::{EventName, Service};
use prometheus_client::metrics::{counter::Counter, histogram::Histogram};
use tokio::time::Duration;

use super::registry::{Counts, Durations, MetricRegistry, Sizes, labels};

labels!(
    /// The outcome of an append.
    OfOutcome { outcome: &'static str }
);
labels!(OfEvent { event: &'static str });
labels!(OfCode { code: &'static str });

/// Histogram buckets for appends, in seconds. They range from the fastest append on an idle broker to one that
/// times out.
const APPEND_SECONDS: [f64; 14] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];

/// Histogram buckets for the number of events in a group commit.
const GROUP_EVENTS: [f64; 7] = [8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];

/// The incident codes. Each series is initialized to zero, so that the first incident appears as an increase.
const INCIDENTS: [&str; 6] = [
    "AGGREGATE_CORRUPT",
    "EVENTS_LOST",
    "EVENT_NOT_STORABLE",
    "INVARIANT_VIOLATED",
    "LOG_FORKED",
    "POISON_MESSAGE",
];

/// The result of appending an event or a group of events.
#[derive(Debug, Clone, Copy)]
pub enum AppendOutcome {
    Stored,
    Conflict,
    Rejected,
    Unknown,
}

impl AppendOutcome {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Stored => "stored",
            Self::Conflict => "conflict",
            Self::Rejected => "refused",
            Self::Unknown => "unknown",
        }
    }
}

/// Metrics of appends and stored events.
#[derive(Debug)]
pub struct Log {
    appends: Durations<OfOutcome>,
    groups: Sizes<OfOutcome>,
    events: Counts<OfEvent>,
    incidents: Counts<OfCode>,
    /// Metrics that every event updates, cached to avoid a lookup by label.
    cached: CachedMetrics,
}

#[derive(Debug)]
struct CachedMetrics {
    stored: Histogram,
    by_event: BTreeMap<EventName, Counter>,
}

impl Log {
    /// Creates the metrics. The series for every event that `services` may write is initialized to zero.
    pub(super) fn new(services: &[Service]) -> Self {
        let appends = Durations::new_with_constructor(
            (|| Histogram::new(APPEND_SECONDS)) as fn() -> Histogram,
        );
        let outcome = |outcome| appends.get_or_create_owned(&OfOutcome { outcome });
        for seen in ["conflict", "refused", "unknown"] {
            drop(outcome(seen));
        }
        let stored = outcome("stored");
        let groups =
            Sizes::new_with_constructor((|| Histogram::new(GROUP_EVENTS)) as fn() -> Histogram);
        for outcome in ["stored", "refused", "unknown"] {
            drop(groups.get_or_create(&OfOutcome { outcome }));
        }
        let events = Counts::<OfEvent>::default();
        let by_event = services
            .iter()
            .flat_map(|service| service.writable_events())
            .map(|name| {
                let event = name.as_str();
                (name, events.get_or_create_owned(&OfEvent { event }))
            })
            .collect();
        let incidents = Counts::<OfCode>::default();
        for code in INCIDENTS {
            drop(incidents.get_or_create(&OfCode { code }));
        }
        Self {
            cached: CachedMetrics { stored, by_event },
            appends,
            groups,
            events,
            incidents,
        }
    }

    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.duration_family(
            "append",
            "Duration of event appends by outcome: `stored`, `conflict` (another event has that version, so \
             the decision is repeated), `refused` (requires operator action), `unknown` (no usable response \
             in time)",
            &self.appends,
        );
        registry.family(
            "append_group_events",
            "Number of events per group commit, used when every append is fsynced, by outcome: `stored`, \
             `refused` (an event conflicts, or the broker has no capacity for another group) or `unknown`. \
             In the last two cases, the events are resent individually",
            &self.groups,
        );
        registry.family("events", "Events stored in the log", &self.events);
        registry.family(
            "incidents_raised",
            "Incidents raised, which require an operator's attention",
            &self.incidents,
        );
    }

    /// Counts a stored event.
    pub(super) fn record_stored(&self, event: EventName, elapsed: Duration) {
        self.cached.stored.observe(elapsed.as_secs_f64());
        if let Some(count) = self.cached.by_event.get(&event) {
            count.inc();
        }
    }

    /// Counts an event that was not stored, or whose outcome is unknown.
    pub fn record_failure(&self, outcome: AppendOutcome, elapsed: Duration) {
        let outcome = outcome.as_str();
        let appends = self.appends.get_or_create(&OfOutcome { outcome });
        appends.observe(elapsed.as_secs_f64());
    }

    /// Counts a group of events that were appended together.
    pub fn record_group(&self, events: u32, outcome: AppendOutcome) {
        let outcome = outcome.as_str();
        let groups = self.groups.get_or_create(&OfOutcome { outcome });
        groups.observe(f64::from(events));
    }

    pub fn record_incident(&self, code: &'static str) {
        self.incidents.get_or_create(&OfCode { code }).inc();
    }
}
