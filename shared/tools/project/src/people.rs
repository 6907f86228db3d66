//! The people, agents and teams of a project, and what they change in the workspace's roster.
//!
//! Teams and chat links only refer to a person. A name that the roster has never had is short for an entry in `people`.
//!
//! * `mentions`: where the file names each principal, and with which roles

pub(crate) mod mentions;

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::ActorType,
    ids::PrincipalId,
    operations::principal::PrincipalSummary,
    pointer,
    principal::{PrincipalSource, TEAM_GRANT, effective_grants},
    registry::{Grant, Role},
};
use rules::people::{Roster, group_of, is_from_provider, roles_of};

use self::mentions::{Mention, Section};
use crate::{
    file::ProjectFile,
    record::Record,
    source::{Problem, alternatives},
    workspace::{Location, Workspace},
};

/// The grant of a user who has lost all roles to an edit that is not complete. A principal must have some permission, and
/// this one allows nothing.
pub(crate) const SUSPENDED_GRANT: &str = "project.suspended";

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

    pub(crate) fn differs_from(&self, existing: &PrincipalSummary) -> bool {
        roles_of(existing) != self.roles || existing.grants != self.grants_after(&existing.grants)
    }

    /// Returns the individual grants once the file is applied. It keeps those that it does not manage.
    pub(crate) fn grants_after(&self, existing: &BTreeSet<String>) -> BTreeSet<String> {
        let mut grants = existing.clone();
        grants.remove(SUSPENDED_GRANT);
        if self.kind == ActorType::Service {
            grants.retain(|name| crate::channels::GRANTS.iter().all(|it| it.as_str() != name));
        }
        grants.extend(self.grants.iter().map(ToString::to_string));
        grants
    }
}

#[derive(Debug, Clone, Default)]
pub struct People {
    pub managed: BTreeMap<PrincipalId, Account>,
    /// The roles that teams and chat links give to people whom the file does not manage, in addition to their own.
    pub added_roles: BTreeMap<PrincipalId, BTreeSet<Role>>,
    /// All roles of those people, wherever they differ from the current ones.
    pub changed_roles: BTreeMap<PrincipalId, BTreeSet<Role>>,
    /// Everyone, once the file is applied.
    pub roster: Roster,
    pub warnings: Vec<Problem>,
}

/// What a file is compared with.
struct Current<'a> {
    file: &'a ProjectFile,
    workspace: &'a Workspace,
    earlier: &'a Record,
}

impl People {
    pub fn of(
        file: &ProjectFile,
        workspace: &Workspace,
        earlier: &Record,
    ) -> Result<Self, Vec<Problem>> {
        let current = Current {
            file,
            workspace,
            earlier,
        };
        let mut people = Self::default();
        let mut problems = Vec::new();
        let has_own_roles = |id: &PrincipalId| {
            file.people.contains_key(id)
                || (workspace.active(id.as_str()).is_some() && !earlier.principals.contains(id))
        };
        let mentions = mentions::of(file, has_own_roles);
        people.warnings = mentions::doubtful_teams(file, has_own_roles);
        for (id, mention) in &mentions {
            match current.conflict(id, mention) {
                Some(message) => problems.push(Problem::new(&mention.at, message)),
                None if mention.section == Section::Own => people.add_entry(id, mention, &current),
                None => people.add_reference(id, mention, &current),
            }
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        for id in earlier
            .added_roles
            .keys()
            .filter(|it| !mentions.contains_key(*it))
        {
            if let Some(person) = workspace.active(id.as_str()) {
                people.set_added_roles(person, BTreeSet::new(), earlier);
            }
        }
        people.warnings.extend(current.unknown_groups());
        people.roster = people.roster_after(&current);
        Ok(people)
    }

    /// Returns the active principals that the file has managed so far, and now removes.
    pub fn leaving<'a>(
        &self,
        workspace: &'a Workspace,
        earlier: &Record,
    ) -> Vec<&'a PrincipalSummary> {
        let removed = earlier
            .principals
            .iter()
            .filter(|it| !self.managed.contains_key(*it));
        let active = removed.filter_map(|it| workspace.active(it.as_str()));
        // `user add` may have given a revoked name to someone else.
        active
            .filter(|it| it.source == PrincipalSource::Api)
            .collect()
    }

    fn add_entry(&mut self, id: &PrincipalId, mention: &Mention, current: &Current<'_>) {
        let Current {
            file,
            workspace,
            earlier,
        } = current;
        if current.is_foreign(id) {
            return;
        }
        let is_revoked = workspace
            .principal(id.as_str())
            .is_some_and(|it| it.revoked_at.is_some());
        let is_new_person =
            file.people.contains_key(id) && !earlier.declared.people.contains_key(id);
        if is_revoked && earlier.principals.contains(id) && !is_new_person {
            self.roster.revoked.insert(id.clone());
        }
        self.managed.insert(id.clone(), mention.account.clone());
    }

    fn add_reference(&mut self, id: &PrincipalId, mention: &Mention, current: &Current<'_>) {
        let Current {
            file,
            workspace,
            earlier,
        } = current;
        let known = workspace.principal(id.as_str());
        let is_own = earlier.principals.contains(id) && !current.is_foreign(id);
        let earlier_section = Section::of(id, &earlier.declared);
        let is_revoked = known.is_some_and(|it| it.revoked_at.is_some());
        // Without `people`, adding a name to a team is how a file adds a person.
        let is_new_member =
            file.people.is_empty() && mention.section > earlier_section && !is_from_provider(id);
        let is_removed =
            (is_revoked && !is_new_member) || (is_own && mention.section < earlier_section);
        let mut warn = |message| self.warnings.push(Problem::new(&mention.at, message));
        match known {
            _ if is_removed => {
                let way_back = if is_from_provider(id) {
                    "run `user reinstate`"
                } else {
                    "list it under `people`"
                };
                warn(format!(
                    "`{id}` is removed, so this entry has no effect: delete the name here, or {way_back}"
                ));
                self.roster.revoked.insert(id.clone());
            }
            _ if is_from_provider(id) => {}
            Some(person) if !is_own && !is_revoked => self.add_member(person, mention, current),
            Some(_) | None => {
                if known.is_none()
                    && mention.section == Section::Team
                    && file.teams.contains_key(id.as_str())
                {
                    warn(format!(
                        "a team cannot contain another team, so `{id}` is a new user: list that team's members instead"
                    ));
                } else if known.is_none() && !file.people.is_empty() {
                    let others = alternatives(id.as_str(), file.people.keys());
                    warn(format!(
                        "`{id}` is not under `people`, so this entry adds a user: list it there, or {others}"
                    ));
                }
                self.managed.insert(id.clone(), mention.new_account());
            }
        }
    }

    /// Adds someone from `user add` or the principals file to a team or a channel.
    fn add_member(&mut self, person: &PrincipalSummary, mention: &Mention, current: &Current<'_>) {
        let own = own_roles(person, current.earlier);
        let held = effective_grants(ActorType::User, &own, &person.grants);
        let lacks = |role: &Role| {
            let purpose = if role.can_vote() {
                Grant::ExecutionApprove
            } else {
                Grant::IntentSubmit
            };
            !held.contains(purpose.as_str())
        };
        let added: BTreeSet<_> = mention
            .account
            .roles
            .iter()
            .copied()
            .filter(lacks)
            .collect();
        if person.source == PrincipalSource::Api || current.workspace.location == Location::Local {
            self.set_added_roles(person, added, current.earlier);
            return;
        }
        let describe = |role| {
            let id = &person.id;
            Problem::new(
                &mention.at,
                format!(
                    "`{id}` lacks the role `{role}`: add it in the principals file, which `apply` cannot edit"
                ),
            )
        };
        self.warnings.extend(added.into_iter().map(describe));
    }

    fn set_added_roles(
        &mut self,
        person: &PrincipalSummary,
        added: BTreeSet<Role>,
        earlier: &Record,
    ) {
        let all = &own_roles(person, earlier) | &added;
        if all != roles_of(person) {
            self.changed_roles.insert(person.id.clone(), all);
        }
        if !added.is_empty() {
            self.added_roles.insert(person.id.clone(), added);
        }
    }

    fn roster_after(&self, current: &Current<'_>) -> Roster {
        let Current {
            file,
            workspace,
            earlier,
        } = current;
        let mut known = BTreeMap::new();
        for it in workspace
            .principals
            .iter()
            .flatten()
            .filter(|it| it.revoked_at.is_none())
        {
            let kind = it.kind.unwrap_or(ActorType::User);
            let roles = self
                .changed_roles
                .get(&it.id)
                .cloned()
                .unwrap_or_else(|| roles_of(it));
            known.insert(
                it.id.clone(),
                (kind, effective_grants(kind, &roles, &it.grants)),
            );
        }
        for it in self.leaving(workspace, earlier) {
            known.remove(&it.id);
        }
        let revoked = self.roster.revoked.clone();
        for (id, account) in self.managed.iter().filter(|it| !revoked.contains(it.0)) {
            let own = workspace.active(id.as_str()).map(|it| it.grants.clone());
            let grants = effective_grants(account.kind, &account.roles, &own.unwrap_or_default());
            known.insert(id.clone(), (account.kind, grants));
        }
        Roster {
            is_declared: true,
            revoked,
            known,
            teams: file.teams.clone(),
            is_alone: workspace.location == Location::Local
                && file.teams.is_empty()
                && file.people.is_empty(),
        }
    }
}

impl Current<'_> {
    /// Returns whether the principals file or an identity provider defines a principal.
    fn is_foreign(&self, id: &PrincipalId) -> bool {
        let existing = self.workspace.active(id.as_str());
        is_from_provider(id) || existing.is_some_and(|it| it.source != PrincipalSource::Api)
    }

    fn conflict(&self, id: &PrincipalId, mention: &Mention) -> Option<String> {
        let existing = self.workspace.active(id.as_str());
        let account = &mention.account;
        if self.workspace.principals.is_none() {
            Some("you lack the role `user-admin`, which managing people requires: check `--context` and `--as`".to_owned())
        } else if existing
            .and_then(|it| it.kind)
            .is_some_and(|it| it != account.kind)
        {
            Some(format!(
                "`{id}` already exists as another type of principal: use a different name"
            ))
        } else if self.is_foreign(id)
            && mention.section == Section::Own
            && existing.is_none_or(|it| roles_of(it) != account.roles)
        {
            Some(format!(
                "the roles of `{id}` come from the principals file or an identity provider: remove it here"
            ))
        } else {
            None
        }
    }

    /// A `deny` for such a group would match nobody.
    fn unknown_groups(&self) -> Vec<Problem> {
        let Some(mapped) = &self.workspace.groups else {
            return Vec::new();
        };
        let mut problems = Vec::new();
        for (team, members) in &self.file.teams {
            for group in members
                .iter()
                .filter_map(group_of)
                .filter(|it| !mapped.contains(*it))
            {
                let grant = format!("{TEAM_GRANT}{group}");
                let mut active = self
                    .workspace
                    .principals
                    .iter()
                    .flatten()
                    .filter(|it| it.revoked_at.is_none());
                if !active.any(|it| it.grants.contains(&grant)) {
                    let message = format!(
                        "the group `{group}` has no members: in the identity provider's `grants`, map a group to `{grant}`"
                    );
                    problems.push(Problem::new(pointer::join("/teams", team), message));
                }
            }
        }
        problems
    }
}

/// Returns a person's roles without those that the file has added.
fn own_roles(person: &PrincipalSummary, earlier: &Record) -> BTreeSet<Role> {
    let added = earlier
        .added_roles
        .get(&person.id)
        .cloned()
        .unwrap_or_default();
    &roles_of(person) - &added
}
