//! The agents and approvers that rules can name.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{ActorType, Eligible},
    ids::PrincipalId,
    operations::principal::PrincipalSummary,
    principal::effective_grants,
    registry::{Grant, Role},
};

use crate::problem::alternatives;

/// The identity of the person who runs `up`.
pub const LOCAL_APPROVER: &str = "approver";

#[derive(Debug, Clone, Default)]
pub struct Roster {
    /// The type and the grants of everyone.
    pub known: BTreeMap<PrincipalId, (ActorType, BTreeSet<String>)>,
    /// Those that an operator has revoked, but that rules may still name. A project file does not bring them back.
    pub revoked: BTreeSet<PrincipalId>,
    pub teams: BTreeMap<String, Vec<PrincipalId>>,
    /// Whether the person who runs `up` works alone, and so decides for every team.
    pub is_alone: bool,
    /// Whether the rules are in a project file, which can declare further names.
    pub is_declared: bool,
}

impl Roster {
    /// Returns a workspace's principals as they are.
    pub fn of(principals: &[PrincipalSummary]) -> Self {
        let mut roster = Self::default();
        for it in principals {
            if it.revoked_at.is_some() {
                roster.revoked.insert(it.id.clone());
            } else {
                let kind = it.kind.unwrap_or(ActorType::User);
                let grants = effective_grants(kind, &roles_of(it), &it.grants);
                roster.known.insert(it.id.clone(), (kind, grants));
            }
        }
        roster
    }

    /// Returns the type of the principal that a rule names as its `agent`.
    pub fn kind(&self, id: &PrincipalId) -> Result<ActorType, String> {
        match self.known.get(id) {
            Some((kind, _)) => Ok(*kind),
            None if self.revoked.contains(id) || is_from_provider(id) => Ok(ActorType::Agent),
            None => Err(format!(
                "unknown agent `{id}`: {}",
                self.advice("agents", alternatives(id.as_str(), self.known.keys()))
            )),
        }
    }

    /// Resolves a team, a person or `grant:NAME`. Also returns whether the local approver decides in its place.
    pub fn approvers(&self, name: &str) -> Result<(BTreeSet<Eligible>, bool), String> {
        let team_grant = Eligible::Grant(format!("team.{name}"));
        let id = name.parse::<PrincipalId>().ok();
        let eligible = if let Some(members) = self.teams.get(name) {
            members.iter().cloned().map(Eligible::Principal).collect()
        } else if let Some(grant) = name.strip_prefix("grant:") {
            [Eligible::Grant(grant.to_owned())].into()
        } else if let Some(id) = id.filter(|it| self.known.contains_key(it) || is_from_provider(it))
        {
            [Eligible::Principal(id)].into()
        } else if self.voters(&[team_grant.clone()].into()) > 0 {
            [team_grant].into()
        } else if self.is_alone {
            return Ok((
                LOCAL_APPROVER
                    .parse()
                    .map(Eligible::Principal)
                    .into_iter()
                    .collect(),
                true,
            ));
        } else {
            let approve = Grant::ExecutionApprove.as_str();
            let people = self.known.iter().filter(|(_, it)| it.1.contains(approve));
            let known = self
                .teams
                .keys()
                .map(String::as_str)
                .chain(people.map(|(id, _)| id.as_str()));
            return Err(format!(
                "unknown team `{name}`: {}",
                self.advice("teams", alternatives(name, known))
            ));
        };
        Ok((eligible, false))
    }

    fn advice(&self, section: &str, alternatives: String) -> String {
        if self.is_declared {
            format!("add it to `{section}`, or {alternatives}")
        } else {
            alternatives
        }
    }

    /// Counts those who could approve. The users of an identity provider are assumed to be able to.
    pub fn voters(&self, eligible: &BTreeSet<Eligible>) -> usize {
        let can_vote = |(id, (_, grants)): &(&PrincipalId, &(ActorType, BTreeSet<String>))| {
            grants.contains(Grant::ExecutionApprove.as_str())
                && eligible.iter().any(|it| match it {
                    Eligible::Grant(grant) => grants.contains(grant),
                    Eligible::Principal(named) => named == *id,
                })
        };
        let is_external =
            |it: &&Eligible| matches!(it, Eligible::Principal(id) if is_from_provider(id));
        self.known.iter().filter(can_vote).count() + eligible.iter().filter(is_external).count()
    }

    /// Names approvers as the file does.
    pub fn describe(&self, eligible: &BTreeSet<Eligible>) -> String {
        let is_team = |members: &[PrincipalId]| {
            members
                .iter()
                .cloned()
                .map(Eligible::Principal)
                .collect::<BTreeSet<_>>()
                == *eligible
        };
        match self.teams.iter().find(|(_, members)| is_team(members)) {
            Some((name, _)) => name.clone(),
            None => describe_approvers(eligible),
        }
    }
}

pub fn describe_approvers(eligible: &BTreeSet<Eligible>) -> String {
    let names = eligible.iter().map(|it| match it {
        Eligible::Grant(grant) if grant == Grant::ExecutionApprove.as_str() => {
            "any approver".to_owned()
        }
        Eligible::Grant(grant) => format!("anyone with {grant}"),
        Eligible::Principal(id) => id.to_string(),
    });
    names.collect::<Vec<_>>().join(" or ")
}

pub fn roles_of(principal: &PrincipalSummary) -> BTreeSet<Role> {
    principal
        .roles
        .iter()
        .filter_map(|it| it.parse().ok())
        .collect()
}

/// The users of an identity provider are named `<provider>:<subject>`.
pub fn is_from_provider(id: &PrincipalId) -> bool {
    id.as_str().contains(':')
}
