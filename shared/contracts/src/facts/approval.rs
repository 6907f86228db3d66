//! Approval rules: the people who may vote on a step, and the times at which they may.

use std::{collections::BTreeSet, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Actor, ActorType};
use crate::{ids::PrincipalId, time::Timestamp};

/// What it takes for a blocked step to go on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApprovalRule {
    /// How many different people, at least 1. The requester is never one of them.
    pub quorum: u32,
    /// Any of these makes a voter eligible; never empty.
    pub eligible: BTreeSet<Eligible>,
    pub expires_after_ms: u64,
    /// Whether a vote must name the plan's hash.
    pub plan_hash_required: bool,
    /// Further voters, each for a part of the time.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub deputies: BTreeSet<Deputy>,
    /// Whether an approver may approve their own correction of the step. It never applies at high risk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub edit_and_approve: bool,
}

/// Who may vote.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Eligible {
    /// Everyone who holds this grant.
    Grant(String),
    Principal(PrincipalId),
}

/// A voter who stands in for a period, or to whom a step is escalated. All bounds that are present apply.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Deputy {
    pub who: Eligible,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Timestamp>,
    /// The first instant at which a vote is too late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// The share of the time for votes that must have passed, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_percent: Option<u32>,
}

/// The time in which a deputy may vote on one waiting step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeputyPeriod {
    pub who: Eligible,
    pub from: Timestamp,
    /// The first instant at which a vote is too late.
    pub until: Timestamp,
}

impl Eligible {
    pub fn includes(&self, voter: &Actor) -> bool {
        match self {
            Self::Grant(grant) => voter.grants.contains(grant),
            Self::Principal(id) => *id == voter.id,
        }
    }
}

/// The form that annotations use.
impl fmt::Display for Eligible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grant(grant) => write!(f, "grant:{grant}"),
            Self::Principal(id) => write!(f, "principal:{id}"),
        }
    }
}

impl Deputy {
    /// A voter without any bounds.
    pub const fn always(who: Eligible) -> Self {
        Self {
            who,
            from: None,
            until: None,
            after_percent: None,
        }
    }
}

/// The form that annotations use.
impl fmt::Display for Deputy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.who)?;
        if let Some(from) = self.from {
            write!(f, " from {from}")?;
        }
        if let Some(until) = self.until {
            write!(f, " until {until}")?;
        }
        if let Some(percent) = self.after_percent {
            write!(f, " after {percent}%")?;
        }
        Ok(())
    }
}

impl ApprovalRule {
    /// True if `voter` may vote, now or at another time, on a request by `requester` that waits since `opened`.
    pub fn names(&self, voter: &Actor, requester: &Actor, opened: Timestamp) -> bool {
        voter.kind != ActorType::Agent
            && !voter.shares_a_person_with(requester)
            && (self.is_approver(voter) || self.periods(opened).any(|it| it.who.includes(voter)))
    }

    /// True if `voter` may vote at the time `at`. The caller checks the expiry.
    pub fn admits(
        &self,
        voter: &Actor,
        requester: &Actor,
        opened: Timestamp,
        at: Timestamp,
    ) -> bool {
        let is_on_duty =
            |it: DeputyPeriod| it.who.includes(voter) && (it.from..it.until).contains(&at);
        self.names(voter, requester, opened)
            && (self.is_approver(voter) || self.periods(opened).any(is_on_duty))
    }

    /// The periods of the deputies for a step that waits since `opened`. None of them is empty.
    pub fn periods(&self, opened: Timestamp) -> impl Iterator<Item = DeputyPeriod> {
        self.deputies
            .iter()
            .filter_map(move |deputy| self.period(deputy, opened))
    }

    /// The first time at which a step that waits since `opened` is escalated to anybody.
    pub fn escalates_at(&self, opened: Timestamp) -> Option<Timestamp> {
        let escalations = self.deputies.iter().filter(|it| it.after_percent.is_some());
        escalations
            .filter_map(|it| Some(self.period(it, opened)?.from))
            .min()
    }

    fn is_approver(&self, voter: &Actor) -> bool {
        self.eligible.iter().any(|it| it.includes(voter))
    }

    fn period(&self, deputy: &Deputy, opened: Timestamp) -> Option<DeputyPeriod> {
        let percent = u64::from(deputy.after_percent.unwrap_or(0));
        let escalated = opened.plus_ms(self.expires_after_ms.saturating_mul(percent) / 100);
        let expires = opened.plus_ms(self.expires_after_ms);
        let from = deputy.from.map_or(escalated, |from| from.max(escalated));
        let until = deputy.until.map_or(expires, |until| until.min(expires));
        (from < until).then(|| DeputyPeriod {
            who: deputy.who.clone(),
            from,
            until,
        })
    }
}
