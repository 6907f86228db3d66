//! The agents and approvers that rules can name.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{ActorType, ApproverList, Eligible},
    ids::PrincipalId,
    operations::principal::PrincipalSummary,
    principal::{TEAM_GRANT, effective_grants},
    registry::{Grant, Role},
};

use crate::problem::alternatives;

/// The identity of the person who runs `up`.
pub const LOCAL_APPROVER: &str = "approver";

/// The start of a team's member that stands for everyone with a grant `team.<name>`.
const GROUP_PREFIX: &str = "group:";

#[derive(Debug, Clone, Default)]
pub struct Roster {
    /// The type and the grants of everyone.
    pub known: BTreeMap<PrincipalId, (ActorType, BTreeSet<String>)>,
    /// Those who were removed, but whom rules and teams may still name.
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

    /// Returns a warning for a name that is neither a person nor a team. An end user need not be in the roster.
    pub(crate) fn unknown_user(&self, name: &str) -> Option<String> {
        let people = self
            .known
            .iter()
            .filter(|it| it.1.0 == ActorType::User)
            .map(|it| it.0)
            .chain(&self.revoked);
        let granted = self
            .known
            .values()
            .flat_map(|it| &it.1)
            .filter_map(|it| it.strip_prefix(TEAM_GRANT));
        let known: Vec<_> = people
            .map(PrincipalId::as_str)
            .chain(self.teams.keys().map(String::as_str))
            .chain(granted)
            .collect();
        let is_known = known.contains(&name) || name.parse().is_ok_and(|it| is_from_provider(&it));
        (!is_known).then(|| format!("`{name}` is not a known person or team, so it matches only an end user of that name: {}", alternatives(name, known)))
    }

    /// Resolves a team, a person or `grant:NAME`. Also returns whether the local approver decides in its place.
    pub fn approvers(&self, name: &str) -> Result<(BTreeSet<Eligible>, bool), String> {
        let team_grant = Eligible::Grant(format!("{TEAM_GRANT}{name}"));
        let id = name.parse::<PrincipalId>().ok();
        let eligible = if let Some(members) = self.teams.get(name) {
            eligible_of(members)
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
                "unknown person or team `{name}`: {}",
                self.advice("teams", alternatives(name, known))
            ));
        };
        Ok((eligible, false))
    }

    /// Adds a name that [`Self::approvers`] has resolved to `eligible`. A team stays a name, so that its members can change.
    pub(crate) fn add_to_list(
        &self,
        list: &mut ApproverList,
        name: &str,
        eligible: &BTreeSet<Eligible>,
    ) {
        if self.teams.contains_key(name) {
            list.teams.insert(bundle_name(name));
        } else {
            list.others.extend(eligible.iter().cloned());
        }
    }

    /// Returns the teams as a bundle lists them.
    pub(crate) fn bundle_teams(&self) -> BTreeMap<String, BTreeSet<Eligible>> {
        let teams = self.teams.iter();
        teams
            .map(|(name, members)| (bundle_name(name), eligible_of(members)))
            .collect()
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

    /// Returns whether some of those who are eligible are known only to an identity provider.
    pub fn has_group(&self, eligible: &BTreeSet<Eligible>) -> bool {
        let mut groups = self.teams.values().flatten().filter_map(group_of);
        groups.any(|it| eligible.contains(&Eligible::Grant(format!("{TEAM_GRANT}{it}"))))
    }

    /// Names approvers as the file does.
    pub fn describe(&self, eligible: &BTreeSet<Eligible>) -> String {
        match self
            .teams
            .iter()
            .find(|(_, members)| eligible_of(members) == *eligible)
        {
            Some((name, _)) => name.clone(),
            None => describe_approvers(eligible),
        }
    }
}

/// Commas separate the entries of `@approvers`.
fn bundle_name(team: &str) -> String {
    team.trim().replace(',', "%2C")
}

fn eligible_of(members: &[PrincipalId]) -> BTreeSet<Eligible> {
    let eligible = |id: &PrincipalId| match group_of(id) {
        Some(group) => Eligible::Grant(format!("{TEAM_GRANT}{group}")),
        None => Eligible::Principal(id.clone()),
    };
    members.iter().map(eligible).collect()
}

/// Returns the name in a team's member such as `group:finance`.
pub fn group_of(member: &PrincipalId) -> Option<&str> {
    member.as_str().strip_prefix(GROUP_PREFIX)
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
