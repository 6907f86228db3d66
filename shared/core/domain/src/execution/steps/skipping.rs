//! Decides whether a step is skipped: its condition is false, or a step that it needs did not complete.

use compiler::{
    batch,
    binding::{self, Binding, Reference, ResultPart, StepResult},
    condition,
    rules::Rules,
};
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

/// Returns the first step in `needs` that was skipped or has failed.
pub(in crate::execution) fn missed<'a>(run: &Run, step: &'a PlanStep) -> Option<&'a StepId> {
    step.needs
        .iter()
        .find(|id| lacks_part(run, (id, ResultPart::Output)))
}

fn lacks_part(run: &Run, (id, part): (&StepId, ResultPart)) -> bool {
    run.step_result(id)
        .is_some_and(|it| it.whole().part(part).is_none())
}

/// Returns whether the step has a `$first` without a default, and none of its branches completed.
fn misses_all_branches(run: &Run, step: &PlanStep) -> bool {
    let is_missing =
        |it: &Reference| it.default.is_none() && it.step().is_some_and(|it| lacks_part(run, it));
    !step.after.is_empty() && binding::find(&step.with).iter().any(|it| matches!(&it.binding, Ok(Binding::First(branches)) if branches.iter().all(is_missing)))
}

pub(super) struct SkipReason {
    text: String,
    is_condition_false: bool,
}

impl SkipReason {
    const fn missing_input(text: String) -> Self {
        Self {
            text,
            is_condition_false: false,
        }
    }
}

/// Returns the reason for skipping a ready step, if any. A condition that fails to evaluate is neither true nor
/// false, and stops the run.
pub(super) fn skip_reason(
    rules: Rules,
    run: &Run,
    step: &PlanStep,
) -> Result<Option<SkipReason>, StopReason> {
    if let Some(missed) = missed(run, step) {
        let cause = if run.step_result(missed) == Some(StepResult::Skipped) {
            "was skipped"
        } else {
            "failed"
        };
        let text = format!("required step `{missed}` {cause}");
        return Ok(Some(SkipReason::missing_input(text)));
    }
    if misses_all_branches(run, step) {
        let text = "none of the steps in `$first` completed".to_owned();
        return Ok(Some(SkipReason::missing_input(text)));
    }
    if batch::filters_items(step) {
        return Ok(None);
    }
    let Some(when) = &step.when else {
        return Ok(None);
    };
    match condition::evaluate_with_rules(rules, when, |id| run.step_result(id)) {
        Ok(true) => Ok(None),
        Ok(false) => Ok(Some(SkipReason {
            text: format!("{CONDITION_IS_FALSE}: {}", when.cel),
            is_condition_false: true,
        })),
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
    reason: SkipReason,
    context: &Context<'_>,
) -> Event {
    StepSkipped {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        reason: reason.text,
        is_condition_false: reason.is_condition_false && known.rules.record_causes(),
        skipped_at: context.now,
        catalogue: None,
        facts_digest: None,
        rules: RULES_VERSION,
    }
    .into()
}
