//! Operations. A principal sends a request to its own subject and receives the response in its inbox.

use std::collections::BTreeSet;

use contracts::{
    problem::{Code, MEDIA_TYPE, Problem},
    registry::{Kind, OperationName},
    subject::API_ROOT,
};
use serde_json::json;

use super::parts::{
    self, Header, JSON, Parts, REPLY_TO, always, description, exactly, headers, messages_of,
    security, sometimes, tagged, text, traceparent, tracestate,
};
use crate::components::component;

pub(super) const TAG: (&str, &str) = (
    "operation",
    "Commands and queries, with the same handlers, limits and responses as over HTTP. The subject \
     identifies the caller, and the broker prevents anyone else from publishing to it.",
);

/// The name of the response channel.
const ANSWERS: &str = "answer";

/// The name of the error response message, which all operations share.
const REFUSAL: &str = "refusal";

const INBOX: &str = "The caller's inbox, under `_INBOX.` in the caller's own broker account. Responses are never sent anywhere else.";

pub(super) fn add(parts: &mut Parts) {
    let problem = parts.schemas.add("Problem", schemars::schema_for!(Problem));
    parts.message(
        REFUSAL,
        json!({
            "name": REFUSAL,
            "title": "RFC 9457 problem details",
            "description": "The request failed. `code` is a stable identifier of the reason.",
            "contentType": MEDIA_TYPE,
            "headers": headers(refusal_headers()),
            "payload": problem,
        }),
    );
    for operation in OperationName::ALL {
        one(parts, operation);
    }
    let answers = OperationName::ALL.map(answer);
    let answers = answers.iter().map(String::as_str).chain([REFUSAL]);
    parts.channel(ANSWERS, None, INBOX, answers);
}

/// Returns the name of an operation's channel, such as `operation.intent.submit`.
fn named(operation: OperationName) -> String {
    format!("operation.{}", operation.short())
}

fn request(operation: OperationName) -> String {
    format!("request.{}", operation.short())
}

fn answer(operation: OperationName) -> String {
    format!("answer.{}", operation.short())
}

fn one(parts: &mut Parts, operation: OperationName) {
    let entry = operation.entry();
    let (name, request, answer) = (named(operation), request(operation), answer(operation));
    let input = entry.input();
    let what = description(&input).unwrap_or(entry.key).to_owned();
    let input = parts.schemas.add(&component(operation, "Input"), input);
    let output = parts
        .schemas
        .add(&component(operation, "Output"), entry.output());
    parts.message(
        &request,
        json!({
            "name": request,
            "title": entry.key,
            "description": what,
            "contentType": JSON,
            "headers": headers(request_headers(operation)),
            "payload": input,
        }),
    );
    parts.message(
        &answer,
        json!({
            "name": answer,
            "title": format!("Response to {}", entry.key),
            "contentType": JSON,
            "headers": headers(answer_headers(operation)),
            "payload": output,
        }),
    );
    let address = format!(
        "{API_ROOT}.{{workspace}}.{{principal}}.{}",
        operation.short()
    );
    parts.channel(&name, Some(&address), &what, [request.as_str()]);
    parts.operation(
        &name,
        json!({
            "action": "send",
            "channel": parts::reference(&["channels", &name]),
            "messages": messages_of(&name, &[&request]),
            "reply": {
                "address": { "location": REPLY_TO, "description": INBOX },
                "channel": parts::reference(&["channels", ANSWERS]),
                "messages": messages_of(ANSWERS, &[&answer, REFUSAL]),
            },
            "summary": entry.key,
            "description": what,
            "security": security("principal"),
            "tags": tagged(TAG),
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
        sometimes(
            "Content-Type",
            exactly(JSON),
            "The media type of the request, which is always JSON.",
        ),
        traceparent(),
        tracestate(),
    ];
    if operation.entry().takes_key {
        headers.push(sometimes(
            "Idempotency-Key",
            json!({ "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[ -~]+$" }),
            "Requests that are repeated with the same key are applied only once.",
        ));
    }
    headers
}

fn answer_headers(operation: OperationName) -> Vec<Header> {
    let is_submit = operation == OperationName::IntentSubmit;
    let (statuses, what): (&[&str], _) = if is_submit {
        (
            &["200", "201"],
            "The HTTP status code: 201 if an execution was created, or 200 if the intent was already submitted.",
        )
    } else {
        (&["200"], "The HTTP status code, which indicates success.")
    };
    let mut headers = vec![
        always(
            "Cp-Status",
            json!({ "type": "string", "enum": statuses }),
            what,
        ),
        always(
            "content-type",
            exactly(JSON),
            "The media type of the response.",
        ),
    ];
    if is_submit {
        headers.push(always(
            "location",
            text(),
            "The HTTP path of the execution.",
        ));
    }
    if operation.entry().kind == Kind::Query {
        headers.push(always(
            "etag",
            text(),
            "The entity tag of this exact response body.",
        ));
    }
    headers
}

fn refusal_headers() -> Vec<Header> {
    let codes = OperationName::ALL.into_iter();
    let statuses: BTreeSet<String> = codes
        .flat_map(errors)
        .map(|code| code.http().to_string())
        .collect();
    let status = json!({ "type": "string", "enum": statuses });
    vec![
        always("Cp-Status", status.clone(), "The HTTP status code."),
        always(
            "content-type",
            exactly(MEDIA_TYPE),
            "The media type of the error response.",
        ),
        always(
            "Nats-Service-Error",
            text(),
            "The error code and title, on one line.",
        ),
        always(
            "Nats-Service-Error-Code",
            status,
            "The HTTP status code, identical to `Cp-Status`.",
        ),
        sometimes(
            "retry-after",
            json!({ "type": "string", "pattern": "^[0-9]+$" }),
            "The number of seconds to wait before retrying.",
        ),
    ]
}
