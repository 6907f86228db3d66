//! Standing approvals: when votes create one, and when it replaces a vote.

use contracts::{
    facts::{Facts, StepFacts, StepVerdict, facts_digest},
    ids::WorkspaceId,
    plan::{Mode, RiskTier, Verdict},
    task::{LIFETIME_MS_DEFAULT, StandingApproval, StandingRequest, TaskFacts, USES_MAX},
    time::Timestamp,
};
use domain::{catalogue::Catalogue, execution::Block, task::call::Call};

/// Returns the standing approval that the votes on a step create. Every voter must have requested one, and the
/// strictest of their terms apply.
pub(crate) fn granted(
    (call, task): (&Call, &TaskFacts),
    block: &Block,
    verdict: &StepVerdict,
    catalogue: &Catalogue,
) -> Option<StandingApproval> {
    if verdict.tier >= RiskTier::High || verdict.excludes_standing {
        return None;
    }
    let rule = verdict.approval.as_ref()?;
    let votes = block.votes.values();
    let (requests, times): (Vec<_>, Vec<_>) = requested_terms(call, block)?.into_iter().unzip();
    let vary = requests
        .iter()
        .map(|it| it.vary.clone())
        .reduce(|one, other| &one & &other)?;
    // Approvers who chose different scopes agree only on identical calls.
    let scope = requests
        .first()?
        .scope
        .filter(|kind| requests.iter().all(|it| it.scope == Some(*kind)))
        .and_then(|kind| call.approved_scope(kind));
    let expiries = (times.iter().zip(&requests))
        .map(|(at, request)| at.plus_ms(request.for_ms.unwrap_or(LIFETIME_MS_DEFAULT)));
    Some(StandingApproval {
        id: block.opened.block_id,
        execution_id: call.execution_id,
        step_id: call.step_id.clone(),
        approvers: votes.map(|it| it.by.clone()).collect(),
        uses: call.uses.clone(),
        action: call.action.clone(),
        covers: if scope.is_some() {
            call.requester_part()
        } else {
            call.fixed_part(&vary)
        },
        scope,
        vary,
        amount_max: call.amount.clone(),
        connection: block.opened.connection.clone(),
        policy_ids: verdict.policy_ids.clone(),
        was_declared: task.declared.is_some(),
        rule_digest: facts_digest(rule),
        catalogue: catalogue.sequence(),
        uses_left: requests
            .iter()
            .map(|it| it.uses.unwrap_or(USES_MAX))
            .min()?,
        expires_at: expiries.min()?,
        revoked: false,
    })
}

/// Returns the terms of each vote with its time. The end user's confirmation of a read covers identical reads.
fn requested_terms(call: &Call, block: &Block) -> Option<Vec<(StandingRequest, Timestamp)>> {
    if let Some(answer) = &block.answer {
        return call
            .is_read
            .then(|| vec![(StandingRequest::default(), answer.answered_at)]);
    }
    let votes = block.votes.values();
    votes
        .map(|it| Some((it.standing.clone()?, it.at)))
        .collect()
}

/// Returns whether one of the approvers has been revoked or has lost a grant since the approval began, or its account
/// has been replaced.
pub fn has_lapsed(
    approval: &StandingApproval,
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
) -> bool {
    if catalogue.has_replaced_account(workspace, approval) {
        return true;
    }
    let principals = catalogue.principals();
    let mut approvers = approval.approvers.iter();
    approvers.any(|it| {
        principals.is_revoked(workspace, it)
            || principals.was_demoted_after(workspace, it, approval.catalogue)
    })
}

/// Allows a step if its standing approval answered the same policies under the same approval rule.
pub(crate) fn apply(facts: &Facts, step: &StepFacts, verdict: StepVerdict) -> StepVerdict {
    let approval = step.task.as_ref().and_then(|it| it.standing.as_ref());
    let covering = approval.filter(|approval| {
        verdict.verdict == Verdict::Assist
            && verdict.tier < RiskTier::High
            && facts.mode != Mode::Assist
            && verdict
                .policy_ids
                .iter()
                .all(|id| approval.policy_ids.contains(id))
            && verdict.approval.as_ref().map(facts_digest) == Some(approval.rule_digest)
    });
    match covering {
        Some(approval) => StepVerdict {
            verdict: Verdict::Autonomous,
            approval: None,
            reasons: vec![format!("covered by {}", approval.describe())],
            ..verdict
        },
        None => verdict,
    }
}
