//! Checks for the votes on a batch: `shared/docs/reference/batches.md`, "Approval".

use contracts::{
    events::executor::{BatchStarted, StepStarted, VoteLapsed},
    facts::{ApprovalRule, Eligible, StepVerdict, value_digest},
    ids::StepId,
    plan::Verdict,
};

use super::{
    execution::{Execution, require_step},
    rule::{Check, Rule, ensure, require},
    shared_state::SharedState,
    step::{Block, State, Step},
};

/// Returns whether a request was approved under a rule at least as strict as the verdict's, by approvers who were shown
/// its policies.
fn satisfies(block: &Block, verdict: &StepVerdict) -> bool {
    let anyone = Eligible::Grant("execution.approve".to_owned());
    let is_strict_enough = |rule: &ApprovalRule| {
        block.rule.quorum >= rule.quorum
            && (rule.eligible.contains(&anyone) || block.rule.eligible.is_subset(&rule.eligible))
    };
    let was_shown = |id| block.policy_ids.contains(id);
    block.has_quorum()
        && block.tier >= verdict.tier
        && verdict.approval.as_ref().is_none_or(is_strict_enough)
        && (verdict.verdict == Verdict::Autonomous || verdict.policy_ids.iter().all(was_shown))
}

impl Execution {
    /// Returns the approval requests that cover the current list of a batch.
    fn batch_requests(&self, id: &StepId) -> impl Iterator<Item = &Block> {
        let batch = self.batches.get(id);
        let inputs = batch.and_then(|it| self.batch_inputs(it));
        let digest = inputs.as_ref().map(value_digest);
        let earlier = batch.into_iter().flat_map(|it| &it.earlier_approvals);
        let all = earlier.chain(self.steps.get(id).and_then(|it| it.block.as_ref()));
        all.filter(move |it| Some(it.inputs_digest) == digest)
    }

    pub(super) fn check_batch_permitted(
        &self,
        event: &BatchStarted,
        shared: &SharedState,
    ) -> Check {
        let id = &event.step_id;
        let step = require_step(self.steps.get(id), id)?;
        let Some(verdict) = self.verdict_to_approve(id, step)? else {
            return Ok(());
        };
        let block = self
            .batch_requests(id)
            .filter(|it| satisfies(it, verdict))
            .last();
        let block = require(block, Rule::StartUnapproved, || {
            format!("no approval covers the list of batch `{id}`")
        })?;
        block.check_no_lapsed_vote(id, event.catalogue, shared)
    }

    /// Checks an item that starts on the votes of its batch.
    pub(super) fn check_item_approved(
        &self,
        step: &Step,
        verdict: &StepVerdict,
        event: &StepStarted,
        shared: &SharedState,
    ) -> Check {
        let id = &event.step_id;
        let needs_own_vote = step.corrected.is_some() || step.is_repeated || verdict.excludes_batch;
        let batch = step.item_of.as_ref().filter(|_| !needs_own_vote);
        let batch = require(batch, Rule::StartUnapproved, || {
            format!("step `{id}` needs its own vote, and was started on those of a batch")
        })?;
        let mut requests = self.batch_requests(batch);
        let block =
            requests.find(|it| Some(it.id) == event.batch_approval && satisfies(it, verdict));
        let block = require(block, Rule::StartUnapproved, || {
            format!("the votes on batch `{batch}` do not cover item `{id}`")
        })?;
        block.check_no_lapsed_vote(id, event.catalogue, shared)
    }

    /// Returns the batch that an ID such as `pay-17` refers to, even if the batch has not started.
    pub(super) fn batch_named_by(&self, id: &StepId) -> Option<StepId> {
        let (prefix, index) = id.as_str().rsplit_once('-')?;
        index.parse::<u32>().ok()?;
        self.batches
            .keys()
            .find(|it| it.as_str() == prefix)
            .cloned()
    }

    /// Drops a rejected item. Returns false if the item may already have taken effect.
    pub(super) fn drop_item(&mut self, batch: &StepId, id: &StepId) -> Check<bool> {
        let template = &require_step(self.batches.get(batch), batch)?.template;
        let step = self.steps.entry(id.clone()).or_insert_with(|| Step {
            item_of: Some(batch.clone()),
            is_batch: false,
            ..Step::planned(template)
        });
        let has_no_effect = matches!(step.state, State::Waiting | State::Failed)
            && step.possible_effects.is_empty()
            && !step.is_reported;
        // Only a rejection of the item's own request is valid regardless. It ends the execution.
        ensure(
            has_no_effect || step.open_block().is_some(),
            Rule::InvalidVote,
            || format!("item `{id}` was dropped in state {:?}", step.state),
        )?;
        if has_no_effect {
            (step.state, step.was_rejected, step.proposal) = (State::Skipped, true, None);
        }
        Ok(has_no_effect)
    }

    /// Drops an item in a retry.
    pub(super) fn drop_failed_item(&mut self, id: &StepId) -> Check {
        let verdict = self.steps.get(id).and_then(|it| self.verdict_on(id, it));
        let is_denied = verdict.is_some_and(|it| it.verdict == contracts::plan::Verdict::Blocked);
        let step = self.step(id)?;
        let is_droppable = step.item_of.is_some()
            && (step.state == State::Failed
                || (step.state == State::Waiting && (is_denied || !step.attempts.is_empty())))
            && (step.is_read || step.possible_effects.is_empty());
        ensure(is_droppable, Rule::ResolvedUnpermitted, || {
            format!("a retry dropped step `{id}` in state {:?}", step.state)
        })?;
        (step.state, step.is_continued) = (State::Skipped, false);
        Ok(())
    }

    /// Removes and returns the earlier request of a batch that contains a lapsed vote.
    pub(super) fn take_earlier_approval(&mut self, event: &VoteLapsed) -> Option<Block> {
        let earlier = &mut self.batches.get_mut(&event.step_id)?.earlier_approvals;
        earlier.extract_if(.., |it| it.id == event.block_id).next()
    }
}
