//! Elicitation over HTTP before protocol version 2026-07-28. Such a client states its capabilities only once, and sends each
//! answer in a separate request, which may reach another replica. The session ID therefore carries the capability, and the
//! ID of the server's request identifies the question.

use axum::{
    body::{Body, Bytes, HttpBody as _},
    http::request::Parts,
    response::Response,
};
use client::api::Api;
use futures::TryStreamExt as _;
use rmcp::model::{ClientCapabilities, ElicitResult};
use serde::Deserialize as _;
use serde_json::Value;

use super::{Asked, META, QuestionKey, shows_forms};
use crate::http::SESSION_ID;

const FORMS_SUFFIX: &str = ".forms";
const METHOD: &str = "elicitation/create";

/// Returns the end of the session ID for a client that sent these `initialize` parameters.
pub fn session_suffix(params: &Value) -> &'static str {
    let client = params
        .get("capabilities")
        .and_then(|it| ClientCapabilities::deserialize(it).ok());
    if client.is_some_and(|it| shows_forms(&it)) {
        FORMS_SUFFIX
    } else {
        ""
    }
}

pub fn session_shows_forms(request: &Parts) -> bool {
    let id = request.headers.get(SESSION_ID);
    id.is_some_and(|it| it.as_bytes().ends_with(FORMS_SUFFIX.as_bytes()))
}

/// Handles a client's response. Returns false unless it belongs to a question.
pub async fn receive(asked: &Asked, api: &Api, id: &Value, result: &Value) -> bool {
    let Some(key) = id.as_str().and_then(QuestionKey::parse) else {
        return false;
    };
    asked
        .settle(api, key, ElicitResult::deserialize(result).ok())
        .await;
    true
}

/// Gives each question in a stream its key as the request ID. `rmcp` numbers the requests of every stream from 0.
pub fn identify_questions(response: Response) -> Response {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    let identify = |event: Bytes| with_key_as_id(&event).unwrap_or(event);
    response.map(|body| Body::from_stream(body.into_data_stream().map_ok(identify)))
}

fn with_key_as_id(event: &[u8]) -> Option<Bytes> {
    let text = str::from_utf8(event)
        .ok()
        .filter(|it| it.contains(METHOD))?;
    let data = text.lines().find_map(|it| it.strip_prefix("data: "))?;
    let mut request: Value = serde_json::from_str(data).ok()?;
    let key = request
        .pointer("/params/_meta")?
        .get(META)?
        .get("key")?
        .clone();
    *request.get_mut("id")? = key;
    Some(text.replacen(data, &request.to_string(), 1).into())
}
