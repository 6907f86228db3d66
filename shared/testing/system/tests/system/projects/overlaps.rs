//! `apply` while something else changes the workspace.

use std::{
    fs,
    sync::{Arc, Mutex},
};

use axum::{Router, extract::Request, routing::any};
use serde_json::json;
use testkit::time::poll;

use crate::{
    mock::ThreadServer,
    world::{Answer, World, type_in},
};

/// Writes a project file with these agents, and with a schedule at each of these names and hours.
fn write(world: &World, name: &str, agents: &[&str], schedules: &[(&str, u8)]) -> String {
    let schedule = |(name, hour): &(&str, u8)| {
        let entry = json!({ "cron": format!("0 {hour} 1 1 *"), "call": "core.echo/echo" });
        ((*name).to_owned(), entry)
    };
    let schedules: serde_json::Map<_, _> = schedules.iter().map(schedule).collect();
    let file = world.scratch(name);
    fs::write(
        &file,
        json!({ "agents": agents, "schedules": schedules }).to_string(),
    )
    .unwrap();
    file
}

fn apply(file: &str) -> [&str; 4] {
    ["apply", "--project", file, "--yes"]
}

/// Applies a file, and lets the command `other` finish just before the first request for `operation`.
fn apply_around(world: &World, file: &str, operation: &'static str, other: &[&str]) -> Answer {
    let url = world.context_field("/url");
    let mut other: Vec<_> = other.iter().map(ToString::to_string).collect();
    other.extend([
        "--context".to_owned(),
        world.path("context.json").display().to_string(),
    ]);
    let other = Arc::new(Mutex::new(Some(other)));
    let forward = move |request: Request| async move {
        let (parts, body) = request.into_parts();
        if parts.uri.path().ends_with(operation)
            && let Some(words) = other.lock().unwrap().take()
        {
            type_in(&words.iter().map(String::as_str).collect::<Vec<_>>()).exits(0);
        }
        let sent = client::api::client()
            .unwrap()
            .request(parts.method, format!("{url}{}", parts.uri));
        let mut headers = parts.headers;
        headers.remove("host");
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        let response = sent.headers(headers).body(body).send().await.unwrap();
        (
            response.status(),
            response.headers().clone(),
            response.bytes().await.unwrap(),
        )
    };
    let proxy = ThreadServer::start(Router::new().fallback(any(forward)));
    let mut proxied = world.context();
    proxied["url"] = json!(format!("http://{}", proxy.address));
    let context = world.write("proxied.json", &proxied);
    type_in(&[&["--context", &context][..], &apply(file)].concat())
}

async fn await_absent(world: &World, list: &[&str], name: &str) {
    poll("it is removed", async || {
        !world.ask(list).to_string().contains(name)
    })
    .await;
}

#[tokio::test]
async fn an_apply_that_loses_a_race_leaves_the_other_one_in_effect() {
    for (operation, error) in [
        ("skill.list", "has changed since it was compared"),
        ("policy.activate", "VERSION_CONFLICT"),
    ] {
        let world = World::up().await;
        let applied = write(&world, "applied.yaml", &[], &[("tick", 6)]);
        world.type_in(&apply(&applied)).exits(0);
        let loser = write(&world, "loser.yaml", &[], &[("tick", 7)]);
        let winner = write(&world, "winner.yaml", &["second"], &[("tick", 6)]);
        apply_around(&world, &loser, operation, &apply(&winner))
            .exits(1)
            .stderr_has(error)
            .stderr_has("another `apply` has finished");
        world.type_in(&["diff", "--project", &winner]).exits(0);
    }
}

#[tokio::test]
async fn an_apply_that_another_one_overtakes_withdraws_its_additions() {
    let world = World::up().await;
    let slow = write(&world, "slow.yaml", &["kept", "orphan"], &[("orphan", 6)]);
    let fast = write(&world, "fast.yaml", &[], &[]);
    apply_around(&world, &slow, "principal.add", &apply(&fast))
        .exits(1)
        .stderr_has("has replaced this one");
    await_absent(&world, &["user", "list"], "orphan").await;
    await_absent(&world, &["schedule", "list"], "orphan").await;
    world.type_in(&["diff", "--project", &fast]).exits(0);
}

#[tokio::test]
async fn an_apply_removes_what_an_earlier_one_adds_meanwhile() {
    let world = World::up().await;
    let slow = write(&world, "slow.yaml", &[], &[("orphan", 6)]);
    world.type_in(&apply(&slow)).exits(0);
    let fast = write(&world, "fast.yaml", &["second"], &[]);
    // The schedule is gone at this point, so the other command stands for a run that has yet to create it.
    let create = [
        "schedule",
        "create",
        "orphan",
        "--cron",
        "0 6 1 1 *",
        "--draft",
        r#"{ "steps": [{ "id": "call", "uses": "core.echo/echo" }] }"#,
        "Echo",
    ];
    apply_around(&world, &fast, "policy.activate", &create).exits(0);
    await_absent(&world, &["schedule", "list"], "orphan").await;
}

#[tokio::test]
async fn an_edit_of_the_generated_policy_is_reported_until_the_next_apply() {
    let world = World::up().await;
    let file = world.scratch("rules.yaml");
    fs::write(&file, "rules: [{ deny: '*/update*' }]").unwrap();
    world.type_in(&apply(&file)).exits(0);
    let reported = || world.ask(&["status"])["rules"].to_string();
    assert_eq!(reported(), "[]");
    let policy = world.scratch("policy");
    world.ask(&["policy", "get", "--write", &policy]);
    fs::write(format!("{policy}/controlplane-rules.cedar"), "// emptied").unwrap();
    world.ask(&["policy", "activate", &policy]);
    poll("status reports it", async || {
        reported().contains("was edited")
    })
    .await;
    world
        .type_in(&["diff", "--project", &file])
        .exits(1)
        .stdout_has("it was edited in the workspace");
    world.type_in(&apply(&file)).exits(0);
    assert_eq!(reported(), "[]");
}

#[tokio::test]
async fn an_apply_that_loses_a_race_revokes_nobody() {
    let world = World::up().await;
    world
        .type_in(&apply(&write(&world, "applied.yaml", &["kept"], &[])))
        .exits(0);
    let loser = write(&world, "loser.yaml", &[], &[]);
    let winner = write(&world, "winner.yaml", &["kept", "second"], &[]);
    apply_around(&world, &loser, "policy.activate", &apply(&winner)).exits(1);
    let users = world.ask(&["user", "list"]);
    let mut users = users["items"].as_array().unwrap().iter();
    assert_eq!(
        users.find(|it| it["id"] == "kept").unwrap()["roles"],
        json!(["agent"])
    );
}
