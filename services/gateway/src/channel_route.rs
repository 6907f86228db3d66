//! The route `/channels/<name>`, its status, and the test of its token.

use axum::{
    Json, Router,
    body::Body,
    extract::{Path, State},
    http::{HeaderMap, Uri},
    routing::{get, post},
};
use channels::{Endpoint, REQUEST_BYTES_MAX};
use contracts::operations::health::TokenState;
use edge::http::{HttpRejection, body};

pub fn to(endpoint: &Endpoint) -> Router {
    Router::new()
        .route("/channels/{name}", post(receive).get(receive))
        .route("/channels/{name}/status", get(status))
        .route("/channels/{name}/token-test", post(test_token))
        .with_state(endpoint.clone())
}

async fn status(
    State(endpoint): State<Endpoint>,
    Path(name): Path<String>,
) -> Result<(), HttpRejection> {
    Ok(endpoint.check(&name)?)
}

async fn test_token(
    State(endpoint): State<Endpoint>,
    Path(name): Path<String>,
) -> Result<Json<TokenState>, HttpRejection> {
    Ok(Json(endpoint.test_token(&name).await?))
}

async fn receive(
    State(endpoint): State<Endpoint>,
    Path(name): Path<String>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<String, HttpRejection> {
    let query = uri.query().unwrap_or_default();
    let body = body::bytes(&headers, body, REQUEST_BYTES_MAX);
    Ok(endpoint.receive(&name, query, &headers, body).await?)
}
