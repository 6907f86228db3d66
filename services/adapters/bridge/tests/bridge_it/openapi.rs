//! Imports small OpenAPI documents, and calls their operations on a server that records requests.

#[path = "openapi/documents.rs"]
mod documents;
#[path = "openapi/payments.rs"]
mod payments;
#[path = "openapi/proposals.rs"]
mod proposals;
#[path = "openapi/requests.rs"]
mod requests;
#[path = "openapi/responses.rs"]
mod responses;

use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Router,
    body::Bytes,
    http::{HeaderMap, Method, Uri},
    response::IntoResponse as _,
};
use bridge::{
    accounts::Account,
    file::{HttpApi, Tools},
    http::{
        Api,
        import::{self, ImportedApi, Options},
    },
};
use contracts::{ids::ActionName, manifest::ActionDefinition};
use serde_json::{Value, json};
use worker::{Reply, Response};

use crate::mock::listen;

#[derive(Clone)]
struct Recorded {
    target: String,
    headers: HeaderMap,
    body: Bytes,
}

/// An imported API on loopback.
struct Attached {
    api: Api,
    described: ImportedApi,
    recorded: Arc<Mutex<Vec<Recorded>>>,
}

type Responder = fn(&Recorded) -> axum::response::Response;

impl Attached {
    async fn new(document: &Value) -> Self {
        Self::with(document, Options::default(), |_| ().into_response()).await
    }

    async fn with(document: &Value, mut options: Options, respond: Responder) -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let recorded = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&recorded);
        let record = async move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| {
            let target = format!("{method} {uri}");
            let request = Recorded {
                target,
                headers,
                body,
            };
            log.lock().unwrap().push(request.clone());
            respond(&request)
        };
        let address = listen(Router::new().fallback(record)).await;
        options.url = Some(format!("http://{address}"));
        options.access.allow_private = true;
        let described = imported(&document.to_string(), &options).unwrap();
        Self {
            api: Api::new(http(&described).clone()).unwrap(),
            described,
            recorded,
        }
    }

    /// Calls an action with inputs that its schema accepts.
    async fn call(&self, name: &str, inputs: Value) -> Response {
        assert!(accepts(action(&self.described, name), &inputs), "{inputs}");
        let call = json!({
            "workspace": "demo", "executionId": "e", "runId": "e:1", "stepId": "s", "skill": "shop",
            "version": "1.0.0", "action": name, "attempt": 1, "idempotencyKey": "key",
            "deadline": "2100-01-01T00:00:00Z", "inputs": inputs,
        });
        let call = serde_json::from_value(call).unwrap();
        self.api
            .call(&call, Duration::from_mins(1), &Account::Shared)
            .await
    }

    /// Checks that the bridge rejects inputs that the schema of `run` accepts.
    async fn rejects(&self, inputs: Value) {
        let reply = self.call("run", inputs.clone()).await.reply;
        let is_rejected = matches!(&reply, Reply::Error(it) if it.code == "INVALID_INPUT");
        assert!(is_rejected, "{inputs}: {reply:?}");
    }

    /// Calls `run` and returns the request that was sent.
    async fn sent(&self, inputs: Value) -> Recorded {
        let response = self.call("run", inputs).await;
        let last = self.recorded.lock().unwrap().pop();
        last.unwrap_or_else(|| panic!("nothing was sent: {response:?}"))
    }
}

/// Returns a document with one operation, `run`.
fn document(method: &str, path: &str, mut operation: Value) -> Value {
    operation["operationId"] = json!("run");
    json!({
        "openapi": "3.0.3",
        "info": { "title": "Shop", "version": "1.0.0" },
        "servers": [{ "url": "https://shop.example" }],
        "paths": { path: { method: operation } },
    })
}

/// Returns options that import only one operation.
fn only(operation: &str) -> Options {
    Options {
        only: vec![operation.to_owned()],
        ..Options::default()
    }
}

/// Returns options with a token file in `directory`.
fn with_token(directory: &Path, token: &str) -> Options {
    let (mut options, file) = (Options::default(), directory.join("token"));
    fs::write(&file, token).unwrap();
    options.access.token_file = Some(file);
    options
}

fn with_body(media_type: &str, content: &Value) -> Value {
    let body = json!({ "requestBody": { "content": { media_type: content } } });
    document("post", "/things", body)
}

fn imported(text: &str, options: &Options) -> Result<ImportedApi, String> {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("api");
    fs::write(&file, text).unwrap();
    import::read(&file, options).map_err(|error| error.to_string())
}

fn described(document: &Value) -> ImportedApi {
    imported(&document.to_string(), &Options::default()).unwrap()
}

fn action<'a>(described: &'a ImportedApi, name: &str) -> &'a ActionDefinition {
    &described.discovered.actions[&name.parse::<ActionName>().unwrap()]
}

fn http(described: &ImportedApi) -> &HttpApi {
    match &described.discovered.tools {
        Tools::Http(api) => api,
        Tools::Mcp(_) => panic!("a document describes an HTTP API"),
    }
}

fn accepts(action: &ActionDefinition, inputs: &Value) -> bool {
    let faults = compiler::schema::validate_instance(&action.input, inputs);
    faults.unwrap().is_empty()
}
