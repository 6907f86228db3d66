//! Public API descriptions: the operations and how to call them.

use std::sync::LazyLock;

use apidocs::{asyncapi, capabilities, openapi};
use axum::{
    Router,
    body::Bytes,
    http::{HeaderValue, header::CONTENT_TYPE},
    response::IntoResponse as _,
    routing::get,
};
use serde_json::Value;

use super::HttpRejection;

static OPENAPI: LazyLock<Bytes> = LazyLock::new(|| serialize_document(&openapi::document()));
static ASYNCAPI: LazyLock<Bytes> = LazyLock::new(|| serialize_document(&asyncapi::document()));

static CATALOGUE: LazyLock<Bytes> = LazyLock::new(|| serialize_document(&capabilities::document()));

/// Returns the routes `/openapi.json`, `/asyncapi.json` and `/v1/capabilities`, which require no authentication.
pub fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let serves = |document: &'static LazyLock<Bytes>| {
        get(async move || {
            let json = HeaderValue::from_static("application/json");
            ([(CONTENT_TYPE, json)], Bytes::clone(document)).into_response()
        })
        .fallback(only_get)
    };
    Router::new()
        .route("/openapi.json", serves(&OPENAPI))
        .route("/asyncapi.json", serves(&ASYNCAPI))
        .route("/v1/capabilities", serves(&CATALOGUE))
}

async fn only_get() -> HttpRejection {
    HttpRejection::method_not_allowed("GET")
}

fn serialize_document(document: &Value) -> Bytes {
    document.to_string().into()
}
