//! The people, agents and teams of a project. A team is only a name for its members: rules list them as approvers.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{ActorType, Eligible},
    ids::PrincipalId,
    operations::principal::PrincipalSummary,
    pointer,
    principal::{PrincipalSource, effective_grants},
    registry::{Grant, Role},
};

use crate::{
    LOCAL_APPROVER,
    file::ProjectFile,
    record::Record,
    source::{Problem, alternatives},
    workspace::{Location, Workspace},
};

/// A principal that the file manages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub kind: ActorType,
    pub roles: BTreeSet<Role>,
}

#[derive(Debug, Clone)]
pub struct People {
    pub managed: BTreeMap<PrincipalId, Account>,
    /// Those of `managed` that an operator has revoked. The file does not bring them back.
    pub revoked: BTreeSet<PrincipalId>,
    /// The type and the grants of everyone, once the file is applied.
    known: BTreeMap<PrincipalId, (ActorType, BTreeSet<String>)>,
    teams: BTreeMap<String, Vec<PrincipalId>>,
    /// Whether the person who runs `up` works alone, and so decides for every team.
    is_alone: bool,
}

impl People {
    pub fn of(
        file: &ProjectFile,
        workspace: &Workspace,
        earlier: &Record,
    ) -> Result<Self, Vec<Problem>> {
        let mut managed = BTreeMap::new();
        let mut problems = Vec::new();
        for (id, (at, account)) in declared(file) {
            let is_listed = !at.starts_with("/teams");
            let existing = workspace
                .principal(id.as_str())
                .filter(|it| it.revoked_at.is_none());
            let is_foreign = is_from_provider(&id)
                || existing.is_some_and(|it| it.source != PrincipalSource::Api);
            let has_other_roles = existing.is_none_or(|it| roles_of(it) != account.roles);
            let message = if workspace.principals.is_none() {
                "you lack the role `user-admin`, which managing people requires: check `--context` and `--as`".to_owned()
            } else if existing
                .and_then(|it| it.kind)
                .is_some_and(|it| it != account.kind)
            {
                format!("`{id}` already exists as another type of principal: use a different name")
            } else if is_foreign && is_listed && has_other_roles {
                format!(
                    "the roles of `{id}` come from the principals file or an identity provider: remove it here"
                )
            } else {
                let is_own = is_listed || existing.is_none() || earlier.principals.contains(&id);
                if is_own && !is_foreign {
                    managed.insert(id, account);
                }
                continue;
            };
            problems.push(Problem::new(at, message));
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        let mut known = BTreeMap::new();
        let mut revoked = BTreeSet::new();
        for it in workspace.principals.iter().flatten() {
            if it.revoked_at.is_some()
                && earlier.principals.contains(&it.id)
                && managed.contains_key(&it.id)
            {
                revoked.insert(it.id.clone());
            } else if it.revoked_at.is_none()
                && (!earlier.principals.contains(&it.id) || managed.contains_key(&it.id))
            {
                let kind = it.kind.unwrap_or(ActorType::User);
                known.insert(
                    it.id.clone(),
                    (kind, effective_grants(kind, &roles_of(it), &it.grants)),
                );
            }
        }
        for (id, account) in managed.iter().filter(|(id, _)| !revoked.contains(*id)) {
            let own = workspace.principal(id.as_str()).map(|it| it.grants.clone());
            let grants = effective_grants(account.kind, &account.roles, &own.unwrap_or_default());
            known.insert(id.clone(), (account.kind, grants));
        }
        Ok(Self {
            managed,
            revoked,
            known,
            teams: file.teams.clone(),
            is_alone: workspace.location == Location::Local
                && file.teams.is_empty()
                && file.people.is_empty(),
        })
    }

    /// Returns the type of the principal that a rule names as its `agent`.
    pub(crate) fn kind(&self, id: &PrincipalId) -> Result<ActorType, String> {
        match self.known.get(id) {
            Some((kind, _)) => Ok(*kind),
            None if self.revoked.contains(id) || is_from_provider(id) => Ok(ActorType::Agent),
            None => Err(format!(
                "unknown agent `{id}`: add it to `agents`, or {}",
                alternatives(id.as_str(), self.known.keys())
            )),
        }
    }

    /// Resolves a team, a person or `grant:NAME`. Also returns whether the local approver decides in its place.
    pub(crate) fn approvers(&self, name: &str) -> Result<(BTreeSet<Eligible>, bool), String> {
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
            let people = self
                .managed
                .iter()
                .filter(|(_, it)| it.kind == ActorType::User);
            let known = self
                .teams
                .keys()
                .map(String::as_str)
                .chain(people.map(|(id, _)| id.as_str()));
            return Err(format!(
                "unknown team `{name}`: add it to `teams`, or {}",
                alternatives(name, known)
            ));
        };
        Ok((eligible, false))
    }

    /// Counts those who could approve. The users of an identity provider are assumed to be able to.
    pub(crate) fn voters(&self, eligible: &BTreeSet<Eligible>) -> usize {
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
    pub(crate) fn describe(&self, eligible: &BTreeSet<Eligible>) -> String {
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

/// Returns everyone that the file mentions, each with the JSON pointer to their entry.
fn declared(file: &ProjectFile) -> BTreeMap<PrincipalId, (String, Account)> {
    let mut declared = BTreeMap::new();
    let user = |roles| Account {
        kind: ActorType::User,
        roles,
    };
    for (id, roles) in &file.people {
        let roles = roles
            .as_ref()
            .map_or([Role::Approver].into(), |it| it.iter().copied().collect());
        declared.insert(
            id.clone(),
            (pointer::join("/people", id.as_str()), user(roles)),
        );
    }
    for (team, members) in &file.teams {
        for id in members {
            let member = || (pointer::join("/teams", team), user(BTreeSet::new()));
            declared
                .entry(id.clone())
                .or_insert_with(member)
                .1
                .roles
                .insert(Role::Approver);
        }
    }
    for id in &file.agents {
        let agent = Account {
            kind: ActorType::Agent,
            roles: [Role::Agent].into(),
        };
        declared.insert(id.clone(), ("/agents".to_owned(), agent));
    }
    declared
}

pub(crate) fn roles_of(principal: &PrincipalSummary) -> BTreeSet<Role> {
    principal
        .roles
        .iter()
        .filter_map(|it| it.parse().ok())
        .collect()
}

/// The users of an identity provider are named `<provider>:<subject>`.
fn is_from_provider(id: &PrincipalId) -> bool {
    id.as_str().contains(':')
}
