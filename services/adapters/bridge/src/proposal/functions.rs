//! Proposes targets and labels for functions. Their effect and risk are declared by a person, and stay as they are.

use contracts::manifest::{ActionDefinition, Effect};
use serde_json::{Value, json};

use super::{purpose::Purpose, targets::propose_targets};

/// Completes the actions in the `metadata` that a skill project declares. Invalid ones are left for the review to report.
pub fn complete_functions(metadata: &mut Value) {
    let actions = metadata.get_mut("actions").and_then(Value::as_object_mut);
    for (name, declared) in actions.into_iter().flatten() {
        if let Ok(mut action) = serde_json::from_value(declared.clone())
            && let Some(fields) = declared.as_object_mut()
        {
            complete_function(name, &mut action, None);
            fields.extend(action.targets.map(|it| ("targets".to_owned(), json!(it))));
            if !action.labels.is_empty() {
                fields.insert("labels".to_owned(), json!(action.labels));
            }
        }
    }
}

/// `earlier` is the reviewed action that `action` was derived from.
pub fn complete_function(
    name: &str,
    action: &mut ActionDefinition,
    earlier: Option<&ActionDefinition>,
) {
    let reviewed = earlier.filter(|it| it.targets.is_some());
    if action.effect != Effect::Read && reviewed.is_none_or(|it| it.effect == Effect::Read) {
        action.labels.extend(Purpose::of(name, action).labels());
    }
    if let Some(reviewed) = reviewed {
        super::update_targets(name, action, reviewed);
    } else if action.targets.is_none() && action.sensitive_inputs.is_none() {
        action.targets = propose_targets(name, action);
    }
}
