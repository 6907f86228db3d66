//! Intents submitted as `CloudEvents`, an alternative way to call `intent.submit`.

use serde_json::{Map, Value, json};

use super::{
    OperationName,
    components::{component, reference},
};
use crate::problem::Code;

/// The path to which events are posted.
pub const PATH: &str = "/v1/events";

/// The media type of a single event encoded as a JSON object.
pub const STRUCTURED: &str = "application/cloudevents+json";

/// The media type of a batch of events encoded as a JSON array.
pub const BATCH: &str = "application/cloudevents-batch+json";

/// The maximum number of events in a batch, sized for what a producer collects in a short interval. The body size
/// limit alone would allow several thousand.
pub const BATCH_MAX: usize = 256;

/// The maximum lengths of `id` and `source`. Both exceed what producers use in practice.
pub const ID_CHARS_MAX: usize = 255;
pub const SOURCE_CHARS_MAX: usize = 1024;

/// The operation that an event invokes. Its key is the event type.
pub const OPERATION: OperationName = OperationName::IntentSubmit;

/// Returns the errors that this endpoint can return.
pub fn errors() -> impl Iterator<Item = Code> {
    let operation = OPERATION.entry().all_errors();
    operation.chain([Code::BatchIncomplete])
}

/// Returns the supported attributes, each with its schema and description.
pub(super) fn attributes() -> [(&'static str, Value, &'static str); 5] {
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
pub(super) fn structured() -> Value {
    let mut properties: Map<String, Value> = attributes()
        .into_iter()
        .map(|(name, mut schema, what)| {
            if let Some(members) = schema.as_object_mut() {
                let mut what = what.to_owned();
                what.get_mut(..1).map(str::make_ascii_uppercase);
                members.insert("description".to_owned(), what.into());
            }
            (name.to_owned(), schema)
        })
        .collect();
    properties.insert(
        "datacontenttype".to_owned(),
        json!({ "const": "application/json" }),
    );
    properties.insert("data".to_owned(), reference(&component(OPERATION, "Input")));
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
