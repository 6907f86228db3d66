//! The entries of a bundle, by JSON pointer.

use contracts::{bundle::Bundle, pointer, rule::Rule};
use policy::defaults::default_bundle;
use serde_json::{Value, json};

/// In the default policies of earlier releases, this line kept other policies from naming approvers.
const DEFAULT_APPROVERS: &str = "@approvers(\"grant:execution.approve\")\n";

/// Returns the entries of a bundle by JSON pointer. The trusted keys and the places belong to a control plane, and are never shared.
pub fn settings(bundle: &Bundle) -> Vec<(String, Value)> {
    let mut entries = Vec::new();
    for (field, value) in json!(bundle).as_object().cloned().unwrap_or_default() {
        let at = pointer::join("", &field);
        match value {
            _ if ["trust", "project", "console", "places", "pending"].contains(&field.as_str()) => {
            }
            Value::Object(table) => entries.extend(
                table
                    .into_iter()
                    .map(|(name, it)| (pointer::join(&at, &name), it)),
            ),
            Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::String(_)
            | Value::Array(_) => entries.push((at, value)),
        }
    }
    entries
}

/// Sets or removes a field of a bundle, or an entry in one of its tables.
pub fn set(bundle: &mut Value, at: &str, value: Option<Value>) {
    let mut tokens: Vec<String> = pointer::tokens(at).collect();
    let name = tokens.pop().unwrap_or_default();
    let mut table = bundle.as_object_mut();
    for token in tokens {
        table = table.and_then(|it| it.entry(token).or_insert_with(|| json!({})).as_object_mut());
    }
    if let Some(table) = table {
        match value {
            Some(value) => table.insert(name, value),
            None => table.remove(&name),
        };
    }
}

/// Gives entries their default values, or removes those that have none.
pub fn reset<'a>(bundle: &mut Value, pointers: impl IntoIterator<Item = &'a String>) {
    let defaults = json!(default_bundle());
    for at in pointers {
        set(bundle, at, defaults.pointer(at).cloned());
    }
}

/// Updates the default policies of an earlier release, if a rule names approvers.
pub fn admit_approvers(bundle: &mut Bundle, rules: &[Rule]) {
    if rules.iter().all(|it| it.approvers.is_none()) {
        return;
    }
    for name in default_bundle().policies.keys() {
        if let Some(text) = bundle.policies.get_mut(name) {
            *text = text.replace(DEFAULT_APPROVERS, "");
        }
    }
}
