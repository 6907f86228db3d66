//! The HTTP interface as an `OpenAPI` 3.1 document.
//!
//! It is generated entirely from the registry, so that the published description matches the service.
//!
//! * [`cloud_events`]: intents submitted as events
//! * [`feeds`]: live feeds
//! * [`service_endpoints`]: endpoints other than operations and feeds
//! * [`session`]: browser sign-in and sign-out
//! * [`parts`]: building blocks shared by these sections

mod cloud_events;
mod feeds;
mod parts;
mod service_endpoints;
mod session;

use std::collections::BTreeSet;

use contracts::{
    problem::Problem,
    registry::{Kind, OperationName, RESOURCES, Resource, VERSION, examples},
};
use serde_json::{Map, Value, json};

use self::parts::{
    JSON, error_responses, header, json_response, remove_null, traceparent, tracestate,
};
use crate::components::{Components, component_name, reference, rewrite_references, with_field};

/// Returns the complete document.
pub fn document() -> Value {
    let mut components = Components::default();
    components.add("Problem", schemars::schema_for!(Problem));
    let mut paths = Map::new();
    for name in OperationName::ALL {
        let input = components.add(&component_name(name, "Input"), name.entry().input());
        let output = components.add(&component_name(name, "Output"), name.entry().output());
        let mut methods = Map::from_iter([("post".to_owned(), post(name, &input, &output))]);
        if name.entry().kind == Kind::Query {
            methods.insert("get".to_owned(), get(name, &output, &[], ".query"));
        }
        paths.insert(format!("/v1/{}", name.short_name()), Value::Object(methods));
    }
    for resource in RESOURCES.iter() {
        let operation = resource.operation;
        let output = reference(&component_name(operation, "Output"));
        let (method, described) = match operation.entry().kind {
            Kind::Query => (
                "get",
                get(operation, &output, resource.path_parameters(), ".resource"),
            ),
            Kind::Command => {
                let input =
                    components.input_without_path_parameters(operation, resource.path_parameters());
                ("post", command(resource, &input, &output))
            }
        };
        paths.insert(resource.path.to_owned(), json!({ method: described }));
    }
    cloud_events::add(&mut paths, &mut components);
    feeds::add(&mut paths, &mut components);
    service_endpoints::add(&mut paths);
    session::add(&mut paths);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Control Plane",
            "version": VERSION,
            "description": "The HTTP API for governed execution of intents from agents and users. Commands and queries use \
             `POST /v1/<operation>`. Live feeds use server-sent events. Errors are returned as RFC 9457 \
             problem details with a stable `code`.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{
            "url": "/",
            "description": "The server that provided this document. It handles both commands and queries.",
        }],
        "security": [{ "bearer": [] }],
        "tags": tags(),
        "paths": paths,
        "components": {
            "securitySchemes": {
                "bearer": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "A principal's token, valid for one workspace.",
                },
            },
            "schemas": components.into_schemas(),
        },
    })
}

fn post(name: OperationName, input: &Value, output: &Value) -> Value {
    let example = examples::input(name);
    describe_operation(name, "", &headers(name), output, Some((input, example)))
}

/// Describes a command at a resource path. Input fields that appear in the path become path parameters.
fn command(resource: &Resource, input: &Value, output: &Value) -> Value {
    let schema = resource.operation.entry().input().to_value();
    let properties = schema.get("properties").and_then(Value::as_object);
    let mut parameters = headers(resource.operation);
    let mut example = examples::input(resource.operation);
    for (field, schema) in properties.into_iter().flatten() {
        if resource.path_parameters().contains(&field.as_str()) {
            parameters.push(json!({
                "name": field, "in": "path", "required": true, "schema": schema,
                "example": example.remove(field),
            }));
        }
    }
    describe_operation(
        resource.operation,
        ".resource",
        &parameters,
        output,
        Some((input, example)),
    )
}

fn headers(name: OperationName) -> Vec<Value> {
    let mut parameters = vec![traceparent(), tracestate()];
    if name.entry().accepts_idempotency_key {
        parameters.push(json!({
            "name": "Idempotency-Key",
            "in": "header",
            "description": "Requests that are repeated with the same key are applied only once.",
            "schema": { "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[ -~]+$" },
        }));
    }
    parameters
}

/// Describes a query sent with `GET`. Input fields become query parameters.
fn get(name: OperationName, output: &Value, in_path: &[&str], suffix: &str) -> Value {
    let schema = name.entry().input().to_value();
    let required = schema.get("required").and_then(Value::as_array);
    let is_required =
        |field: &str| required.is_some_and(|all| all.iter().any(|it| it.as_str() == Some(field)));
    let properties = schema.get("properties").and_then(Value::as_object);
    let example = examples::input(name);
    let mut parameters = vec![traceparent(), tracestate(), if_none_match()];
    for (field, schema) in properties.into_iter().flatten() {
        let mut schema = schema.clone();
        rewrite_references(&mut schema);
        remove_null(&mut schema);
        let in_path = in_path.contains(&field.as_str());
        let mut parameter = json!({
            "name": field,
            "in": if in_path { "path" } else { "query" },
            "required": in_path || is_required(field),
            "schema": schema,
        });
        // Omit examples for objects, to discourage putting documents in a query string.
        let is_document = |value: &Value| value.get(0).unwrap_or(value).is_object();
        if let Some(value) = example.get(field).filter(|value| !is_document(value)) {
            parameter = with_field(parameter, "example", value.clone());
        }
        parameters.push(parameter);
    }
    let mut described = describe_operation(name, suffix, &parameters, output, None);
    if let Some(Value::Object(responses)) = described.get_mut("responses") {
        let unchanged = "The caller's cached response is still current. No body is returned.";
        responses.insert(
            "304".to_owned(),
            json!({ "description": unchanged, "headers": etag() }),
        );
        let too_long = "The URL is too long. Use `POST` for large inputs.";
        let content = json!({ "text/plain": { "schema": { "type": "string" } } });
        for status in ["414", "431"] {
            let response = json!({ "description": too_long, "content": content });
            responses.insert(status.to_owned(), response);
        }
    }
    described
}

fn if_none_match() -> Value {
    let text =
        "The `ETag` of a cached response. If the response has not changed, the server returns 304.";
    header("If-None-Match", text)
}

fn etag() -> Value {
    json!({
        "ETag": {
            "description": "The entity tag of the response. It does not depend on `position`.",
            "schema": { "type": "string" },
        },
    })
}

fn describe_operation(
    name: OperationName,
    suffix: &str,
    parameters: &[Value],
    output: &Value,
    input: Option<(&Value, Map<String, Value>)>,
) -> Value {
    let entry = name.entry();
    let schema = entry.input().to_value();
    let text = schema.get("description").and_then(Value::as_str);
    let mut described = json!({
        "operationId": format!("{}{suffix}", name.short_name()),
        "tags": [tag(name)],
        "summary": entry.key,
        "description": text.unwrap_or(entry.key),
        "parameters": parameters,
        "responses": responses(name, output),
        "x-grant": entry.grant.as_str(),
        "x-emits": entry.emits.iter().map(ToString::to_string).collect::<Vec<_>>(),
    });
    if let Some((input, example)) = input {
        let content = json!({ JSON: { "schema": input, "example": example } });
        let body = json!({ "required": true, "content": content });
        described = with_field(described, "requestBody", body);
    }
    described
}

fn responses(name: OperationName, output: &Value) -> Value {
    let success = |description| json_response(description, output);
    let mut response = success("The request succeeded.");
    if name.entry().kind == Kind::Query {
        response = with_field(response, "headers", etag());
    }
    let mut responses = Map::from_iter([("200".to_owned(), response)]);
    if name == OperationName::IntentSubmit {
        responses.insert(
            "200".to_owned(),
            success("The intent was already submitted."),
        );
        responses.insert("201".to_owned(), success("An execution was created."));
    }
    responses.extend(error_responses(name.entry().all_errors()));
    Value::Object(responses)
}

fn tag(name: OperationName) -> &'static str {
    name.short_name().split('.').next().unwrap_or_default()
}

fn tags() -> Vec<Value> {
    let operations = OperationName::ALL.into_iter().map(tag);
    let tags: BTreeSet<&str> = operations
        .chain([feeds::TAG, service_endpoints::TAG])
        .collect();
    tags.into_iter()
        .map(|name| json!({ "name": name }))
        .collect()
}
