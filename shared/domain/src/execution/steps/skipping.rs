//! Decides whether a step is skipped: its condition is false, or a step that it needs was skipped.

use compiler::{binding::Given, condition, rules::Rules};
use contracts::{
    event::Event,
    events::{
        RULES,
        executor::{FailureCode, StepSkipped},
    },
    ids::StepId,
    plan::PlanStep,
};

use crate::execution::{
    context::{Context, Reason},
    state::{Known, Run},
};

/// Returns the first step in `needs` that was skipped.
pub(in crate::execution) fn missed<'a>(run: &Run, step: &'a PlanStep) -> Option<&'a StepId> {
    let is_skipped = |id: &&StepId| run.given(id) == Some(Given::Nothing);
    step.needs.iter().find(is_skipped)
}

/// Returns the reason for skipping a ready step, if any. A condition that fails to evaluate is neither true nor
/// false, and stops the run.
pub(super) fn needless(rules: Rules, run: &Run, step: &PlanStep) -> Result<Option<String>, Reason> {
    if let Some(missed) = missed(run, step) {
        let reason = format!("required step `{missed}` was skipped");
        return Ok(Some(reason));
    }
    let Some(when) = &step.when else {
        return Ok(None);
    };
    match condition::holds_by(rules, when, |id| run.given(id)) {
        Ok(true) => Ok(None),
        Ok(false) => Ok(Some(format!("its condition is false: {}", when.cel))),
        Err(why) => {
            let message = format!(
                "cannot evaluate the condition of step `{}`: {why}: {}",
                step.id, when.cel
            );
            Err(Reason::of_step(FailureCode::StepFailed, &step.id, message))
        }
    }
}

pub(super) fn skipped(
    known: &Known,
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
        rules: RULES,
    }
    .into()
}
