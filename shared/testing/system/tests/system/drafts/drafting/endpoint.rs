//! A model endpoint whose responses the test writes, one request at a time.

use std::time::Duration;

use axum::{
    Router,
    body::Bytes,
    http::{HeaderMap, Uri},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    sync::{mpsc, oneshot},
    time::timeout,
};

pub struct Endpoint {
    pub url: String,
    requests: mpsc::UnboundedReceiver<Request>,
}

pub struct Request {
    pub uri: Uri,
    pub headers: HeaderMap,
    pub body: Bytes,
    response: oneshot::Sender<Response>,
}

impl Endpoint {
    pub async fn start() -> Self {
        let (sender, requests) = mpsc::unbounded_channel();
        let handle = move |uri, headers, body| {
            let (response, written) = oneshot::channel();
            let _ = sender.send(Request {
                uri,
                headers,
                body,
                response,
            });
            async { written.await.unwrap_or_default() }
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().fallback(handle)).into_future());
        Self { url, requests }
    }

    pub async fn next(&mut self) -> Request {
        timeout(Duration::from_mins(1), self.requests.recv())
            .await
            .expect("no request reached the model")
            .unwrap()
    }

    pub fn is_idle(&self) -> bool {
        self.requests.is_empty()
    }
}

impl Request {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    pub fn text(&self) -> &str {
        str::from_utf8(&self.body).unwrap()
    }

    /// Checks the latest message.
    #[track_caller]
    pub fn mentions(self, part: &str) -> Self {
        let body = self.json();
        crate::cli::assert_contains(
            body["messages"].as_array().unwrap().last().unwrap()["content"]
                .as_str()
                .unwrap(),
            part,
        );
        self
    }

    pub fn respond(self, response: impl IntoResponse) {
        let _ = self.response.send(response.into_response());
    }

    /// Responds in the Chat Completions format.
    pub fn complete(self, content: &str) {
        self.respond(
            json!({ "choices": [{ "finish_reason": "stop", "message": { "content": content } }] })
                .to_string(),
        );
    }
}
