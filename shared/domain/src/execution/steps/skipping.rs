//! Decides whether a step is skipped: its condition is false, or a step that it needs was skipped.

use compiler::{binding::StepResult, condition, rules::Rules};
use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        executor::{FailureCode, StepSkipped},
    },
    ids::StepId,
    plan::PlanStep,
};

use super::CONDITION_IS_FALSE;
use crate::execution::{
    context::{Context, StopReason},
    state::{ExecutionState, Run},
};

/// Returns the first step in `needs` that was skipped.
pub(in crate::execution) fn missed<'a>(run: &Run, step: &'a PlanStep) -> Option<&'a StepId> {
    let is_skipped = |id: &&StepId| run.step_result(id) == Some(StepResult::Skipped);
    step.needs.iter().find(is_skipped)
}

/// Returns the reason for skipping a ready step, if any. A condition that fails to evaluate is neither true nor
/// false, and stops the run.
pub(super) fn skip_reason(
    rules: Rules,
    run: &Run,
    step: &PlanStep,
) -> Result<Option<String>, StopReason> {
    if let Some(missed) = missed(run, step) {
        let reason = format!("required step `{missed}` was skipped");
        return Ok(Some(reason));
    }
    let Some(when) = &step.when else {
        return Ok(None);
    };
    match condition::evaluate_with_rules(rules, when, |id| run.step_result(id)) {
        Ok(true) => Ok(None),
        Ok(false) => Ok(Some(format!("{CONDITION_IS_FALSE}: {}", when.cel))),
        Err(error) => {
            let message = format!(
                "cannot evaluate the condition of step `{}`: {error}: {}",
                step.id, when.cel
            );
            Err(StopReason::of_step(
                FailureCode::StepFailed,
                &step.id,
                message,
            ))
        }
    }
}

pub(super) fn skipped(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    reason: String,
    context: &Context<'_>,
) -> Event {
    StepSkipped {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        reason,
        skipped_at: context.now,
        catalogue: None,
        facts_digest: None,
        rules: RULES_VERSION,
    }
    .into()
}
