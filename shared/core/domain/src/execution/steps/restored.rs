//! Steps that may have run between a backup and its restore.
//!
//! Such a step passes all checks and reserves its budgets like any other. If it is unsafe to repeat, its attempt is then not
//! sent, and has an unknown outcome for an operator to resolve. It gets the same outcome if its run stops first, because a
//! cancellation would otherwise claim that it never ran.

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        executor::{EffectOutcome, FailureCode, StepFailed},
        intake::Resolution,
    },
    ids::{ExecutionId, StepId},
    plan::PlanStep,
    step_error::StepError,
    time::Timestamp,
};

use super::{
    is_ready,
    waiting::{awaits_signal, is_wait_only, needs_no_call, wait_ends_at},
};
use crate::{
    catalogue::Catalogue,
    execution::{
        context::Context,
        state::{ExecutionState, Run},
        step::Step,
    },
    repeats,
};

/// Returns whether a step that is about to start must get an unknown outcome instead of a call.
pub(super) fn may_have_run(
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
    catalogue: &Catalogue,
) -> bool {
    let restored_at = catalogue.restores().uncertain_until(&known.workspace);
    restored_at.is_some_and(|at| needs_check(at, known, run, (step, state)))
}

/// Returns the time of the restore before which an unfinished execution may have continued without a record.
pub fn uncertain_until(known: &ExecutionState, catalogue: &Catalogue) -> Option<Timestamp> {
    let restores = catalogue.restores();
    let restored_at = if known.is_cancelled_by_restore {
        restores.epoch()
    } else {
        restores.uncertain_until(&known.workspace)
    }?;
    let was_stopped_before =
        !known.is_cancelled_by_restore && known.stopping_since.is_some_and(|it| it < restored_at);
    (known.rules.doubt_stopped_steps() && due_at(known) < restored_at && !was_stopped_before)
        .then_some(restored_at)
}

/// Returns whether a step or item has not started according to the log, but may have before the restore.
pub fn is_unchecked(known: &ExecutionState, id: &StepId, restored_at: Option<Timestamp>) -> bool {
    restored_at.is_some_and(|at| unchecked_step(known, id, at).is_some())
}

/// Returns the unchecked steps of a failed execution that are unsafe to repeat. A batch stands for the items that have no step.
pub fn unchecked_steps(known: &ExecutionState) -> BTreeSet<StepId> {
    let Some((run, at)) = known
        .run()
        .zip(known.restored_at)
        .filter(|_run| known.is_finished())
    else {
        return BTreeSet::new();
    };
    repeats::steps_and_items(known)
        .iter()
        .filter_map(|id| unchecked_step(known, id, at))
        .filter(|it| run.repeat_needs_confirmation(it, known.rules))
        .map(|it| it.id.clone())
        .collect()
}

/// Returns an unchecked step, or the batch of an unchecked item that has no step yet.
fn unchecked_step<'a>(
    known: &'a ExecutionState,
    id: &StepId,
    restored_at: Timestamp,
) -> Option<&'a PlanStep> {
    let run = known.run()?;
    let id = match known.step(id) {
        Some(state) => state.is_before_start().then(|| id.clone())?,
        None => known.item_ref(id)?.batch,
    };
    let step = run.evaluated.compiled.plan.step(&id)?;
    let is_possible = may_have_run_before(restored_at, known, run, (step, run.steps.get(&id)?));
    (is_possible && step.undoes.is_none()).then_some(step)
}

/// Returns the failure of the first such step that a stop keeps from starting. Before the stop has begun, that is a step
/// which is ready, so that an operator can resolve it and resume the run.
pub(in crate::execution) fn doubt_stopped_step(
    known: &ExecutionState,
    run: &Run,
    code: FailureCode,
    context: &Context<'_>,
) -> Option<Event> {
    let restored_at = uncertain_until(known, context.catalogue)?;
    // After a step's failure, the others are checked when the run resumes.
    if matches!(code, FailureCode::StepFailed | FailureCode::HistoryFull) {
        return None;
    }
    let (step, state) = run.steps_with_state().find(|&(step, state)| {
        state.is_before_start()
            && step.undoes.is_none()
            && step.batch.is_none()
            && (known.stop.is_some() || is_ready(run, step))
            && needs_check(restored_at, known, run, (step, state))
    })?;
    let failure = StepFailed {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        failed_at: context.now,
        attempt: state.attempts + 1,
        error_code: StepError::Restored.as_str().to_owned(),
        error_message: Some(describe_restored(known.id, &step.id)),
        retryable: false,
        outcome: EffectOutcome::Unknown,
        next_attempt_at: None,
        unsent: false,
        unavailable: None,
        polled: None,
        native: None,
        rules: RULES_VERSION,
    };
    Some(failure.into())
}

/// Returns the error message of a step that may have run.
pub fn describe_restored(execution: ExecutionId, step: &StepId) -> String {
    format!(
        "the call was not sent, because it may have run between a backup and its restore: an operator must check the tool's \
         records, and run `controlplane execution resolve {execution} {step} --reason TEXT` with `--done` or `--not-done`"
    )
}

fn needs_check(
    restored_at: Timestamp,
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
) -> bool {
    run.repeat_needs_confirmation(step, known.rules)
        && may_have_run_before(restored_at, known, run, (step, state))
}

fn may_have_run_before(
    restored_at: Timestamp,
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
) -> bool {
    // A caller that asks to run its own step knows that it has not done so.
    !needs_no_call(step)
        && due_at(known) < restored_at
        && !was_checked(state, restored_at)
        && !was_unreachable(known, run, step, restored_at)
}

fn due_at(known: &ExecutionState) -> Timestamp {
    let intent = &known.intent;
    intent
        .schedule
        .as_ref()
        .map_or(intent.received_at, |it| it.at)
}

/// Returns whether a step has had an unknown outcome since the restore. Only an operator can have continued it.
fn was_checked(state: &Step, restored_at: Timestamp) -> bool {
    state.last_unknown_at >= Some(restored_at)
}

/// Returns whether a step depends, directly or not, on one that cannot have finished before the restore.
fn was_unreachable(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    restored_at: Timestamp,
) -> bool {
    let plan = &run.evaluated.compiled.plan;
    let mut seen = BTreeSet::new();
    let mut pending = vec![step];
    while let Some(step) = pending.pop() {
        let batch = step.item.as_ref().map(|it| &it.batch);
        for id in step.needs.iter().chain(&step.after).chain(batch) {
            if seen.insert(id)
                && let Some(earlier) = plan.step(id)
                && let Some(state) = run.steps.get(id)
            {
                if was_unfinished(known, (earlier, state), restored_at) {
                    return true;
                }
                pending.push(earlier);
            }
        }
    }
    false
}

fn was_unfinished(
    known: &ExecutionState,
    (step, state): (&PlanStep, &Step),
    restored_at: Timestamp,
) -> bool {
    if is_wait_only(step) && !awaits_signal(step) {
        return state
            .last_started_at
            .is_some_and(|at| at < restored_at && wait_ends_at(known, step, at) > restored_at);
    }
    // A step that can be skipped or tolerated lets the plan continue without its effect.
    let is_required = step.when.is_none() && !step.continues_on_failure;
    let resolution = state
        .resolved
        .as_ref()
        .filter(|it| it.resolved_at >= restored_at);
    is_required && resolution.is_some_and(|it| it.resolution == Resolution::NotDone)
}
