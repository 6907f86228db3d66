//! The books that several executions share.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    events::executor::StepStarted,
    ids::{EventId, ExecutionId, Incarnation, StepId},
    time::Timestamp,
};

use super::{
    catalogue::Catalogue,
    holds::Holds,
    rule::{Check, Rule, ensure},
    schedules::Schedules,
};

pub(super) struct Books {
    /// The true time at which the latest event was stored.
    pub now: Timestamp,
    pub catalogue: Catalogue,
    pub holds: Holds,
    pub schedules: Schedules,
    /// The step to which each idempotency key belongs.
    pub keys: BTreeMap<Digest, (ExecutionId, StepId)>,
    /// The wake-ups that each process received.
    pub deliveries: BTreeSet<(Incarnation, EventId)>,
    /// False once the clock of any process was stepped.
    pub clocks_are_right: bool,
    /// The last time at which the broker gave messages to others although a process still worked on
    /// them.
    pub delivered_again: Option<Timestamp>,
}

impl Books {
    /// The catalogue position that the answer to an event stored now must have seen. Entries stored
    /// at this very instant do not count: a confirmation that began at the same instant may have
    /// missed them.
    pub fn asked_at(&self) -> u64 {
        self.catalogue.before(self.now)
    }

    /// Checks that something that was given up as expired was really due. Services judge expiry by
    /// recorded times. If every clock is right, the true time must have come as far.
    pub fn is_over(&self, due: Option<Timestamp>) -> Check {
        let early = due.filter(|due| self.clocks_are_right && self.now < *due);
        ensure(early.is_none(), Rule::GivenUpEarly, || {
            format!("it is given up at {}, and is due at {early:?}", self.now)
        })
    }

    /// Checks that the key of an attempt belongs to its step and to no other.
    pub fn has_own_key(&mut self, execution: ExecutionId, event: &StepStarted) -> Check {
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

    /// Returns whether a process received a wake-up. Always true if no deliveries are reported at
    /// all.
    pub fn has_received(&self, who: Incarnation, wake: Option<EventId>) -> bool {
        let received = |wake| self.deliveries.contains(&(who, wake));
        self.deliveries.is_empty() || wake.is_some_and(received)
    }

    /// The step to which a key belongs.
    pub fn key(&self, key: Digest) -> Option<(ExecutionId, StepId)> {
        self.keys.get(&key).cloned()
    }
}
