//! Applies an entry of `overrides` to an action.

use std::collections::BTreeMap;

use bridge::proposal::{propose_targets, update_targets};
use contracts::{
    manifest::ActionDefinition,
    pointer::join,
    task::{ASSUMED_READ, DELETES, FieldKinds, PURCHASE},
};
use serde_json::{Value, json};
use skills::{
    review::pointers::{Side, mismatch},
    shape::Shape,
};

use crate::{file::Override, source::alternatives};

/// The kind that removes a proposed target.
const NONE: &str = "none";

pub fn apply(
    name: &str,
    imported: &ActionDefinition,
    fields: &Override,
) -> Result<ActionDefinition, String> {
    let replaced = json!(Override {
        targets: None,
        ..fields.clone()
    });
    let mut action = overridden(imported, &replaced).map_err(|error| error.to_string())?;
    // Only `effect` confirms a read, or removes a proposed label. A list of labels that omits one does not.
    if fields.effect.is_some() {
        action.labels.remove(ASSUMED_READ);
    } else {
        let proposed = [ASSUMED_READ, DELETES, PURCHASE].map(|it| imported.labels.get(it));
        action
            .labels
            .extend(proposed.into_iter().flatten().cloned());
    }
    // The import took this from a hint, which is not enough to send a payment again.
    if action.mcp.is_some()
        && action.remembers_keys == Some(true)
        && action.effect.moves_money(&action.labels)
    {
        action.remembers_keys = Some(false);
    }
    update_targets(name, &mut action, imported);
    if let Some(corrections) = &fields.targets {
        if action.sensitive_inputs.is_some() {
            return Err("`sensitiveInputs` replaces `targets`: set only one of them".to_owned());
        }
        // An older lock file has no proposal, and the corrections alone would leave the other targets unchecked.
        let proposed = action
            .targets
            .take()
            .or_else(|| propose_targets(name, &action));
        action.targets = Some(correct(
            proposed.unwrap_or_default(),
            corrections,
            &action.input,
        )?);
    }
    Ok(action)
}

fn correct(
    mut targets: FieldKinds,
    corrections: &BTreeMap<String, String>,
    schema: &Value,
) -> Result<FieldKinds, String> {
    let mut added = FieldKinds::new();
    for (input, kind) in corrections {
        let pointer = locate(input, schema)?;
        let inside = format!("{pointer}/");
        targets.retain(|at, _| *at != pointer && !at.starts_with(&inside));
        if kind != NONE {
            let kind = kind.parse().map_err(|_| {
                format!("invalid kind `{kind}` for `{input}`: use `recipient`, `account`, `url`, `path`, `id`, `links` or `{NONE}`")
            })?;
            added.insert(pointer, kind);
        }
    }
    targets.extend(added);
    Ok(targets)
}

/// Returns the pointer for a name such as `attendees.email`, or checks one that is written out.
fn locate(input: &str, schema: &Value) -> Result<String, String> {
    if input.starts_with('/') {
        return mismatch(schema, input, Side::Input)
            .map_or_else(|| Ok(input.trim_end_matches("/*").to_owned()), Err);
    }
    let mut shape = Shape::of(schema);
    if shape.fields().contains_key(input) {
        return Ok(join("", input));
    }
    let mut pointer = String::new();
    let mut parents = String::new();
    for name in input.split('.') {
        let (object, lists) = shape.innermost_items();
        let mut fields = object.fields();
        shape = fields.remove(name).ok_or_else(|| {
            let known = fields.keys().map(|it| format!("{parents}{it}"));
            format!(
                "unknown input `{input}` in `targets`: {}",
                alternatives(input, known)
            )
        })?;
        pointer = join(&(pointer + &"/*".repeat(lists)), name);
        parents.extend([name, "."]);
    }
    Ok(pointer)
}

fn overridden(action: &ActionDefinition, fields: &Value) -> serde_json::Result<ActionDefinition> {
    let mut fields = fields.as_object().cloned().unwrap_or_default();
    // An `amount` that locates no input corrects the imported one, so that its other safeguards remain.
    if let Some(Value::Object(amount)) = fields.get_mut("amount")
        && !amount.contains_key("minor")
        && !amount.contains_key("decimal")
        && let Value::Object(imported) = json!(action.amount)
    {
        for (name, value) in imported {
            amount.entry(name).or_insert(value);
        }
    }
    let mut action = json!(action);
    if let Some(action) = action.as_object_mut() {
        action.extend(fields);
    }
    serde_json::from_value(action)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_replaced_only_by_one_that_locates_an_input() {
        let imported = json!({ "decimal": "/sum", "defaultCurrency": "XXX", "unknownIf": ["fee"] });
        let action = json!({ "input": {}, "output": {}, "effect": "money", "risk": "medium", "amount": imported });
        let action = serde_json::from_value(action).unwrap();
        let with = |amount: &Value| {
            json!(
                overridden(&action, &json!({ "amount": amount }))
                    .unwrap()
                    .amount
            )
        };
        assert_eq!(
            with(&json!({ "defaultCurrency": "EUR" })),
            json!({ "decimal": "/sum", "defaultCurrency": "EUR", "unknownIf": ["fee"] })
        );
        let whole = json!({ "minor": "/sum", "defaultCurrency": "EUR" });
        assert_eq!(with(&whole), whole);
    }
}
