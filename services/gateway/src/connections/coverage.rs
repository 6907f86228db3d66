//! Finds the restrictions that name every tool, but were compiled for the tools that existed at the time.

use std::collections::BTreeMap;

use contracts::{
    bundle::Bundle,
    operations::several::Several,
    rule::{Budget, Decision, Rule},
};
use serde::Deserialize;
use serde_json::Value;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Written {
    rules: Vec<Rule>,
    budgets: BTreeMap<String, Budget>,
}

/// Returns a warning if a new tool would escape such a restriction.
pub fn warning(bundle: &Bundle) -> Option<String> {
    let declared = bundle.project.as_ref().and_then(|it| it.get("declared"));
    let sources = [
        (declared.cloned(), "someone runs `controlplane apply`"),
        (
            bundle.console.clone().map(Value::Object),
            "you activate the rules again",
        ),
    ];
    sources.into_iter().find_map(|(record, remedy)| {
        let written: Written = serde_json::from_value(record?).ok()?;
        let rules = written.rules.iter().zip(1..).filter(|it| is_expanded(it.0));
        let budgets = written
            .budgets
            .iter()
            .filter(|it| wildcards(&it.1.tools).next().is_some());
        let names: Vec<_> = rules
            .map(|it| format!("rule {}", it.1))
            .chain(budgets.map(|it| format!("the budget `{}`", it.0)))
            .collect();
        let names = (!names.is_empty()).then(|| names.join(", "))?;
        Some(format!(
            "Until {remedy}, these may not cover the new tools: {names}."
        ))
    })
}

fn is_expanded(rule: &Rule) -> bool {
    let has_limit = rule.limit.is_some();
    rule.decision().is_some_and(|(decision, patterns)| {
        let is_specific = |action: &str| action != "*" || has_limit || !rule.when.is_empty();
        (decision != Decision::Allow || has_limit) && wildcards(patterns).any(is_specific)
    })
}

/// Returns the action of each pattern that matches every server.
fn wildcards(patterns: &Several<String>) -> impl Iterator<Item = &str> {
    patterns.iter().filter_map(|it| match it.as_str() {
        "*" => Some("*"),
        pattern => pattern
            .strip_prefix("*/")
            .or_else(|| pattern.strip_prefix("*__")),
    })
}
