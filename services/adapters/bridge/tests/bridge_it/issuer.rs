//! An authorization server whose responses a test controls, and an API on the same address.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use axum::{
    Form, Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode, Uri},
    routing::{get, post},
};
use serde_json::{Value, json};
use tokio::sync::{Notify, RwLock};

#[derive(Default)]
pub struct Issuer {
    pub metadata: Mutex<Value>,
    /// Each registration, token request and revocation, with its token.
    requests: Mutex<Vec<String>>,
    /// Replaces the response to the next token request.
    pub failure: Mutex<Option<(StatusCode, Value)>>,
    pub refresh_started: Notify,
    /// A refresh waits while a test holds this lock.
    pub gate: RwLock<()>,
}

type Shared = State<Arc<Issuer>>;
type Fields = Form<BTreeMap<String, String>>;

impl Issuer {
    /// Returns the server and its URL.
    pub async fn start() -> (Arc<Self>, String) {
        let issuer = Arc::<Self>::default();
        let routes = Router::new()
            .route("/.well-known/oauth-authorization-server", get(metadata))
            .route("/register", post(register))
            .route("/token", post(token))
            .route("/revoke", post(revoke))
            .route("/echo", get(echo))
            .route("/reject", get(StatusCode::UNAUTHORIZED));
        let address = crate::mock::listen(routes.with_state(Arc::clone(&issuer))).await;
        let url = format!("http://{address}");
        *issuer.metadata.lock().unwrap() = json!({
            "issuer": url,
            "authorization_endpoint": format!("{url}/authorize"),
            "token_endpoint": format!("{url}/token"),
            "registration_endpoint": format!("{url}/register"),
            "revocation_endpoint": format!("{url}/revoke"),
        });
        (issuer, url)
    }

    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns the number of earlier requests.
    fn record(&self, request: &str) -> usize {
        let mut requests = self.requests.lock().unwrap();
        requests.push(request.to_owned());
        requests.len() - 1
    }
}

async fn metadata(State(issuer): Shared) -> Json<Value> {
    Json(issuer.metadata.lock().unwrap().clone())
}

async fn register(State(issuer): Shared) -> Json<Value> {
    issuer.record("register");
    Json(json!({ "client_id": "client", "redirect_uris": [] }))
}

async fn token(State(issuer): Shared, Form(fields): Fields) -> (StatusCode, Json<Value>) {
    let refresh_token = fields.get("refresh_token");
    let number = issuer.record(refresh_token.map_or("code", String::as_str));
    if refresh_token.is_some() {
        issuer.refresh_started.notify_one();
        drop(issuer.gate.read().await);
    }
    let tokens = json!({
        "access_token": format!("access-{number}"), "refresh_token": format!("refresh-{number}"), "expires_in": "3600",
    });
    let failure = issuer.failure.lock().unwrap().take();
    let (status, body) = failure.unwrap_or((StatusCode::OK, tokens));
    (status, Json(body))
}

async fn revoke(State(issuer): Shared, Form(fields): Fields) {
    issuer.record(&format!("revoke {}", fields["token"]));
}

async fn echo(uri: Uri, headers: HeaderMap) -> Json<Value> {
    let header = |name: &str| headers.get(name).map(|it| it.to_str().unwrap());
    Json(json!([
        header("authorization"),
        header("x-key"),
        uri.query()
    ]))
}
