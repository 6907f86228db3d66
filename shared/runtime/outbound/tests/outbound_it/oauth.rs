//! Caching, renewal and rotation of OAuth tokens.

use std::{fs, time::Duration};

use outbound::{Options, Tls};
use outbound_auth::{
    Secrets,
    oauth::{OAuth, TokenProvider},
};
use reqwest::Client;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time};

use crate::server::Server;

fn client(server: &Server, refresh_token_file: &Value) -> (TokenProvider, Client) {
    let settings = json!({
        "tokenUrl": server.url, "clientId": "bridge", "clientSecret": "client-secret",
        "scopes": ["read", "write"], "parameters": { "audience": "api" },
        "refreshTokenFile": refresh_token_file,
    });
    let settings: OAuth = serde_json::from_value(settings).unwrap();
    let url = server.url.parse().unwrap();
    let client = Options::unguarded(Tls::default()).client(&url).unwrap();
    (
        TokenProvider::new(settings, url, Secrets::default()).unwrap(),
        client,
    )
}

fn issued(number: usize) -> (u16, Value) {
    let token = json!({
        "access_token": format!("access-{number}"), "refresh_token": format!("refresh-{number}"),
        "expires_in": "3600",
    });
    (200, token)
}

async fn advance(seconds: u64) {
    time::pause();
    time::advance(Duration::from_secs(seconds)).await;
    time::resume();
}

#[tokio::test]
async fn concurrent_callers_share_a_token_until_it_is_rejected_or_about_to_expire() {
    let server = Server::start(|_, number| issued(number)).await;
    let (tokens, client) = client(&server, &Value::Null);
    let mut callers = JoinSet::new();
    for _ in 0..20 {
        let (tokens, client) = (tokens.clone(), client.clone());
        callers.spawn(async move { tokens.access_token(&client).await.unwrap() });
    }
    assert_eq!(callers.join_all().await, vec!["access-1"; 20]);
    let request = &server.requests()[0];
    assert_eq!(
        request.body,
        "grant_type=client_credentials&scope=read+write&audience=api"
    );
    assert_eq!(
        request.headers["authorization"],
        "Basic YnJpZGdlOmNsaWVudC1zZWNyZXQ="
    );
    for _ in 0..2 {
        tokens.invalidate("access-1");
        assert_eq!(tokens.access_token(&client).await.unwrap(), "access-2");
    }
    advance(3000).await;
    assert_eq!(tokens.access_token(&client).await.unwrap(), "access-2");
    advance(550).await;
    assert_eq!(tokens.access_token(&client).await.unwrap(), "access-3");
}

#[tokio::test]
async fn a_valid_token_is_used_while_the_server_is_down() {
    let server = Server::start(|_, n| {
        if n == 1 {
            issued(n)
        } else {
            (503, Value::Null)
        }
    })
    .await;
    let (tokens, client) = client(&server, &Value::Null);
    tokens.access_token(&client).await.unwrap();
    advance(3541).await;
    assert_eq!(tokens.access_token(&client).await.unwrap(), "access-1");
    advance(60).await;
    assert!(tokens.access_token(&client).await.unwrap_err().is_transient);
}

#[tokio::test]
async fn a_server_that_reads_the_secret_only_from_the_body_is_detected_once() {
    let server = Server::start(|request, number| {
        if request
            .body
            .contains("client_id=bridge&client_secret=client-secret")
        {
            return issued(number);
        }
        (401, json!({ "error": "invalid_client" }))
    });
    let server = server.await;
    let (tokens, client) = client(&server, &Value::Null);
    assert_eq!(tokens.access_token(&client).await.unwrap(), "access-2");
    tokens.invalidate("access-2");
    assert_eq!(tokens.access_token(&client).await.unwrap(), "access-3");
}

#[tokio::test]
async fn a_rejection_is_permanent_and_masked() {
    let body = json!({ "error": "invalid_client", "error_description": "client-secret\nexpired" });
    let server = Server::start(move |_, _| (401, body.clone())).await;
    let (tokens, client) = client(&server, &Value::Null);
    let error = tokens.access_token(&client).await.unwrap_err();
    assert!(!error.is_transient);
    assert_eq!(
        error.to_string(),
        "cannot obtain an OAuth token from `127.0.0.1`: the server returned 401 Unauthorized \
         (invalid_client: [REDACTED] expired): check `clientId` and `clientSecret`"
    );
}

#[tokio::test]
async fn clients_that_share_a_rotating_refresh_token_never_reuse_one() {
    let server = Server::start(|request, number| {
        if request
            .body
            .contains(&format!("refresh_token=refresh-{}&", number - 1))
        {
            return issued(number);
        }
        (400, json!({ "error": "invalid_grant" }))
    });
    let server = server.await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("refresh");
    fs::write(&file, "\u{feff}refresh-0\r\n").unwrap();
    let mut clients = JoinSet::new();
    for _ in 0..5 {
        let (tokens, client) = client(&server, &json!(file));
        clients.spawn(async move { tokens.access_token(&client).await.unwrap() });
    }
    clients.join_all().await;
    assert_eq!(fs::read_to_string(&file).unwrap(), "refresh-5\n");

    fs::write(&file, "revoked").unwrap();
    let (tokens, client) = client(&server, &json!(file));
    let error = tokens.access_token(&client).await.unwrap_err().to_string();
    assert!(
        error.ends_with("write a new refresh token to `refreshTokenFile`"),
        "{error}"
    );
    fs::write(&file, "refresh-6").unwrap();
    assert_eq!(tokens.access_token(&client).await.unwrap(), "access-7");
}
