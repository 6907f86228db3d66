//! The API operations. A principal sends a request to its own subject and receives the response on its NATS reply
//! inbox.

use std::collections::BTreeSet;

use contracts::{
    problem::{Code, MEDIA_TYPE, Problem},
    registry::{Kind, OperationName},
    subject::API_ROOT,
};
use serde_json::json;

use super::parts::{
    self, Header, JSON, Parts, REPLY_TO, const_schema, description, headers, message_references,
    optional_header, required_header, security, string_schema, tag_list, traceparent, tracestate,
};
use crate::components::component_name;

pub(super) const TAG: (&str, &str) = (
    "operation",
    "Commands and queries, with the same handlers, limits and responses as over HTTP. The subject \
     identifies the caller, and the broker prevents anyone else from publishing to it.",
);

/// The name of the response channel.
const RESPONSE_CHANNEL: &str = "answer";

/// The name of the error response message, which all operations share.
const REJECTION_MESSAGE: &str = "refusal";

const INBOX_DESCRIPTION: &str = "The caller's inbox, under `_INBOX.` in the caller's own broker account. Responses are never sent anywhere else.";

pub(super) fn add(parts: &mut Parts) {
    let problem = parts.schemas.add("Problem", schemars::schema_for!(Problem));
    parts.add_message(
        REJECTION_MESSAGE,
        json!({
            "name": REJECTION_MESSAGE,
            "title": "RFC 9457 problem details",
            "description": "The request failed. `code` is a stable identifier of the reason.",
            "contentType": MEDIA_TYPE,
            "headers": headers(rejection_headers()),
            "payload": problem,
        }),
    );
    for operation in OperationName::ALL {
        add_operation(parts, operation);
    }
    let responses = OperationName::ALL.map(response_name);
    let responses = responses
        .iter()
        .map(String::as_str)
        .chain([REJECTION_MESSAGE]);
    parts.add_channel(RESPONSE_CHANNEL, None, INBOX_DESCRIPTION, responses);
}

/// Returns the name of an operation's channel, such as `operation.intent.submit`.
fn channel_name(operation: OperationName) -> String {
    format!("operation.{}", operation.short_name())
}

fn request_name(operation: OperationName) -> String {
    format!("request.{}", operation.short_name())
}

fn response_name(operation: OperationName) -> String {
    format!("answer.{}", operation.short_name())
}

fn add_operation(parts: &mut Parts, operation: OperationName) {
    let entry = operation.entry();
    let name = channel_name(operation);
    let request = request_name(operation);
    let response = response_name(operation);
    let input = entry.input();
    let text = description(&input).unwrap_or(entry.key).to_owned();
    let input = parts
        .schemas
        .add(&component_name(operation, "Input"), input);
    let output = parts
        .schemas
        .add(&component_name(operation, "Output"), entry.output());
    parts.add_message(
        &request,
        json!({
            "name": request,
            "title": entry.key,
            "description": text,
            "contentType": JSON,
            "headers": headers(request_headers(operation)),
            "payload": input,
        }),
    );
    parts.add_message(
        &response,
        json!({
            "name": response,
            "title": format!("Response to {}", entry.key),
            "contentType": JSON,
            "headers": headers(response_headers(operation)),
            "payload": output,
        }),
    );
    let address = format!(
        "{API_ROOT}.{{workspace}}.{{principal}}.{}",
        operation.short_name()
    );
    parts.add_channel(&name, Some(&address), &text, [request.as_str()]);
    parts.add_operation(
        &name,
        json!({
            "action": "send",
            "channel": parts::reference(&["channels", &name]),
            "messages": message_references(&name, &[&request]),
            "reply": {
                "address": { "location": REPLY_TO, "description": INBOX_DESCRIPTION },
                "channel": parts::reference(&["channels", RESPONSE_CHANNEL]),
                "messages": message_references(RESPONSE_CHANNEL, &[&response, REJECTION_MESSAGE]),
            },
            "summary": entry.key,
            "description": text,
            "security": security("principal"),
            "tags": tag_list(TAG),
            "x-kind": entry.kind.as_str(),
            "x-grant": entry.grant.as_str(),
            "x-emits": entry.emits.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "x-errors": errors(operation).iter().map(ToString::to_string).collect::<Vec<_>>(),
        }),
    );
}

/// Returns the errors that an operation can return over NATS, where `METHOD_NOT_ALLOWED` does not apply.
fn errors(operation: OperationName) -> BTreeSet<Code> {
    let errors = operation.entry().all_errors();
    errors
        .filter(|code| *code != Code::MethodNotAllowed)
        .collect()
}

fn request_headers(operation: OperationName) -> Vec<Header> {
    let mut headers = vec![
        optional_header(
            "Content-Type",
            const_schema(JSON),
            "The media type of the request, which is always JSON.",
        ),
        traceparent(),
        tracestate(),
    ];
    if operation.entry().accepts_idempotency_key {
        headers.push(optional_header(
            "Idempotency-Key",
            json!({ "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[ -~]+$" }),
            "Requests that are repeated with the same key are applied only once.",
        ));
    }
    headers
}

fn response_headers(operation: OperationName) -> Vec<Header> {
    let is_submit = operation == OperationName::IntentSubmit;
    let (statuses, text): (&[&str], _) = if is_submit {
        (
            &["200", "201"],
            "The HTTP status code: 201 if an execution was created, or 200 if the intent was already submitted.",
        )
    } else {
        (&["200"], "The HTTP status code, which indicates success.")
    };
    let mut headers = vec![
        required_header(
            "Cp-Status",
            json!({ "type": "string", "enum": statuses }),
            text,
        ),
        required_header(
            "content-type",
            const_schema(JSON),
            "The media type of the response.",
        ),
    ];
    if is_submit {
        headers.push(required_header(
            "location",
            string_schema(),
            "The HTTP path of the execution.",
        ));
    }
    if operation.entry().kind == Kind::Query {
        headers.push(required_header(
            "etag",
            string_schema(),
            "The entity tag of this exact response body.",
        ));
    }
    headers
}

fn rejection_headers() -> Vec<Header> {
    let codes = OperationName::ALL.into_iter();
    let statuses: BTreeSet<String> = codes
        .flat_map(errors)
        .map(|code| code.http().to_string())
        .collect();
    let status = json!({ "type": "string", "enum": statuses });
    vec![
        required_header("Cp-Status", status.clone(), "The HTTP status code."),
        required_header(
            "content-type",
            const_schema(MEDIA_TYPE),
            "The media type of the error response.",
        ),
        required_header(
            "Nats-Service-Error",
            string_schema(),
            "The error code and title, on one line.",
        ),
        required_header(
            "Nats-Service-Error-Code",
            status,
            "The HTTP status code, identical to `Cp-Status`.",
        ),
        optional_header(
            "retry-after",
            json!({ "type": "string", "pattern": "^[0-9]+$" }),
            "The number of seconds to wait before retrying.",
        ),
    ]
}
