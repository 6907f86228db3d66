//! Metrics of durable consumers: deliveries, backlogs and errors.
//!
//! The backlog comes from the pending count in each delivery, so it keeps its last value while a saturated process
//! receives nothing. The number of messages held by this process is always current.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use journal::delivery::{Delivery, Purpose, Unanswered};
use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge};

use super::described::{Counts, Described, Stream, labels};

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
    unanswered: Family<OfConsumer, Gauge>,
    troubles: Counts<OfTrouble>,
    held: Mutex<BTreeMap<&'static str, Held>>,
}

struct Held {
    gauge: Gauge,
    now: Unanswered,
}

impl Consumption {
    pub(super) fn describe(&self, described: &mut Described) {
        described.family(
            "deliveries",
            "Messages that the broker delivered to this process",
            &self.deliveries,
        );
        described.family(
            "redeliveries",
            "Deliveries of messages that were previously delivered to this or another process",
            &self.redeliveries,
        );
        described.family(
            "consumer_pending",
            "Messages not yet delivered to the consumer across all processes, as of the last delivery to \
             this process",
            &self.pending,
        );
        described.family(
            "consumer_unanswered",
            "Messages delivered to this process that it has not yet acknowledged or returned",
            &self.unanswered,
        );
        described.family(
            "troubles",
            "Messages that could not be processed: `transient` (will be redelivered), `newer` (requires an \
             upgrade), `stuck` (requires operator action), `poison` (raises an incident), `fatal` (the \
             process exits)",
            &self.troubles,
        );
    }

    /// Registers the metrics for one of this process's consumers.
    pub fn consumer(&self, purpose: Purpose, unanswered: Unanswered) -> Consumer {
        let consumer = purpose.as_str();
        let label = OfConsumer { consumer };
        for trouble in ["transient", "newer", "stuck", "poison", "fatal"] {
            drop(self.troubles.get_or_create(&OfTrouble { trouble }));
        }
        let held = Held {
            gauge: self.unanswered.get_or_create_owned(&label),
            now: unanswered,
        };
        // A restarted consumer replaces its predecessor.
        self.held().insert(consumer, held);
        Consumer {
            name: consumer,
            deliveries: self.deliveries.get_or_create_owned(&label),
            redeliveries: self.redeliveries.get_or_create_owned(&label),
            pending: self.pending.clone(),
        }
    }

    /// Counts a message that could not be processed. `trouble` is one of the kinds in the metric's description.
    pub fn trouble(&self, trouble: &'static str) {
        self.troubles.get_or_create(&OfTrouble { trouble }).inc();
    }

    pub(super) fn look(&self) {
        for held in self.held().values() {
            held.gauge
                .set(i64::try_from((held.now)()).unwrap_or(i64::MAX));
        }
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<&'static str, Held>> {
        // A panic cannot leave this map partially updated, so a poisoned lock is safe to use.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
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
    pub fn delivered(&self, delivery: &Delivery) {
        self.deliveries.inc();
        if delivery.delivered > 1 {
            self.redeliveries.inc();
        }
        if let Some(pending) = delivery.pending {
            let gauge = self.pending.get_or_create(&OfStream {
                consumer: self.name,
                stream: Stream::of(&delivery.message),
            });
            gauge.set(i64::try_from(pending).unwrap_or(i64::MAX));
        }
    }
}
