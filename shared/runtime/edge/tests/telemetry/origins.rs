//! Cross-origin requests from browsers (CORS).

use axum::{
    Router,
    body::Body,
    http::{HeaderMap, Request},
    routing::post,
};
use edge::config::origins::Origins;
use tower::ServiceExt as _;

const DASHBOARD: &str = "https://dashboard.example.com";

/// Returns the response headers for a request that a browser sends from a page with this origin.
async fn response_headers(method: &str, origin: &str) -> HeaderMap {
    let origins = format!("{DASHBOARD}, http://localhost:3000/");
    let layer = Origins::parse(&origins).unwrap().layer().unwrap();
    let routes = Router::new().route("/v1/execution.list", post(async || "{}"));
    let request = Request::builder().method(method).uri("/v1/execution.list");
    let request = request
        .header("origin", origin)
        .header("access-control-request-method", "POST")
        .header("access-control-request-headers", "authorization");
    let request = request.body(Body::empty()).unwrap();
    let response = routes.layer(layer).oneshot(request).await.unwrap();
    response.headers().clone()
}

#[tokio::test]
async fn an_allowed_origin_may_send_a_token_but_not_cookies() {
    for origin in [DASHBOARD, "http://localhost:3000"] {
        for method in ["OPTIONS", "POST"] {
            let headers = response_headers(method, origin).await;
            assert_eq!(headers["access-control-allow-origin"], origin, "{method}");
            assert_eq!(headers.get("access-control-allow-credentials"), None);
        }
        let headers = response_headers("OPTIONS", origin).await;
        let sent = headers["access-control-allow-headers"].to_str().unwrap();
        assert!(sent.contains("authorization"), "{sent}");
        assert!(!sent.contains("x-control-plane-console"), "{sent}");
    }
}

#[tokio::test]
async fn other_origins_are_not_allowed() {
    for origin in [
        "https://example.com",
        "http://dashboard.example.com",
        "null",
    ] {
        for method in ["OPTIONS", "POST"] {
            let headers = response_headers(method, origin).await;
            assert_eq!(headers.get("access-control-allow-origin"), None, "{origin}");
        }
    }
}

#[test]
fn only_exact_origins_can_be_configured() {
    for text in [
        "*",
        "https://*.example.com",
        "dashboard.example.com",
        "https://dashboard.example.com/page",
        "https://me@example.com",
        "ftp://example.com",
        "https://example.com,",
    ] {
        assert_eq!(Origins::parse(text), None, "{text}");
    }
    assert!(Origins::default().layer().is_none());
}

#[test]
fn the_mcp_endpoint_allows_only_the_port_of_its_own_origin() {
    let address = edge::http::mcp::address::Address::new("https://example.com", None).unwrap();
    assert_eq!(address.origins(), ["https://example.com:443"; 2]);
    assert!(address.allows_origin(&"https://example.com".parse().unwrap()));
    assert!(!address.allows_origin(&"https://example.com:8443".parse().unwrap()));
}
