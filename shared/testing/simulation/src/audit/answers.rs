//! Checks for the end user's answers. They ignore whether the verifier marked a step as confirmable.

use contracts::{
    events::{executor::FailureCode, intake::StepAnswered},
    facts::StepVerdict,
    plan::{Mode, RiskTier},
    record::RecordedEvent,
};

use super::{
    execution::{Execution, require_step},
    rule::{Check, Rule, ensure, require},
};

/// The simulation's own policies that require approval. None of them has `@confirm`.
const NEED_APPROVERS: [&str; 2] = ["no-note-by-itself", "few-notes"];

pub(super) fn accepts_answer(verdict: &StepVerdict) -> bool {
    verdict.tier < RiskTier::High
        && verdict.approval.as_ref().is_some_and(|it| it.quorum == 1)
        && !verdict
            .policy_ids
            .iter()
            .any(|it| NEED_APPROVERS.contains(&it.as_str()))
}

impl Execution {
    pub(super) fn on_answered(&mut self, recorded: &RecordedEvent, event: &StepAnswered) -> Check {
        let id = &event.step_id;
        let step = require_step(self.steps.get(id), id)?;
        let block = step.open_block().filter(|it| {
            (it.id, it.inputs_digest) == (event.block_id, event.inputs_digest)
                && recorded.time() < it.expires_at
        });
        require(block, Rule::InvalidAnswer, || {
            format!("step `{id}` has no such open request")
        })?;
        let is_single = !step.is_batch && step.item_of.is_none() && step.compensates.is_none();
        let is_new = step.answer.is_none()
            && step.corrected.is_none()
            && step.attempts.is_empty()
            && !step.was_rejected;
        let is_accepted = self.run_mode == Mode::Autonomous
            && self.verdict_on(id, step).is_some_and(accepts_answer);
        ensure(
            is_single && is_new && is_accepted,
            Rule::InvalidAnswer,
            || format!("step `{id}` needs an approver"),
        )?;
        let step = self.step(id)?;
        step.answer = Some(event.confirmed);
        if let Some(block) = &mut step.block {
            block.is_confirmed = event.confirmed;
        }
        if !event.confirmed {
            self.stop = Some(FailureCode::ApprovalRejected);
        }
        Ok(())
    }
}
