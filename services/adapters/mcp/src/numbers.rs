//! Preserves the precision of long numbers between an agent and `rmcp`. See [`bridge::mcp::numbers`].

use std::{borrow::Cow, io};

use axum::{
    Json,
    body::{Body, Bytes, HttpBody as _, to_bytes},
    extract::Request,
    http::{StatusCode, header::CONTENT_LENGTH},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use bridge::mcp::numbers::{relay, tag, without_lone_surrogates};
use contracts::canonical::decimal;
use futures::TryStreamExt as _;
use rmcp::ErrorData;
use serde_json::{Value, json};
use tokio::{
    io::{DuplexStream, duplex, stdin, stdout},
    task::JoinHandle,
};

/// The maximum request size. It leaves room for the largest step input.
pub(super) const REQUEST_BYTES_MAX: usize = 16 * 1024 * 1024;

const BUFFER_BYTES: usize = 64 * 1024;

/// A synthetic JSON-RPC method that represents an unparsable request. The handler returns its `error` parameter
/// to the client as a parse error.
pub const UNREADABLE: &str = "control-plane/unreadable";

/// Preprocesses a message from standard input. Without this, `rmcp` would never respond to a request that contains
/// a lone surrogate.
fn preprocess(message: Vec<u8>) -> Vec<u8> {
    let Cow::Owned(repaired) = without_lone_surrogates(&message) else {
        return match reserved_string_request(&message) {
            Some((id, request)) => unreadable(&id, &request, &reserved_string_error()),
            None => tag(message),
        };
    };
    let parsed: Value = serde_json::from_slice(&repaired).unwrap_or_default();
    if parsed.get("method").is_none() {
        return repaired;
    }
    let Some(id) = parsed.get("id") else {
        return repaired;
    };
    let error = "a string contains half of a UTF-16 surrogate pair, such as a truncated emoji: remove it and repeat \
                 the call";
    unreadable(id, &parsed, error)
}

/// Returns the ID and the content of a request whose arguments contain a string that would arrive as a number.
fn reserved_string_request(message: &[u8]) -> Option<(Value, Value)> {
    fn is_reserved(value: &Value) -> bool {
        match value {
            Value::String(text) => text.starts_with(decimal::TAG),
            Value::Array(items) => items.iter().any(is_reserved),
            Value::Object(fields) => fields.values().any(is_reserved),
            Value::Null | Value::Bool(_) | Value::Number(_) => false,
        }
    }
    let text = str::from_utf8(message).ok()?;
    // Few messages contain the prefix, or an escape that could hide a part of it.
    if !text.contains(decimal::TAG) && !text.contains("\\u00") {
        return None;
    }
    // Tagging would hide which strings the client sent, so this reads the original message.
    let request: Value = serde_json::from_str(text).ok()?;
    let id = request.get("id")?.clone();
    is_reserved(request.pointer("/params/arguments")?).then_some((id, request))
}

fn reserved_string_error() -> String {
    format!(
        "a string starts with `{}`, which is reserved: remove that prefix and repeat the call",
        decimal::TAG
    )
}

/// Returns the [`UNREADABLE`] request that replaces a client's request.
fn unreadable(id: &Value, replaced: &Value, error: &str) -> Vec<u8> {
    let params =
        json!({ "error": error, "_meta": replaced.pointer("/params/_meta").unwrap_or(&json!({})) });
    let request = json!({ "jsonrpc": "2.0", "id": id, "method": UNREADABLE, "params": params });
    format!("{request}\n").into_bytes()
}

/// Returns the stdio transport, and a task that finishes once all output is written.
pub fn stdio() -> ((DuplexStream, DuplexStream), JoinHandle<io::Result<()>>) {
    let (requests, to_server) = duplex(BUFFER_BYTES);
    let (responses, from_server) = duplex(BUFFER_BYTES);
    tokio::spawn(relay(stdin(), to_server, preprocess));
    let writing = tokio::spawn(relay(from_server, stdout(), decimal::untag_bytes));
    ((requests, responses), writing)
}

/// HTTP middleware that preserves long numbers: tags them in the request and removes the tags from the response.
pub async fn convert(request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let Ok(message) = to_bytes(body, REQUEST_BYTES_MAX).await else {
        let error = format!("the request is incomplete or larger than {REQUEST_BYTES_MAX} bytes");
        return (StatusCode::PAYLOAD_TOO_LARGE, error).into_response();
    };
    if let Some((id, _)) = reserved_string_request(&message) {
        let error = ErrorData::parse_error(reserved_string_error(), None);
        return Json(json!({ "jsonrpc": "2.0", "id": id, "error": error })).into_response();
    }
    parts.headers.remove(CONTENT_LENGTH);
    let request = Request::from_parts(parts, tag(message.into()).into());
    let (mut parts, body) = next.run(request).await.into_parts();
    let untag = |message: Bytes| decimal::untag_bytes(message.into());
    parts.headers.remove(CONTENT_LENGTH);
    let body = if body.size_hint().exact().is_some() {
        match to_bytes(body, usize::MAX).await {
            Ok(message) => untag(message).into(),
            Err(_) => return StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        }
    } else {
        // Each frame of a streamed response contains exactly one event, so frames can be converted independently.
        Body::from_stream(body.into_data_stream().map_ok(untag))
    };
    Response::from_parts(parts, body)
}
