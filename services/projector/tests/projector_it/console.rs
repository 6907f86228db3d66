//! Serving the static files of the browser console.

use std::net::SocketAddr;

use edge::http::server::{self, ConnectionLimits};
use projector::console;
use reqwest::{Method, Response};
use rust_embed::Embed;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::in_process::{World, client};

/// A minimal console with the same layout as a `ui` build.
#[derive(Embed)]
#[folder = "tests/projector_it/console"]
struct Fixture;

#[derive(Embed)]
#[folder = "tests/projector_it/nothing"]
#[allow_missing = true]
struct Nothing;

async fn serve<Files: Embed + 'static>() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let routes = console::routes::<Files>();
    let stop = CancellationToken::new();
    tokio::spawn(server::serve(
        listener,
        None,
        routes,
        stop,
        ConnectionLimits::default(),
    ));
    address
}

async fn get(address: SocketAddr, path: &str, tag: &str) -> Response {
    let request = client().get(format!("http://{address}{path}"));
    request.header("if-none-match", tag).send().await.unwrap()
}

#[tokio::test]
async fn every_page_is_the_same_document() {
    let address = serve::<Fixture>().await;
    for path in [
        "/",
        "/executions",
        "/executions/0199f3a2-0000-7000-8000-000000000000?step=refund",
        "/approvals",
        "/skills",
        "/policies",
        "/incidents",
        "/sign-in",
    ] {
        let page = get(address, path, "").await;
        assert_eq!(page.status(), 200, "{path}");
        assert_eq!(page.headers()["content-type"], "text/html; charset=utf-8");
        assert_eq!(page.headers()["cross-origin-opener-policy"], "same-origin");
        assert_eq!(page.headers()["referrer-policy"], "no-referrer");
        let policy = page.headers()["content-security-policy"].to_str().unwrap();
        assert!(policy.starts_with("default-src 'none'; script-src 'self';"));
        assert!(policy.ends_with("; frame-ancestors 'none'"));
        assert!(
            page.text()
                .await
                .unwrap()
                .contains("<title>Console</title>")
        );
    }
}

#[tokio::test]
async fn assets_have_a_content_type_and_an_etag() {
    let address = serve::<Fixture>().await;
    for (path, kind) in [
        ("/assets/app.js", "text/javascript; charset=utf-8"),
        ("/assets/app.css", "text/css; charset=utf-8"),
        ("/assets/icon.svg", "image/svg+xml"),
    ] {
        let file = get(address, path, "\"another\"").await;
        assert_eq!(
            (file.status().as_u16(), &file.headers()["content-type"]),
            (200, &kind.parse().unwrap())
        );
        assert_eq!(file.headers()["x-content-type-options"], "nosniff");
        assert_eq!(file.headers()["cache-control"], "no-cache");
        let tag = file.headers()["etag"].to_str().unwrap();
        assert_eq!(get(address, path, tag).await.status(), 304, "{path}");
    }
}

#[tokio::test]
async fn nothing_else_is_served() {
    let address = serve::<Fixture>().await;
    for path in [
        "/assets/none.js",
        "/assets/..%2Findex.html",
        "/assets/%2e%2e%2f%2e%2e%2fCargo.toml",
        "/assets/",
        "/index.html",
        "/executions/",
    ] {
        assert_eq!(get(address, path, "").await.status(), 404, "{path}");
    }
    let posted = client().request(Method::POST, format!("http://{address}/approvals"));
    assert_eq!(posted.send().await.unwrap().status(), 405);
}

#[tokio::test]
async fn projector_built_without_the_console_reports_that() {
    let address = serve::<Nothing>().await;
    let page = get(address, "/", "").await;
    assert_eq!(page.status(), 404);
    assert!(page.text().await.unwrap().contains("without the console"));
}

/// The console's routes do not conflict with the API's.
#[tokio::test]
async fn the_projector_serves_the_console_and_the_api() {
    let world = World::new();
    let projector = world.projector().await;
    let page = get(projector.address, "/approvals", "").await;
    assert_eq!(page.status(), 200);
    for file in ::console::Files::iter() {
        let path = file.replace("index.html", "");
        let served = get(projector.address, &format!("/{path}"), "").await;
        assert_eq!(served.status(), 200, "{file}");
    }
    let api = get(projector.address, "/v1/executions", "").await;
    assert_eq!(api.status(), 401);
    projector.stop().await;
}
