//! The summary of a plan's steps, and the advice for an agent whose plan has partly run.

use contracts::{
    events::executor::FailureCode,
    ids::StepId,
    operations::{
        execution::{GetOutput, StepSummary},
        explanation::Standing,
    },
    plan::Mode,
};
use serde_json::{Map, Value, json};

use super::{is_by_restore, is_outcome_unknown, is_partial};

const PARTIAL: &str = "Do NOT submit this plan again, which would repeat its completed steps. Submit only the missing steps, \
 including any that were rolled back.";

const STOPPED: &str = "Do NOT submit this plan again, or its missing steps: they were stopped deliberately. Tell the user \
 which steps have completed.";

const UNRESOLVED: &str = "Do NOT submit this plan again: tell the user that an operator must resolve the unknown outcome first.";

const RESTORED: &str = "Do NOT submit this plan again, or its missing steps: they may have run before a restore. Tell the user \
 that an operator must check them first.";

const INCOMPLETE_ROLLBACK: &str = "The rollback is INCOMPLETE. Do NOT submit this plan again: tell the user that an \
 operator must finish the rollback first.";

/// Returns what an agent should do about a plan that failed after some of its steps took effect, or may have.
pub(super) fn partial_advice(output: &GetOutput) -> Option<&'static str> {
    (is_partial(output) || output.execution.unchecked.is_some())
        .then(|| resubmission_advice(output))
}

fn resubmission_advice(output: &GetOutput) -> &'static str {
    let code = output.execution.failure.as_ref().map(|it| it.code.as_str());
    let is_stopped = [FailureCode::ApprovalRejected, FailureCode::Cancelled]
        .iter()
        .any(|it| code == Some(it.as_str()));
    match output.execution.unfinished_compensations {
        Some(_) => INCOMPLETE_ROLLBACK,
        None if is_stopped => STOPPED,
        None if is_outcome_unknown(output) => UNRESOLVED,
        None if output.execution.unchecked.is_some() => RESTORED,
        None if output.execution.failure.as_ref().is_some_and(is_by_restore) => RESTORED,
        None => PARTIAL,
    }
}

/// Returns the outputs by step. Items are omitted if the output of their batch contains them.
fn outputs(output: &GetOutput) -> Map<String, Value> {
    let values = output.values.iter().flatten();
    let mut outputs: Map<_, _> = values
        .filter_map(|it| Some((it.step_id.to_string(), it.output.clone()?)))
        .collect();
    for step in output.execution.steps.iter().flatten() {
        let has_output = |batch: &StepId| outputs.contains_key(batch.as_str());
        if step.undoes.is_none() && step.item_of.as_ref().is_some_and(has_output) {
            outputs.remove(step.id.as_str());
        }
    }
    outputs
}

/// Summarizes an execution for a caller that requested it by ID.
pub(super) fn summary(output: &GetOutput) -> Value {
    let record = &output.execution;
    let steps = || record.steps.iter().flatten();
    // A preview runs no steps, so their verdicts are more useful than their statuses.
    let state = |step: &StepSummary| {
        if record.mode == Some(Mode::Observe) {
            json!(step.verdict)
        } else {
            json!(step.status)
        }
    };
    let has_continued =
        steps().any(|it| it.continued.is_some()) && steps().any(StepSummary::has_lasting_effect);
    // Replace the advice to retry, which is meant for operators. An agent can only resubmit the plan, which would
    // run every step again.
    let mut explanation = output.explanation.clone();
    for it in explanation.iter_mut().flatten() {
        let advice = if it.kind == Standing::Failed {
            partial_advice(output)
        } else {
            (it.kind == Standing::Completed && has_continued).then(|| resubmission_advice(output))
        };
        if let Some(advice) = advice {
            it.next = Some(advice.to_owned());
        }
    }
    json!({
        "executionId": record.execution_id,
        "status": record.status,
        "verdict": record.verdict,
        "riskTier": record.risk_tier,
        "steps": steps().map(|it| (it.id.to_string(), state(it))).collect::<Map<_, _>>(),
        "outputs": outputs(output),
        "explanation": explanation,
        "findings": record.findings.as_ref().or(record.warnings.as_ref()),
    })
}
