//! The output schema of an operation, and the responses that it accepts.
//!
//! The schema is an outline of types, fields, required fields and enumerations, as deep as a size limit allows. In
//! large APIs, the complete schema of one response references nearly all the others. The response itself is never
//! truncated.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Map, Value, json};

use super::{
    constraints::{is_signable, quote_enum, types},
    document::Node,
    operation::Operation,
    schemas::{is_file, with_null},
};
use crate::{
    file::ResponseFormat,
    http::media::{self, Media},
};

/// The maximum field depth and the maximum number of schemas in an outline.
const LEVELS_MAX: usize = 5;
const SCHEMAS_MAX: usize = 150;

/// The maximum nesting depth of schemas, including references and compositions.
const NESTING_MAX: usize = 16;

/// The maximum number of enumeration values that an outline includes.
const ENUM_VALUES_MAX: usize = 20;

/// A cache of outlines by schema, because operations share their responses.
#[derive(Default)]
pub struct Outlines(HashMap<usize, Value>);

/// Returns the output schema and response format of an operation.
pub fn describe(
    operation: &Operation<'_>,
    outlines: &mut Outlines,
    notes: &mut BTreeSet<String>,
) -> (Value, ResponseFormat) {
    let mut format = ResponseFormat::default();
    let mut accepted: Vec<&str> = Vec::new();
    let mut bodies: Vec<Value> = Vec::new();
    for (status, response) in operation.node.entries("responses") {
        if status.starts_with('3') {
            format.redirects.extend(status.parse::<u16>());
        } else if !status.starts_with('2') {
            continue;
        }
        let content = match response.resolved() {
            Ok(response) => content(operation, response),
            Err(reason) => {
                notes.insert(format!("the response is not validated: {reason}"));
                Vec::new()
            }
        };
        let is_json = |media_type: &str| Media::of(media_type) == Media::Json;
        let json = content.iter().find(|(media_type, _)| is_json(media_type));
        let body = match json.and_then(|(_, schema)| *schema) {
            Some(schema) => outlines.outline_for(schema),
            None => json!({}),
        };
        if !bodies.contains(&body) {
            bodies.push(body);
        }
        // Request JSON wherever it is offered, because plans can reference its fields.
        let offered = json.map_or(content.as_slice(), std::slice::from_ref);
        for (media_type, _) in offered {
            if !accepted.contains(media_type) {
                accepted.push(media_type);
            }
        }
    }
    format.accept = (!accepted.is_empty()).then(|| accepted.join(", "));
    let body = match bodies.as_slice() {
        [body] => body.clone(),
        _ if bodies.is_empty() || bodies.contains(&json!({})) => json!({}),
        _ => json!({ "anyOf": bodies }),
    };
    let output = json!({
        "type": "object",
        "properties": {
            "status": { "type": "integer" },
            "headers": { "type": "object", "additionalProperties": { "type": "string" } },
            "body": body,
            "bodyBase64": { "type": "string" },
        },
        "required": ["status", "body"],
    });
    (output, format)
}

/// Returns whether a successful response is declared as a file, or only in formats other than JSON.
pub fn is_download(operation: &Operation<'_>) -> bool {
    let responses = operation.node.entries("responses");
    let successes = responses.filter(|(status, _)| status.starts_with('2'));
    let mut successes = successes.filter_map(|(_, response)| response.resolved().ok());
    successes.any(|response| {
        let content = content(operation, response);
        let schemas = content.iter().filter_map(|(_, schema)| *schema);
        let is_other = |(name, _): &(&str, _)| Media::of(name) != Media::Json;
        schemas.chain(response.get("schema")).any(is_file)
            || (!content.is_empty() && content.iter().all(is_other))
    })
}

/// Returns the media types of a response with their schemas.
fn content<'a>(operation: &Operation<'a>, response: Node<'a>) -> Vec<(&'a str, Option<Node<'a>>)> {
    if !operation.is_swagger() {
        let content = response.entries("content");
        return content.map(|(name, it)| (name, it.get("schema"))).collect();
    }
    let schema = response.get("schema");
    let mut produced = operation.media_types("produces");
    if produced.is_empty() && schema.is_some_and(|it| it.text("type") != Some("file")) {
        produced.push(media::JSON);
    }
    produced.into_iter().map(|name| (name, schema)).collect()
}

impl Outlines {
    fn outline_for(&mut self, schema: Node<'_>) -> Value {
        let is_plain_reference = schema.fields().count() == 1;
        let schema = if is_plain_reference {
            schema.resolved().unwrap_or(schema)
        } else {
            schema
        };
        let outline = self.0.entry(schema.id()).or_insert_with(|| {
            let fitting = (0..=LEVELS_MAX).map_while(|levels| {
                // An outline with only top-level fields may use four times the budget.
                let mut budget = SCHEMAS_MAX * if levels == 1 { 4 } else { 1 };
                outline(schema, levels, 0, &mut budget)
            });
            fitting.last().unwrap_or_else(|| json!({}))
        });
        outline.clone()
    }
}

/// Returns the outline to a depth of `levels`, or `None` if it exceeds the budget.
fn outline(node: Node<'_>, levels: usize, nesting: usize, budget: &mut usize) -> Option<Value> {
    *budget = budget.checked_sub(1)?;
    let mut schema = Map::new();
    if nesting > NESTING_MAX {
        return Some(schema.into());
    }
    if node.text("format") == Some("password") {
        schema.insert("format".to_owned(), "password".into());
    }
    if let Some(reference) = node.reference() {
        let target = node.follow(reference).ok();
        if let Some(Value::Object(target)) = match target {
            Some(target) => Some(outline(target, levels, nesting + 1, budget)?),
            None => None,
        } {
            schema.extend(target);
        }
        return Some(with_null(node, schema));
    }
    schema.extend(types(node).map(|types| ("type".to_owned(), types)));
    let values = node.value.get("enum").filter(|values| {
        let count = values.as_array().map_or(0, Vec::len);
        (1..=ENUM_VALUES_MAX).contains(&count) && is_signable(values)
    });
    schema.extend(values.map(|values| ("enum".to_owned(), values.clone())));
    quote_enum(&mut schema);
    for (from, to) in [("allOf", "allOf"), ("anyOf", "anyOf"), ("oneOf", "anyOf")] {
        let mut parts = Vec::new();
        for part in node.items(from) {
            let part = outline(part, levels, nesting + 1, budget)?;
            if !parts.contains(&part) {
                parts.push(part);
            }
        }
        if !parts.is_empty() {
            schema.insert(to.to_owned(), parts.into());
        }
    }
    if levels == 0 {
        return Some(with_null(node, schema));
    }
    let is_tuple = node.get("prefixItems").is_some();
    if !is_tuple && let Some(items) = node.get("items") {
        let items = outline(items, levels, nesting + 1, budget)?;
        schema.insert("items".to_owned(), items);
    }
    let mut properties = Map::new();
    for (name, field) in node.entries("properties") {
        // A write-only field should be absent. Its mark masks it if the API returns it anyway.
        let field = if field.is_true("writeOnly")
            || field.resolved().is_ok_and(|it| it.is_true("writeOnly"))
        {
            json!({ "writeOnly": true })
        } else {
            outline(field, levels - 1, nesting + 1, budget)?
        };
        properties.insert(name.to_owned(), field);
    }
    if !properties.is_empty() {
        let required = node.items("required").filter_map(|it| it.value.as_str());
        let required: BTreeSet<_> = required
            .filter(|it| {
                properties
                    .get(*it)
                    .is_some_and(|it| it.get("writeOnly").is_none())
            })
            .collect();
        if !required.is_empty() {
            schema.insert("required".to_owned(), json!(required));
        }
        schema.insert("properties".to_owned(), properties.into());
    }
    Some(with_null(node, schema))
}
