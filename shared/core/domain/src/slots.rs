//! The slots of a concurrency limit: who holds them, and who gets the next one.
//!
//! An executor stores its claim on a slot before it stores the step's start event. The optimistic concurrency check
//! on that append serializes the claims of all executors. Every event lists all holders, so the state can be restored
//! from the last event.
//!
//! A slot does not expire while its call is running. The holder's own history shows when the call has ended: see
//! [`release_of`].

use compiler::compile::TIMEOUT_MS_DEFAULT;
use contracts::{
    concurrency::{ConcurrencyLimit, SlotCall, SlotHolder},
    event::Event,
    events::{
        RULES_VERSION,
        executor::{EffectOutcome, SlotsUpdated, StepFailed},
    },
    ids::ExecutionId,
    plan::PlanStep,
    record::{Head, RecordedEvent},
    step_error::StepError,
    time::Timestamp,
};

use crate::{
    catalogue::Catalogue,
    execution::{ExecutionState, StepState, steps::is_wait_only},
    skill,
};

/// When a slot becomes free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    Now,
    At(Timestamp),
    /// An operator has recorded the call's outcome at this time. Unlike [`Self::Now`], this also ends a scheduled wait.
    Resolved(Timestamp),
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Slots {
    pub head: Option<Head>,
    pub holders: Vec<SlotHolder>,
}

impl Slots {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::SlotsUpdated(event) = &recorded.event {
            self.holders.clone_from(&event.holders);
        }
        self.head = Some(recorded.head());
        self
    }

    /// Schedules the releases that `release` returns, and removes the holders whose time has come.
    pub fn release(&mut self, release: impl Fn(&SlotHolder) -> Option<Release>, now: Timestamp) {
        self.holders
            .retain_mut(|holder| match (holder.until, release(holder)) {
                (None, None) => true,
                (None, Some(Release::Now | Release::Resolved(_))) => false,
                (Some(_), Some(Release::Resolved(at))) if at >= holder.since => false,
                (Some(until), _) | (None, Some(Release::At(until))) => {
                    holder.until = Some(until);
                    now < until
                }
            });
    }

    /// Returns the number of free slots.
    pub fn free(&self, limit: &ConcurrencyLimit) -> usize {
        (limit.max as usize).saturating_sub(self.holders.len())
    }

    /// Returns the executions for which a slot is reserved.
    pub fn reserved(&self) -> impl Iterator<Item = ExecutionId> {
        let reservations = self.holders.iter().filter(|it| it.call.is_none());
        reservations.map(|it| it.execution_id)
    }

    /// Reserves the free slots for the first executions of `queue`, one each. Returns those executions.
    pub fn reserve(
        &mut self,
        limit: &ConcurrencyLimit,
        queue: &[ExecutionId],
        now: Timestamp,
    ) -> Vec<ExecutionId> {
        let waiting = queue
            .iter()
            .filter(|id| self.reserved().all(|it| it != **id));
        let chosen: Vec<ExecutionId> = waiting.take(self.free(limit)).copied().collect();
        self.holders.extend(chosen.iter().map(|id| SlotHolder {
            execution_id: *id,
            call: None,
            since: now,
            until: None,
        }));
        // A lowered limit can leave more holders than slots, but then nobody is added.
        assert!(
            chosen.is_empty() || self.holders.len() <= limit.max as usize,
            "a reservation never exceeds the limit"
        );
        chosen
    }

    /// Takes the execution's reserved slot, or else a free one. Returns `false` if there is neither.
    pub fn claim(
        &mut self,
        limit: &ConcurrencyLimit,
        execution_id: ExecutionId,
        call: &SlotCall,
        now: Timestamp,
    ) -> bool {
        let mut own = self
            .holders
            .iter()
            .filter(|it| it.execution_id == execution_id);
        // If the slot has a later version, the caller's state is stale, and its start event will not be stored.
        let covers = |held: &SlotCall| held.step_id == call.step_id && held.version >= call.version;
        if own.any(|it| it.call.as_ref().is_some_and(covers)) {
            return true;
        }
        self.holders
            .retain(|it| it.execution_id != execution_id || it.call.is_some());
        let is_free = self.free(limit) > 0;
        if is_free {
            self.holders.push(SlotHolder {
                execution_id,
                call: Some(call.clone()),
                since: now,
                until: None,
            });
            assert!(
                self.holders.len() <= limit.max as usize,
                "a claim never exceeds the limit"
            );
        }
        is_free
    }

    /// Returns the event that records the current holders.
    pub fn to_event(&self, limit: &ConcurrencyLimit, now: Timestamp) -> Event {
        SlotsUpdated {
            limit: limit.clone(),
            holders: self.holders.clone(),
            updated_at: now,
            rules: RULES_VERSION,
        }
        .into()
    }
}

/// Returns when a call's slot becomes free, or `None` unless the call has ended or can no longer start. That is
/// certain only once the history has reached the version of its start event, because until then another process may
/// be about to store that event.
pub fn release_of(
    call: &SlotCall,
    holder: &ExecutionState,
    catalogue: &Catalogue,
) -> Option<Release> {
    let step = holder.steps().and_then(|steps| steps.get(&call.step_id));
    let is_running = !holder.is_finished() && step.is_some_and(|step| step.attempt().is_some());
    if holder.head.version < call.version || is_running {
        return None;
    }
    let failure = step.and_then(|step| step.failure.as_deref());
    let resolution = step.and_then(|step| step.resolved.as_deref());
    let resolved_at = resolution.map(|it| it.resolved_at);
    if let Some(at) = resolved_at.filter(|at| failure.is_none_or(|it| it.failed_at <= *at)) {
        return Some(Release::Resolved(at));
    }
    let unanswered = failure.filter(|it| may_be_running(it));
    Some(unanswered.map_or(Release::Now, |failure| {
        // A plan can shorten its step's timeout, so that alone says little about how long the tool works.
        let planned = holder.compiled().and_then(|it| it.plan.step(&call.step_id));
        let action =
            planned.and_then(|it| catalogue.action(&holder.workspace, &it.uses, &it.action));
        let timeouts = [
            planned.map(|it| it.timeout_ms),
            action.and_then(|(_, it)| it.timeout_ms),
        ];
        let longest = timeouts
            .into_iter()
            .flatten()
            .fold(TIMEOUT_MS_DEFAULT, u64::max);
        // After a restore, the failure is recorded long after the call has timed out.
        let started_at = step.and_then(|it| it.last_started_at);
        let restored = started_at.filter(|it| Some(*it) < catalogue.restores().epoch());
        let ended_at = restored.map_or(failure.failed_at, |it| it.plus_ms(longest));
        Release::At(ended_at.min(failure.failed_at).plus_ms(longest))
    }))
}

/// Returns whether the tool may still be working on a failed call. A known code also decides this for a read, whose
/// outcome is never unknown.
fn may_be_running(failure: &StepFailed) -> bool {
    if failure.unsent {
        return false;
    }
    let is_unknown = failure.outcome == EffectOutcome::Unknown;
    match StepError::parse(&failure.error_code) {
        Some(StepError::CalledOff) | None => is_unknown,
        Some(error) => error.may_be_running(),
    }
}

/// Returns whether an execution keeps its reserved slot although no step can use it yet. A verdict can expire while
/// its step is queued. Without this, the step would lose its turn each time that it is evaluated again, or is offered to
/// its caller.
pub fn awaits_verdict(known: &ExecutionState, of: &str, catalogue: &Catalogue) -> bool {
    if known.is_finished() {
        return false;
    }
    let Some(run) = known.run() else {
        return false;
    };
    run.steps_with_state().any(|(planned, step)| {
        let is_offered = step
            .open_offer()
            .is_some_and(|it| it.offered.turn_until.is_some());

        (matches!(step.state, StepState::Proposed { .. }) || (is_offered && !run.paused))
            && known.may_progress(step)
            && limit_of(known, planned, catalogue).is_some_and(|limit| limit.of == of)
    })
}

/// Returns the limit that applies to a step under the active policy: its action's, or else its skill's. A skill's
/// limit includes the parts that it was split into.
pub fn limit_of(
    known: &ExecutionState,
    step: &PlanStep,
    catalogue: &Catalogue,
) -> Option<ConcurrencyLimit> {
    let limits = &catalogue
        .active_policy(&known.workspace)?
        .bundle
        .concurrency;
    if limits.is_empty() || is_wait_only(step) {
        return None;
    }
    let key = step.uses.key.as_str();
    let whole = key
        .rsplit_once("-part")
        .and_then(|(whole, _)| whole.parse().ok());
    let whole = whole.filter(|whole| skill::part_number(whole, key).is_some());
    let keys = [Some(key.to_owned()), whole.map(|it| it.to_string())];
    let actions = keys
        .iter()
        .flatten()
        .map(|key| format!("{key}/{}", step.action));
    let mut names = actions.chain(keys.iter().flatten().cloned());
    names.find_map(|of| {
        let max = *limits.get(&of)?;
        Some(ConcurrencyLimit { of, max })
    })
}
