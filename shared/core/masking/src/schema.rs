//! Finds the values that a JSON Schema marks with `writeOnly` or `format: password`.
//!
//! A mark in any branch counts, whether or not the value is valid for that branch. Invalid inputs are stored too.

use std::{collections::BTreeSet, ptr};

use regex::Regex;
use serde_json::Value;

/// A value, and the name of the field that contains it.
pub(crate) type Field<'a> = (&'a str, &'a Value);

fn is_marked(schema: &Value) -> bool {
    schema.get("writeOnly") == Some(&Value::Bool(true))
        || schema.get("format").is_some_and(|it| it == "password")
}

pub(crate) fn has_marks(schema: &Value) -> bool {
    is_marked(schema) || children(schema).any(has_marks)
}

fn children(value: &Value) -> impl Iterator<Item = &Value> {
    let fields = value
        .as_object()
        .into_iter()
        .flat_map(serde_json::Map::values);
    fields.chain(value.as_array().into_iter().flatten())
}

pub(crate) fn marked_fields<'a>(root: &Value, value: &'a Value) -> Vec<Field<'a>> {
    let mut found = Vec::new();
    let mut pending = vec![("", value, vec![root])];
    while let Some((name, value, schemas)) = pending.pop() {
        let mut schemas = applicable(root, schemas);
        if !value.is_array() {
            // A single value may have been sent instead of a list.
            let items = schemas.iter().filter_map(|it| of_item(it, 0)).collect();
            schemas.extend(applicable(root, items));
        }
        if schemas.iter().copied().any(is_marked) {
            found.push((name, value));
        } else if let Some(data) = value.get("$literal") {
            pending.push((name, data, schemas));
        } else if !schemas.is_empty() {
            for (name, field) in value.as_object().into_iter().flatten() {
                pending.push((
                    name,
                    field,
                    schemas.iter().flat_map(|it| of_field(it, name)).collect(),
                ));
            }
            for (index, item) in value.as_array().into_iter().flatten().enumerate() {
                pending.push((
                    name,
                    item,
                    schemas.iter().filter_map(|it| of_item(it, index)).collect(),
                ));
            }
        }
    }
    found
}

/// Adds the subschemas that describe the same value. Each is visited once, so reference cycles end.
fn applicable<'a>(root: &'a Value, mut pending: Vec<&'a Value>) -> Vec<&'a Value> {
    let mut all = Vec::new();
    let mut seen = BTreeSet::new();
    while let Some(schema) = pending.pop() {
        if !seen.insert(ptr::from_ref(schema)) {
            continue;
        }
        all.push(schema);
        let reference = schema.get("$ref").and_then(Value::as_str);
        pending.extend(reference.and_then(|it| root.pointer(it.strip_prefix('#')?)));
        pending.extend(["then", "else"].iter().filter_map(|it| schema.get(it)));
        let lists = ["allOf", "anyOf", "oneOf", "dependentSchemas"];
        pending.extend(
            lists
                .iter()
                .filter_map(|it| schema.get(it))
                .flat_map(children),
        );
    }
    all
}

fn of_field<'a>(schema: &'a Value, name: &str) -> Vec<&'a Value> {
    let patterns = schema
        .get("patternProperties")
        .and_then(Value::as_object)
        .into_iter()
        .flatten();
    // A pattern with unsupported syntax counts as a match.
    let matching =
        patterns.filter(|(pattern, _)| Regex::new(pattern).map_or(true, |it| it.is_match(name)));
    let mut found: Vec<_> = matching.map(|(_, it)| it).collect();
    found.extend(schema.get("properties").and_then(|it| it.get(name)));
    if found.is_empty() {
        found.extend(
            schema
                .get("additionalProperties")
                .or_else(|| schema.get("unevaluatedProperties")),
        );
    }
    found
}

fn of_item(schema: &Value, index: usize) -> Option<&Value> {
    let positional = ["prefixItems", "items"]
        .iter()
        .find_map(|it| schema.get(it)?.get(index));
    positional.or_else(|| schema.get("items"))
}
