//! Questions over HTTP before protocol version 2026-07-28. Such a client sends each answer in a separate request, which may
//! reach another replica. The ID of the server's request therefore identifies the question.

use std::sync::Arc;

use axum::{
    Extension,
    body::{Body, Bytes, HttpBody as _, to_bytes},
    extract::{Request, State},
    http::StatusCode,
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use futures::TryStreamExt as _;
use serde::Deserialize;
use serde_json::Value;

use super::{META, QuestionKey, tool};
use crate::{abilities, authorization, handler::HttpCaller, requests::Requests};

/// A JSON-RPC message that may be a response.
#[derive(Deserialize)]
struct Message {
    id: String,
    method: Option<String>,
    result: Option<Value>,
}

/// HTTP middleware that stores answers, and identifies the questions in a response.
pub async fn relay(
    State(requests): State<Arc<Requests>>,
    Extension(caller): Extension<HttpCaller>,
    request: Request,
    next: Next,
) -> Response {
    if !abilities::session_has_any(request.headers()) {
        return next.run(request).await;
    }
    let (parts, body) = request.into_parts();
    // An outer layer has already read the body and limited its size.
    let Ok(body) = to_bytes(body, usize::MAX).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    if let Ok(Message {
        id,
        method: None,
        result,
    }) = serde_json::from_slice(&body)
        && let Some(key) = QuestionKey::parse(&id)
    {
        return match requests.settle(&caller.api, key, result).await {
            Ok(_) => StatusCode::ACCEPTED.into_response(),
            // To a client, status 404 would mean that its session has ended.
            Err(failure) if matches!(failure.status(), Some(403 | 404 | 410)) => {
                (StatusCode::BAD_REQUEST, failure.to_string()).into_response()
            }
            Err(failure) => authorization::rejection(&failure),
        };
    }
    identify_questions(next.run(Request::from_parts(parts, body.into())).await)
}

/// Gives each question in a stream its key as the request ID. `rmcp` numbers the requests of every stream from 0.
fn identify_questions(response: Response) -> Response {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    let identify = |event: Bytes| with_key_as_id(&event).unwrap_or(event);
    response.map(|body| Body::from_stream(body.into_data_stream().map_ok(identify)))
}

fn with_key_as_id(event: &[u8]) -> Option<Bytes> {
    let text = str::from_utf8(event)
        .ok()
        .filter(|it| it.contains(META) || it.contains(tool::META))?;
    let data = text.lines().find_map(|it| it.strip_prefix("data: "))?;
    let mut request: Value = serde_json::from_str(data).ok()?;
    let meta = request.pointer("/params/_meta")?;
    let key = meta
        .get(tool::META)
        .or_else(|| meta.get(META))?
        .get("key")?
        .clone();
    *request.get_mut("id")? = key;
    Some(text.replacen(data, &request.to_string(), 1).into())
}
