//! Finds rules that can never match because they refer to a skill or action that is not installed, or read an input
//! that their actions do not expose.

mod overlay;

use std::collections::BTreeSet;

use contracts::{bundle::Bundle, operations::action::ActionSummary, wording::edit_distance};
use domain::skill::part_number;
use policy::{engine::Engine, limits::BUILT_IN_KEYS, overlay::entries_for};

pub use self::overlay::unmatched_marks;

/// Returns whether the bundle refers to anything that [`warnings`] checks.
pub fn has_any(engine: &Engine, bundle: &Bundle) -> bool {
    !references(engine, bundle).is_empty()
        || !bundle.inputs.is_empty()
        || engine.compared_with("name").next().is_some()
        || engine.misused_resources(|_| None).next().is_some()
}

/// Returns a warning for each rule that can never match. `tool_name` returns another name that authors mistake for an
/// action's own.
pub fn warnings(
    engine: &Engine,
    bundle: &Bundle,
    installed: &[ActionSummary],
    tool_name: fn(&ActionSummary) -> String,
) -> Vec<String> {
    let named = references(engine, bundle);
    let is_installed = |name: &str| {
        installed
            .iter()
            .any(|it| it.uses == name || it.skill_key.as_str() == name)
    };
    let unknown = named.iter().filter(|(_, name)| !is_installed(name));
    let warning = |(rule, name): &(String, String)| {
        let action = name.split_once('/').map(|(_, action)| action);
        let similar = installed
            .iter()
            .filter(|it| Some(it.action.as_str()) == action || edit_distance(&it.uses, name) <= 2);
        let similar = similar.min_by_key(|it| edit_distance(&it.uses, name));
        let hint = similar.map_or_else(String::new, |it| format!(": did you mean `{}`?", it.uses));
        format!("{rule} refers to `{name}`, which is not installed{hint}")
    };
    let action_of_tool = |name: &str| {
        let action = installed.iter().find(|it| tool_name(it) == name);
        action.map(|it| it.uses.clone())
    };
    let skills: BTreeSet<&str> = installed.iter().map(|it| it.skill_key.as_str()).collect();
    unknown
        .map(warning)
        .chain(unknown_action_names(engine, installed))
        .chain(engine.misused_resources(action_of_tool))
        .chain(omitted_parts(&named, &skills))
        .chain(hidden_inputs(engine, bundle, installed))
        .chain(overlay::warnings(engine, bundle, installed))
        .collect()
}

/// Returns each rule or setting with a skill or action that it refers to.
fn references(engine: &Engine, bundle: &Bundle) -> BTreeSet<(String, String)> {
    let by_policies = referenced_names(engine).map(|(id, name)| (format!("policy `{id}`"), name));
    let by_limits = bundle.limits.iter().flat_map(|(id, limit)| {
        limit
            .of
            .iter()
            .map(move |name| (format!("limit `{id}`"), name.clone()))
    });
    let limited = bundle.concurrency.keys();
    let by_concurrency = limited.map(|name| ("`concurrency`".to_owned(), name.clone()));
    by_policies
        .chain(by_limits)
        .chain(by_concurrency)
        .chain(overlay::referenced_names(bundle))
        .collect()
}

/// Returns the skills and qualified actions that policies refer to, each with the policy's ID.
fn referenced_names(engine: &Engine) -> impl Iterator<Item = (&str, String)> {
    engine
        .referenced_resources()
        .chain(engine.compared_with("skill"))
}

/// Returns a warning for each comparison of `resource.name` with a name that no installed action has.
fn unknown_action_names(engine: &Engine, installed: &[ActionSummary]) -> Vec<String> {
    let warning = |(id, name): (&str, String)| {
        let actions = installed.iter().map(|it| it.action.as_str());
        let hint = match actions.map(|it| (edit_distance(it, &name), it)).min() {
            Some((0, _)) => return None,
            Some((1 | 2, similar)) => format!(": did you mean `{similar}`?"),
            Some(_) | None => String::new(),
        };
        Some(format!(
            "policy `{id}` refers to the action `{name}`, which no installed skill has{hint}"
        ))
    };
    engine.compared_with("name").filter_map(warning).collect()
}

/// Returns warnings about inputs that are missing from an action's `visible` list: inputs that a policy reads but
/// none of the policy's actions exposes, and inputs that a budget is grouped by.
fn hidden_inputs(engine: &Engine, bundle: &Bundle, installed: &[ActionSummary]) -> Vec<String> {
    let exposes = |action: &ActionSummary, input: &str| match bundle.visible.get(input) {
        Some(it) => !entries_for(&it.from, &action.skill_key, &action.action).is_empty(),
        None => action.visible.iter().flatten().any(|it| it == input),
    };
    let remedy = |input: &str| {
        if bundle.visible.contains_key(input) {
            format!("add the action to `visible.{input}.from` in `bundle.json`")
        } else {
            "move it from `inputs` to `visible` in `bundle.json`, or add it to `visible` in the action's manifest".to_owned()
        }
    };
    let mut warnings = Vec::new();
    let is_for_later = |input: &str| {
        bundle
            .visible
            .get(input)
            .is_some_and(|it| it.later.is_some())
    };
    for (id, input) in engine.referenced_inputs().filter(|it| !is_for_later(it.1)) {
        let mut exposing = installed.iter().filter(|it| exposes(it, input));
        if !exposing.any(|it| {
            engine
                .applicable_policies(&it.skill_key, &it.action)
                .contains(id)
        }) {
            warnings.push(format!(
                "policy `{id}` reads the input `{input}`, but none of the actions it covers exposes that \
                 input: {}", remedy(input)
            ));
        }
    }
    for (name, limit) in &bundle.limits {
        let covered = installed.iter();
        for action in covered
            .filter(|it| limit.of.contains(&it.uses) || limit.of.contains(it.skill_key.as_str()))
        {
            let inputs = limit
                .by
                .iter()
                .filter(|by| !BUILT_IN_KEYS.contains(&by.as_str()));
            warnings.extend(inputs.filter(|by| !exposes(action, by)).map(|by| {
                format!(
                    "limit `{name}` counts by `{by}`, which `{}` does not expose: {}",
                    action.uses,
                    remedy(by)
                )
            }));
        }
    }
    warnings
}

/// Returns a warning for each rule that covers only some of the skills of a split import, such as `shop` without
/// `shop-part2`.
fn omitted_parts(named: &BTreeSet<(String, String)>, skills: &BTreeSet<&str>) -> Vec<String> {
    let mut warnings = Vec::new();
    for (rule, name) in named {
        let Ok(key) = name.parse() else {
            continue;
        };
        let parts = skills.iter().filter(|it| part_number(&key, it).is_some());
        let omitted = parts.filter(|it| !named.contains(&(rule.clone(), (**it).to_owned())));
        warnings.extend(
            omitted.map(|part| {
                format!("{rule} refers to `{name}` but does not cover its part `{part}`")
            }),
        );
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_omits_a_part_gets_a_warning() {
        let named = [
            ("a", "shop"),
            ("b", "shop"),
            ("b", "shop-part2"),
            ("c", "shop/pay"),
        ];
        let named = named
            .map(|(rule, name)| (rule.to_owned(), name.to_owned()))
            .into();
        let warnings = omitted_parts(&named, &["shop", "shop-part2", "shopping"].into());
        assert_eq!(
            warnings,
            ["a refers to `shop` but does not cover its part `shop-part2`"]
        );
    }
}
