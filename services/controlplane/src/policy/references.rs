//! Finds skills and actions that a policy or limit names and that are not installed. Such a rule has no effect.

use std::collections::BTreeSet;

use contracts::{bundle::Bundle, operations::action::ActionSummary};
use domain::skill::part_number;

use crate::{api::Api, mcp::catalogue};

/// One warning for each such name. There are none if the actions cannot be listed.
pub async fn warnings(api: &Api, bundle: &Bundle) -> Vec<String> {
    let Ok(engine) = policy::engine::Engine::load(bundle) else {
        return Vec::new();
    };
    let by_policies = engine
        .named_resources()
        .map(|(id, name)| (format!("policy `{id}`"), name));
    let by_limits = bundle.limits.iter().flat_map(|(id, limit)| {
        limit
            .of
            .iter()
            .map(move |name| (format!("limit `{id}`"), name.clone()))
    });
    let named: BTreeSet<_> = by_policies.chain(by_limits).collect();
    let mut installed: Vec<ActionSummary> = Vec::new();
    let mut cursor = None;
    while !named.is_empty() {
        let Ok(page) = catalogue::page(api, None, cursor).await else {
            return Vec::new();
        };
        installed.extend(page.items);
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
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
            .find(|it| Some(it.action.as_str()) == action);
        let hint = similar.map_or_else(String::new, |it| format!(": did you mean `{}`?", it.uses));
        format!("{rule} names `{name}`, which is not installed{hint}")
    };
    let skills: BTreeSet<&str> = installed.iter().map(|it| it.skill_key.as_str()).collect();
    unknown
        .map(warning)
        .chain(omitted_parts(&named, &skills))
        .collect()
}

/// A warning for each rule that names a split skill without one of its parts.
fn omitted_parts(named: &BTreeSet<(String, String)>, skills: &BTreeSet<&str>) -> Vec<String> {
    let mut warnings = Vec::new();
    for (rule, name) in named {
        let Ok(key) = name.parse() else {
            continue;
        };
        let parts = skills.iter().filter(|it| part_number(&key, it).is_some());
        let omitted = parts.filter(|it| !named.contains(&(rule.clone(), (**it).to_owned())));
        warnings
            .extend(omitted.map(|part| {
                format!("{rule} names `{name}`, and does not cover its part `{part}`")
            }));
    }
    warnings
}

/// The same warnings for the active policy.
pub async fn of_active(api: &Api) -> Vec<String> {
    match super::get(api, None, None).await {
        Ok(active) => warnings(api, &active.bundle).await,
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
            ["a names `shop`, and does not cover its part `shop-part2`"]
        );
    }
}
