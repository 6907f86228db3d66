//! Determines which items the votes on a batch cover.
//!
//! The votes are bound to the digest of all resolved inputs. They cover an item that runs once with those inputs, if
//! they satisfy its approval rule and the approvers were shown every policy that requires the approval.

use contracts::{
    batch::ItemRef,
    events::intake::ReportedOutcome,
    facts::{ApprovalRule, StepVerdict},
    ids::StepId,
    plan::{PlanStep, Verdict},
};

use crate::execution::{
    state::{ExecutionState, Run},
    step::{Block, Step},
};

impl Step {
    /// Returns the step's approval requests whose votes can still be used. Only a batch has several.
    pub fn approval_requests(&self) -> impl Iterator<Item = &Block> + Clone {
        self.block
            .iter()
            .chain(self.batch.iter().flat_map(|it| &it.earlier_approvals))
    }

    /// Returns the approved request of this batch that satisfies `rule` under `verdict`.
    pub(in crate::execution) fn find_batch_approval(
        &self,
        rule: &ApprovalRule,
        verdict: &StepVerdict,
    ) -> Option<&Block> {
        let inputs_digest = self.evaluation.as_ref()?.event.inputs_digest;
        self.approval_requests().find(|block| {
            let was_shown = |id| block.policy_ids.contains(id);
            let approved = &block.opened.approval;
            block.has_quorum()
                && block.opened.inputs_digest == inputs_digest
                && (approved.implies(rule) || approved.is_same_but_for_members(rule))
                && block.tier >= verdict.tier
                && (verdict.verdict == Verdict::Autonomous
                    || verdict.policy_ids.iter().all(was_shown))
        })
    }

    /// Returns whether an approver must review this item itself, because it differs from what the list shows.
    fn needs_own_approval(&self) -> bool {
        !self.runs_as_planned()
            || self.is_repeat
            || self.repeats.is_some()
            || self.blocks > 0
            || self.retained_approval.is_some()
    }
}

impl Run {
    /// Returns the batch whose votes can approve `step` under `verdict`, if there is one.
    pub(in crate::execution) fn approving_batch(
        &self,
        step: &PlanStep,
        state: &Step,
        verdict: &StepVerdict,
    ) -> Option<&Step> {
        let (parent, _) = self.batch_of(step)?;
        (!state.needs_own_approval() && !verdict.excludes_batch).then_some(parent)
    }

    /// Returns the approval requests whose votes a step may rely on: its own and those of its batch.
    pub fn approval_requests<'a>(
        &'a self,
        step: &PlanStep,
    ) -> impl Iterator<Item = &'a Block> + Clone {
        let steps = self
            .steps
            .get(&step.id)
            .into_iter()
            .chain(self.batch_of(step).map(|it| it.0));
        steps.flat_map(Step::approval_requests)
    }
}

impl ExecutionState {
    /// Returns the step whose approval request a rejection of `id` responds to. For an item without its own request,
    /// that is the batch.
    pub(in crate::execution) fn rejection_target(&self, id: &StepId) -> StepId {
        let has_own_request = self.step(id).and_then(Step::open_block).is_some();
        if !has_own_request && let Some(item) = self.item_ref(id) {
            return item.batch;
        }
        id.clone()
    }

    /// Returns whether an item can be dropped: it is part of the list, and cannot have taken effect.
    pub(crate) fn may_drop(&self, item: &ItemRef) -> bool {
        let batch = self.step(&item.batch).and_then(|it| it.batch.as_ref());
        batch.zip(self.steps()).is_some_and(|(batch, steps)| {
            batch.includes(item.index)
                && batch.item(item.index, steps).is_none_or(|it| {
                    !it.may_have_taken_effect()
                        && it
                            .report
                            .iter()
                            .all(|it| it.outcome == ReportedOutcome::Failed)
                })
        })
    }
}
