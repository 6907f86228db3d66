//! Finds rules that can never match because they refer to a skill or action that is not installed, or read an input
//! that their actions do not expose.

mod overlay;

use std::{collections::BTreeSet, time::Duration};

use client::api::Api;
use contracts::{bundle::Bundle, operations::action::ActionSummary, wording::edit_distance};
use domain::skill::part_number;
use host::clock::{Ambient as _, System};
use mcp::catalogue;
use policy::{
    engine::Engine,
    limits::{BUILT_IN_KEYS, resets},
    overlay::entries_for,
};
use terminal::session::GlobalArgs;

/// How long `policy check`, which also works offline, waits for a control plane.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the [`warnings`] if a control plane is reachable. Otherwise, warns that the names were not checked.
pub async fn warnings_if_reachable(global: &GlobalArgs, bundle: &Bundle) -> Vec<String> {
    let session = match global.session("admin") {
        Ok(session) => session,
        Err(failure) => {
            let cause = failure.to_string();
            let cause = cause.lines().next().unwrap_or_default();
            let warnings = unchecked_warnings(bundle).into_iter();
            return warnings.map(|it| format!("{it}: {cause}")).collect();
        }
    };
    let warnings = tokio::time::timeout(CONNECT_TIMEOUT, warnings(&session.api, bundle));
    warnings
        .await
        .unwrap_or_else(|_| unchecked_warnings(bundle))
}

fn unchecked_warnings(bundle: &Bundle) -> Vec<String> {
    let names_any = Engine::load(bundle).is_ok_and(|it| {
        referenced_names(&it)
            .chain(it.compared_with("name"))
            .next()
            .is_some()
    });
    let has_names = names_any
        || !bundle.concurrency.is_empty()
        || !bundle.limits.is_empty()
        || !bundle.inputs.is_empty()
        || overlay::referenced_names(bundle).next().is_some();
    let warning = "skill, action and input names were not checked, because the installed skills could not be listed";
    has_names.then(|| warning.to_owned()).into_iter().collect()
}

/// Returns the skills and qualified actions that policies refer to, each with the policy's ID.
fn referenced_names(engine: &Engine) -> impl Iterator<Item = (&str, String)> {
    engine
        .referenced_resources()
        .chain(engine.compared_with("skill"))
}

async fn fetch_installed_actions(api: &Api) -> Option<Vec<ActionSummary>> {
    let (mut installed, mut cursor) = (Vec::new(), None);
    loop {
        let page = catalogue::page(api, None, cursor).await.ok()?;
        installed.extend(page.items);
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Some(installed);
        }
    }
}

/// Returns warnings about replacing the active bundle with `bundle`: budgets that would reset, and rules that can
/// never match.
pub async fn warnings(api: &Api, bundle: &Bundle) -> Vec<String> {
    let mut warnings = Vec::new();
    if !bundle.limits.is_empty()
        && let Ok(active) = client::calls::policy(api, None, None).await
    {
        warnings = resets::warnings(&active.bundle, bundle, System.now());
    }
    warnings.extend(unmatched_rule_warnings(Box::pin(fetch_installed_actions(api)), bundle).await);
    warnings
}

/// Returns a warning for each rule that can never match. `actions` is awaited only if the bundle refers to any.
pub async fn unmatched_rule_warnings(
    actions: impl Future<Output = Option<Vec<ActionSummary>>>,
    bundle: &Bundle,
) -> Vec<String> {
    let Ok(engine) = Engine::load(bundle) else {
        return Vec::new();
    };
    let by_policies = referenced_names(&engine).map(|(id, name)| (format!("policy `{id}`"), name));
    let by_limits = bundle.limits.iter().flat_map(|(id, limit)| {
        limit
            .of
            .iter()
            .map(move |name| (format!("limit `{id}`"), name.clone()))
    });
    let limited = bundle.concurrency.keys();
    let by_concurrency = limited.map(|name| ("`concurrency`".to_owned(), name.clone()));
    let named: BTreeSet<_> = by_policies
        .chain(by_limits)
        .chain(by_concurrency)
        .chain(overlay::referenced_names(bundle))
        .collect();
    if named.is_empty()
        && bundle.inputs.is_empty()
        && engine.compared_with("name").next().is_none()
        && engine.misused_resources(|_| None).next().is_none()
    {
        return Vec::new();
    }
    let Some(installed) = actions.await else {
        return unchecked_warnings(bundle);
    };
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
        let action = installed
            .iter()
            .find(|it| catalogue::action_tool_name(it) == name);
        action.map(|it| it.uses.clone())
    };
    let skills: BTreeSet<&str> = installed.iter().map(|it| it.skill_key.as_str()).collect();
    unknown
        .map(warning)
        .chain(unknown_action_names(&engine, &installed))
        .chain(engine.misused_resources(action_of_tool))
        .chain(omitted_parts(&named, &skills))
        .chain(hidden_inputs(&engine, bundle, &installed))
        .chain(overlay::warnings(&engine, bundle, &installed))
        .collect()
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
    for (id, input) in engine.referenced_inputs() {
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

/// Returns warnings for the rules of the active policy that can never match.
pub async fn active_policy_warnings(api: &Api) -> Vec<String> {
    match client::calls::policy(api, None, None).await {
        Ok(active) => {
            unmatched_rule_warnings(Box::pin(fetch_installed_actions(api)), &active.bundle).await
        }
        Err(_) => Vec::new(),
    }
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
