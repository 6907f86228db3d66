//! Approval requests and votes: the states in which each is legal, and which votes count.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "an event is illegal in every state that is not listed"
)]

use std::{collections::BTreeMap, sync::Arc};

use compiler::rules::Rules;
use contracts::{
    events::{
        executor::{ApproversChanged, FailureCode, StepBlocked, VoteLapsed},
        intake::{ExecutionApproved, ExecutionRejected, StepAnswered},
        projector::StepCompared,
    },
    operations::execution::DroppedItem,
    record::RecordedEvent,
};

use super::{
    legal::{FoldResult, active_run},
    steps::runnable_step,
};
use crate::execution::{
    state::{ExecutionState, Stop},
    step::{Block, CountedVote, StepState},
};

pub(super) fn blocked(known: &mut ExecutionState, event: &Arc<StepBlocked>) -> FoldResult {
    let (tier, policy_ids) = active_run(known, event.run_id)?
        .verdict(event.item.as_ref().unwrap_or(&event.step_id))
        .map(|verdict| (verdict.tier, verdict.policy_ids.clone()))
        .ok_or("the step has no verdict")?;
    let question = known.question_channel(&event.step_id);
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    match step.state {
        StepState::Pending | StepState::RetryWait { .. } if step.open_block().is_none() => {
            step.state = StepState::Pending;
            step.blocks += 1;
            step.lapse = None;
            step.clear_delay();
            step.queued_session = None;
            step.offer = None;
            if let Some(batch) = &mut step.batch {
                batch.earlier_approvals.extend(step.block.take());
                // INVARIANT: all approvals of a batch cover the same account and session.
                batch
                    .earlier_approvals
                    .retain(|it| it.opened.session.is_none() || it.opened.session == event.session);
                batch.earlier_approvals.retain(|it| {
                    let accounts = it.opened.connection.as_ref().zip(event.connection.as_ref());
                    accounts.is_none_or(|(earlier, current)| earlier.is_same_account(current))
                });
            }
            step.block = Some(Block {
                policy_ids,
                opened: Arc::clone(event),
                approvers_as_of: event.catalogue,
                tier,
                votes: BTreeMap::new(),
                comparison: None,
                question,
                answer: None,
            });
            Ok(())
        }
        _ => Err("the step is not waiting to start".to_owned()),
    }
}

pub(super) fn compared(known: &mut ExecutionState, event: &Arc<StepCompared>) -> FoldResult {
    let block = known.step(&event.step_id).and_then(|it| it.open_block());
    let run = block
        .filter(|it| {
            it.opened.block_id == event.block_id
                && crate::execution::comparison::is_news(it, (event.alike_count, event.sent_count))
        })
        .ok_or("no approval request is waiting for a comparison")?
        .opened
        .run_id;
    if let Some(block) = &mut runnable_step(known, run, &event.step_id)?.block {
        block.comparison = Some(Arc::clone(event));
    }
    Ok(())
}

/// Applies an approval. The vote counts if the approval request (`Block`) is still open, the vote was recorded
/// before the request expired, and the voter is eligible. Other votes remain in the history but have no effect.
pub(super) fn approved(
    known: &mut ExecutionState,
    recorded: &RecordedEvent,
    event: &ExecutionApproved,
) -> FoldResult {
    let effective = known.effective(&event.step_id);
    let rules = Rules::recorded(event.rules);
    let is_excluded = effective.is_some_and(|it| it.is_excluded(&event.by, rules));
    let requester = known.intent.actor.clone();
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    let Some(block) = step
        .block
        .as_mut()
        .filter(|block| block.opened.block_id == event.block_id)
    else {
        return Ok(());
    };
    let rule = &block.opened.approval;
    let matches_plan = match event.plan_hash {
        Some(hash) => hash == block.opened.plan_hash,
        None => !rule.plan_hash_required,
    };
    let matches_inputs = event
        .inputs_digest
        .is_none_or(|digest| digest == block.opened.inputs_digest);
    let counts = !block.has_quorum()
        && is_before_expiry(block, recorded)
        && rule.is_eligible_at(
            &event.by,
            &requester,
            block.opened.blocked_at,
            recorded.time(),
        )
        && !is_excluded
        && matches_plan
        && matches_inputs;
    if counts && block.prior_vote(&event.by, rules).is_none() {
        let vote = CountedVote {
            by: event.by.clone(),
            at: recorded.time(),
            standing: event.standing.clone(),
        };
        block
            .votes
            .insert(event.by.acting_principal().clone(), vote);
    }
    Ok(())
}

pub(super) fn approvers_changed(
    known: &mut ExecutionState,
    event: &ApproversChanged,
) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    if !step.is_waiting_to_start() {
        return Err("the step is not waiting to start".to_owned());
    }
    let earlier = step
        .batch
        .iter_mut()
        .flat_map(|it| &mut it.earlier_approvals);
    let mut blocks = step.block.iter_mut().chain(earlier);
    let block = blocks.find(|it| it.opened.block_id == event.block_id);
    let block = block.ok_or("the step has no such approval request")?;
    let rule = &mut Arc::make_mut(&mut block.opened).approval;
    rule.eligible = &(&rule.eligible - &event.removed) | &event.added;
    rule.deputies.retain(|it| !event.removed.contains(&it.who));
    block.approvers_as_of = event.catalogue;
    Ok(())
}

/// Removes a vote. A request that had reached its quorum is discarded instead of reopened, so that approvers are
/// notified of a new request and have the full time to vote on it.
pub(super) fn vote_lapsed(known: &mut ExecutionState, event: &Arc<VoteLapsed>) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    if !step.is_waiting_to_start() {
        return Err("the step is not waiting to start".to_owned());
    }
    let has_vote = |block: &&mut Block| {
        block.opened.block_id == event.block_id && block.votes.contains_key(&event.voter)
    };
    let mut earlier = step
        .batch
        .iter_mut()
        .flat_map(|it| it.earlier_approvals.extract_if(.., |it| has_vote(&it)));
    if earlier.next().is_some() {
        step.lapse = Some(Arc::clone(event));
        return Ok(());
    }
    let block = step.block.as_mut().filter(has_vote);
    let block = block.ok_or("the approval request has no vote by this approver")?;
    if block.has_quorum() {
        step.retained_approval = Some(block.opened.approval.clone());
        step.block = None;
        step.lapse = Some(Arc::clone(event));
    } else {
        block.votes.remove(&event.voter);
    }
    Ok(())
}

pub(super) fn rejected(
    known: &mut ExecutionState,
    recorded: &RecordedEvent,
    event: &ExecutionRejected,
) -> FoldResult {
    let requester = known.intent.actor.clone();
    let item = known.item_ref(&event.step_id);
    let voted_on = known.rejection_target(&event.step_id);
    let step = runnable_step(known, event.run_id, &voted_on)?;
    let counts = step.block.as_ref().is_some_and(|block| {
        block.opened.block_id == event.block_id
            && !block.has_quorum()
            && is_before_expiry(block, recorded)
            && block.opened.approval.is_eligible_at(
                &event.by,
                &requester,
                block.opened.blocked_at,
                recorded.time(),
            )
    });
    if counts && step.compensates.is_some() {
        let by = &event.by.id;
        let why = &event.reason;
        step.is_rejected = true;
        step.state = StepState::Skipped {
            reason: Arc::from(format!("rejected by `{by}`: {why}")),
        };
    } else if let Some(item) = item.filter(|it| counts && known.may_drop(it)) {
        let dropped = DroppedItem {
            step_id: event.step_id.clone(),
            by: event.by.id.clone(),
            reason: event.reason.clone(),
        };
        active_run(known, event.run_id)?.drop_item(&item, dropped);
    } else if counts {
        known.begin_stopping(Stop {
            code: FailureCode::ApprovalRejected,
            step: Some(event.step_id.clone()),
            message: format!("rejected by `{}`: {}", event.by.id, event.reason),
        });
    }
    Ok(())
}

/// Applies the end user's answer. Like a vote, an answer that does not count has no effect.
pub(super) fn answered(
    known: &mut ExecutionState,
    recorded: &RecordedEvent,
    event: &Arc<StepAnswered>,
) -> FoldResult {
    let channel = known.answer_channel(&event.by);
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    let block = step.block.as_mut().filter(|block| {
        block.opened.block_id == event.block_id
            && block.opened.inputs_digest == event.inputs_digest
            && !block.has_quorum()
            && is_before_expiry(block, recorded)
            && channel.is_some_and(|it| block.accepts_answer(it))
    });
    let Some(block) = block else {
        return Ok(());
    };
    block.answer = Some(Arc::clone(event));
    if !event.confirmed {
        known.begin_stopping(Stop {
            code: FailureCode::ApprovalRejected,
            step: Some(event.step_id.clone()),
            message: "declined by the end user".to_owned(),
        });
    }
    Ok(())
}

fn is_before_expiry(block: &Block, vote: &RecordedEvent) -> bool {
    vote.time() < block.opened.expires_at
}
