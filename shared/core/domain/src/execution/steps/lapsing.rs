//! Finds votes that no longer count because of a change to the approver.
//!
//! A vote is checked before every attempt that it would authorize, including retries. An attempt that is already
//! running is not affected.

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        executor::{LapseCause, VoteLapsed},
    },
    facts::Actor,
    ids::{PrincipalId, StepId},
    registry::Grant,
};

use crate::{
    catalogue::Catalogue,
    execution::{
        context::Context,
        state::{ExecutionState, Run},
        step::{Block, CountedVote, Step, StepState},
    },
};

/// Returns the event for the first vote on this step that has lapsed.
pub(super) fn lapse_event(
    known: &ExecutionState,
    run: &Run,
    step: &StepId,
    state: &Step,
    context: &Context<'_>,
) -> Option<Event> {
    let (block, (voter, cause)) = state
        .approval_requests()
        .find_map(|it| Some((it, lapsed_vote(known, it, context.catalogue)?)))?;
    let by = &block.votes.get(voter)?.by;
    let approver = if let Some(approver) = by.on_behalf_of()
        && has_approver_changed(known, by, cause, context.catalogue)
    {
        Some(approver)
    } else {
        None
    };
    let event = VoteLapsed {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        block_id: block.opened.block_id,
        voter: voter.clone(),
        cause,
        approver: approver.cloned(),
        lapsed_at: context.now,
        catalogue: context.catalogue.sequence(),
        rules: RULES_VERSION,
    };
    Some(event.into())
}

/// Returns whether `cause` applies to the approver, and not only to a principal that voted on their behalf.
fn has_approver_changed(
    known: &ExecutionState,
    by: &Actor,
    cause: LapseCause,
    catalogue: &Catalogue,
) -> bool {
    let principals = catalogue.principals();
    let workspace = &known.workspace;
    let approver = Actor {
        via: None,
        ..by.clone()
    };
    match cause {
        LapseCause::Revoked => principals.is_revoked(workspace, &approver),
        LapseCause::GrantRemoved => {
            let grants = by.grants.iter().map(String::as_str);
            let mut grants = grants.chain([Grant::ExecutionApprove.as_str()]);
            grants.any(|grant| principals.has_lost(workspace, &approver, grant))
        }
    }
}

/// Returns the first voter whose vote has lapsed according to `catalogue`.
pub fn lapsed_vote<'a>(
    known: &ExecutionState,
    block: &'a Block,
    catalogue: &Catalogue,
) -> Option<(&'a PrincipalId, LapseCause)> {
    let mut votes = block.votes.iter();
    votes.find_map(|(voter, vote)| Some((voter, cause(known, block, vote, catalogue)?)))
}

/// Returns the steps that have not started and have a vote in which `voter` took part.
pub fn unused_votes<'a>(
    known: &'a ExecutionState,
    voter: &'a PrincipalId,
) -> impl Iterator<Item = &'a StepId> {
    let steps = if known.is_finished() {
        None
    } else {
        known.steps()
    };
    steps.into_iter().flatten().filter_map(move |(id, step)| {
        let is_waiting =
            step.is_waiting_to_start() || matches!(step.state, StepState::Proposed { .. });
        let mut cast = step.approval_requests().flat_map(|it| it.votes.values());
        let has_voted = cast.any(|vote| vote.by.names().any(|name| name == voter));
        (has_voted && is_waiting && known.may_progress(step)).then_some(id)
    })
}

fn cause(
    known: &ExecutionState,
    block: &Block,
    vote: &CountedVote,
    catalogue: &Catalogue,
) -> Option<LapseCause> {
    let principals = catalogue.principals();
    let workspace = &known.workspace;
    if principals.is_revoked(workspace, &vote.by) {
        return Some(LapseCause::Revoked);
    }
    let has_lost = |grant: &str| principals.has_lost(workspace, &vote.by, grant);
    let mut voter = vote.by.clone();
    voter.grants.retain(|grant| !has_lost(grant));
    let rule = &block.opened.approval;
    let opened = block.opened.blocked_at;
    let is_eligible = !has_lost(Grant::ExecutionApprove.as_str())
        && rule.is_eligible_at(&voter, known.requester(), opened, vote.at);
    (!is_eligible).then_some(LapseCause::GrantRemoved)
}
