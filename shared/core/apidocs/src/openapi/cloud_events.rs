//! `POST /v1/events`, in the three modes of `CloudEvents` over HTTP.

use contracts::registry::{
    cloud_events::{BATCH, BATCH_MAX, OPERATION, PATH, STRUCTURED, errors},
    examples,
};
use serde_json::{Map, Value, json};

use super::parts::{JSON, add_method, error_responses, json_response, traceparent, tracestate};
use crate::{
    cloud_events::{attributes, structured_schema},
    components::{Components, component_name, reference, with_field},
};

pub(super) const TAG: &str = "intent";

const DESCRIPTION: &str = "Submits an intent as a `CloudEvent`. The event type is `controlPlane.intent.submit`, and the data is that \
 operation's input. Send it in structured mode, in binary mode with the attributes in headers, or as part of \
 a batch. `source` and `id` form the idempotency key, so resending an event returns the same execution. If \
 some events in a batch are rejected, the others are still accepted, and the findings identify the rejected \
 ones.";

/// Adds a `POST` method alongside the path's other methods.
pub(super) fn add(paths: &mut Map<String, Value>, components: &mut Components) {
    components.define("CloudEvent", structured_schema());
    components.define("CloudEventBatchOutput", batch_output());
    add_method(paths, PATH, "post", post());
}

fn post() -> Value {
    let output = reference(&component_name(OPERATION, "Output"));
    let duplicate_or_batch = json_response(
        "The event was already accepted, or the request was a batch.",
        &json!({ "anyOf": [output, reference("CloudEventBatchOutput")] }),
    );
    let created = json_response("An execution was created.", &output);
    let mut responses = Map::from_iter([
        ("200".to_owned(), duplicate_or_batch),
        ("201".to_owned(), created),
    ]);
    responses.extend(error_responses(errors()));
    let mut parameters = vec![traceparent(), tracestate()];
    let data = examples::input(OPERATION);
    let event = event("order-4711", &data);
    parameters.extend(attributes().map(|(name, schema, what)| {
        let mut parameter = json!({
            "name": format!("ce-{name}"),
            "in": "header",
            "description": format!("Used in binary mode, percent-encoded: {what}"),
            "schema": schema,
        });
        if let Some(example) = event.get(name) {
            parameter = with_field(parameter, "example", example.clone());
        }
        parameter
    }));
    let batch = json!({
        "type": "array", "maxItems": BATCH_MAX, "items": reference("CloudEvent"),
    });
    json!({
        "operationId": "events.post",
        "tags": [TAG],
        "summary": "events.post",
        "description": DESCRIPTION,
        "parameters": parameters,
        "requestBody": {
            "required": true,
            "content": {
                STRUCTURED: { "schema": reference("CloudEvent"), "example": event },
                BATCH: { "schema": batch, "example": [event, self::event("order-4712", &data)] },
                JSON: { "schema": reference(&component_name(OPERATION, "Input")), "example": data },
            },
        },
        "responses": responses,
        "x-grant": OPERATION.entry().grant.as_str(),
        "x-emits": OPERATION.entry().emits.iter().map(ToString::to_string).collect::<Vec<_>>(),
    })
}

fn event(id: &str, data: &Map<String, Value>) -> Value {
    json!({
        "specversion": "1.0",
        "type": OPERATION.entry().key,
        "source": "/shop/orders",
        "id": id,
        "data": data,
    })
}

fn batch_output() -> Value {
    let output = reference(&component_name(OPERATION, "Output"));
    let own = json!({
        "type": "object",
        "properties": { "source": { "type": "string" }, "id": { "type": "string" } },
        "required": ["source", "id"],
    });
    json!({
        "description": "The result for each event, in batch order.",
        "type": "object",
        "properties": { "items": { "type": "array", "items": { "allOf": [own, output] } } },
        "required": ["items"],
    })
}
