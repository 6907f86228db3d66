//! Browser sessions: signing in, sending requests with the cookie, and signing out.

use std::net::SocketAddr;

use auth::principals::Document;
use reqwest::{Client, Method, RequestBuilder, Response};
use serde_json::{Value, json};

use super::in_process::{READER, World, client, token_of};

/// A browser with a page of the console open.
struct Browser {
    client: Client,
    address: SocketAddr,
    cookie: Option<String>,
}

impl Browser {
    fn new(address: SocketAddr) -> Self {
        Self {
            client: client(),
            address,
            cookie: None,
        }
    }

    /// Builds a request that any page could trigger. The browser adds the cookie.
    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self
            .client
            .request(method, format!("http://{}{path}", self.address));
        match &self.cookie {
            Some(cookie) => request.header("cookie", cookie),
            None => request,
        }
    }

    async fn get(&self, path: &str) -> Response {
        self.request(Method::GET, path).send().await.unwrap()
    }

    /// Builds a state-changing request from the console.
    fn change(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self
            .request(method, path)
            .header("x-control-plane-console", "1");
        request.header("origin", format!("http://{}", self.address))
    }

    async fn sign_in(&mut self, input: &Value) -> Response {
        let request = self.change(Method::POST, "/session").json(input);
        let response = request.send().await.unwrap();
        self.keep(&response);
        response
    }

    fn keep(&mut self, response: &Response) {
        if let Some(cookie) = response.headers().get("set-cookie") {
            let (pair, _) = cookie.to_str().unwrap().split_once(';').unwrap();
            self.cookie = Some(pair.to_owned()).filter(|pair| !pair.ends_with('='));
        }
    }
}

async fn code(response: Response) -> (u16, String) {
    let status = response.status().as_u16();
    let problem: Value = response.json().await.unwrap();
    (status, problem["code"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn listing_binds_the_sessions_of_all_workspaces_once() {
    let world = World::new();
    let projector = world.projector().await;
    let mut browser = Browser::new(projector.address);
    let token = token_of(READER);
    browser.cookie = Some(format!(
        "control-plane={token}; control-plane.earlier={token}"
    ));
    let with_key = async |browser: &Browser, path| {
        let request = browser.request(Method::GET, path);
        request
            .header("x-control-plane-cookie-key", "7".repeat(64))
            .send()
            .await
            .unwrap()
    };
    let listed = with_key(&browser, "/session").await;
    let cookies: Vec<_> = listed
        .headers()
        .get_all("set-cookie")
        .iter()
        .map(|it| it.to_str().unwrap().split_once(';').unwrap().0)
        .collect();
    assert_eq!(cookies.len(), 3);
    assert!(cookies.iter().all(|it| !it.contains(&token)));
    browser.cookie = Some(cookies.join("; "));
    assert_eq!(browser.get("/v1/me").await.status(), 401);
    assert_eq!(with_key(&browser, "/v1/me").await.status(), 200);
    assert!(
        !with_key(&browser, "/session")
            .await
            .headers()
            .contains_key("set-cookie")
    );
}

#[tokio::test]
async fn browser_signs_in_queries_and_signs_out() {
    let world = World::new();
    let projector = world.projector().await;
    let mut browser = Browser::new(projector.address);
    let offered: Value = browser.get("/session").await.json().await.unwrap();
    assert_eq!(offered, json!({ "methods": ["token"] }));
    assert_eq!(browser.get("/v1/me").await.status(), 401);

    let pasted = format!(" {}\n", token_of(READER));
    let signed_in = browser.sign_in(&json!({ "token": pasted })).await;
    assert_eq!(signed_in.status(), 204);
    assert_eq!(signed_in.headers()["cache-control"], "no-store");
    let me: Value = browser.get("/v1/me").await.json().await.unwrap();
    assert_eq!(me["id"], READER);
    let feed = browser.get("/v1/events").await;
    assert_eq!(feed.headers()["content-type"], "text/event-stream");

    let signed_out = browser
        .change(Method::DELETE, "/session")
        .send()
        .await
        .unwrap();
    assert_eq!(signed_out.status(), 204);
    browser.keep(&signed_out);
    assert_eq!(browser.cookie, None);
    assert_eq!(browser.get("/v1/me").await.status(), 401);
    projector.stop().await;
}

#[tokio::test]
async fn cross_site_requests_cannot_use_a_session() {
    let world = World::new();
    let projector = world.projector().await;
    let mut browser = Browser::new(projector.address);
    browser.sign_in(&json!({ "token": token_of(READER) })).await;
    let path = "/v1/execution.list";
    let own = browser.change(Method::POST, path).json(&json!({}));
    assert_eq!(own.send().await.unwrap().status(), 200);

    let without_header = browser.request(Method::POST, path).json(&json!({}));
    let sign_out = browser.change(Method::DELETE, "/session");
    let sign_in = browser.request(Method::POST, "/session");
    let sign_in = sign_in.json(&json!({ "token": token_of(READER) }));
    for forged in [
        without_header,
        sign_out.header("sec-fetch-site", "cross-site"),
        sign_in.header("origin", "https://evil.example"),
    ] {
        let response = forged.send().await.unwrap();
        assert_eq!(code(response).await, (403, "FORGED_REQUEST".to_owned()));
    }
    projector.stop().await;
}

#[tokio::test]
async fn sign_in_requires_a_valid_token() {
    let world = World::new();
    let projector = world.projector().await;
    let mut browser = Browser::new(projector.address);
    for (input, status, expected) in [
        (json!({ "token": "x".repeat(64) }), 401, "UNAUTHENTICATED"),
        (json!({ "token": "not a token" }), 401, "UNAUTHENTICATED"),
        (json!({ "token": "" }), 401, "UNAUTHENTICATED"),
        (json!({ "token": 7 }), 400, "INVALID_INPUT"),
        (json!({ "code": "x".repeat(64) }), 400, "INVALID_INPUT"),
        (json!({}), 400, "INVALID_INPUT"),
    ] {
        let refused = browser.sign_in(&input).await;
        assert_eq!(
            code(refused).await,
            (status, expected.to_owned()),
            "{input}"
        );
        assert_eq!(browser.cookie, None);
    }
    let put = browser
        .request(Method::PUT, "/session")
        .send()
        .await
        .unwrap();
    assert_eq!(put.headers()["allow"], "GET, POST, DELETE");
    projector.stop().await;
}

#[tokio::test]
async fn a_session_ends_with_its_token() {
    let world = World::new();
    let projector = world.projector().await;
    let mut browser = Browser::new(projector.address);
    browser.sign_in(&json!({ "token": token_of(READER) })).await;
    let mut feed = browser.get("/v1/events").await;
    let file = world.directory.path().join("principals.json");
    let mut document = Document::read_unexpanded(&file).unwrap();
    document
        .principals
        .retain(|held| held.id.as_str() != READER);
    std::fs::write(&file, serde_json::to_vec(&document).unwrap()).unwrap();
    while feed.chunk().await.unwrap().is_some() {}
    assert_eq!(browser.get("/v1/me").await.status(), 401);
    projector.stop().await;
}
