//! Slack cards warn about similar requests in other executions.

use std::fs;

use axum::{Router, http::Uri, routing::post};
use serde_json::json;
use testkit::process::WAIT_TIMEOUT;
use tokio::{sync::mpsc, time::timeout};

use crate::{deliveries::Setup, mock::ThreadServer, world::directory};

#[tokio::test]
async fn a_card_warns_about_rejected_and_pending_requests() {
    let (sender, mut posted) = mpsc::unbounded_channel();
    let accepted = json!({ "ok": true, "channel": "C1", "ts": "1.1" }).to_string();
    let receive = move |uri: Uri, body: String| async move {
        sender.send((uri.path() == "/chat.update", body)).unwrap();
        accepted
    };
    let slack = ThreadServer::start(Router::new().fallback(post(receive)));
    let folder = directory();
    let token = folder.path().join("token");
    fs::write(&token, "xoxb-test").unwrap();
    let destination = json!({
        "kind": "slack_app", "tokenFile": token, "channel": "C012AB3CD", "workspaces": ["demo"],
        "apiUrl": format!("http://{}", slack.address), "private": true,
    });
    let setup = Setup::up(&json!({ "chat": destination }), &[]).await;
    let world = &setup.world;
    let paths = json!({ "/order": { "post": { "operationId": "order", "responses": { "200": { "description": "Done" } } } } });
    let document = world.write(
        "shop.json",
        &json!({ "openapi": "3.0.3", "info": { "title": "Shop", "version": "1" }, "paths": paths }),
    );
    let url = format!("http://{}", slack.address);
    let out = folder.path().to_str().unwrap();
    world.ask(&[
        "skill",
        "import",
        "openapi",
        &document,
        "--install",
        "--private",
        "--url",
        &url,
        "--out",
        out,
    ]);
    let words = [
        "Order",
        "--draft",
        r#"{"steps": [{"id": "order", "uses": "shop/order", "with": {}}]}"#,
    ];
    // Waits for the messages that have these warnings, each either new or updated, in any order.
    let mut expect = async |wanted: &[(bool, &str)]| {
        let mut wanted = wanted.to_vec();
        let mut last = String::new();
        while !wanted.is_empty() {
            let (is_update, card) = timeout(WAIT_TIMEOUT, posted.recv()).await.unwrap().unwrap();
            wanted.retain(|it| it.0 != is_update || !card.contains(it.1));
            last = card;
        }
        last
    };

    let first = world.submit(&words);
    let card = expect(&[(false, "needs 1 vote")]).await;
    assert!(!card.contains("Similar requests"), "{card}");
    world.ask(&["execution", "reject", &first, "--reason", "fraud", "--yes"]);
    world.submit(&words);
    expect(&[(false, "1 similar request rejected in the last 30 days. ")]).await;
    let third = world.submit(&words);
    let both =
        "1 similar request rejected in the last 30 days, and 1 similar request in the last 7 days";
    expect(&[(false, both), (true, both)]).await;
    world.ask(&["execution", "approve", &third, "--yes"]);
    expect(&[(true, "1 of them already sent to the tool")]).await;
    setup.world.replays_without_differences();
}
