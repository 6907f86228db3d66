//! A mock HTTP API with one path for each kind of failure.

use std::sync::{Arc, Mutex};

use axum::{
    Json, Router,
    extract::State,
    http::{
        HeaderMap, StatusCode, Uri,
        header::{LOCATION, RETRY_AFTER},
    },
    response::{IntoResponse as _, Response},
};
use serde_json::{Value, json};

use crate::mock::ThreadServer;

/// The operations. Each is served at a path with the same name.
pub const OPERATIONS: [&str; 8] = [
    "works", "breaks", "keeps", "later", "busy", "shut", "floods", "moves",
];

/// A request that the API received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub path: String,
    pub key: String,
    pub token: Option<String>,
}

pub struct Api {
    server: ThreadServer,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Api {
    pub fn new() -> Self {
        let requests = Arc::default();
        let routes = Router::new()
            .fallback(answer)
            .with_state(Arc::clone(&requests));
        let server = ThreadServer::start(routes);
        Self { server, requests }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.server.address)
    }

    /// Returns the requests received for an operation.
    pub fn requests(&self, operation: &str) -> Vec<Request> {
        let path = format!("/{operation}");
        let requests = self.requests.lock().unwrap();
        requests
            .iter()
            .filter(|it| it.path == path)
            .cloned()
            .collect()
    }

    pub fn document(&self) -> Value {
        let paths = OPERATIONS.map(|name| {
            let key = json!({
                "name": "Idempotency-Key", "in": "header", "schema": { "type": "string" },
            });
            let operation = json!({
                "operationId": name,
                "parameters": if name == "keeps" { vec![key] } else { vec![] },
                "responses": { "200": { "description": "done" } },
            });
            (format!("/{name}"), json!({ "post": operation }))
        });
        json!({
            "openapi": "3.1.0",
            "info": { "title": "Faulty", "version": "1.0.0" },
            "servers": [{ "url": self.url() }],
            "paths": serde_json::Map::from_iter(paths),
        })
    }
}

async fn answer(
    State(requests): State<Arc<Mutex<Vec<Request>>>>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let header = |name| Some(headers.get(name)?.to_str().unwrap().to_owned());
    let this = Request {
        path: uri.path().to_owned(),
        key: header("Idempotency-Key").unwrap(),
        token: header("Cp-Token"),
    };
    let is_first = {
        let mut requests = requests.lock().unwrap();
        let is_first = !requests.iter().any(|it| it.path == this.path);
        requests.push(this);
        is_first
    };
    match uri.path() {
        // The work is done, but the API responds with an error. `keeps` recognizes the idempotency key on a retry.
        "/breaks" | "/keeps" if is_first => {
            let why = json!({ "error": "the disk is full" });
            (StatusCode::INTERNAL_SERVER_ERROR, Json(why)).into_response()
        }
        "/later" => StatusCode::ACCEPTED.into_response(),
        "/busy" if is_first => {
            (StatusCode::TOO_MANY_REQUESTS, [(RETRY_AFTER, "2")]).into_response()
        }
        "/shut" => {
            let for_ever = u64::MAX.to_string();
            (StatusCode::TOO_MANY_REQUESTS, [(RETRY_AFTER, for_ever)]).into_response()
        }
        "/floods" => "x".repeat(20_000_000).into_response(),
        "/moves" => (StatusCode::TEMPORARY_REDIRECT, [(LOCATION, "/works")]).into_response(),
        _ => Json(json!({ "done": true })).into_response(),
    }
}
