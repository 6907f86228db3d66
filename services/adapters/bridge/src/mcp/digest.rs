//! The digest of a tool, which detects a change after its action was signed.
//!
//! Servers generate their listings, often from sets or docstrings. The digest therefore ignores differences that mean
//! nothing: the order of a set, a keyword with its default value, and whitespace in a description. A tool also still
//! matches if it has only gained hints that cannot raise its risk. Its signed risk and listing stay in effect.

use std::sync::Arc;

use contracts::canonical::Digest;
use rmcp::model::Tool;
use serde_json::{Value, json};

/// Keywords whose value is a schema or an array of schemas, and those whose value maps names to schemas.
const SUBSCHEMAS: [&str; 16] = [
    "items",
    "prefixItems",
    "additionalItems",
    "unevaluatedItems",
    "contains",
    "additionalProperties",
    "unevaluatedProperties",
    "propertyNames",
    "contentSchema",
    "not",
    "if",
    "then",
    "else",
    "allOf",
    "anyOf",
    "oneOf",
];
const NAMED_SUBSCHEMAS: [&str; 5] = [
    "properties",
    "patternProperties",
    "dependentSchemas",
    "$defs",
    "definitions",
];

/// Keywords whose array has no order.
const SETS: [&str; 7] = [
    "required", "enum", "type", "examples", "allOf", "anyOf", "oneOf",
];

/// The value of each hint that describes a more harmless tool than its absence does.
const HARMLESS_HINTS: [(&str, bool); 4] = [
    ("readOnlyHint", true),
    ("destructiveHint", false),
    ("idempotentHint", true),
    ("openWorldHint", false),
];

/// The digests that identify a tool.
#[derive(Debug, Clone)]
pub struct ToolDigests {
    /// The digest that an import records.
    pub normalized: Digest,
    /// The digest of the listing as it is, which the bridge files of earlier releases contain.
    verbatim: Digest,
    listing: Arc<Value>,
}

impl ToolDigests {
    /// Digests everything that describes a tool's behavior. Returns `None` if that includes a number that cannot be
    /// represented exactly.
    pub fn of(tool: &Tool) -> Option<Self> {
        let listing = json!({
            "name": tool.name,
            "description": tool.description,
            "inputSchema": tool.input_schema,
            "outputSchema": tool.output_schema,
            "annotations": tool.annotations,
        });
        Some(Self {
            normalized: normalized_digest(listing.clone())?,
            verbatim: Digest::of_json(&listing).ok()?,
            listing: Arc::new(listing),
        })
    }

    pub fn matches(&self, signed: Option<Digest>) -> bool {
        signed.is_some_and(|it| it == self.normalized || it == self.verbatim || self.extends(it))
    }

    /// Returns whether the signed tool is this one without some of its harmless hints.
    fn extends(&self, signed: Digest) -> bool {
        let mut earlier = vec![Value::clone(&self.listing)];
        for (name, value) in HARMLESS_HINTS {
            let without = |listing: &Value| {
                let mut listing = listing.clone();
                let hints = listing.get_mut("annotations")?.as_object_mut()?;
                (hints.remove(name)? == value).then_some(listing)
            };
            let reduced: Vec<_> = earlier.iter().filter_map(without).collect();
            earlier.extend(reduced);
        }
        earlier.into_iter().any(|it| {
            Digest::of_json(&it).ok() == Some(signed) || normalized_digest(it) == Some(signed)
        })
    }
}

fn normalized_digest(mut listing: Value) -> Option<Digest> {
    for (name, value) in listing.as_object_mut().into_iter().flatten() {
        match name.as_str() {
            "description" => collapse_whitespace(value),
            "inputSchema" | "outputSchema" => normalize(value),
            _ => {}
        }
        if *value == "" || (name == "annotations" && *value == json!({})) {
            *value = Value::Null;
        }
    }
    Digest::of_json(&listing).ok()
}

/// Normalizes a schema or an array of schemas. Data, such as a `default`, is left as it is.
fn normalize(schema: &mut Value) {
    schema
        .as_array_mut()
        .into_iter()
        .flatten()
        .for_each(normalize);
    let Some(keywords) = schema.as_object_mut() else {
        return;
    };
    for (keyword, value) in keywords.iter_mut() {
        let keyword = keyword.as_str();
        if SUBSCHEMAS.contains(&keyword) {
            normalize(value);
        }
        if let Some(named) = value.as_object_mut() {
            if NAMED_SUBSCHEMAS.contains(&keyword) {
                named.values_mut().for_each(normalize);
            } else if keyword == "dependentRequired" {
                named.values_mut().for_each(sort);
            }
        }
        if SETS.contains(&keyword) {
            sort(value);
        }
        match (keyword, value.as_array().map(Vec::as_slice)) {
            ("type", Some([only])) => *value = only.clone(),
            ("description", _) => collapse_whitespace(value),
            _ => {}
        }
    }
    keywords.retain(|keyword, value| !is_default(keyword, value));
}

fn is_default(keyword: &str, value: &Value) -> bool {
    match keyword {
        "required" => *value == json!([]),
        "description" => *value == "",
        "additionalProperties" | "items" => *value == true || *value == json!({}),
        _ => NAMED_SUBSCHEMAS.contains(&keyword) && *value == json!({}),
    }
}

fn sort(set: &mut Value) {
    if let Some(items) = set.as_array_mut() {
        items.sort_by_cached_key(|item| Digest::of_json(item).ok());
    }
}

fn collapse_whitespace(text: &mut Value) {
    if let Value::String(text) = text {
        *text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    }
}
