//! Defines when two calls of a task count as identical.

use contracts::{
    facts::{Amount, StepFacts, facts_digest},
    ids::Fingerprint,
};
use serde_json::Value;

use super::{call::SensitiveValue, values};

/// Identifies a call by its action and inputs, regardless of how its targets are spelled, and of whether it states the
/// defaults in `schema`. A payment is identified by its amount and targets alone, because a model may reword the rest.
pub fn of(
    (step, amount): (&StepFacts, Option<&Amount>),
    inputs: &Value,
    schema: &Value,
    sensitive: &[SensitiveValue],
) -> Fingerprint {
    let action = (&step.uses.key, &step.action);
    let mut inputs = inputs.clone();
    remove_defaults(&mut inputs, schema);
    let mut targets = Vec::new();
    for value in sensitive.iter().filter(|it| it.kind.base() != "links") {
        if let Some(input) = inputs.pointer_mut(&value.at) {
            if let Some(text) = &value.text {
                *input = values::exact(&value.kind, text).to_string().into();
            }
            targets.push((&value.at, input.clone()));
        }
    }
    let digest = if step.moves_money()
        && !targets.is_empty()
        && let Some(amount) = amount
    {
        facts_digest(&(action, amount, targets))
    } else {
        facts_digest(&(action, inputs))
    };
    Fingerprint::of(digest)
}

/// Removes the fields that are null or have their default value. References in the schema are not followed.
fn remove_defaults(value: &mut Value, schema: &Value) {
    if let Some((fields, schemas)) = value.as_object_mut().zip(schema.get("properties")) {
        fields.retain(|name, field| {
            let schema = schemas.get(name).unwrap_or(&Value::Null);
            let is_default = field == schema.get("default").unwrap_or(&Value::Null);
            remove_defaults(field, schema);
            !is_default
        });
    } else if let Some((items, schema)) = value.as_array_mut().zip(schema.get("items")) {
        for item in items {
            remove_defaults(item, schema);
        }
    }
}
