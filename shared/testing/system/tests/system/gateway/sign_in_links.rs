//! One-time links that sign a browser in.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use axum::{
    Json, Router,
    http::HeaderMap,
    routing::{get, post},
};
use reqwest::StatusCode;
use serde_json::{Value, json};
use shared_state::Store;

use super::{client, gateway, nowhere};
use crate::mock::listen;

struct Site {
    url: String,
    store: Store,
    is_down: Arc<AtomicBool>,
}

impl Site {
    /// Its projector accepts the tokens `ann` and `bob`, and echoes a sign-in.
    async fn start() -> Self {
        let is_down = Arc::new(AtomicBool::new(false));
        let outage = Arc::clone(&is_down);
        let me = async move |headers: HeaderMap| {
            let token = headers["authorization"].to_str().unwrap();
            match token.strip_prefix("Bearer ") {
                _ if outage.load(Ordering::Relaxed) => Err(StatusCode::SERVICE_UNAVAILABLE),
                Some(id @ ("ann" | "bob")) => {
                    Ok(Json(json!({ "id": id, "workspace": "demo", "grants": [] })))
                }
                _ => Err(StatusCode::UNAUTHORIZED),
            }
        };
        let routes = Router::new()
            .route("/v1/me", get(me))
            .route("/session", post(async |body: String| body));
        let (url, store) = gateway(nowhere().await, listen(routes).await).await;
        Self {
            url,
            store,
            is_down,
        }
    }

    async fn issue(&self, token: &str) -> Result<String, u16> {
        let request = client().post(format!("{}/sign-in-links", self.url));
        let response = request.bearer_auth(token).send().await.unwrap();
        if !response.status().is_success() {
            return Err(response.status().as_u16());
        }
        let path: String = response.json().await.unwrap();
        Ok(path.strip_prefix("/sign-in#code=").unwrap().to_owned())
    }

    async fn send(&self, path: &str, body: &Value) -> Result<Value, u16> {
        let request = client().post(format!("{}{path}", self.url));
        let response = request.json(body).send().await.unwrap();
        if !response.status().is_success() {
            return Err(response.status().as_u16());
        }
        Ok(response.json().await.unwrap())
    }

    async fn redeem(&self, code: &str) -> Result<Value, u16> {
        self.send("/sign-in-links/redeem", &json!({ "code": code }))
            .await
    }
}

#[tokio::test]
async fn a_link_works_once_and_for_its_own_user() {
    let site = Site::start().await;
    assert_eq!(site.issue("stranger").await, Err(401));
    let ann = site.issue("ann").await.unwrap();
    let bob = site.issue("bob").await.unwrap();
    for wrong in ["", "wrong", "../../../../../../x", &ann[..ann.len() - 1]] {
        assert_eq!(site.redeem(wrong).await, Err(401), "{wrong}");
    }
    let (one, other) = tokio::join!(site.redeem(&ann), site.redeem(&ann));
    let results = [one, other];
    assert!(
        results.contains(&Ok(json!({ "token": "ann" }))) && results.contains(&Err(401)),
        "{results:?}"
    );
    assert_eq!(site.redeem(&bob).await, Ok(json!({ "token": "bob" })));
}

#[tokio::test]
async fn a_link_outlasts_an_outage_but_not_ten_minutes() {
    let site = Site::start().await;
    let code = site.issue("ann").await.unwrap();
    site.is_down.store(true, Ordering::Relaxed);
    assert_eq!(site.redeem(&code).await, Err(503));
    site.is_down.store(false, Ordering::Relaxed);
    assert!(site.redeem(&code).await.is_ok());

    let code = site.issue("ann").await.unwrap();
    let age = |links: &mut Option<Value>| {
        links.as_mut().unwrap()[0]["issuedAt"] = json!("2020-01-01T00:00:00.000Z");
    };
    let key = format!("sign-in-links/{}", &code[..16]);
    site.store.update(&key, None, age).await.unwrap();
    assert_eq!(site.redeem(&code).await, Err(401));
}

#[tokio::test]
async fn the_links_of_one_user_displace_only_their_own() {
    let site = Site::start().await;
    let bob = site.issue("bob").await.unwrap();
    let mut codes = Vec::new();
    for _ in 0..9 {
        codes.push(site.issue("ann").await.unwrap());
    }
    assert_eq!(site.redeem(&codes[0]).await, Err(401));
    assert!(site.redeem(&codes[1]).await.is_ok());
    assert!(site.redeem(&bob).await.is_ok());
}

#[tokio::test]
async fn the_proxy_replaces_a_code_in_a_sign_in_and_nothing_else() {
    let site = Site::start().await;
    let code = site.issue("ann").await.unwrap();
    for body in [
        json!({ "token": "mine" }),
        json!({ "code": 1 }),
        json!({ "code": code, "token": "mine" }),
    ] {
        assert_eq!(site.send("/session", &body).await, Ok(body));
    }
    let body = json!({ "code": code });
    assert_eq!(
        site.send("/session", &body).await,
        Ok(json!({ "token": "ann" }))
    );
    assert_eq!(site.send("/session", &body).await, Err(401));
    assert_eq!(site.send("/session", &json!([])).await, Err(400));
    assert_eq!(
        site.send("/session", &json!({ "token": "x".repeat(70_000) }))
            .await,
        Err(413)
    );
}
