//! Metrics of durable consumers: deliveries, backlogs and errors.
//!
//! The backlog is read from the pending count in each delivery, so it goes stale while a saturated process receives
//! nothing. The number of unacknowledged messages in this process is always current.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge};

use super::registry::{Counts, MetricRegistry, Stream, labels};

labels!(OfConsumer { consumer: &'static str });

labels!(OfStream {
    consumer: &'static str,
    stream: Stream
});
labels!(OfTrouble { trouble: &'static str });

/// The metrics of all consumers of a process.
#[derive(Default)]
pub struct Consumption {
    deliveries: Counts<OfConsumer>,
    redeliveries: Counts<OfConsumer>,
    pending: Family<OfStream, Gauge>,
    outstanding: Family<OfConsumer, Gauge>,
    errors: Counts<OfTrouble>,
    outstanding_gauges: Mutex<BTreeMap<&'static str, OutstandingGauge>>,
}

struct OutstandingGauge {
    gauge: Gauge,
    count: Box<dyn Fn() -> usize + Send + Sync>,
}

impl Consumption {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.family(
            "deliveries",
            "Messages that the broker delivered to this process",
            &self.deliveries,
        );
        registry.family(
            "redeliveries",
            "Deliveries of messages that were previously delivered to this or another process",
            &self.redeliveries,
        );
        registry.family(
            "consumer_pending",
            "Messages not yet delivered to the consumer across all processes, as of the last delivery to \
             this process",
            &self.pending,
        );
        registry.family(
            "consumer_unanswered",
            "Messages delivered to this process that it has not yet acknowledged or returned",
            &self.outstanding,
        );
        registry.family(
            "troubles",
            "Messages that could not be processed: `transient` (will be redelivered), `newer` (requires an \
             upgrade), `stuck` (requires operator action), `poison` (raises an incident), `fatal` (the \
             process exits)",
            &self.errors,
        );
    }

    /// Registers the metrics for one of this process's consumers.
    pub fn consumer(
        &self,
        consumer: &'static str,
        outstanding: Box<dyn Fn() -> usize + Send + Sync>,
    ) -> Consumer {
        let label = OfConsumer { consumer };
        for kind in ["transient", "newer", "stuck", "poison", "fatal"] {
            drop(self.errors.get_or_create(&OfTrouble { trouble: kind }));
        }
        let held = OutstandingGauge {
            gauge: self.outstanding.get_or_create_owned(&label),
            count: outstanding,
        };
        // A restarted consumer replaces its predecessor.
        self.lock_gauges().insert(consumer, held);
        Consumer {
            name: consumer,
            deliveries: self.deliveries.get_or_create_owned(&label),
            redeliveries: self.redeliveries.get_or_create_owned(&label),
            pending: self.pending.clone(),
        }
    }

    /// Counts a message that could not be processed. The kind of error is `transient`, `newer`, `stuck`, `poison`
    /// or `fatal`.
    pub fn record_error(&self, kind: &'static str) {
        self.errors
            .get_or_create(&OfTrouble { trouble: kind })
            .inc();
    }

    pub(super) fn refresh(&self) {
        for held in self.lock_gauges().values() {
            held.gauge
                .set(i64::try_from((held.count)()).unwrap_or(i64::MAX));
        }
    }

    fn lock_gauges(&self) -> MutexGuard<'_, BTreeMap<&'static str, OutstandingGauge>> {
        // A panic cannot leave this map partially updated, so a poisoned lock is safe to use.
        self.outstanding_gauges
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// The metrics of one durable consumer.
#[derive(Clone)]
pub struct Consumer {
    name: &'static str,
    deliveries: Counter,
    redeliveries: Counter,
    pending: Family<OfStream, Gauge>,
}

impl Consumer {
    pub fn record_delivery(&self, stream: Stream, is_redelivery: bool, pending: Option<u64>) {
        self.deliveries.inc();
        if is_redelivery {
            self.redeliveries.inc();
        }
        if let Some(pending) = pending {
            let gauge = self.pending.get_or_create(&OfStream {
                consumer: self.name,
                stream,
            });
            gauge.set(i64::try_from(pending).unwrap_or(i64::MAX));
        }
    }
}
