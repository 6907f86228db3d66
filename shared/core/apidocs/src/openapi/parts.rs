//! Building blocks shared by the document's sections.

use std::collections::{BTreeMap, BTreeSet};

use contracts::problem::{Code, MEDIA_TYPE};
use serde_json::{Map, Value, json};

use crate::components::reference;

pub(super) const JSON: &str = "application/json";

/// Adds a method alongside the path's other methods.
pub(super) fn add_method(
    paths: &mut Map<String, Value>,
    path: &str,
    method: &str,
    described: Value,
) {
    if let Value::Object(methods) = paths.entry(path).or_insert_with(|| json!({})) {
        methods.insert(method.to_owned(), described);
    }
}

/// Describes a successful response with a JSON body.
pub(super) fn json_response(description: &str, schema: &Value) -> Value {
    json!({ "description": description, "content": { JSON: { "schema": schema } } })
}

/// Describes an optional request header.
pub(super) fn header(name: &str, description: &str) -> Value {
    json!({ "name": name, "in": "header", "description": description, "schema": { "type": "string" } })
}

/// Removes `null` from a schema. A parameter can be omitted, but a query string cannot express `null`.
pub(super) fn remove_null(schema: &mut Value) {
    if let Some(Value::Array(types)) = schema.get_mut("type") {
        types.retain(|it| it.as_str() != Some("null"));
    }
    if let Some(Value::Array(any)) = schema.get_mut("anyOf") {
        any.retain(|it| it.get("type").and_then(Value::as_str) != Some("null"));
    }
}

/// Describes the error responses, with one response for each HTTP status among these codes.
pub(super) fn error_responses(codes: impl Iterator<Item = Code>) -> Map<String, Value> {
    let mut by_status: BTreeMap<u16, BTreeSet<Code>> = BTreeMap::new();
    for code in codes {
        by_status.entry(code.http()).or_default().insert(code);
    }
    let response = |codes: BTreeSet<Code>| {
        let lines: Vec<String> = codes
            .iter()
            .map(|code| format!("`{code}`: {}; {}.", code.title(), code.advice()))
            .collect();
        json!({
            "description": lines.join("\n\n"),
            "content": { MEDIA_TYPE: { "schema": reference("Problem") } },
        })
    };
    by_status
        .into_iter()
        .map(|(status, codes)| (status.to_string(), response(codes)))
        .collect()
}

pub(super) fn traceparent() -> Value {
    let text = "W3C trace context. Events caused by this request become part of this trace.";
    header("traceparent", text)
}

pub(super) fn tracestate() -> Value {
    let text = "W3C trace state: vendor-specific trace data added by upstream systems.";
    header("tracestate", text)
}
