//! The gateway of `up`, which serves commands and queries at a single address.

mod connections;
mod sign_in_links;

use std::{convert::Infallible, net::SocketAddr, sync::Arc};

use axum::{Json, Router, body::Body, extract::Request, http::HeaderMap, response::Response};
use edge::http::mcp::address::Address;
use gateway::{proxy, session_key::SessionKey, sign_in_links::SignInLinks, upstreams::Upstreams};
use mcp::{authorization::Authorization, http::McpEndpoint};
use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};
use shared_state::Store;
use tokio::{net::TcpListener, sync::mpsc};
use tokio_util::sync::CancellationToken;

use crate::{
    mock::listen,
    world::{World, directory},
};

pub fn client() -> Client {
    // Fails harmlessly if another test has already installed the provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let builder = Client::builder().no_proxy().tls_certs_only([]);
    builder.build().unwrap()
}

#[tokio::test]
async fn a_feed_outlasts_the_errors_of_an_ingress() {
    let event = json!({ "id": "1", "type": "controlPlane.policy.activated", "source": "test", "time": "2030-01-01T00:00:00Z" });
    let responses = [
        (StatusCode::OK, String::new()),
        (StatusCode::BAD_GATEWAY, String::new()),
        (StatusCode::GATEWAY_TIMEOUT, String::new()),
        (StatusCode::OK, format!("data: {event}\n\n")),
    ];
    let responses = Arc::new(std::sync::Mutex::new(responses.into_iter()));
    let routes = Router::new().fallback(async move || responses.lock().unwrap().next().unwrap());
    let url = format!("http://{}", listen(routes).await);
    let api = client::api::TokenClient::new(client(), url.clone(), url);
    let api = api.assume("bot".parse().unwrap(), "demo".parse().unwrap());
    let mut feed = client::feed::Feed::endless(&api, "/v1/events".to_owned(), false);
    assert_eq!(
        feed.next().await.unwrap().unwrap().name(),
        "policy.activated"
    );
}

/// Starts a service that responds with its name and the request that it received.
async fn service(name: &'static str) -> SocketAddr {
    let routes = Router::new().fallback(async move |headers: HeaderMap, request: Request| {
        let headers: Vec<(String, String)> = headers
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()))
            .collect();
        let target = format!("{} {}", request.method(), request.uri());
        let answer = Json(json!({ "service": name, "target": target, "headers": headers }));
        (
            [("connection", "x-hop"), ("x-hop", "1"), ("x-end", "2")],
            answer,
        )
    });
    listen(routes).await
}

/// Starts a gateway and returns its URL and its shared state.
async fn gateway(intake: SocketAddr, projector: SocketAddr) -> (String, Store) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let behind = Upstreams { intake, projector };
    // The MCP endpoint has its own HTTP client, which needs the crypto provider that `client` installs.
    let _ = client();
    let agents = McpEndpoint::new(Authorization::new(
        behind.token_client().unwrap(),
        Address::new("http://127.0.0.1", None).unwrap(),
        Arc::new(auth::identity::mcp::AuthorizationServers::default()),
    ));
    let files = directory();
    let key = files.path().join("sessions.key");
    std::fs::write(&key, "1".repeat(64)).unwrap();
    let key = Arc::new(SessionKey::read(&key).unwrap());
    let store = Store::in_directory(files.path().join("state"), key);
    let links = SignInLinks::new(store.clone(), behind.token_client().unwrap());
    let stop = CancellationToken::new();
    let routes = agents.routes(stop.clone()).merge(links.clone().routes());
    tokio::spawn(async move {
        let _files = files;
        proxy::serve(links, listener, None, behind, routes, stop).await;
    });
    (url, store)
}

async fn nowhere() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    listener.local_addr().unwrap()
}

#[tokio::test]
async fn each_request_is_routed_to_the_right_service() {
    let (url, _) = gateway(service("intake").await, service("projector").await).await;
    let client = client();
    for (method, path, wanted) in [
        ("POST", "/v1/intent.submit", "intake"),
        ("POST", "/v1/controlPlane.intent.submit", "intake"),
        ("POST", "/v1/intents", "intake"),
        ("POST", "/v1/executions/7/approve", "intake"),
        ("POST", "/v1/nonsense", "intake"),
        ("POST", "/v1/execution.list", "projector"),
        ("POST", "/v1/controlPlane.execution.list", "projector"),
        (
            "GET",
            "/v1/execution.list?limit=3&status=completed",
            "projector",
        ),
        ("GET", "/v1/executions/7/events", "projector"),
        ("GET", "/v1/intents", "projector"),
        ("GET", "/v1/capabilities", "projector"),
        ("GET", "/openapi.json", "projector"),
        ("GET", "/asyncapi.json", "projector"),
        ("DELETE", "/v1/executions/7", "projector"),
        ("GET", "/", "projector"),
        ("GET", "/executions/7?step=refund", "projector"),
        ("GET", "/assets/app.js", "projector"),
        ("DELETE", "/session", "projector"),
    ] {
        let method: Method = method.parse().unwrap();
        let request = client.request(method.clone(), format!("{url}{path}"));
        let answer: Value = request.send().await.unwrap().json().await.unwrap();
        assert_eq!(answer["service"], wanted, "{method} {path}");
        assert_eq!(answer["target"], format!("{method} {path}"));
    }
    for path in [
        "/metrics",
        "/v1",
        "/v2/executions",
        "//v1/executions",
        "/assets/a/b",
    ] {
        let answer = client.get(format!("{url}{path}")).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::NOT_FOUND, "{path}");
        let problem: Value = answer.json().await.unwrap();
        assert_eq!(problem["code"], "NOT_FOUND", "{path}");
    }
}

#[tokio::test]
async fn an_error_page_of_a_proxy_means_that_the_control_plane_is_unreachable() {
    let proxy =
        crate::mock::ThreadServer::start(Router::new().fallback(async || StatusCode::BAD_GATEWAY));
    let files = directory();
    let context = json!({
        "url": format!("http://{}", proxy.address), "natsUrl": "", "workspace": "demo", "streams": 1,
        "identities": { "submitter": { "id": "submitter", "token": "token" } },
    });
    let file = files.path().join("context.json");
    std::fs::write(&file, context.to_string()).unwrap();
    crate::world::type_in(&["--context", file.to_str().unwrap(), "execution", "list"])
        .exits(3)
        .stderr_has("its proxy cannot reach the service");
}

#[tokio::test]
async fn an_ingress_without_a_gateway_is_reported() {
    let health =
        json!({ "services": [], "runners": [{ "host": "n1", "tools": {}, "places": {} }] });
    let routes = Router::new()
        .route(
            "/v1/health.get",
            axum::routing::post(async move || Json(health)),
        )
        .fallback(async || StatusCode::BAD_GATEWAY);
    let url = format!("http://{}", listen(routes).await);
    let api = client::api::TokenClient::new(client(), url.clone(), url);
    let api = api.assume("admin".parse().unwrap(), "demo".parse().unwrap());
    let findings = ops::doctor::services::findings(&api).await.unwrap();
    assert_eq!(findings[0].state, ops::doctor::finding::State::Wrong);
    assert!(findings[0].text.contains("cannot reach a gateway"));
}

#[tokio::test]
async fn hop_by_hop_headers_are_not_forwarded() {
    let (url, _) = gateway(nowhere().await, service("projector").await).await;
    let request = client()
        .get(format!("{url}/v1/executions"))
        .header("connection", "close, x-secret-hop")
        .header("x-secret-hop", "1")
        .header("te", "trailers")
        .header("traceparent", "as it is")
        .bearer_auth("token");
    let answer = request.send().await.unwrap();
    assert!(answer.headers().get("x-hop").is_none());
    assert_eq!(answer.headers()["x-end"], "2");
    let answer: Value = answer.json().await.unwrap();
    let got: Vec<(String, String)> = serde_json::from_value(answer["headers"].clone()).unwrap();
    let of = |name: &str| got.iter().find(|(held, _)| held == name);
    assert_eq!(of("traceparent").unwrap().1, "as it is");
    assert_eq!(of("authorization").unwrap().1, "Bearer token");
    for name in ["x-secret-hop", "te", "connection"] {
        assert_eq!(of(name), None);
    }
}

#[tokio::test]
async fn an_unreachable_service_returns_a_problem_with_retry_after() {
    let (url, _) = gateway(nowhere().await, service("projector").await).await;
    let client = client();
    let submit = client.post(format!("{url}/v1/intents")).body("{}");
    let answer = submit.send().await.unwrap();
    assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(answer.headers()["retry-after"], "1");
    assert_eq!(answer.headers()["content-type"], "application/problem+json");
    let problem: Value = answer.json().await.unwrap();
    assert_eq!(problem["code"], "SERVICE_UNAVAILABLE");

    let list = client.get(format!("{url}/v1/executions")).send().await;
    assert_eq!(list.unwrap().status(), StatusCode::OK);
    let ready = client.get(format!("{url}/readyz")).send().await.unwrap();
    assert_eq!(ready.status(), StatusCode::SERVICE_UNAVAILABLE);
    let ready: Value = ready.json().await.unwrap();
    assert_eq!(
        ready["reasons"],
        json!({ "intake": "the service is unreachable" })
    );
    let alive = client.get(format!("{url}/healthz")).send().await.unwrap();
    assert_eq!(alive.status(), StatusCode::OK);
}

/// The gateway forwards each chunk of a feed immediately. When the caller disconnects, the gateway also disconnects
/// from the service.
#[tokio::test]
async fn a_feed_is_streamed_without_buffering() {
    let (pieces, gone) = mpsc::channel::<&str>(1);
    let stream = futures::stream::unfold(gone, async |mut pieces| {
        let piece = pieces.recv().await?;
        Some((Ok::<_, Infallible>(piece), pieces))
    });
    let body = std::sync::Mutex::new(Some(Body::from_stream(stream)));
    let body = Arc::new(body);
    let routes =
        Router::new().fallback(async move || Response::new(body.lock().unwrap().take().unwrap()));
    let (url, _) = gateway(nowhere().await, listen(routes).await).await;
    let feed = client().get(format!("{url}/v1/executions/7/events"));
    let mut feed = feed.send().await.unwrap();
    for piece in ["one", "two"] {
        pieces.send(piece).await.unwrap();
        assert_eq!(feed.chunk().await.unwrap().unwrap(), piece);
    }
    drop(feed);
    pieces.closed().await;
}

#[tokio::test]
async fn up_serves_commands_and_queries_at_one_address() {
    let world = World::up().await;
    let context = world.context();
    let url = context["url"].as_str().unwrap();
    let token = &world.context_field("/identities/submitter/token");
    let client = client();
    let ask = async |method: &str, path: &str| {
        let input = json!({ "workspaceId": context["workspace"], "text": "Hello" });
        let method: Method = method.parse().unwrap();
        let request = client.request(method, format!("{url}{path}")).json(&input);
        request.bearer_auth(token).send().await.unwrap()
    };
    let submitted = ask("POST", "/v1/intents").await;
    assert_eq!(submitted.status(), StatusCode::CREATED);
    let place = submitted.headers()["location"].to_str().unwrap().to_owned();
    assert_eq!(ask("GET", &place).await.status(), StatusCode::OK);
    for (method, path, allowed) in [
        ("GET", "/v1/intents", "POST"),
        ("GET", "/v1/intent.submit", "POST"),
        ("POST", "/v1/executions", "GET"),
        ("DELETE", place.as_str(), "GET"),
    ] {
        let refused = ask(method, path).await;
        assert_eq!(refused.status(), StatusCode::METHOD_NOT_ALLOWED, "{path}");
        assert_eq!(refused.headers()["allow"], allowed, "{path}");
    }
    assert_eq!(ask("GET", "/readyz").await.status(), StatusCode::OK);
}

/// Intake and the projector both accept the session, although only one of them created it.
#[tokio::test]
async fn a_signed_in_browser_can_send_commands_and_queries() {
    let world = World::up().await;
    let context = world.context();
    let url = context["url"].as_str().unwrap();
    let client = client();
    let token = json!({ "token": context["identities"]["submitter"]["token"] });
    let signed_in = client.post(format!("{url}/session")).json(&token).send();
    let signed_in = signed_in.await.unwrap();
    let cookie = signed_in.headers()["set-cookie"].to_str().unwrap();
    let (cookie, _) = cookie.split_once(';').unwrap();
    let submit = || {
        let input = json!({ "workspaceId": context["workspace"], "text": "Hello" });
        let request = client.post(format!("{url}/v1/intents")).json(&input);
        request.header("cookie", cookie).header("origin", url)
    };
    let forged = submit().send().await.unwrap();
    assert_eq!(forged.status(), StatusCode::FORBIDDEN);
    let submitted = submit().header("x-control-plane-console", "1").send();
    let submitted = submitted.await.unwrap();
    assert_eq!(submitted.status(), StatusCode::CREATED);
    let place = submitted.headers()["location"].to_str().unwrap();
    let request = client.get(format!("{url}{place}")).header("cookie", cookie);
    assert_eq!(request.send().await.unwrap().status(), StatusCode::OK);
}

/// A service rejects some requests without reading their bodies, and closes the connection. This must not cause any
/// other request to fail.
#[tokio::test]
async fn rejecting_a_request_with_an_unread_body_does_not_affect_others() {
    let world = World::up().await;
    let url = world.context_field("/url");
    let client = client();
    for _ in 0..200 {
        for method in [Method::OPTIONS, Method::TRACE, Method::PUT, Method::POST] {
            let refused = client.request(method, format!("{url}/v1/intents"));
            let refused = refused.body("x".repeat(2000)).send().await.unwrap();
            assert!(refused.status().is_client_error(), "{refused:?}");
        }
    }
}
