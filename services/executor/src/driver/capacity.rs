//! Claims and releases the slots that an execution's steps need under concurrency limits.

use std::collections::BTreeSet;

use contracts::{
    concurrency::{ConcurrencyLimit, SlotCall, SlotHolder},
    event::Event,
    ids::StepId,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState},
    slots::{self, Release},
};
use host::processing_error::ProcessingError;

use super::Driver;
use crate::slots::{Change, Limit, limit_of_timer};

/// What a driver knows about the limits of its execution, by skill or action.
#[derive(Default)]
pub(super) struct Capacity {
    /// The limits that had no free slot. Cleared whenever one may have become free.
    pub full: BTreeSet<String>,
    /// The limits of which this driver has claimed a slot. The policy may no longer contain them.
    claimed: BTreeSet<String>,
}

/// Returns the step and its limit, if `event` starts a call that needs a slot. A takeover keeps the slot of the
/// attempt that it ends.
pub(super) fn needed_slot<'e>(
    state: &Execution,
    event: &'e Event,
    catalogue: &Catalogue,
) -> Option<(&'e StepId, ConcurrencyLimit)> {
    let Event::StepStarted(started) = event else {
        return None;
    };
    if started.takeover {
        return None;
    }
    let known = state.valid_state()?;
    let step = known.compiled()?.plan.step(&started.step_id)?;
    Some((&started.step_id, slots::limit_of(known, step, catalogue)?))
}

impl Driver<'_> {
    /// Returns whether a concurrency limit applies to a step.
    pub(super) fn is_limited(&self, step: &StepId, catalogue: &Catalogue) -> bool {
        let limit = |known| {
            slots::limit_of(
                known,
                ExecutionState::compiled(known)?.plan.step(step)?,
                catalogue,
            )
        };
        self.execution.state.valid_state().and_then(limit).is_some()
    }

    /// Claims the slot that `event` needs, if any. Returns `false` if the limit is full, in which case the caller
    /// must decide again.
    pub(super) async fn claim_slot(
        &mut self,
        event: &Event,
        catalogue: &Catalogue,
    ) -> Result<bool, ProcessingError> {
        let state = &self.execution.state;
        let Some((step, limit)) = needed_slot(state, event, catalogue) else {
            return Ok(true);
        };
        let Some(known) = state.valid_state() else {
            unreachable!("only a valid execution needs a slot");
        };
        let call = SlotCall {
            step_id: step.clone(),
            version: known.head.version + 1,
        };
        let change = Change {
            release: &|holder| release_own_call(holder, known, catalogue),
            claim: Some((known.id, call)),
            serves_queue: true,
        };
        let workspace = &known.workspace;
        let of = Limit { workspace, limit };
        self.capacity.claimed.insert(of.limit.of.clone());
        let is_claimed = self.slots.apply(self.host, &of, change).await?;
        if !is_claimed {
            self.capacity.full.insert(of.limit.of);
        }
        Ok(is_claimed)
    }

    /// Joins the queues of the full limits, and releases the slots that the execution no longer needs. Must run after
    /// the last decision and before the deliveries are acknowledged.
    pub(super) async fn settle_slots(&self) -> Result<(), ProcessingError> {
        let Some(known) = self.execution.state.valid_state() else {
            return Ok(());
        };
        let catalogue = self.facts().await?.catalogue;
        let steps = known.compiled().into_iter().flat_map(|it| &it.plan.steps);
        let planned = steps.filter_map(|step| slots::limit_of(known, step, &catalogue));
        let mut names: BTreeSet<String> = planned.map(|limit| limit.of).collect();
        names.extend(self.capacity.claimed.iter().cloned());
        names.extend(
            self.timers
                .iter()
                .filter_map(|key| limit_of_timer(key).map(str::to_owned)),
        );
        names.remove(ConcurrencyLimit::BACKUP);
        if self.lookups.backup.is_behind() {
            Limit::backup(&known.workspace)
                .enqueue(self.host, known.id)
                .await?;
        }
        for name in names {
            let of = Limit::current(&known.workspace, &name, &catalogue);
            let is_queued = self.capacity.full.contains(&name);
            if is_queued {
                of.enqueue(self.host, known.id).await?;
            }
            let keeps_turn = is_queued
                || self.lookups.server.is_waiting()
                || slots::awaits_verdict(known, &name, &catalogue);
            let change = Change {
                release: &|holder| {
                    let is_unused =
                        holder.execution_id == known.id && holder.call.is_none() && !keeps_turn;
                    let unused = is_unused.then_some(Release::Now);
                    unused.or_else(|| release_own_call(holder, known, &catalogue))
                },
                claim: None,
                // A slot may have been released before this execution joined the queue.
                serves_queue: is_queued,
            };
            self.slots.apply(self.host, &of, change).await?;
        }
        Ok(())
    }
}

fn release_own_call(
    holder: &SlotHolder,
    known: &ExecutionState,
    catalogue: &Catalogue,
) -> Option<Release> {
    if holder.execution_id != known.id {
        return None;
    }
    let call = holder.call.as_ref()?;
    slots::release_of(call, known, catalogue)
}
