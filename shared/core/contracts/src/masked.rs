//! The placeholder that views show instead of a secret.

use serde_json::Value;

pub const MASK: &str = "[MASKED SECRET]";

/// Returns whether any string or field name in the value contains the placeholder.
pub fn contains_mask(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains(MASK),
        Value::Array(items) => items.iter().any(contains_mask),
        Value::Object(fields) => fields
            .iter()
            .any(|(name, it)| name.contains(MASK) || contains_mask(it)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}
