//! The size of a value, in memory and as JSON.

use serde_json::Value;

/// Estimates the memory used by a value, in bytes.
pub fn memory_size(value: &Value) -> usize {
    /// Estimated overhead in bytes: `VALUE` for any value, `ELSEWHERE` for the heap allocation of a string or list,
    /// and `TABLE` for an object's map.
    const VALUE: usize = 32;
    const ELSEWHERE: usize = 16;
    const TABLE: usize = 320;
    /// Size of a field's slot, excluding the bytes of its name.
    const MEMBER: usize = 48;
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => VALUE,
        Value::String(text) => VALUE + ELSEWHERE + text.len(),
        Value::Array(items) => VALUE + ELSEWHERE + items.iter().map(memory_size).sum::<usize>(),
        Value::Object(fields) => {
            let field_size =
                |(key, item): (&String, &Value)| MEMBER + key.len() + memory_size(item);
            VALUE + TABLE + fields.iter().map(field_size).sum::<usize>()
        }
    }
}

/// Estimates the size of a value as JSON, in bytes.
pub fn json_size(value: &Value) -> usize {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 8,
        Value::String(text) => text.len() + 2,
        Value::Array(items) => items.iter().map(|item| json_size(item) + 1).sum::<usize>() + 2,
        Value::Object(fields) => {
            let field_size = |(key, item): (&String, &Value)| key.len() + 4 + json_size(item);
            fields.iter().map(field_size).sum::<usize>() + 2
        }
    }
}
