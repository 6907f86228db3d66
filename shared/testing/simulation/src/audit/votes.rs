//! Checks for votes. An invalid vote is never stored, because intake validates each vote against the execution's
//! state immediately before it.

use contracts::{
    canonical::Digest,
    events::{
        executor::{FailureCode, VoteLapsed},
        intake::{ExecutionApproved, ExecutionRejected},
    },
    facts::{Actor, ActorType, Eligible},
    ids::{BlockId, StepId},
    record::RecordedEvent,
    time::Timestamp,
};

use super::{
    execution::Execution,
    rule::{Check, Rule, ensure, require, violated},
    shared_state::SharedState,
    step::{Block, State, Step},
};

/// An approval or a rejection.
struct Vote<'a> {
    step: &'a StepId,
    block: BlockId,
    by: &'a Actor,
    plan_hash: Option<Digest>,
    inputs_digest: Option<Digest>,
    /// The recorded time of the vote, which determines whether the approval request had expired.
    at: Timestamp,
}

impl Block {
    pub(super) fn check_no_lapsed_vote(
        &self,
        id: &StepId,
        sequence: u64,
        shared: &SharedState,
    ) -> Check {
        let mut voters = self.approved.values();
        let cause = |by| shared.principals.lapse_cause(by, sequence);
        let lapsed = voters.find_map(|by| Some((&by.id, cause(by)?)));
        ensure(lapsed.is_none(), Rule::VoteLapse, || {
            format!("step `{id}` was started at position {sequence} on the vote of {lapsed:?}")
        })
    }
}

impl Execution {
    pub(super) fn on_approved(
        &mut self,
        recorded: &RecordedEvent,
        event: &ExecutionApproved,
    ) -> Check {
        let block = self.check_vote(&Vote {
            step: &event.step_id,
            block: event.block_id,
            by: &event.by,
            plan_hash: event.plan_hash,
            inputs_digest: event.inputs_digest,
            at: recorded.time(),
        })?;
        let has_required_hash = event.plan_hash.is_some() || !block.rule.plan_hash_required;
        ensure(has_required_hash, Rule::InvalidVote, || {
            format!(
                "`{}` omitted the plan hash that this block requires",
                event.by.id
            )
        })?;
        let person = event.by.acting_principal();
        // A later holder of the name replaces the vote of the revoked one, so the name still counts once.
        let earlier = block.approved.get(person);
        let is_first = earlier.is_none_or(|it| it.name_since < event.by.name_since);
        ensure(is_first, Rule::InvalidVote, || {
            format!("`{person}` had already approved step `{}`", event.step_id)
        })?;
        let step = self.step(&event.step_id)?;
        if let Some(block) = &mut step.block {
            block.approved.insert(person.clone(), event.by.clone());
        }
        step.voters.insert(person.clone());
        step.voters.insert(event.by.id.clone());
        Ok(())
    }

    pub(super) fn on_rejected(
        &mut self,
        recorded: &RecordedEvent,
        event: &ExecutionRejected,
    ) -> Check {
        let id = &event.step_id;
        let batch = self.batch_named_by(id);
        let has_own_request = self.steps.get(id).and_then(Step::open_block).is_some();
        self.check_vote(&Vote {
            step: batch.as_ref().filter(|_| !has_own_request).unwrap_or(id),
            block: event.block_id,
            by: &event.by,
            plan_hash: event.plan_hash,
            inputs_digest: event.inputs_digest,
            at: recorded.time(),
        })?;
        if let Some(batch) = batch
            && self.drop_item(&batch, id)?
        {
            return Ok(());
        }
        let step = self.step(&event.step_id)?;
        step.was_rejected = true;
        if step.compensates.is_some() {
            // Rejecting a compensation skips only that compensation. The original effect remains, and the other
            // steps are still compensated.
            step.state = State::Skipped;
            return Ok(());
        }
        self.stop = Some(FailureCode::ApprovalRejected);
        Ok(())
    }

    /// Checks that an unused vote lapses only because its approver was revoked or lost the role.
    pub(super) fn on_vote_lapsed(&mut self, event: &VoteLapsed, shared: &SharedState) -> Check {
        let (id, voter, sequence) = (&event.step_id, &event.voter, event.catalogue);
        self.check_fresh_decision(sequence, shared, || format!("the lapse on step `{id}`"))?;
        let mut earlier = self.take_earlier_approval(event);
        let step = self.step(id)?;
        let is_unused = step.state == State::Waiting;
        let block = earlier
            .as_mut()
            .or(step.block.as_mut())
            .filter(|it| is_unused && it.id == event.block_id);
        let block = require(block, Rule::VoteLapse, || {
            format!(
                "block {} of step `{id}` has no unused votes",
                event.block_id
            )
        })?;
        let had_quorum = block.has_quorum();
        let by = block.approved.remove(voter);
        let cause = by.and_then(|by| shared.principals.lapse_cause(&by, sequence));
        ensure(cause == Some(event.cause), Rule::VoteLapse, || {
            format!(
                "the vote of `{voter}` lapsed as {:?} at position {sequence}, expected {cause:?}",
                event.cause
            )
        })?;
        if had_quorum && earlier.is_none() {
            // The approval request was already closed, so the step needs a new one.
            (step.block, step.keeps_approval) = (None, true);
        }
        Ok(())
    }

    /// Checks that a vote is valid, and returns the open approval request that it answers.
    fn check_vote(&self, vote: &Vote<'_>) -> Check<&Block> {
        let open = self.steps.get(vote.step).and_then(|step| step.open_block());
        let Some(block) = open.filter(|block| block.id == vote.block) else {
            return violated(
                Rule::InvalidVote,
                format!("block {} of step `{}` is not open", vote.block, vote.step),
            );
        };
        let (at, due) = (vote.at, block.expires_at);
        ensure(at < due, Rule::InvalidVote, || {
            format!(
                "`{}` voted at {at}, after the block expired at {due}",
                vote.by.id
            )
        })?;
        let is_eligible = self.may_vote(vote.by, block, at);
        ensure(is_eligible, Rule::InvalidVote, || {
            format!(
                "`{}` is not eligible to vote on step `{}`",
                vote.by.id, vote.step
            )
        })?;
        let same = vote.plan_hash.is_none_or(|hash| hash == block.plan_hash)
            && vote
                .inputs_digest
                .is_none_or(|digest| digest == block.inputs_digest);
        ensure(same, Rule::InvalidVote, || {
            format!(
                "`{}` reviewed a different plan or different inputs",
                vote.by.id
            )
        })?;
        Ok(block)
    }

    /// Returns whether a voter is a person who is eligible at this time, by grant or by name, and is not the
    /// requester.
    fn may_vote(&self, voter: &Actor, block: &Block, at: Timestamp) -> bool {
        let (lifetime_ms, remaining_ms) =
            (block.rule.expires_after_ms, block.expires_at.since_ms(at));
        let deputies = block.rule.deputies.iter().filter(|it| {
            it.from.is_none_or(|from| from <= at)
                && it.until.is_none_or(|until| at < until)
                && it
                    .after_percent
                    .is_none_or(|share| remaining_ms * 100 <= lifetime_ms * u64::from(100 - share))
        });
        let mut voters = deputies.map(|it| &it.who).chain(&block.rule.eligible);
        let is_eligible = voters.any(|eligible| match eligible {
            Eligible::Grant(grant) => voter.grants.contains(grant),
            Eligible::Principal(id) => voter.id == *id,
        });
        is_eligible
            && voter.kind != ActorType::Agent
            && !voter.shares_principal_with(&self.requester)
    }
}
