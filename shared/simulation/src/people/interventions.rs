//! Approvers who correct steps, and operators who resolve them.

use contracts::ids::{ExecutionId, StepId};
use domain::execution::{Execution, Known};
use serde_json::{Value, json};

use super::{People, object, open_block, shown_inputs};
use crate::{
    audit::Promise,
    oracle::Request,
    script::{Name, Person, Said},
    shop::payments::eur,
};

impl People {
    /// Changes the text or the amount of the step that is pending approval, as an approver.
    pub(super) async fn correct(&self, name: Name, id: ExecutionId, via: u8) {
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
        let body = object(json!({
            "executionId": id, "stepId": step, "inputs": inputs, "reason": "it was wrong",
        }));
        let by = Person::Grace;
        self.seen
            .oracle(|it| it.requesting(id, by, Request::Correction { inputs }));
        self.command(Some((name, id)), by, via, "execution.correct", body)
            .await;
    }

    /// Resolves the first step that can be resolved. If there is none, the request specifies the first step of the
    /// plan.
    pub async fn resolve(&self, name: Name, by: Person, said: Said, via: u8) {
        let Some(id) = self.seen.id(name) else { return };
        let state = self.state(id).await;
        let run = state.known().and_then(Known::run_id);
        let Some(step) = to_resolve(&state) else {
            return;
        };
        let (resolution, output) = match said {
            Said::Done => ("done", Some(told_output())),
            Said::Misfit => ("done", Some(json!({ "text": 7, "ref": 7 }))),
            Said::NotDone => ("not_done", None),
            Said::Again => ("retry", None),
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
        self.seen
            .oracle(|it| it.requesting(id, by, Request::Resolution));
        let operation = "execution.resolve";
        let answer = self
            .command(Some((name, id)), by, via, operation, body)
            .await;
        if let Some(run) = run.filter(|_| answer.is_some_and(|it| it.status.is_success())) {
            self.seen.answered(&Promise::Resolved { run, step });
        }
    }
}

/// Returns an output that is valid for every simulated action.
fn told_output() -> Value {
    json!({
        "text": "as a person says", "ref": "found", "paid": { "minor": 4200, "currency": "EUR" },
    })
}

fn to_resolve(state: &Execution) -> Option<StepId> {
    let known = state.known()?;
    let steps = || known.steps().into_iter().flatten();
    let unknown = steps().find(|(_, step)| !step.doubts.is_empty());
    let unfinished = known
        .run()
        .and_then(|run| run.unfinished_compensations().next());
    let compensation = || steps().find(|(id, _)| Some(*id) == unfinished);
    let failed = unknown
        .or_else(compensation)
        .or_else(|| steps().find(|(_, step)| step.may_be_resolved()));
    let first = || known.compiled()?.plan.steps.first().map(|step| &step.id);
    let nothing = || "note".parse().ok();
    failed
        .map(|(id, _)| id)
        .or_else(first)
        .cloned()
        .or_else(nothing)
}
