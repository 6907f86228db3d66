//! A rule's conditions on who makes a call.

use std::collections::BTreeSet;

use contracts::{operations::several::Several, principal::CHANNEL_PREFIX, rule::Rule};
use policy::ordered::labels::ConditionKind;

use crate::{
    cedar::{any, literal, set},
    clauses::Test,
    compile::{Compiler, rule_problem},
    people::group_of,
    problem::{Problem, alternatives},
};

/// No principal has an empty ID.
const NOBODY: &str = r#"context has caller && context.caller.principals.containsAny([""])"#;

impl Compiler<'_> {
    pub(crate) fn caller_tests(&mut self, index: usize, rule: &Rule) -> Result<Vec<Test>, Problem> {
        // A reason does not tell a caller who else has access.
        let test = |field: &str, cedar| {
            Test::new(
                cedar,
                ConditionKind::Caller,
                field,
                &format!("other {field}s"),
            )
        };
        let mut tests = Vec::new();
        if let Some(agents) = &rule.agent {
            let mut is_one = Vec::new();
            for id in agents.iter() {
                let kind = self
                    .context
                    .people
                    .kind(id)
                    .map_err(|it| rule_problem(index, "agent", it))?;
                is_one.push(format!("principal == {kind:?}::{}", literal(id.as_str())));
            }
            tests.push(test("agent", any(is_one)));
        }
        if let Some(users) = &rule.user {
            let unknown = users
                .iter()
                .filter_map(|it| self.context.people.unknown_user(it));
            self.compiled
                .warnings
                .extend(unknown.map(|it| rule_problem(index, "user", it)));
            let cedar = self.user_test(users, rule.allow.is_some());
            tests.push(test("user", cedar.unwrap_or_else(|| NOBODY.to_owned())));
        }
        if let Some(channels) = &rule.channel {
            let cedar = self
                .channel_test(channels)
                .map_err(|it| rule_problem(index, "channel", it))?;
            tests.push(test("channel", cedar));
        }
        Ok(tests)
    }

    /// An `allow` matches exactly the person that a call is for. Other rules match anyone involved, in any letter case.
    /// Returns `None` if the rule names only teams without members.
    fn user_test(&self, written: &Several<String>, is_allow: bool) -> Option<String> {
        let people = self.context.people;
        let mut names = BTreeSet::new();
        let mut groups = BTreeSet::new();
        for name in written.iter().map(|it| it.trim()) {
            let team = people.teams.get(name);
            for member in team.into_iter().flatten() {
                if let Some(group) = group_of(member) {
                    groups.insert(group);
                } else if !is_allow || !people.revoked.contains(member) {
                    names.insert(member.to_string());
                }
            }
            if !is_allow || team.is_none() {
                names.insert(name.to_owned());
                groups.insert(name);
            }
        }
        // Cedar has no empty sets.
        let has_names = !names.is_empty();
        let is_named = if is_allow {
            format!(
                "(context.caller has person && {}.contains(context.caller.person))",
                set(names)
            )
        } else {
            format!(
                "context.caller.names.containsAny({})",
                set(names.iter().map(|it| it.to_lowercase()))
            )
        };
        let mut tests = Vec::from_iter(has_names.then_some(is_named));
        if !groups.is_empty() {
            tests.push(format!("context.caller.teams.containsAny({})", set(groups)));
        }
        (!tests.is_empty()).then(|| format!("context has caller && {}", any(tests)))
    }

    /// Any requester can claim a channel's key, so this tests the channel's principal.
    fn channel_test(&self, channels: &Several<String>) -> Result<String, String> {
        let people = self.context.people;
        let ids = people.known.keys().chain(&people.revoked);
        let known: Vec<_> = ids
            .filter_map(|it| it.as_str().strip_prefix(CHANNEL_PREFIX))
            .collect();
        if let Some(unknown) = channels.iter().find(|it| !known.contains(&it.as_str())) {
            return Err(format!(
                "unknown channel `{unknown}`: {}",
                alternatives(unknown, known)
            ));
        }
        let principals = set(channels.iter().map(|it| format!("{CHANNEL_PREFIX}{it}")));
        Ok(format!(
            "context has caller && context.caller.principals.containsAny({principals})"
        ))
    }
}
