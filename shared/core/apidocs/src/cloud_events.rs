//! Schemas of intents that are submitted as CloudEvents.

use contracts::registry::cloud_events::{ID_CHARS_MAX, OPERATION, SOURCE_CHARS_MAX};
use serde_json::{Map, Value, json};

use crate::components::{component_name, reference, with_field};

/// Returns the supported attributes, each with its schema and description.
pub fn attributes() -> [(&'static str, Value, &'static str); 5] {
    [
        (
            "specversion",
            json!({ "type": "string", "const": "1.0" }),
            "the CloudEvents version.",
        ),
        (
            "id",
            json!({ "type": "string", "minLength": 1, "maxLength": ID_CHARS_MAX }),
            "the event ID. Events with the same `source` and `id` are treated as duplicates.",
        ),
        (
            "source",
            json!({ "type": "string", "minLength": 1, "maxLength": SOURCE_CHARS_MAX }),
            "a URI reference that identifies the producer that assigns the IDs.",
        ),
        (
            "type",
            json!({ "type": "string", "const": OPERATION.entry().key }),
            "the event type. Only this type is accepted.",
        ),
        (
            "traceparent",
            json!({ "type": "string" }),
            "W3C trace context. It takes precedence over the request's trace context.",
        ),
    ]
}

/// Returns the schema of an event in structured mode.
pub fn structured_schema() -> Value {
    let mut properties: Map<String, Value> = attributes()
        .into_iter()
        .map(|(name, schema, description)| {
            let mut text = description.to_owned();
            text.get_mut(..1).map(str::make_ascii_uppercase);
            (name.to_owned(), with_field(schema, "description", text))
        })
        .collect();
    properties.insert(
        "datacontenttype".to_owned(),
        json!({ "const": "application/json" }),
    );
    properties.insert(
        "data".to_owned(),
        reference(&component_name(OPERATION, "Input")),
    );
    let base64 = json!({
        "type": "string",
        "contentEncoding": "base64",
        "description": "The base64-encoded data, as an alternative to `data`.",
    });
    properties.insert("data_base64".to_owned(), base64);
    json!({
        "description": "A `CloudEvent` in structured mode. Additional attributes are allowed.",
        "type": "object",
        "properties": properties,
        "required": ["specversion", "id", "source", "type"],
        "oneOf": [{ "required": ["data"] }, { "required": ["data_base64"] }],
    })
}
