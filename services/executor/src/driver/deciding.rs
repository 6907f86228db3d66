//! The inputs to a decision other than the execution's state.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    event::Event,
    ids::{Incarnation, StepId},
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Execution,
        running::{self, Context},
        waits::Left,
    },
};

use super::sending::token;
use crate::{calls::Calls, held::Deliveries};

pub(super) struct Deciding<'a> {
    pub owner: Incarnation,
    pub held: &'a Deliveries,
    /// The timers that have fired since the last decision.
    pub timers: &'a BTreeSet<String>,
    pub calls: &'a Calls,
    /// The secret that completion tokens are derived from.
    pub tokens: &'a [u8; 32],
}

impl Deciding<'_> {
    /// Returns the events that are due.
    pub fn decide(&self, state: &Execution, catalogue: &Catalogue, now: Timestamp) -> Vec<Event> {
        let token_hash =
            |step: &StepId, attempt: u32| Digest::of(token(self.tokens, step, attempt).as_bytes());
        let under_way = |step: &StepId, attempt: u32| self.calls.is_under_way(step, attempt);
        let overdue = |step: &StepId, attempt: u32| self.timers.contains(&Left::key(step, attempt));
        let context = Context {
            now,
            owner: self.owner,
            fresh: &self.held.fresh(),
            under_way: &under_way,
            overdue: &overdue,
            catalogue,
            token_hash: &token_hash,
        };
        running::drive(state, &context)
    }
}
