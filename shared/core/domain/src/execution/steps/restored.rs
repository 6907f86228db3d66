//! Steps that may have run between a backup and its restore.
//!
//! Such a step passes all checks and reserves its budgets like any other. If it is unsafe to repeat, its attempt is then not
//! sent, and has an unknown outcome for an operator to resolve.

use std::collections::BTreeSet;

use contracts::{events::intake::Resolution, plan::PlanStep, time::Timestamp};

use super::waiting::{awaits_signal, is_wait_only, needs_no_call, wait_ends_at};
use crate::{
    catalogue::Catalogue,
    execution::{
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
    let Some(restored_at) = catalogue.restores().uncertain_until(&known.workspace) else {
        return false;
    };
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
