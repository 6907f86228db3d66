//! The audience of an execution, apart from its requester: the end user of its task, and those who decide it.
//!
//! Everyone who may vote belongs to it while a request is open. Afterwards, those who voted remain, and those whom the
//! request named. The other holders of a grant do not, because they would include everyone who receives it later.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    event::Event,
    facts::{Actor, Eligible},
    ids::PrincipalId,
    registry::Grant,
};
use domain::execution::ExecutionState;

use crate::database::rows::ApprovalRow;

/// The start of the member that is a task's end user.
pub const END_USER_PREFIX: &str = "user:";

/// A row of the table `audiences`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AudienceRow {
    pub member: String,
    pub is_current: bool,
    pub known_at: Option<u64>,
}

#[derive(Debug, Default)]
pub struct Audience {
    deciders: BTreeMap<Eligible, Mentions>,
    end_user: Option<AudienceRow>,
    written: BTreeSet<AudienceRow>,
}

/// The requests and votes that involve a principal or a grant.
#[derive(Debug, Default)]
struct Mentions {
    count: u32,
    /// The catalog sequence of the latest one.
    known_at: u64,
}

/// Returns the members that a caller can be. An agent is none of them, even if it acts for a person.
pub fn members_of(caller: &Actor) -> Vec<String> {
    let mut members = Vec::new();
    if Grant::ExecutionApprove.is_held_by(caller) {
        let grants = caller.grants.iter().cloned().map(Eligible::Grant);
        let all = grants.chain([Eligible::Principal(caller.id.clone())]);
        members.extend(all.map(|it| it.to_string()));
    }
    if caller.is_user_in_person() {
        members.push(format!("{END_USER_PREFIX}{}", caller.id));
    }
    members
}

impl Audience {
    /// `state` already includes the event.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event changes the audience"
    )]
    pub fn apply(&mut self, event: &Event, state: &ExecutionState) {
        match event {
            Event::PlanVerified(it) if self.end_user.is_none() => {
                self.end_user = state.end_user().map(|id| AudienceRow {
                    member: format!("{END_USER_PREFIX}{id}"),
                    is_current: true,
                    known_at: Some(it.catalogue),
                });
            }
            Event::StepBlocked(it) => {
                let deputies = it.approval.deputies.iter().map(|it| &it.who);
                for who in it.approval.eligible.iter().chain(deputies) {
                    self.add(who.clone(), it.catalogue);
                }
            }
            Event::ApproversChanged(it) => {
                for who in &it.added {
                    self.add(who.clone(), it.catalogue);
                }
                for who in &it.removed {
                    self.remove(who);
                }
            }
            Event::ExecutionApproved(it) => self.add_voter(&it.by),
            Event::ExecutionRejected(it) => self.add_voter(&it.by),
            Event::VoteLapsed(it) => {
                let voter: &PrincipalId = it.approver.as_ref().unwrap_or(&it.voter);
                self.remove(&Eligible::Principal(voter.clone()));
            }
            _ => {}
        }
    }

    fn add_voter(&mut self, voter: &Actor) {
        let who = Eligible::Principal(voter.id.clone());
        self.add(who, voter.name_since.unwrap_or(0));
    }

    fn add(&mut self, who: Eligible, known_at: u64) {
        let mentions = self.deciders.entry(who).or_default();
        mentions.count += 1;
        mentions.known_at = mentions.known_at.max(known_at);
    }

    fn remove(&mut self, who: &Eligible) {
        if let Some(mentions) = self.deciders.get_mut(who) {
            mentions.count = mentions.count.saturating_sub(1);
        }
    }

    /// Returns the rows that have changed since the last call. `open` has the execution's open requests.
    pub fn take_changes(&mut self, open: &[ApprovalRow]) -> Vec<AudienceRow> {
        let mut may_vote = BTreeSet::new();
        for approval in open.iter().map(|it| &it.open_approval) {
            may_vote.extend(&approval.eligible);
            may_vote.extend(approval.deputies.iter().flatten().map(|it| &it.who));
        }
        let deciders = self.deciders.iter().map(|(who, mentions)| {
            let is_open = may_vote.contains(who);
            let is_named = matches!(who, Eligible::Principal(_)) && mentions.count > 0;
            AudienceRow {
                member: who.to_string(),
                is_current: is_open || is_named,
                known_at: (!is_open).then_some(mentions.known_at),
            }
        });
        let rows: BTreeSet<_> = deciders.chain(self.end_user.clone()).collect();
        let changes = rows.difference(&self.written).cloned().collect();
        self.written = rows;
        changes
    }
}
