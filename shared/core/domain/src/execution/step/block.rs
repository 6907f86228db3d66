//! An approval request and the votes that count toward it.

use std::{collections::BTreeMap, sync::Arc};

use compiler::rules::Rules;
use contracts::{
    confirmation::ConfirmationChannel, events::executor::StepBlocked, events::intake::StepAnswered,
    events::projector::StepCompared, facts::Actor, ids::PrincipalId, plan::RiskTier,
    task::StandingRequest, time::Timestamp,
};

#[derive(Debug, Clone, PartialEq)]
pub struct Block {
    /// The request, with its current approvers.
    pub opened: Arc<StepBlocked>,
    /// The catalog sequence that those approvers reflect.
    pub approvers_as_of: u64,
    /// The risk tier of the verdict that required the approval.
    pub tier: RiskTier,
    /// The policies that determined that verdict.
    pub policy_ids: Vec<String>,
    /// Votes that count, by voter.
    pub votes: BTreeMap<PrincipalId, CountedVote>,
    pub comparison: Option<Arc<StepCompared>>,
    /// Present if the end user can answer instead of the approvers.
    pub question: Option<ConfirmationChannel>,
    pub answer: Option<Arc<StepAnswered>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CountedVote {
    pub by: Actor,
    pub at: Timestamp,
    pub standing: Option<StandingRequest>,
}

/// A counted vote that prevents another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PriorVote<'a> {
    /// The approver has already approved.
    Own,
    /// The vote of this actor involves one of the same principals.
    Overlapping(&'a Actor),
}

impl Block {
    /// Returns the counted vote that prevents another one by `approver`. Each principal takes part in at most one
    /// vote, either as the approver or by acting on an approver's behalf.
    pub fn prior_vote(&self, approver: &Actor, rules: Rules) -> Option<PriorVote<'_>> {
        if !rules.count_approvers_once() {
            return self
                .votes
                .get(approver.acting_principal())
                .map(|_| PriorVote::Own);
        }
        let shared = || {
            let voters = self.votes.values().map(|vote| &vote.by);
            voters.filter(|by| by.shares_principal_with(approver))
        };
        if shared().any(|by| by.id == approver.id && by.name_since >= approver.name_since) {
            return Some(PriorVote::Own);
        }
        // A vote by an earlier principal with the same name is replaced.
        let other = shared().find(|by| !by.names().eq(approver.names()));
        other.map(PriorVote::Overlapping)
    }

    /// Returns whether the end user's answer may arrive on this channel. The host can answer every question.
    pub fn accepts_answer(&self, channel: ConfirmationChannel) -> bool {
        self.question
            .is_some_and(|it| it == channel || channel == ConfirmationChannel::Host)
    }

    pub fn is_confirmed(&self) -> bool {
        self.answer.as_ref().is_some_and(|it| it.confirmed)
    }

    /// Returns whether the quorum has been reached, or the end user's confirmation replaces it.
    pub fn has_quorum(&self) -> bool {
        if self.is_confirmed() {
            return true;
        }
        u32::try_from(self.votes.len()).unwrap_or(u32::MAX) >= self.opened.approval.quorum
    }
}
