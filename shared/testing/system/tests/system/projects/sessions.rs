//! An approval covers the session of a server that keeps state.

use std::fs;

use serde_json::{Value, json};
use testkit::time::{poll, poll_within};

use super::{Shop, call};
use crate::{cli::assert_contains, world::World};

pub fn counter(stateless: bool, migration_rule: &str) -> Shop {
    let shop = Shop::new("");
    let server = shop.files.path().join("counter.py");
    fs::write(&server, include_str!("counter.py")).unwrap();
    let command = json!(["python3", server, shop.files.path().join("counts")]);
    let file = json!({
        "tools": { "shop": { "command": command, "stateless": stateless } },
        "rules": [{ migration_rule: "shop/migrate" }, { "allow": ["shop/select", "shop/use_schema"] }],
    });
    fs::write(shop.file(), file.to_string()).unwrap();
    shop
}

pub async fn restart(shop: &Shop, world: &mut World) {
    world.stop().await;
    world.again_with(&["--project", &shop.file()]).await;
}

/// Requests approval for a call after another one, restarts the server, and approves.
async fn approve_after_restart(first: &str, stateless: bool) -> (Shop, World, String) {
    let shop = counter(stateless, "ask");
    let mut world = shop.up().await;
    assert_eq!(call(&world, first, "staging").await["outcome"], "done");
    let waiting = call(&world, "migrate", "42").await;
    assert_eq!(waiting["outcome"], "waiting");
    restart(&shop, &mut world).await;
    let id = waiting["executionId"].as_str().unwrap().to_owned();
    world.ask(&["approve", &id, "--yes"]);
    (shop, world, id)
}

pub fn counts(shop: &Shop) -> String {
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
async fn the_warning_about_one_call_does_not_hide_a_loss_from_the_next() {
    let (shop, world, id) = approve_after_restart("select", false).await;
    poll("approval is requested again", async || {
        world
            .ask(&["approvals", "--execution", &id])
            .to_string()
            .contains("has lost the session")
    })
    .await;
    let next = call(&world, "migrate", "43").await;
    let next = next["executionId"].as_str().unwrap();
    world.ask(&["approve", next, "--yes"]);
    world.watch(next).exits(1);
    assert_eq!(counts(&shop), "1 ");

    world.ask(&["approve", &id, "--yes"]);
    world.watch(&id).exits(0);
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

#[tokio::test]
async fn a_second_approval_covers_the_new_session() {
    let (shop, mut world, id) = approve_after_restart("select", false).await;
    let await_request = async |world: &World, attempts: u32| {
        poll("approval is requested again", async || {
            let step = &world.ask(&["execution", "get", &id])["execution"]["steps"][0];
            step["status"] == "blocked" && step["attempts"].as_u64() >= Some(attempts.into())
        })
        .await;
    };
    await_request(&world, 1).await;
    assert_eq!(call(&world, "select", "staging").await["outcome"], "done");
    restart(&shop, &mut world).await;
    world.ask(&["approve", &id, "--yes"]);
    await_request(&world, 2).await;
    assert_eq!(counts(&shop), "1 1 ");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_held_call_outlasts_its_session_unless_something_was_selected_there() {
    for (first, exit_code, expected) in [("select", 1, "1 "), ("migrate", 0, "1 1 ")] {
        let shop = counter(false, "allow");
        let mut world = shop.up().await;
        assert_eq!(call(&world, first, "staging").await["outcome"], "done");
        world.ask(&["hold", "place", "--all"]);
        let draft = json!({ "steps": [{ "id": "call", "uses": "shop/migrate" }] });
        let held = world.submit(&[
            "Migrate",
            "--as",
            "desktop-agent",
            "--draft",
            &draft.to_string(),
        ]);
        world.wait_until(&held, "execution.held").await;
        restart(&shop, &mut world).await;
        world.ask(&["hold", "lift", "--all"]);
        world.watch(&held).exits(exit_code);
        assert_eq!(counts(&shop), expected);
        world.replays_without_differences();
    }
}

#[tokio::test]
async fn the_first_call_after_a_selection_was_lost_is_not_sent() {
    let shop = counter(false, "allow");
    let world = shop.up().await;
    assert_eq!(call(&world, "select", "staging").await["outcome"], "done");
    assert_eq!(call(&world, "migrate", "crash").await["outcome"], "unknown");
    let unsent = call(&world, "migrate", "42").await;
    assert_eq!(unsent["outcome"], "failed");
    assert_contains(&unsent.to_string(), "session");
    assert_eq!(counts(&shop), "1 2 ");

    assert_eq!(call(&world, "migrate", "42").await["outcome"], "done");
    world.replays_without_differences();
}

#[tokio::test]
async fn neither_a_read_nor_a_failed_selection_hides_a_loss() {
    let shop = counter(false, "ask");
    let mut world = shop.up().await;
    for has_failed_selection in [false, true] {
        assert_eq!(call(&world, "select", "staging").await["outcome"], "done");
        restart(&shop, &mut world).await;
        if has_failed_selection {
            assert_ne!(call(&world, "select", "missing").await["outcome"], "done");
        }
        assert_eq!(call(&world, "list", "rows").await["outcome"], "failed");
    }
    assert_eq!(counts(&shop), "1 1 1 ");
    world.replays_without_differences();
}

#[tokio::test]
async fn every_call_that_was_requested_before_a_loss_was_reported_fails_unsent() {
    let shop = counter(false, "allow");
    let mut world = shop.up().await;
    assert_eq!(call(&world, "select", "staging").await["outcome"], "done");
    restart(&shop, &mut world).await;
    world.ask(&["hold", "place", "--all"]);
    let held = ["a", "b", "c"].map(|note| {
        let draft = json!({ "steps": [{ "id": "call", "uses": "shop/migrate", "with": { "note": note } }] });
        world.submit(&["Migrate", "--as", "desktop-agent", "--draft", &draft.to_string()])
    });
    world.ask(&["hold", "lift", "--all"]);
    for id in &held {
        world.watch(id).exits(1);
    }
    assert_eq!(counts(&shop), "1 ");
    world.replays_without_differences();
}

#[tokio::test]
async fn the_first_call_after_a_restore_is_not_sent() {
    let shop = counter(false, "allow");
    let mut world = shop.up().await;
    assert_eq!(call(&world, "select", "staging").await["outcome"], "done");
    shop.replace_by_restore(&mut world).await;
    assert_eq!(call(&world, "migrate", "42").await["outcome"], "failed");
    assert_eq!(call(&world, "migrate", "42").await["outcome"], "done");
    assert_eq!(counts(&shop), "1 1 ");
}

#[tokio::test]
async fn an_approval_covers_the_selection() {
    let shop = counter(false, "ask");
    let world = shop.up().await;
    // Each case selects something between the request and the vote. The first request is made without a selection.
    for (selected, needs_approval) in [("staging", true), ("staging", false), ("production", true)]
    {
        let waiting = call(&world, "migrate", "42").await;
        let id = waiting["executionId"].as_str().unwrap();
        assert_eq!(call(&world, "select", selected).await["outcome"], "done");
        let before = counts(&shop);
        world.ask(&["approve", id, "--yes"]);
        if needs_approval {
            poll("approval is requested again", async || {
                world
                    .ask(&["approvals", "--execution", id])
                    .to_string()
                    .contains("selected something else")
            })
            .await;
            assert_eq!(counts(&shop), before);
            world.ask(&["approve", id, "--yes"]);
        }
        world.watch(id).exits(0);
    }
    world.replays_without_differences();
}

#[tokio::test]
async fn a_selection_is_reported_as_lost_after_its_session_has_made_room() {
    let shop = counter(false, "allow");
    let file = fs::read_to_string(shop.file()).unwrap();
    fs::write(
        shop.file(),
        file.replace(r#""stateless":false"#, r#""sessionsMax":1"#),
    )
    .unwrap();
    let world = shop.up().await;
    assert_eq!(call(&world, "select", "staging").await["outcome"], "done");

    let draft = json!({ "steps": [{ "id": "call", "uses": "shop/migrate" }] }).to_string();
    for (caller, outcome) in [("submitter", "done"), ("desktop-agent", "failed")] {
        let id = world.submit(&["Migrate", "--as", caller, "--draft", &draft]);
        // Each call waits until the other caller's session has been idle for a minute.
        poll_within(90, outcome, async || {
            world
                .type_in(&["--json", "log", &id])
                .out
                .contains(&format!(r#""outcome":"{outcome}""#))
        })
        .await;
    }
    assert_eq!(counts(&shop), "1 1 ");
    world.replays_without_differences();
}
