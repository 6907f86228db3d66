//! A rate or connection limit may reject a new tool call, but nothing that belongs to an accepted one.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Request, State},
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use contracts::problem::{Code, Problem};
use futures::stream::{iter, try_unfold};
use serde_json::json;

use crate::{
    cli::assert_contains,
    mock::ThreadServer,
    support::agent::{Agent, Office, contains, pending, text},
};

const DETAIL: &str = "reached the limit of concurrent requests";

/// A proxy for the API, which rejects the next request for each of `limited`.
struct Limiter {
    url: String,
    /// `None` drops the connection.
    code: Option<Code>,
    limited: Mutex<BTreeSet<String>>,
}

impl Limiter {
    fn reject_next(&self, operation: &str) {
        self.limited
            .lock()
            .unwrap()
            .insert(format!("/v1/{operation}"));
    }
}

async fn forward(State(limiter): State<Arc<Limiter>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    if limiter.limited.lock().unwrap().remove(parts.uri.path()) {
        let Some(code) = limiter.code else {
            return Body::from_stream(iter([Err::<String, _>("dropped")])).into_response();
        };
        let problem = Problem::new(code, DETAIL);
        return (StatusCode::from_u16(problem.status).unwrap(), Json(problem)).into_response();
    }
    let url = format!("{}{}", limiter.url, parts.uri);
    let request = client::api::client().unwrap().request(parts.method, url);
    let response = request
        .headers(parts.headers)
        .body(body)
        .send()
        .await
        .unwrap();
    let (status, headers) = (response.status(), response.headers().clone());
    let chunks = try_unfold(response, |mut response| async move {
        let chunk = response.chunk().await?;
        Ok::<_, reqwest::Error>(chunk.map(|it| (it, response)))
    });
    (status, headers, Body::from_stream(chunks)).into_response()
}

#[tokio::test]
async fn only_a_call_that_has_not_started_fails_because_of_a_rate_limit() {
    assert_only_new_calls_fail(Some(Code::RateLimited)).await;
}

#[tokio::test]
async fn only_a_call_that_has_not_started_fails_because_of_the_connection_limit() {
    assert_only_new_calls_fail(Some(Code::ServiceUnavailable)).await;
}

#[tokio::test]
async fn an_accepted_call_survives_a_dropped_connection() {
    assert_only_new_calls_fail(None).await;
}

async fn assert_only_new_calls_fail(code: Option<Code>) {
    let office = Office::open().await;
    let world = &office.world;
    let limiter = Arc::new(Limiter {
        url: world.context_field("/url"),
        code,
        limited: Mutex::default(),
    });
    let proxy = ThreadServer::start(
        Router::new()
            .fallback(forward)
            .with_state(Arc::clone(&limiter)),
    );
    let api = format!("http://{}", proxy.address);
    let server = world.spawn("mcp", &["mcp", "--listen", "127.0.0.1:0", "--url", &api]);
    let ready = server.line("serving agents at").await;
    let url = ready.split_whitespace().last().unwrap();
    let token = world.context_field("/identities/submitter/token");
    let agent = Agent::connect(format!("{url}?wait=0"), token).await;

    limiter.reject_next("execution.get");
    let cancelled = pending(&agent.call("office__send", json!({ "to": "a" })).await);
    limiter.reject_next("execution.cancel");
    agent.cancel(1).await;
    contains(
        &office.patient_agent().await.wait_for(&cancelled).await["content"][0],
        "the user pressed stop",
    );

    let kept = pending(&agent.call("office__send", json!({ "to": "b" })).await);

    // A lookup waits for a rate limit, so that a burst of calls does not fail.
    let failing: &[&str] = if code == Some(Code::RateLimited) {
        limiter.reject_next("action.list");
        &["intent.submit"]
    } else {
        &["action.list", "intent.submit"]
    };
    for operation in failing {
        limiter.reject_next(operation);
        let failed = agent
            .request("tools/call", json!({ "name": "office__set" }))
            .await;
        assert_contains(
            &failed.to_string(),
            code.map_or("was interrupted", |_| DETAIL),
        );
    }
    assert_eq!(
        agent.call("office__set", json!({})).await["content"][0],
        text("call 1")
    );

    limiter.reject_next("execution.caller.report");
    agent.disconnect().await;
    assert!(office.approval(&kept)["callerDisconnectedAt"].is_string());
    assert!(limiter.limited.lock().unwrap().is_empty());
}
