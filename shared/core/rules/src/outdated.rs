//! Finds the rules and budgets that name a tool, an action or an argument that is gone. Compiling the rules reports the same,
//! but only a project file does that before it installs or removes a tool.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::{ALL_TOOLS, Bundle},
    operations::{action::ActionSummary, several::Several},
    pattern::matches_pattern,
    rule::{Decision, Rule},
};
use serde_json::Value;
use skills::entry_point::is_reserved;

use crate::{
    arguments::{Argument, nested_pointer},
    coding,
    later::{condition_by_kind, is_misspelled},
    ownership::{ConsoleRules, Declared, ProjectParts},
    scope::{add_installed, split},
};

/// The name and the input schema of each action of a tool.
pub type Actions<'a> = [(&'a str, &'a Value)];

/// A rule or budget that would no longer compile.
#[derive(Debug, PartialEq, Eq)]
pub struct Outdated {
    pub text: String,
    /// Whether calls can escape it. Otherwise, it only keeps the rules from being edited.
    pub is_escaped: bool,
}

/// A rule or a budget.
struct Entry<'a> {
    label: String,
    patterns: &'a Several<String>,
    rule: Option<&'a Rule>,
}

/// Describes each rule or budget of a bundle that restricts the tool `key`, but cannot match these actions.
pub fn restrictions(bundle: &Bundle, key: &str, actions: &Actions<'_>) -> Vec<String> {
    let written = written(bundle);
    let found = entries(&written).flat_map(|it| it.of_server(bundle, key, actions));
    found.filter(|it| it.is_escaped).map(|it| it.text).collect()
}

/// Compares the rules and budgets of a bundle with all installed tools.
pub fn of_installed(bundle: &Bundle, installed: &[ActionSummary]) -> Vec<Outdated> {
    let mut skills = BTreeMap::new();
    add_installed(&mut skills, installed);
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for skill in skills.values().filter(|it| !is_reserved(it.key.as_str())) {
        let actions = skill
            .actions
            .iter()
            .map(|it| (it.listed.action.as_str(), &it.listed.input));
        for name in BTreeSet::from([skill.name.as_str(), skill.key.as_str(), ALL_TOOLS]) {
            by_name.entry(name).or_default().extend(actions.clone());
        }
    }
    // The file has the actions of its own tools, even if they are disabled, and those of the hook.
    let project = ProjectParts::of(bundle);
    let is_known_to_file = |name: &str| {
        project.tools.contains_key(name)
            || (name == coding::SKILL && !project.declared.rules.is_empty())
    };
    let written = written(bundle);
    let mut found = Vec::new();
    for entry in entries(&written) {
        let servers: BTreeSet<_> = entry.patterns.iter().map(|it| split(it).0).collect();
        let missing = servers
            .into_iter()
            .filter(|it| !is_reserved(it) && !by_name.contains_key(it) && !is_known_to_file(it));
        found.extend(missing.flat_map(|it| entry.outdated(it, &[])));
        for (server, actions) in &by_name {
            let own = entry.of_server(bundle, server, actions);
            // It comes first, and stands for all others.
            let covers_all = *server == ALL_TOOLS && !own.is_empty();
            found.extend(own);
            if covers_all {
                break;
            }
        }
    }
    found
}

/// A bundle has either the rules of a project or those of the console.
pub(crate) fn written(bundle: &Bundle) -> Declared {
    let mut declared = ProjectParts::of(bundle).declared;
    declared.rules.extend(ConsoleRules::of(bundle).rules);
    declared
}

fn entries(written: &Declared) -> impl Iterator<Item = Entry<'_>> {
    let rules = written.rules.iter().zip(1..).filter_map(|(rule, number)| {
        Some(Entry {
            label: format!("rule {number}"),
            patterns: rule.decision()?.1,
            rule: Some(rule),
        })
    });
    let budgets = written.budgets.iter().map(|(name, budget)| Entry {
        label: format!("the budget `{name}`"),
        patterns: &budget.tools,
        rule: None,
    });
    rules.chain(budgets)
}

impl Entry<'_> {
    fn of_server(&self, bundle: &Bundle, server: &str, actions: &Actions<'_>) -> Vec<Outdated> {
        let found = self.outdated(server, actions);
        if found.is_empty() {
            return Vec::from_iter(self.lost_argument(bundle, server, actions));
        }
        found
    }

    /// Finds an action that had an argument when the rule was compiled. The rule may still work for other actions.
    fn lost_argument(
        &self,
        bundle: &Bundle,
        server: &str,
        actions: &Actions<'_>,
    ) -> Option<Outdated> {
        let rule = self
            .rule
            .filter(|it| it.allow.is_none() && condition_by_kind(it).is_none())?;
        let is_named = |action: &str| {
            let mut patterns = self.patterns.iter().map(|it| split(it));
            patterns.any(|it| [server, ALL_TOOLS].contains(&it.0) && matches_pattern(it.1, action))
        };
        let mut named = actions.iter().filter(|it| is_named(it.0));
        named.find_map(|(action, schema)| {
            let tool = format!("{server}/{action}");
            let pointers = bundle.visible.values().filter_map(|it| it.from.get(&tool));
            let compiled: BTreeSet<_> = pointers.flatten().map(|it| it.replace("/*", "")).collect();
            let mut tested = rule.when.iter().filter(|it| !it.1.is_free()).map(|it| it.0);
            let lost = tested.find(|it| {
                compiled.contains(&nested_pointer(it)) && Argument::find(schema, it).is_none()
            })?;
            Some(Outdated {
                text: format!(
                    "{} is outdated, because `{tool}` has no argument `{lost}`",
                    self.label
                ),
                is_escaped: true,
            })
        })
    }

    /// Checks the patterns for one server, or those for `*`.
    fn outdated(&self, server: &str, actions: &Actions<'_>) -> Vec<Outdated> {
        let is_restriction = self.rule.is_none_or(|rule| {
            rule.limit.is_some() || rule.decision().is_some_and(|it| it.0 != Decision::Allow)
        });
        let patterns = self.patterns.iter().filter(|it| split(it).0 == server);
        let mut causes: Vec<_> = patterns
            .filter_map(|it| self.mismatch(it, actions))
            .collect();
        causes.dedup();
        let describe = |(cause, can_be_renamed)| Outdated {
            text: format!("{} is outdated, because {cause}", self.label),
            is_escaped: is_restriction && can_be_renamed,
        };
        causes.into_iter().map(describe).collect()
    }

    /// Also returns whether an installed tool may have the missing part under another name.
    fn mismatch(&self, pattern: &str, actions: &Actions<'_>) -> Option<(String, bool)> {
        let (server, name) = split(pattern);
        let named: Vec<_> = actions
            .iter()
            .filter(|it| matches_pattern(name, it.0))
            .collect();
        if named.is_empty() {
            return match server {
                ALL_TOOLS if name.contains('*') => None,
                ALL_TOOLS => Some((format!("no server has a tool `{name}`"), false)),
                _ if actions.is_empty() => Some((format!("`{server}` is not installed"), false)),
                _ => Some((format!("`{server}` has no tool `{name}`"), true)),
            };
        }
        let rule = self.rule?;
        // In a list, it is enough that another server has the argument.
        if name.contains('*') && self.patterns.iter().count() > 1 {
            return None;
        }
        let mut arguments = rule.when.iter().filter(|it| !it.1.is_free()).map(|it| it.0);
        let missing = arguments.find(|argument| {
            named
                .iter()
                .all(|it| Argument::find(it.1, argument).is_none())
        })?;
        let is_by_kind = condition_by_kind(rule).is_some();
        (!is_by_kind || named.iter().any(|it| is_misspelled(missing, it.1))).then(|| {
            (
                format!("`{pattern}` has no argument `{missing}`"),
                !is_by_kind,
            )
        })
    }
}
