//! Preserves long numbers over HTTP. `rmcp` would round them in requests and JSON responses, so this module sends
//! tool calls instead. It also requests tool lists and tasks, whose responses need the same preparation.

use std::time::Duration;

use contracts::canonical::decimal;
use futures::{StreamExt as _, TryStreamExt as _, stream::BoxStream};
use reqwest::{
    Client, StatusCode,
    header::{ACCEPT, CONTENT_TYPE},
};
use rmcp::{
    model::{ClientJsonRpcMessage, JsonRpcMessage},
    transport::streamable_http_client::{HttpStatusError, SseError, StreamableHttpPostResponse},
};
use sse_stream::{Sse, SseStream};

use super::{Error, Headers, PostResult};
use crate::mcp::{numbers, size::MESSAGE_BYTES_MAX};

const SESSION_ID: &str = "mcp-session-id";

pub type Events = BoxStream<'static, Result<Sse, SseError>>;

/// Returns the body of a request about tools or tasks, or of any message with a long number, and `None` for other messages.
pub fn body(message: &ClientJsonRpcMessage) -> Option<String> {
    let json = serde_json::to_string(message).ok()?;
    let is_call = matches!(message, JsonRpcMessage::Request(it) if matches!(it.request.method(), "tools/call" | "tools/list" | "tasks/get" | "tasks/result"));
    (is_call || json.contains(decimal::TAG)).then(|| decimal::untag(&json).into_owned())
}

/// Posts a request and tags the long numbers in a JSON response. If the response is an event stream, the caller
/// must pass it to [`tag_events`].
pub async fn post(
    client: &Client,
    url: &str,
    body: String,
    session: Option<&str>,
    headers: Headers,
) -> PostResult {
    let mut request = (client.post(url).headers(headers.into_iter().collect()))
        .header(ACCEPT, "text/event-stream, application/json")
        .header(CONTENT_TYPE, "application/json");
    if let Some(session) = session {
        request = request.header(SESSION_ID, session);
    }
    let response = request.body(body).send().await?;
    let status = response.status();
    if status == StatusCode::NOT_FOUND && session.is_some() {
        return Err(Error::SessionExpired);
    }
    if [
        StatusCode::UNAUTHORIZED,
        StatusCode::FORBIDDEN,
        StatusCode::TOO_MANY_REQUESTS,
    ]
    .contains(&status)
    {
        return Err(failure(status, outbound::retry_after(response.headers())));
    }
    if [StatusCode::ACCEPTED, StatusCode::NO_CONTENT].contains(&status) {
        return Ok(StreamableHttpPostResponse::Accepted);
    }
    let kind = response.headers().get(CONTENT_TYPE);
    let is_stream = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"));
    let mut received = 0;
    let chunks = response.bytes_stream().map(move |chunk| {
        let chunk = chunk.map_err(|error| Error::Client(error.without_url()))?;
        received += chunk.len();
        if received > MESSAGE_BYTES_MAX {
            let max_size = MESSAGE_BYTES_MAX;
            return Err(Error::ResponseBodyTooLarge { max_size });
        }
        Ok(chunk)
    });
    if is_stream && status.is_success() {
        let events = SseStream::from_bytes_stream(chunks).boxed();
        return Ok(StreamableHttpPostResponse::Sse(events, None));
    }
    let json = chunks.map_ok(Vec::from).try_concat().await?;
    let message = serde_json::from_slice(&numbers::read(json));
    if !status.is_success() && !matches!(message, Ok(JsonRpcMessage::Error(_))) {
        return Err(failure(status, None));
    }
    Ok(StreamableHttpPostResponse::Json(message?, None))
}

/// Posts a message of the HTTP+SSE transport, whose response arrives on the session's event stream.
pub async fn post_one_way(
    client: &Client,
    url: &str,
    message: &ClientJsonRpcMessage,
    headers: Headers,
) -> PostResult {
    let body = decimal::untag_bytes(serde_json::to_vec(message)?);
    let request = client
        .post(url)
        .headers(headers.into_iter().collect())
        .header(CONTENT_TYPE, "application/json");
    let response = request.body(body).send().await?;
    match response.status() {
        status if status.is_success() => Ok(StreamableHttpPostResponse::Accepted),
        StatusCode::NOT_FOUND => Err(Error::SessionExpired),
        status => Err(failure(status, outbound::retry_after(response.headers()))),
    }
}

/// Returns the error that `rmcp` reports for a status.
fn failure(status: StatusCode, retry_after: Option<Duration>) -> Error {
    if status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error() {
        let seconds = retry_after.map(|it| it.as_secs_f64().to_string());
        return HttpStatusError::new(status.as_u16(), seconds).into();
    }
    Error::UnexpectedServerResponse(format!("HTTP {status}").into())
}

/// Tags the long numbers in each server-sent event, so that they are not rounded.
pub fn tag_events(events: Events) -> Events {
    let tag = |data: String| String::from_utf8(numbers::read(data.into_bytes())).ok();
    let events = events.map_ok(move |mut event| {
        event.data = event.data.and_then(tag);
        event
    });
    events.boxed()
}
