//! Translates the keywords of a schema that contain no subschemas.

use std::collections::{BTreeSet, HashMap};

use compiler::schema::{self, SMALL_PATTERN_BYTES};
use contracts::truncate;
use serde_json::{Map, Value, json};

use super::document::Node;
use crate::proposal::{named_currency, truncate_text};

const TYPES: [&str; 7] = [
    "null", "boolean", "integer", "number", "string", "array", "object",
];

const COUNTS: [&str; 8] = [
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "minProperties",
    "maxProperties",
    "minContains",
    "maxContains",
];

/// The magnitude from which numbers are omitted from manifests, because signers written in JavaScript would round
/// them.
const SIGNABLE_MAX: f64 = 9_007_199_254_740_992.0;

/// A `minimum` or `maximum` of this magnitude only restates the range of 64-bit integers, so it is dropped without
/// a note.
const INT64_BOUND: f64 = 9.2e18;

/// A cache of whether the control plane can evaluate each pattern cheaply.
#[derive(Default)]
pub struct Patterns(HashMap<String, bool>);

impl Patterns {
    fn is_supported(&mut self, pattern: &str) -> bool {
        *self.0.entry(pattern.to_owned()).or_insert_with(|| {
            let mut budget = SMALL_PATTERN_BYTES;
            schema::check(&json!({ "pattern": pattern }), &mut budget).is_ok()
        })
    }
}

/// Returns the translated keywords. Omits malformed values and annotations that only tools read.
pub fn translate(
    node: Node<'_>,
    patterns: &mut Patterns,
    notes: &mut BTreeSet<String>,
) -> Map<String, Value> {
    let mut schema = Map::new();
    schema.extend(types(node).map(|types| ("type".to_owned(), types)));
    // Titles are omitted, unless one states a currency that the description does not.
    let has_currency = |it: &&str| !named_currency::in_text(it).is_empty();
    let description = match (
        node.text("title").filter(has_currency),
        node.text("description"),
    ) {
        (Some(title), Some(text)) if !has_currency(&text) => Some(format!("{title}: {text}")),
        (title, text) => text.or(title).map(str::to_owned),
    };
    let description = description.as_deref().map(truncate_text);
    schema.extend(description.map(|it| ("description".to_owned(), it.into())));
    for (keyword, Node { value, .. }) in node.fields() {
        let mut keyword = keyword;
        let is_valid = match keyword {
            "minimum" | "maximum" => {
                let exclusive = match keyword {
                    "minimum" => "exclusiveMinimum",
                    _ => "exclusiveMaximum",
                };
                if node.is_true(exclusive) {
                    keyword = exclusive;
                }
                value.is_number()
            }
            "exclusiveMinimum" | "exclusiveMaximum" => value.is_number(),
            "multipleOf" => value.as_f64().is_some_and(|factor| factor > 0.0),
            "enum" => value.as_array().is_some_and(|values| !values.is_empty()),
            "const" | "default" => true,
            "format" | "contentEncoding" => value.is_string(),
            "uniqueItems" | "deprecated" | "readOnly" | "writeOnly" => value == true,
            "dependentRequired" => value.is_object(),
            "pattern" => value.as_str().is_some_and(|pattern| {
                let is_supported = patterns.is_supported(pattern);
                if !is_supported {
                    let start = truncate::chars(pattern, 60);
                    notes.insert(format!("only the API validates the pattern `{start}`"));
                }
                is_supported
            }),
            _ => COUNTS.contains(&keyword) && value.is_u64(),
        };
        if !is_valid {
            continue;
        }
        if is_signable(value) {
            schema.insert(keyword.to_owned(), value.clone());
        } else if keyword != "default" && value.as_f64().is_none_or(|it| it.abs() < INT64_BOUND) {
            notes.insert(format!(
                "only the API validates `{keyword}` with numbers beyond 2^53"
            ));
        }
    }
    quote_enum(&mut schema);
    schema
}

/// Returns the `type` keyword, or `None` if it is absent or not a JSON Schema type.
pub fn types(node: Node<'_>) -> Option<Value> {
    let declared = schema::types(node.value);
    let is_valid = !declared.is_empty() && declared.iter().all(|kind| TYPES.contains(kind));
    if !is_valid {
        return None;
    }
    node.value.get("type").cloned()
}

pub fn is_signable(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.as_f64().is_some_and(|it| it.abs() < SIGNABLE_MAX),
        Value::Array(items) => items.iter().all(is_signable),
        Value::Object(fields) => fields.values().all(is_signable),
        Value::Null | Value::Bool(_) | Value::String(_) => true,
    }
}

/// Converts the values of a string enumeration to strings. YAML reads an unquoted `1` or `true` as
/// another type, which no input could match.
pub fn quote_enum(schema: &mut Map<String, Value>) {
    if schema.get("type").is_none_or(|kind| kind != "string") {
        return;
    }
    let values = schema.get_mut("enum").and_then(Value::as_array_mut);
    for value in values.into_iter().flatten() {
        if value.is_number() || value.is_boolean() {
            *value = value.to_string().into();
        }
    }
}
