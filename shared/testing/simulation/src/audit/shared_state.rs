//! The auditor's state that is shared between executions.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    events::executor::StepStarted,
    ids::{EventId, ExecutionId, Incarnation, StepId, TaskId},
    time::Timestamp,
};

use super::{
    catalogue::Catalogue,
    concurrency::Limits,
    holds::Holds,
    principals::Principals,
    rule::{Check, Rule, ensure},
    schedules::Schedules,
    tasks::Task,
};

pub(super) struct SharedState {
    /// The simulation's reference time, without clock skew, at which the latest event was stored.
    pub now: Timestamp,
    pub catalogue: Catalogue,
    pub holds: Holds,
    pub limits: Limits,
    pub principals: Principals,
    pub schedules: Schedules,
    pub tasks: BTreeMap<TaskId, Task>,
    /// The step to which each idempotency key belongs.
    pub keys: BTreeMap<Digest, (ExecutionId, StepId)>,
    /// The event IDs of the triggering messages that each process has received.
    pub deliveries: BTreeSet<(Incarnation, EventId)>,
    /// False once the simulation has made the clock of any process jump.
    pub clocks_are_accurate: bool,
    /// The last time at which the broker redelivered messages that a process was still working on.
    pub redelivered_at: Option<Timestamp>,
}

impl SharedState {
    /// Returns the oldest catalog position that a decision may use in response to an event stored now. Catalog
    /// events with the current timestamp are excluded, because a freshness check that started at the same time may
    /// have missed them.
    pub fn min_catalogue(&self) -> u64 {
        self.catalogue.last_sequence_before(self.now)
    }

    /// Checks that a timeout or expiry did not take effect before `due`. Services evaluate expiry by recorded
    /// times, so if all clocks are correct, the simulation's reference time must also have reached `due`.
    pub fn check_due(&self, due: Option<Timestamp>) -> Check {
        let early = due.filter(|due| self.clocks_are_accurate && self.now < *due);
        ensure(early.is_none(), Rule::ExpiredEarly, || {
            format!("it expired at {} although it is due at {early:?}", self.now)
        })
    }

    /// Checks that the idempotency key of an attempt belongs only to its step.
    pub fn check_unique_key(&mut self, execution: ExecutionId, event: &StepStarted) -> Check {
        let own = (execution, event.step_id.clone());
        let key = event.idempotency_key;
        let owner = self.keys.entry(key).or_insert_with(|| own.clone());
        ensure(*owner == own, Rule::IdempotencyKey, || {
            format!(
                "step `{}` of {execution} has the key of {owner:?}",
                event.step_id
            )
        })
    }

    /// Returns whether a process received the message with the given event ID. Always true if the simulation
    /// reports no deliveries at all.
    pub fn has_received(&self, process: Incarnation, trigger: Option<EventId>) -> bool {
        let received = |trigger| self.deliveries.contains(&(process, trigger));
        self.deliveries.is_empty() || trigger.is_some_and(received)
    }

    /// Returns the step to which an idempotency key belongs.
    pub fn step_for_key(&self, key: Digest) -> Option<(ExecutionId, StepId)> {
        self.keys.get(&key).cloned()
    }
}
