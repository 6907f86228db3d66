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
};

/// Returns whether a step that is about to start must get an unknown outcome instead of a call.
pub(super) fn may_have_run(
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
    catalogue: &Catalogue,
) -> bool {
    let restored_at = catalogue.restores().uncertain_until(&known.workspace);
    restored_at.is_some_and(|at| may_have_run_before(at, known, run, (step, state)))
}

/// Returns the steps of an unfinished run that will get such an outcome.
pub fn possibly_run_steps<'a>(known: &'a ExecutionState, catalogue: &Catalogue) -> Vec<&'a StepId> {
    let Some(run) = known.run().filter(|_run| !known.is_finished()) else {
        return Vec::new();
    };
    let steps = run.steps_with_state().filter(|&(step, state)| {
        state.is_before_start() && may_have_run(known, run, (step, state), catalogue)
    });
    steps.map(|(step, _)| &step.id).collect()
}

/// Returns whether a step has not started according to the log, but may have after the backup.
pub fn is_possibly_run(known: &ExecutionState, id: &StepId, catalogue: &Catalogue) -> bool {
    let found = || {
        let run = known.run()?;
        let step = (run.evaluated.compiled.plan.step(id)?, run.steps.get(id)?);
        Some(step.1.is_before_start() && may_have_run(known, run, step, catalogue))
    };
    found() == Some(true)
}

/// Returns the failure of the first such step that a stop keeps from starting. Before the stop has begun, that is a step
/// which is ready, so that an operator can resolve it and resume the run.
pub(in crate::execution) fn doubt_stopped_step(
    known: &ExecutionState,
    run: &Run,
    code: FailureCode,
    context: &Context<'_>,
) -> Option<Event> {
    let restores = context.catalogue.restores();
    let restored_at = if known.is_cancelled_by_restore {
        restores.epoch()
    } else {
        restores.uncertain_until(&known.workspace)
    }?;
    // After a step's failure, the others are checked when the run resumes.
    let is_exempt = matches!(code, FailureCode::StepFailed | FailureCode::HistoryFull);
    let was_stopped_before =
        !known.is_cancelled_by_restore && known.stopping_since.is_some_and(|it| it < restored_at);
    if is_exempt || was_stopped_before || !known.rules.doubt_stopped_steps() {
        return None;
    }
    let (step, state) = run.steps_with_state().find(|&(step, state)| {
        state.is_before_start()
            && step.undoes.is_none()
            && step.batch.is_none()
            && (known.stop.is_some() || is_ready(run, step))
            && may_have_run_before(restored_at, known, run, (step, state))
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

fn may_have_run_before(
    restored_at: Timestamp,
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
) -> bool {
    // A caller that asks to run its own step knows that it has not done so.
    if needs_no_call(step) || !run.repeat_needs_confirmation(step, known.rules) {
        return false;
    }
    let intent = &known.intent;
    let due_at = intent
        .schedule
        .as_ref()
        .map_or(intent.received_at, |it| it.at);
    due_at < restored_at
        && !was_checked(state, restored_at)
        && !was_unreachable(known, run, step, restored_at)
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
