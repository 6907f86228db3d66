//! The people, agents and teams of a project. A team is only a name for its members: rules list them as approvers.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::ActorType,
    ids::PrincipalId,
    pointer,
    principal::{PrincipalSource, effective_grants},
    registry::{Grant, Role},
};
use rules::people::{Roster, is_from_provider, roles_of};

use crate::{
    file::ProjectFile,
    record::Record,
    source::Problem,
    workspace::{Location, Workspace},
};

/// A principal that the file manages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub kind: ActorType,
    pub roles: BTreeSet<Role>,
    /// Only the principal of a channel has any.
    pub grants: Vec<Grant>,
}

impl Account {
    pub(crate) const fn new(kind: ActorType, roles: BTreeSet<Role>) -> Self {
        Self {
            kind,
            roles,
            grants: Vec::new(),
        }
    }

    /// Returns the individual grants once the file is applied. It keeps those that it does not manage.
    pub(crate) fn grants_after(&self, existing: &BTreeSet<String>) -> BTreeSet<String> {
        let mut grants = existing.clone();
        if self.kind == ActorType::Service {
            grants.retain(|name| crate::channels::GRANTS.iter().all(|it| it.as_str() != name));
        }
        grants.extend(self.grants.iter().map(ToString::to_string));
        grants
    }
}

#[derive(Debug, Clone)]
pub struct People {
    pub managed: BTreeMap<PrincipalId, Account>,
    /// Everyone, once the file is applied.
    pub roster: Roster,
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
            let is_linked = at.starts_with("/channels") && account.kind == ActorType::User;
            let is_listed = !at.starts_with("/teams") && !is_linked;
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
        let roster = Roster {
            is_declared: true,
            revoked,
            known,
            teams: file.teams.clone(),
            is_alone: workspace.location == Location::Local
                && file.teams.is_empty()
                && file.people.is_empty(),
        };
        Ok(Self { managed, roster })
    }
}

/// Returns everyone that the file mentions, each with the JSON pointer to their entry.
fn declared(file: &ProjectFile) -> BTreeMap<PrincipalId, (String, Account)> {
    let mut declared = BTreeMap::new();
    let user = |roles| Account::new(ActorType::User, roles);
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
        let agent = Account::new(ActorType::Agent, [Role::Agent].into());
        declared.insert(id.clone(), ("/agents".to_owned(), agent));
    }
    crate::channels::add_accounts(file, &mut declared);
    declared
}
