//! The inputs to a decision other than the execution's state.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    concurrency::ConcurrencyLimit,
    event::Event,
    ids::{Incarnation, StepId},
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Execution,
        running::{self, Context},
        waits::RemoteAttempt,
    },
};

use super::{lookups::Lookups, sending::token};
use crate::{calls::Calls, held::Deliveries};

pub(super) struct DecisionContext<'a> {
    pub owner: Incarnation,
    pub held: &'a Deliveries,
    /// The timers that have fired since the last decision.
    pub timers: &'a BTreeSet<String>,
    pub calls: &'a Calls,
    /// The concurrency limits that are known to have no free slot.
    pub full_limits: &'a BTreeSet<String>,
    pub lookups: &'a Lookups,
    /// The secret that completion tokens are derived from.
    pub token_secret: &'a [u8; 32],
}

impl DecisionContext<'_> {
    /// Returns the events that are due.
    pub fn decide(&self, state: &Execution, catalogue: &Catalogue, now: Timestamp) -> Vec<Event> {
        let token_hash = |step: &StepId, attempt: u32| {
            Digest::of(token(self.token_secret, step, attempt).as_bytes())
        };
        let in_flight = |step: &StepId, attempt: u32| self.calls.is_in_flight(step, attempt);
        let overdue =
            |step: &StepId, attempt: u32| self.timers.contains(&RemoteAttempt::key(step, attempt));
        let context = Context {
            now,
            owner: self.owner,
            fresh_triggers: &self.held.fresh(),
            in_flight: &in_flight,
            overdue: &overdue,
            has_capacity: &|step, limit| match limit {
                ConcurrencyLimit::SERVER => !self.lookups.server.delays(step),
                ConcurrencyLimit::BACKUP => !self.lookups.backup.is_behind(),
                _ => !self.full_limits.contains(limit),
            },
            earlier_call: &|step| self.lookups.earlier_call(step),
            session: &|step| self.lookups.session(step),
            catalogue,
            token_hash: &token_hash,
        };
        running::drive(state, &context)
    }
}
