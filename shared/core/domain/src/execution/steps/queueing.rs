//! Steps that are allowed to start but must wait for their backup, a slot of a concurrency limit, or their server.

use contracts::{
    concurrency::ConcurrencyLimit,
    events::{RULES_VERSION, executor::StepQueued},
    hold::PROPAGATION_DELAY_MAX,
    plan::PlanStep,
    time::Timestamp,
};

use super::{Transition, is_wait_only};
use crate::{
    execution::{
        context::Context,
        state::{ExecutionState, Run},
        step::{Step, StepState},
    },
    slots,
};

/// Returns whether the backup must know of a step's execution before the step is started or offered. Otherwise, its
/// caller's retry would repeat the call after a restore.
pub fn needs_backup(known: &ExecutionState, run: &Run, (step, state): (&PlanStep, &Step)) -> bool {
    !is_wait_only(step) && state.offer.is_none() && run.repeat_needs_confirmation(step, known.rules)
}

/// Returns the transition of a step whose limit has no free slot, or `None` if the step can start.
pub(super) fn wait_for_slot(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Option<Transition> {
    let backup = needs_backup(known, run, (step, state)).then(ConcurrencyLimit::backup);
    let mut limits = backup
        .into_iter()
        .chain(slots::limit_of(known, step, context.catalogue))
        .chain(std::iter::once_with(ConcurrencyLimit::server));
    let limit = limits.find(|it| !(context.has_capacity)(&step.id, &it.of))?;
    if state.queued.as_ref().is_some_and(|it| it.limit == limit) {
        return Some(Transition::Idle);
    }
    let queued = StepQueued {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        session: (context.session)(&step.id),
        limit,
        queued_at: context.now,
        catalogue: context.catalogue.sequence(),
        rules: RULES_VERSION,
    };
    Some(Transition::Advance(queued.into()))
}

/// Returns whether the task may have withdrawn its permission while the step was queued.
pub(super) fn has_outdated_verdict(state: &Step, now: Timestamp) -> bool {
    let age_ms = state
        .evaluation
        .as_ref()
        .map_or(0, |it| now.since_ms(it.event.judged_at));
    state.queued.is_some()
        && state.relies_on_task()
        && u128::from(age_ms) > PROPAGATION_DELAY_MAX.as_millis()
}

/// Like [`wait_for_slot`], for a step with an outdated verdict. Such steps request verdicts one at a time, because each
/// free slot would otherwise add events for all of them.
pub(super) fn wait_for_turn(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Option<Transition> {
    let is_proposed =
        |it: &Step| matches!(it.state, StepState::Proposed { .. }) && known.may_progress(it);
    if run.steps.values().any(is_proposed) {
        return Some(Transition::Idle);
    }
    wait_for_slot(known, run, step, state, context)
}
