//! Which effects a rollback reverses, and which it leaves in place.

use std::collections::BTreeSet;

use contracts::{ids::StepId, manifest::Effect};

use crate::execution::{ExecutionState, Step, StepState};

/// Returns the steps with side effects and no compensation. Returns `None` for a plan without any compensation
/// steps.
pub(super) fn steps_without_compensation(known: &ExecutionState) -> Option<Vec<StepId>> {
    let plan = &known.compiled()?.plan;
    let compensated: BTreeSet<&StepId> = plan
        .steps
        .iter()
        .filter_map(|it| it.undoes.as_ref())
        .collect();
    if compensated.is_empty() {
        return None;
    }
    let facts = &known.evaluated_plan()?.verdict.facts.steps;
    let has_side_effect = |id: &StepId| facts.get(id).is_none_or(|it| it.effect != Effect::Read);
    let steps = plan
        .steps
        .iter()
        .filter(|step| step.undoes.is_none() && step.item.is_none());
    let ids = steps.map(|step| &step.id);
    let uncompensated: Vec<_> = ids
        .filter(|id| !compensated.contains(id) && has_side_effect(id))
        .cloned()
        .collect();
    (!uncompensated.is_empty()).then_some(uncompensated)
}

/// Returns the unfinished compensations of a failed execution.
pub(super) fn unfinished_compensations(known: &ExecutionState) -> Option<Vec<StepId>> {
    if !known.is_finished() {
        return None;
    }
    let run = known.run()?;
    let steps: Vec<StepId> = run.unfinished_compensations().cloned().collect();
    (!steps.is_empty()).then_some(steps)
}

/// Describes the first step whose effect could not be compensated, and why.
pub(super) fn describe_failed_compensation(known: &ExecutionState) -> Option<String> {
    let steps = known.steps()?;
    let mut failures = steps.values().filter_map(|step| {
        let id = step.compensates.as_ref()?;
        let compensated = steps.get(id)?;
        let was_done = matches!(compensated.state, StepState::Completed { .. });
        if compensated.compensated {
            return compensated.describe_earlier_effects(id);
        }
        if !step.unknown_outcomes.is_empty() {
            return None;
        }
        if was_done && missed_late_success(known, step) {
            return Some(format!(
                "step `{id}` completed too late for the rollback and was not compensated"
            ));
        }
        if was_done {
            return Some(format!(
                "step `{id}` completed and was not compensated: {}",
                step.failure_or_skip_reason()?
            ));
        }
        if compensated.unknown_outcomes.is_empty() {
            return None;
        }
        let reason = step.failure_or_skip_reason()?;
        Some(format!(
            "step `{id}` may have taken effect and was not compensated: {reason}"
        ))
    });
    failures.next()
}

/// Returns whether a compensation was never evaluated, because its step's success was reported after the run.
pub(super) fn missed_late_success(known: &ExecutionState, compensation: &Step) -> bool {
    let target = compensation
        .compensates
        .as_ref()
        .and_then(|it| known.step(it));
    compensation.attempts == 0
        && compensation.evaluation.is_none()
        && target.is_some_and(|it| it.completed_after_run)
}
