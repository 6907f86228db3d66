//! Determines the outcome of an effect from a tool's response or its absence.

use std::time::Duration;

use contracts::step_error::StepError;
use reqwest::StatusCode;
use rmcp::{
    ErrorData, ServiceError,
    model::{ErrorCode, ServerResult},
};
use serde_json::{Map, Value, json};
use worker::{Failure, Reply, Response, Unavailable};

use super::{
    endpoint::{Endpoint, Kind},
    http_client::{self, Error as HttpError},
    native,
    size::MESSAGE_BYTES_MAX,
};
use crate::{
    OUTPUT_BYTES_MAX,
    file::McpAction,
    remote::{self, Secrets},
};

pub fn classify_result(
    result: Result<ServerResult, ServiceError>,
    action: &McpAction,
    has_output_schema: bool,
    endpoint: &Endpoint,
) -> Response {
    let secrets = endpoint.secrets();
    let mut result = match result {
        Ok(ServerResult::InputRequiredResult(_)) => {
            let message = "the tool requires input that its requester did not provide, or that its bridge file does not allow";
            return Reply::Error(Failure::of(StepError::ToolAsks, message)).into();
        }
        Ok(result) => json!(result),
        Err(ServiceError::McpError(error)) => return protocol_error(&error, secrets),
        Err(error) => {
            return match http_client::cause(&error).and_then(http_client::retry_after) {
                Some(pause) => rate_limited(pause),
                None => Reply::Error(no_response_failure(&error, endpoint)).into(),
            };
        }
    };
    secrets.mask_json(&mut result);
    if let Value::Object(fields) = &mut result {
        // Remove the fields that describe the bridge's connection to the server. The agent's connection has its
        // own values for them.
        for field in ["resultType", "ttlMs", "cacheScope"] {
            fields.shift_remove(field);
        }
        if let Some(Value::Object(meta)) = fields.get_mut("_meta") {
            meta.shift_remove("io.modelcontextprotocol/serverInfo");
            meta.shift_remove(super::routing::RELATED_TASK);
        }
    }
    if action.method.is_tool() {
        tool_result(result, action, has_output_schema)
    } else {
        within_limit(result).map_or_else(|it| Reply::Error(it).into(), Response::succeeded)
    }
}

/// Corrects the response to a call whose task has started. A rejected request then does not prove that nothing happened.
pub fn after_task(mut response: Response) -> Response {
    if let Reply::Error(failure) = &mut response.reply
        && !failure.may_have_been_done
    {
        *failure = Failure::of(
            StepError::ToolBrokeOff,
            format!("the tool's task has no result: {}", failure.message),
        );
        response.unavailable = None;
    }
    response
}

pub fn rate_limited(pause: Duration) -> Response {
    let message = format!(
        "the MCP server's rate limit was exceeded: retry after {} s",
        pause.as_secs()
    );
    let wait = Unavailable {
        retry_after_ms: Some(crate::milliseconds(pause)),
        wait_ms: None,
    };
    Response::unavailable(Failure::of(StepError::ToolBusy, message), wait)
}

fn tool_result(mut result: Value, action: &McpAction, has_output_schema: bool) -> Response {
    let first = blocks(&result)
        .next()
        .and_then(|it| it.get("text")?.as_str());
    let begins_with = |prefix: &String| first.is_some_and(|text| text.starts_with(prefix));
    if result.get("isError") == Some(&Value::Bool(true))
        || action.error_prefixes.iter().any(begins_with)
    {
        // The tool may have failed after its effect, so the step is not retried automatically.
        let failure = Failure::of(StepError::ToolFailed, text(&result));
        return Response::from(Reply::Error(failure)).with_native(native::encode(result, None));
    }
    let output = match within_limit(output(&result, action, has_output_schema)) {
        Ok(output) => output,
        Err(failure) => return Reply::Error(failure).into(),
    };
    if let Value::Object(fields) = &mut result {
        fields.entry("content").or_insert_with(|| json!([]));
        if !action.verbatim {
            fields.insert("structuredContent".to_owned(), output.clone());
        }
    }
    let native = native::encode(result, Some(&output));
    Response::succeeded(output).with_native(native)
}

/// Builds the output that plans read. For a tool with an output schema, this is the structured content. For other
/// tools, it is the text, all other content and any structured content.
fn output(result: &Value, action: &McpAction, has_output_schema: bool) -> Value {
    let structured = result.get("structuredContent");
    let has_text = |it: &Value| it.get("text").is_some_and(Value::is_string);
    if let Some(structured) = structured
        && (has_output_schema || (!action.verbatim && has_text(structured)))
    {
        return structured.clone();
    }
    let mut output = Map::from_iter([("text".to_owned(), text(result).into())]);
    let others: Vec<&Value> = blocks(result).filter(|it| !native::is_text(it)).collect();
    if !others.is_empty() {
        output.insert("content".to_owned(), json!(others));
    }
    if let Some(structured) = structured {
        output.insert("structuredContent".to_owned(), structured.clone());
    }
    Value::Object(output)
}

fn blocks(result: &Value) -> impl Iterator<Item = &Value> {
    let blocks = result.get("content").and_then(Value::as_array);
    blocks.into_iter().flatten()
}

fn text(result: &Value) -> String {
    let texts = blocks(result).filter(|it| native::is_text(it));
    let texts: Vec<&str> = texts.filter_map(|it| it.get("text")?.as_str()).collect();
    texts.join("\n")
}

fn within_limit(output: Value) -> Result<Value, Failure> {
    match output.to_string().len() {
        length if length > OUTPUT_BYTES_MAX => Err(too_large(&length.to_string())),
        _ => Ok(output),
    }
}

fn too_large(length: &str) -> Failure {
    let message = format!(
        "the result is {length} bytes, but the limit is {OUTPUT_BYTES_MAX}: request less data"
    );
    Failure::of(StepError::OutputTooLarge, message)
}

fn protocol_error(error: &ErrorData, secrets: &Secrets) -> Response {
    let rejections = [
        ErrorCode::INVALID_PARAMS,
        ErrorCode::METHOD_NOT_FOUND,
        ErrorCode::INVALID_REQUEST,
        ErrorCode::RESOURCE_NOT_FOUND,
    ];
    let failure = if rejections.contains(&error.code) {
        Failure::of(StepError::ToolRefused, error.message.as_ref())
    } else {
        Failure::of(StepError::ToolFailed, error.message.as_ref())
    };
    let mut error = json!(error);
    secrets.mask_json(&mut error);
    Response::from(Reply::Error(failure)).with_native(native::encode_error(&error))
}

/// Returns the failure for a call that received no response.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "after any other error, the outcome is unknown"
)]
fn no_response_failure(error: &ServiceError, endpoint: &Endpoint) -> Failure {
    if let Some(error) = http_client::cause(error) {
        return credentials_failure(error, endpoint).unwrap_or_else(|| http_failure(error));
    }
    match error {
        ServiceError::Timeout { .. } => Failure::of(
            StepError::ToolTimeout,
            "the tool did not respond within the step's `timeoutMs`",
        ),
        ServiceError::Cancelled { reason }
            if reason.as_deref() == Some(super::exchange::CANCELLED) =>
        {
            Failure::of(
                StepError::ToolCancelled,
                "the tool received a cancellation, and did not report a result",
            )
        }
        ServiceError::ResponseTooLarge { max_line_length } => {
            too_large(&format!("more than {max_line_length}"))
        }
        ServiceError::TransportClosed => Failure::of(
            StepError::ToolBrokeOff,
            format!(
                "the connection closed without a response: the MCP server has probably stopped (a response of more than {MESSAGE_BYTES_MAX} bytes also closes it)"
            ),
        ),
        error => Failure::of(StepError::ToolBrokeOff, error.to_string()),
    }
}

/// Returns the failure for a request whose credentials were unavailable or rejected by the server.
pub fn credentials_failure(error: &HttpError, endpoint: &Endpoint) -> Option<Failure> {
    if let Some(missing) = http_client::missing_credentials(error) {
        return Some(missing.failure());
    }
    if http_client::is_unauthorized(error)
        && let Kind::Http(connection) = &endpoint.kind
        && let Some(failure) = connection.rejection()
    {
        return Some(failure);
    }
    let is_forbidden = matches!(error, HttpError::InsufficientScope(_))
        || matches!(error, HttpError::UnexpectedServerResponse(it) if it.starts_with("HTTP 403"));
    (is_forbidden || http_client::is_unauthorized(error)).then(|| {
        let message =
            "the MCP server requires valid credentials: check the token or OAuth settings";
        Failure::of(StepError::ToolUnauthorized, message)
    })
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "after any other error, the outcome is unknown"
)]
fn http_failure(error: &HttpError) -> Failure {
    match error {
        HttpError::Client(error) if error.is_connect() => {
            let message = format!("cannot reach the MCP server: {}", remote::reason(error));
            Failure::of(StepError::ToolUnreachable, message)
        }
        HttpError::SessionExpired => Failure::of(
            StepError::ToolUnreachable,
            "the MCP server rejects every new session",
        ),
        HttpError::Client(error) => Failure::of(StepError::ToolBrokeOff, remote::reason(error)),
        HttpError::ResponseBodyTooLarge { max_size } => too_large(&format!("more than {max_size}")),
        HttpError::HttpStatus(response)
            if response.status == StatusCode::TOO_MANY_REQUESTS.as_u16() =>
        {
            Failure::of(
                StepError::ToolBusy,
                "the MCP server's rate limit was exceeded",
            )
        }
        HttpError::Sse(_) => Failure::of(StepError::ToolBrokeOff, "the response was interrupted"),
        error => Failure::of(StepError::ToolBrokeOff, error.to_string()),
    }
}
