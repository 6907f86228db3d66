//! An approval covers the session of a server that keeps state.

use std::fs;

use serde_json::{Value, json};
use testkit::time::poll;

use super::{Shop, call};
use crate::{cli::assert_contains, world::World};

/// Requests approval for a call after another one, restarts the server, and approves.
async fn approve_after_restart(first: &str, stateless: bool) -> (Shop, World, String) {
    let shop = Shop::new("");
    let server = shop.files.path().join("counter.py");
    fs::write(&server, include_str!("counter.py")).unwrap();
    let command = json!(["python3", server, shop.files.path().join("counts")]);
    let file = json!({
        "tools": { "shop": { "command": command, "stateless": stateless } },
        "rules": [{ "allow": "shop/select" }, { "ask": "shop/migrate" }],
    });
    fs::write(shop.file(), file.to_string()).unwrap();
    let mut world = shop.up().await;
    assert_eq!(call(&world, first, "staging").await["outcome"], "done");
    let waiting = call(&world, "migrate", "42").await;
    assert_eq!(waiting["outcome"], "waiting");
    world.stop().await;
    world.again_with(&["--project", &shop.file()]).await;
    let id = waiting["executionId"].as_str().unwrap().to_owned();
    world.ask(&["approve", &id, "--yes"]);
    (shop, world, id)
}

fn counts(shop: &Shop) -> String {
    fs::read_to_string(shop.files.path().join("counts")).unwrap()
}

#[tokio::test]
async fn a_call_whose_session_is_lost_needs_another_approval() {
    let (shop, world, id) = approve_after_restart("select", false).await;
    let request = || -> Value { world.ask(&["approvals", "--execution", &id]) };
    poll("approval is requested again", async || {
        request().to_string().contains("has lost the session")
    })
    .await;
    assert_eq!(counts(&shop), "1 ");
    assert_contains(&world.type_in(&["approvals"]).out, "session");

    world.ask(&["approve", &id, "--yes"]);
    world.watch(&id).exits(0);
    assert_eq!(counts(&shop), "1 1 ");
    world.replays_without_differences();
}

#[tokio::test]
async fn an_approval_outlasts_a_stateless_session_or_one_that_has_only_read() {
    for (first, stateless) in [("select", true), ("list", false)] {
        let (shop, world, id) = approve_after_restart(first, stateless).await;
        world.watch(&id).exits(0);
        assert_eq!(counts(&shop), "1 1 ");
    }
}
