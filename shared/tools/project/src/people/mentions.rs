//! Where a project file names each principal, and which roles follow from that.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::ActorType, ids::PrincipalId, operations::several::Several, pointer, registry::Role,
};
use rules::people::group_of;

use super::Account;
use crate::{file::ProjectFile, source::Problem};

pub(crate) type Mentions = BTreeMap<PrincipalId, Mention>;

/// A person belongs to the greatest section that names them. Removing them there removes them, whatever the others say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Section {
    ChatLink,
    Team,
    /// An entry under `people` or `agents`, a channel's principal, or its guest.
    Own,
}

#[derive(Debug, Clone)]
pub(crate) struct Mention {
    pub section: Section,
    /// The JSON pointer to the entry in that section.
    pub at: String,
    /// With the roles that all entries require.
    pub account: Account,
}

impl Section {
    /// `file` may lack its channels.
    pub(super) fn of(id: &PrincipalId, file: &ProjectFile) -> Self {
        if file.people.contains_key(id) {
            Self::Own
        } else if file.teams.values().any(|it| it.contains(id)) {
            Self::Team
        } else {
            Self::ChatLink
        }
    }
}

impl Mention {
    pub fn of_user(section: Section, at: String) -> Self {
        let account = Account::new(ActorType::User, BTreeSet::new());
        Self {
            section,
            at,
            account,
        }
    }

    pub const fn own(at: String, account: Account) -> Self {
        Self {
            section: Section::Own,
            at,
            account,
        }
    }

    /// Returns the account of a person whom the file adds. One who approves nothing makes calls.
    pub(super) fn new_account(&self) -> Account {
        let mut account = self.account.clone();
        if account.roles.is_empty() {
            account.roles.insert(Role::Agent);
        }
        account
    }
}

pub(super) fn of(file: &ProjectFile, has_own_roles: impl Fn(&PrincipalId) -> bool) -> Mentions {
    let mut all = Mentions::new();
    for (id, roles) in &file.people {
        let roles = roles
            .as_ref()
            .map_or([Role::Approver].into(), |it| it.iter().copied().collect());
        let at = pointer::join("/people", id.as_str());
        all.insert(
            id.clone(),
            Mention::own(at, Account::new(ActorType::User, roles)),
        );
    }
    for (team, members) in &file.teams {
        let usage = Usage::of(file, team);
        for id in members.iter().filter(|it| group_of(it).is_none()) {
            let approves = usage.approves(has_own_roles(id));
            let member = || Mention::of_user(Section::Team, pointer::join("/teams", team));
            let roles = &mut all.entry(id.clone()).or_insert_with(member).account.roles;
            if approves && !roles.iter().any(|it| it.can_vote()) {
                roles.insert(Role::TeamApprover);
            }
        }
    }
    for id in &file.agents {
        let agent = Account::new(ActorType::Agent, [Role::Agent].into());
        all.insert(id.clone(), Mention::own("/agents".to_owned(), agent));
    }
    crate::channels::add_accounts(file, &mut all);
    all
}

/// Warns of each team that makes approvers of its members, although it may be meant to select callers.
pub(super) fn doubtful_teams(
    file: &ProjectFile,
    has_own_roles: impl Fn(&PrincipalId) -> bool,
) -> Vec<Problem> {
    let only_calls = |id: &PrincipalId| {
        let roles = file.people.get(id).and_then(Option::as_ref);
        roles.is_some_and(|it| it.iter().all(|it| !it.can_vote()))
    };
    let check = |(team, members): (&String, &Vec<PrincipalId>)| {
        let usage @ Usage::Unnamed { may_be_callers } = Usage::of(file, team) else {
            return None;
        };
        let mut people = members.iter().filter(|it| group_of(it).is_none());
        let id = people
            .find(|it| usage.approves(has_own_roles(it)) && (may_be_callers || only_calls(it)))?;
        let message = format!(
            "no rule names the team `{team}`, so it makes `{id}` an approver: name it under `user` or `approvers`, or remove it"
        );
        Some(Problem::new(pointer::join("/teams", team), message))
    };
    file.teams.iter().filter_map(check).collect()
}

/// How the rules use a team.
#[derive(Clone, Copy)]
enum Usage {
    Approvers,
    Callers,
    /// No rule names it. In a file whose rules select no callers, a team has no other purpose than to approve.
    Unnamed {
        may_be_callers: bool,
    },
}

impl Usage {
    fn of(file: &ProjectFile, team: &str) -> Self {
        let is_in = |names: &Option<Several<String>>| {
            names
                .iter()
                .flat_map(Several::iter)
                .any(|it| it.trim() == team)
        };
        if file.rules.iter().any(|it| is_in(&it.approvers)) {
            Self::Approvers
        } else if file.rules.iter().any(|it| is_in(&it.user)) {
            Self::Callers
        } else {
            Self::Unnamed {
                may_be_callers: file.rules.iter().any(|it| it.user.is_some()),
            }
        }
    }

    /// Denying a tool to contractors must not let them approve, even if the rule misspells their team.
    const fn approves(self, has_own_roles: bool) -> bool {
        match self {
            Self::Approvers => true,
            Self::Callers => false,
            Self::Unnamed { may_be_callers } => !(may_be_callers && has_own_roles),
        }
    }
}
