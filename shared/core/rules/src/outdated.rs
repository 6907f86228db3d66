//! Finds the restrictions that no longer work, because a new version of their tool lacks an action or an argument that they
//! name. Compiling the rules reports the same, but only a project file does that before it installs a tool.

use std::collections::BTreeMap;

use contracts::{
    bundle::{ALL_TOOLS, Bundle},
    operations::action::ActionSummary,
    pattern::matches_pattern,
    rule::{Decision, Rule},
};
use serde_json::Value;
use skills::entry_point::is_reserved;

use crate::{
    arguments::Argument,
    ownership::{ConsoleRules, Declared, ProjectParts},
    scope::{add_installed, split},
};

/// The name and the input schema of each action of a tool.
pub type Actions<'a> = [(&'a str, &'a Value)];

/// Describes each rule or budget of a bundle that restricts the tool `key`, but cannot match these actions.
pub fn restrictions(bundle: &Bundle, key: &str, actions: &Actions<'_>) -> Vec<String> {
    find(&written(bundle), (key, actions))
}

/// A bundle has either the rules of a project or those of the console.
fn written(bundle: &Bundle) -> Declared {
    let mut declared = ProjectParts::of(bundle).declared;
    declared.rules.extend(ConsoleRules::of(bundle).rules);
    declared
}

fn find(written: &Declared, tool: (&str, &Actions<'_>)) -> Vec<String> {
    let mut found = Vec::new();
    for (rule, number) in written.rules.iter().zip(1..) {
        let is_restriction = |it: &(Decision, _)| it.0 != Decision::Allow || rule.limit.is_some();
        let Some((_, patterns)) = rule.decision().filter(is_restriction) else {
            continue;
        };
        let causes = patterns
            .iter()
            .filter_map(|it| mismatch(it, Some(rule), tool));
        found.extend(causes.map(|it| format!("rule {number} is outdated, because {it}")));
    }
    for (name, budget) in &written.budgets {
        let causes = budget
            .tools
            .iter()
            .filter_map(|it| mismatch(it, None, tool));
        found.extend(causes.map(|it| format!("the budget `{name}` is outdated, because {it}")));
    }
    found
}

fn mismatch(
    pattern: &str,
    rule: Option<&Rule>,
    (key, actions): (&str, &Actions<'_>),
) -> Option<String> {
    let (server, name) = split(pattern);
    if server != key {
        return None;
    }
    let named: Vec<_> = actions
        .iter()
        .filter(|it| matches_pattern(name, it.0))
        .collect();
    if named.is_empty() {
        // A pattern for any server still applies to later ones.
        return (key != ALL_TOOLS).then(|| format!("`{key}` has no tool `{name}`"));
    }
    let rule = rule?;
    // In a list, it is enough that another server has the argument.
    let is_only_pattern = rule.decision()?.1.iter().count() == 1;
    if name.contains('*') && !is_only_pattern {
        return None;
    }
    let mut arguments = rule.when.iter().filter(|it| !it.1.is_free()).map(|it| it.0);
    let missing = arguments.find(|argument| {
        named
            .iter()
            .all(|it| Argument::find(it.1, argument).is_none())
    })?;
    Some(format!("`{pattern}` has no argument `{missing}`"))
}

/// Like [`restrictions`], for all installed tools.
pub fn of_installed(bundle: &Bundle, installed: &[ActionSummary]) -> Vec<String> {
    let mut skills = BTreeMap::new();
    add_installed(&mut skills, installed);
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for skill in skills.values() {
        let actions = skill
            .actions
            .iter()
            .map(|it| (it.listed.action.as_str(), &it.listed.input));
        by_name
            .entry(skill.name.as_str())
            .or_default()
            .extend(actions);
    }
    let written = written(bundle);
    by_name.retain(|key, _| !is_reserved(key));
    let all: Vec<_> = by_name.values().flatten().copied().collect();
    if !all.is_empty() {
        by_name.insert(ALL_TOOLS, all);
    }
    let found = by_name
        .iter()
        .flat_map(|(key, actions)| find(&written, (key, actions)));
    found.collect()
}
