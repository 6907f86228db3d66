//! Approvers who drop items of a batch, and operators who retry failed items.

use contracts::batch::{item_id, item_inputs};
use domain::execution::StepState;
use serde_json::json;

use super::{SimulatedUsers, Target, open_block, shown_inputs};
use crate::{
    audit::ExecutionChange,
    oracle::Request,
    script::{MessageKind, Person},
};

impl SimulatedUsers {
    /// Rejects the first or last item of the batch that is pending approval, even if that item has already run.
    pub(super) async fn drop_item(&self, target: Target, is_last: bool) -> Option<ExecutionChange> {
        let state = self.state(target.id).await;
        let (_, block) = open_block(&state)?;
        let shown = shown_inputs(&state, &block)?;
        let last = item_inputs(&shown).len().checked_sub(1)?;
        let step = item_id(&block.opened.step_id, if is_last { last } else { 0 })?;
        let by = Person::Heidi;
        let body = json!({
            "executionId": target.id, "stepId": step, "blockId": block.opened.block_id,
            "rejectedBy": by.as_str(), "reason": "not this item",
        });
        self.command(target, by, "execution.reject (item)", body)
            .await?;
        Some(ExecutionChange::Rejected(step))
    }

    /// Retries the run, and corrects, drops or reopens its first failed step.
    pub(super) async fn retry_with_change(
        &self,
        target: Target,
        kind: MessageKind,
    ) -> Option<ExecutionChange> {
        let state = self.state(target.id).await;
        let execution = state.valid_state()?;
        let (run, mut steps) = (execution.run_id()?, execution.steps()?.iter());
        let (step, _) = steps.find(|(_, it)| matches!(it.state, StepState::Failed { .. }))?;
        let by = Person::Root;
        let (field, value) = if kind == MessageKind::CorrectedRetry {
            (
                "inputs",
                json!({ step.as_str(): { "text": "corrected in a retry" } }),
            )
        } else if kind == MessageKind::DroppingRetry {
            ("drop", json!([step]))
        } else {
            self.inform_oracle(target.id, by, Request::Repetition);
            ("from", json!(step))
        };
        let body =
            json!({ "runId": run, "retriedBy": by.as_str(), "reason": "it failed", field: value });
        self.command(target, by, &format!("execution.retry ({field})"), body)
            .await?;
        Some(ExecutionChange::Retried { run: run.number })
    }
}
