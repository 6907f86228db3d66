//! Determines which facts a policy reads, among those that may be unknown before a step starts. A verdict must not
//! depend on a fact while that fact is unknown.

use std::collections::BTreeSet;

use cedar_policy::Policy;
use contracts::bundle::Bundle;
use serde_json::Value;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputFact {
    Amount,
    Signals,
    Secrets,
    /// The time of day, which will have changed by the time the step starts.
    Time,
    /// The step's task, which earlier steps of the plan can change.
    Task,
    /// An input declared in the bundle.
    Input(String),
    /// The number of steps counted in a limit.
    Count(String),
    /// The sum of the amounts counted in a limit.
    Sum(String),
}

/// Returns every fact that a policy of the bundle can read.
pub fn all_facts(bundle: &Bundle) -> BTreeSet<InputFact> {
    let built_in = [
        InputFact::Amount,
        InputFact::Signals,
        InputFact::Secrets,
        InputFact::Time,
        InputFact::Task,
    ];
    let inputs = bundle.inputs.keys().chain(bundle.visible.keys());
    let inputs = inputs.cloned().map(InputFact::Input);
    let limits = bundle.limits.keys().flat_map(|name| limit_facts(name));
    built_in.into_iter().chain(inputs).chain(limits).collect()
}

pub(crate) fn limit_facts(name: &str) -> [InputFact; 2] {
    [
        InputFact::Count(name.to_owned()),
        InputFact::Sum(name.to_owned()),
    ]
}

/// Returns the subset of `all` that a policy reads. A policy that uses `context` other than by attribute access is
/// assumed to read every fact whose name it mentions.
pub fn facts_read_by(policy: &Policy, all: &BTreeSet<InputFact>) -> BTreeSet<InputFact> {
    let Ok(tree) = policy.to_json() else {
        return all.clone();
    };
    let mut reads = BTreeSet::new();
    let mut rest = vec![&tree];
    while let Some(node) = rest.pop() {
        match node {
            Value::Object(fields) => {
                for (name, child) in fields {
                    match (name.as_str(), accessed_path(child)) {
                        (".", Some(path)) => reads.extend(facts_under_path(&path, all)),
                        ("has", Some(path)) => reads.extend(facts_tested_by_path(&path, all)),
                        ("Var", _) if child == "context" => {
                            reads.extend(facts_mentioned_by(&tree, all));
                        }
                        _ => rest.push(child),
                    }
                }
            }
            Value::Array(items) => rest.extend(items),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    reads
}

/// Returns the (container, name) pairs that a policy, in Cedar's JSON format, accesses under `context.inputs` and
/// `context.limits`.
pub fn accessed_names(tree: &Value) -> BTreeSet<(String, String)> {
    let operands = nodes(tree).filter_map(|node| node.get("has").or_else(|| node.get(".")));
    let name = |path: Vec<&str>| match path.as_slice() {
        [group, name, ..] if is_group(group) => Some(((*group).to_owned(), (*name).to_owned())),
        _ => None,
    };
    operands
        .filter_map(accessed_path)
        .filter_map(name)
        .collect()
}

/// Returns whether a policy accesses `context.task.targets`.
pub(crate) fn reads_targets(policy: &Policy) -> bool {
    let tree = policy.to_json().unwrap_or_default();
    nodes(&tree)
        .filter_map(|node| accessed_path(node.get(".")?))
        .any(|path| path == ["task", "targets"])
}

/// Iterates over a JSON value and all values nested in it.
pub(crate) fn nodes(tree: &Value) -> impl Iterator<Item = &Value> {
    let mut rest = vec![tree];
    std::iter::from_fn(move || {
        let node = rest.pop()?;
        rest.extend(node.as_object().into_iter().flat_map(|it| it.values()));
        rest.extend(node.as_array().into_iter().flatten());
        Some(node)
    })
}

/// Returns the string literals that a policy, in Cedar's JSON format, compares with an attribute of `resource`, using
/// `==`, `!=` or `[…].contains(…)`.
pub fn strings_compared_with(tree: &Value, attribute: &str) -> BTreeSet<String> {
    let access = serde_json::json!({ ".": { "left": { "Var": "resource" }, "attr": attribute } });
    let comparisons = string_comparisons(tree).filter(|(operand, _)| **operand == access);
    comparisons.map(|(_, text)| text.to_owned()).collect()
}

/// Returns the (input, attribute, literal) of each comparison of `context.inputs.<input>.<attribute>` with a string.
pub fn compared_input_attributes(tree: &Value) -> BTreeSet<(String, String, String)> {
    let comparisons = string_comparisons(tree).filter_map(|(operand, text)| {
        let ["inputs", name, attribute] = *accessed_path(operand.get(".")?)? else {
            return None;
        };
        Some((name.to_owned(), attribute.to_owned(), text.to_owned()))
    });
    comparisons.collect()
}

/// Returns each operand of an equality or membership test, paired with each string literal of that test.
pub(crate) fn string_comparisons(tree: &Value) -> impl Iterator<Item = (&Value, &str)> {
    const OPERATORS: [&str; 5] = ["==", "!=", "contains", "containsAny", "containsAll"];
    let tests = nodes(tree).filter_map(|node| OPERATORS.iter().find_map(|it| node.get(it)));
    tests.filter_map(Value::as_object).flat_map(|operands| {
        let sets = operands.values().filter_map(|it| it.get("Set")?.as_array());
        let literals = operands.values().chain(sets.flatten());
        let strings = literals.filter_map(|it| it.get("Value")?.as_str());
        strings.flat_map(|text| operands.values().map(move |operand| (operand, text)))
    })
}

/// Returns the attribute path, if `operands` belongs to an attribute access rooted at `context`. For example,
/// `context.limits.refunds` yields `["limits", "refunds"]`.
pub(crate) fn accessed_path(operands: &Value) -> Option<Vec<&str>> {
    let left = operands.get("left")?;
    let mut path = match left.get("Var") {
        Some(variable) if variable == "context" => Vec::new(),
        Some(_) => return None,
        None => accessed_path(left.get(".")?)?,
    };
    let attribute = operands.get("attr")?;
    if let Some(names) = attribute.as_array() {
        // The multi-part form, as in `context has limits.refunds.count`. It is analyzed only for `inputs` and
        // `limits`. For other attributes, the policy counts as using the whole context.
        let names: Vec<&str> = names.iter().filter_map(Value::as_str).collect();
        path.extend(
            names
                .first()
                .is_some_and(|name| is_group(name))
                .then_some(names)?,
        );
    } else {
        path.push(attribute.as_str()?);
    }
    Some(path)
}

/// Returns whether a context attribute is only a container for other attributes.
fn is_group(name: &str) -> bool {
    matches!(name, "inputs" | "limits")
}

/// Returns the facts at or below a path. Using a container as a whole reads all facts in it.
fn facts_under_path(path: &[&str], all: &BTreeSet<InputFact>) -> Vec<InputFact> {
    let is_read = |fact: &&InputFact| match (fact, path) {
        // `planAmount` is treated like the step's own amount: it either becomes known with that amount or is never
        // known.
        (InputFact::Amount, ["amount" | "planAmount", ..])
        | (InputFact::Signals, ["inputSignals", ..])
        | (InputFact::Secrets, ["usesSecrets", ..])
        | (InputFact::Time, ["time", ..])
        | (InputFact::Task, ["task", ..])
        | (InputFact::Input(_), ["inputs"])
        | (InputFact::Count(_) | InputFact::Sum(_), ["limits"]) => true,
        (InputFact::Input(name), ["inputs", read, ..])
        | (InputFact::Count(name) | InputFact::Sum(name), ["limits", read]) => name == read,
        (InputFact::Count(name), ["limits", read, part, ..]) => name == read && *part == "count",
        (InputFact::Sum(name), ["limits", read, part, ..]) => name == read && *part == "amount",
        _ => false,
    };
    all.iter().filter(is_read).cloned().collect()
}

/// Returns the facts that determine whether a path exists.
fn facts_tested_by_path(path: &[&str], all: &BTreeSet<InputFact>) -> Vec<InputFact> {
    match path {
        ["inputs" | "limits"] => Vec::new(),
        // `context.limits.<name>` exists exactly when its count is known, so testing for it reads the count.
        ["limits", name] => facts_under_path(&["limits", name, "count"], all),
        path => facts_under_path(path, all),
    }
}

/// Returns the facts that a policy may read if it uses the context as a whole.
fn facts_mentioned_by(policy: &Value, all: &BTreeSet<InputFact>) -> Vec<InputFact> {
    let text = policy.to_string();
    let mentions = |name: &str| text.contains(&format!("\"{name}\""));
    let is_read = |fact: &&InputFact| match fact {
        InputFact::Amount | InputFact::Signals | InputFact::Secrets => true,
        InputFact::Time => mentions("time"),
        InputFact::Task => mentions("task"),
        InputFact::Input(name) => mentions("inputs") && mentions(name),
        InputFact::Count(name) | InputFact::Sum(name) => mentions("limits") && mentions(name),
    };
    all.iter().filter(is_read).cloned().collect()
}
