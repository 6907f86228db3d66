//! Approval rules, which define who may vote on a step and when.

use std::{collections::BTreeSet, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::actor::{Actor, ActorType};
use crate::{bundle::Bundle, ids::PrincipalId, time::Timestamp};

/// The start of a team's name in `@approvers`.
pub const TEAM_PREFIX: &str = "team:";

/// The approvals that a blocked step needs before it can run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApprovalRule {
    /// The number of distinct approvers required, at least 1. The requester never counts as one.
    pub quorum: u32,
    /// The eligible approvers. A voter must match at least one entry. Empty only if its teams have lost all members.
    pub eligible: BTreeSet<Eligible>,
    pub expires_after_ms: u64,
    /// Whether a vote must include the plan's hash.
    pub plan_hash_required: bool,
    /// Additional approvers, each eligible for a limited period.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub deputies: BTreeSet<Deputy>,
    /// Whether an approver may approve their own correction of the step. It never applies to high-risk steps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub edit_and_approve: bool,
    /// The approvers as each deciding policy lists them, if any of them names a team. `eligible` has those who are on
    /// every list, and follows the teams while the step waits.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lists: BTreeSet<ApproverList>,
}

/// The approvers that one policy lists.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct ApproverList {
    /// Names from the bundle's `teams`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub teams: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub others: BTreeSet<Eligible>,
    /// Those whom the same policy accepts only as deputies.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub deputies: BTreeSet<Eligible>,
}

/// A principal or group that may vote.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Eligible {
    /// Any principal that has this grant.
    Grant(String),
    Principal(PrincipalId),
}

/// An approver who substitutes for another during a period, or to whom a step is escalated. All specified bounds
/// apply.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Deputy {
    pub who: Eligible,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Timestamp>,
    /// The end of the period, exclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// The percentage of the approval window that must elapse before the deputy may vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_percent: Option<u32>,
}

/// The period during which a deputy may vote on a blocked step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeputyPeriod {
    pub who: Eligible,
    pub from: Timestamp,
    /// The end of the period, exclusive.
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

/// Uses the syntax of policy annotations.
impl fmt::Display for Eligible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grant(grant) => write!(f, "grant:{grant}"),
            Self::Principal(id) => write!(f, "principal:{id}"),
        }
    }
}

impl ApproverList {
    /// Returns everyone on the list, or `None` if `members` does not know one of its teams.
    pub fn resolve(
        &self,
        members: impl Fn(&str) -> Option<BTreeSet<Eligible>>,
    ) -> Option<BTreeSet<Eligible>> {
        let mut all = self.others.clone();
        for team in &self.teams {
            all.extend(members(team)?);
        }
        Some(all)
    }
}

/// Uses the syntax of policy annotations.
impl fmt::Display for ApproverList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let teams = self.teams.iter().map(|it| format!("{TEAM_PREFIX}{it}"));
        let entries: Vec<_> = teams
            .chain(self.others.iter().map(ToString::to_string))
            .collect();
        f.write_str(&entries.join(", "))
    }
}

impl Deputy {
    /// Creates a deputy with no time bounds.
    pub const fn always(who: Eligible) -> Self {
        Self {
            who,
            from: None,
            until: None,
            after_percent: None,
        }
    }
}

/// Uses the syntax of policy annotations.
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
    /// Returns who is eligible under the teams of `bundle`, or `None` if the rule has no teams or one no longer exists.
    pub fn current_approvers(&self, bundle: &Bundle) -> Option<BTreeSet<Eligible>> {
        let mut lists = self.lists.iter();
        let resolve = |list: &ApproverList| list.resolve(|team| bundle.voting_members(team));
        let first = resolve(lists.next()?)?;
        lists.try_fold(first, |common, list| Some(&common & &resolve(list)?))
    }

    /// Returns the deputies whom a policy accepted only as members of a team that they have left.
    pub fn former_deputies(&self, bundle: &Bundle) -> BTreeSet<Eligible> {
        let mut former = BTreeSet::new();
        for list in &self.lists {
            if let Some(listed) = list.resolve(|team| bundle.voting_members(team)) {
                let deputies = self.deputies.iter().map(|it| &it.who);
                let unlisted =
                    deputies.filter(|it| !listed.contains(it) && !list.deputies.contains(it));
                former.extend(unlisted.cloned());
            }
        }
        former
    }

    /// Returns whether both rules differ at most in the members of their teams.
    pub fn is_same_but_for_members(&self, other: &Self) -> bool {
        let has_same_teams = !self.lists.is_empty() && self.lists == other.lists;
        let with_other_members = Self {
            eligible: other.eligible.clone(),
            lists: other.lists.clone(),
            ..self.clone()
        };
        (has_same_teams || self.eligible == other.eligible) && with_other_members == *other
    }

    /// Returns whether votes that satisfy this rule always satisfy `other` too.
    pub fn implies(&self, other: &Self) -> bool {
        let anyone = Eligible::Grant(crate::registry::Grant::ExecutionApprove.as_str().to_owned());
        self.is_as_strict_as(other)
            || (other.eligible.contains(&anyone) && self.has_terms_of(other))
    }

    /// Like [`Self::implies`], but compares the eligible approvers literally.
    pub fn is_as_strict_as(&self, other: &Self) -> bool {
        // Compare escalation delays as durations, because the same percentage of a shorter expiry elapses sooner.
        let wait = |deputy: &Deputy, rule: &Self| {
            let percent = u64::from(deputy.after_percent.unwrap_or(0));
            rule.expires_after_ms.saturating_mul(percent)
        };
        let could_vote = |new: &Deputy| {
            other.eligible.contains(&new.who)
                || other.deputies.iter().any(|old| {
                    old.who == new.who
                        && old.from <= new.from
                        && old
                            .until
                            .is_none_or(|end| new.until.is_some_and(|it| it <= end))
                        && wait(old, other) <= wait(new, self)
                })
        };
        self.has_terms_of(other)
            && self.eligible.is_subset(&other.eligible)
            && self.deputies.iter().all(could_vote)
    }

    fn has_terms_of(&self, other: &Self) -> bool {
        self.quorum >= other.quorum
            && self.expires_after_ms <= other.expires_after_ms
            && self.plan_hash_required >= other.plan_hash_required
    }

    /// Returns whether `voter` may vote at any time on a request by `requester` that has been pending since
    /// `opened`.
    pub fn is_ever_eligible(&self, voter: &Actor, requester: &Actor, opened: Timestamp) -> bool {
        voter.kind != ActorType::Agent
            && !voter.shares_principal_with(requester)
            && (self.is_approver(voter)
                || self.deputy_periods(opened).any(|it| it.who.includes(voter)))
    }

    /// Returns whether `voter` may vote at time `at`. The caller must check for expiry.
    pub fn is_eligible_at(
        &self,
        voter: &Actor,
        requester: &Actor,
        opened: Timestamp,
        at: Timestamp,
    ) -> bool {
        let is_on_duty =
            |it: DeputyPeriod| it.who.includes(voter) && (it.from..it.until).contains(&at);
        self.is_ever_eligible(voter, requester, opened)
            && (self.is_approver(voter) || self.deputy_periods(opened).any(is_on_duty))
    }

    /// Returns the deputies' periods for a step that has been pending since `opened`. Empty periods are omitted.
    pub fn deputy_periods(&self, opened: Timestamp) -> impl Iterator<Item = DeputyPeriod> {
        self.deputies
            .iter()
            .filter_map(move |deputy| self.deputy_period(deputy, opened))
    }

    /// Returns the time of the first escalation for a step that has been pending since `opened`.
    pub fn escalates_at(&self, opened: Timestamp) -> Option<Timestamp> {
        let escalations = self.deputies.iter().filter(|it| it.after_percent.is_some());
        escalations
            .filter_map(|it| Some(self.deputy_period(it, opened)?.from))
            .min()
    }

    fn is_approver(&self, voter: &Actor) -> bool {
        self.eligible.iter().any(|it| it.includes(voter))
    }

    fn deputy_period(&self, deputy: &Deputy, opened: Timestamp) -> Option<DeputyPeriod> {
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
