//! Approvers who correct steps, and operators who resolve them.

use contracts::ids::StepId;
use domain::execution::{Execution, ExecutionState};
use serde_json::{Value, json};

use super::{SimulatedUsers, Target, object, open_block, shown_inputs};
use crate::{
    audit::ExecutionChange,
    oracle::Request,
    script::{Person, SubmittedResolution},
    shop::payments::eur,
};

impl SimulatedUsers {
    /// Acts as an approver who corrects the text or the amount of the step that is pending approval.
    pub(super) async fn correct(&self, target: Target) {
        let id = target.id;
        let state = self.state(id).await;
        let Some((step, block)) = open_block(&state) else {
            return;
        };
        let is_payment = shown_inputs(&state, &block).is_some_and(|it| it.get("amount").is_some());
        let inputs = if is_payment {
            eur(4500)
        } else {
            json!({ "text": "say it kindly" })
        };
        let body = json!({
            "executionId": id, "stepId": step, "inputs": inputs, "reason": "it was wrong",
        });
        let by = Person::Grace;
        self.inform_oracle(id, by, Request::Correction { inputs });
        self.command(target, by, "execution.correct", body).await;
    }

    /// Resolves the first step that can be resolved. If there is none, the request specifies the first step of the
    /// plan.
    pub(super) async fn resolve(
        &self,
        target: Target,
        by: Person,
        submitted: SubmittedResolution,
    ) -> Option<ExecutionChange> {
        let id = target.id;
        let state = self.state(id).await;
        let run = state.valid_state().and_then(ExecutionState::run_id);
        let step = first_resolvable_step(&state)?;
        let (resolution, output) = match submitted {
            SubmittedResolution::Done => ("done", Some(sample_output())),
            SubmittedResolution::Misfit => ("done", Some(json!({ "text": 7, "ref": 7 }))),
            SubmittedResolution::NotDone => ("not_done", None),
            SubmittedResolution::Again => ("retry", None),
        };
        let mut body = object(json!({
            "executionId": id, "stepId": step, "resolution": resolution, "reason": "I have looked",
        }));
        if let Some(run) = run {
            body.insert("runId".to_owned(), json!(run));
        }
        if let Some(output) = output {
            body.insert("output".to_owned(), output);
        }
        self.inform_oracle(id, by, Request::Resolution);
        self.command(target, by, "execution.resolve", body).await?;
        let run = run?.number;
        Some(ExecutionChange::Resolved { run, step })
    }
}

/// Returns an output that is valid for every simulated action.
fn sample_output() -> Value {
    json!({
        "text": "as a person says", "ref": "found", "paid": { "minor": 4200, "currency": "EUR" },
    })
}

fn first_resolvable_step(state: &Execution) -> Option<StepId> {
    let execution = state.valid_state()?;
    let steps = || execution.steps().into_iter().flatten();
    let unknown = steps().find(|(_, step)| !step.unknown_outcomes.is_empty());
    let unfinished = execution
        .run()
        .and_then(|run| run.unfinished_compensations().next());
    let compensation = || steps().find(|(id, _)| Some(*id) == unfinished);
    let failed = unknown
        .or_else(compensation)
        .or_else(|| steps().find(|(_, step)| step.may_be_resolved()));
    let first = || Some(&execution.compiled()?.plan.steps.first()?.id);
    let step = failed.map(|(id, _)| id).or_else(first);
    step.cloned().or_else(|| "note".parse().ok())
}
