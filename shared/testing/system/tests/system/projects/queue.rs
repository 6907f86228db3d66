//! Calls wait for a busy MCP server before their steps start.

use std::{fs, process::Command};

use contracts::shared_state::CREDENTIALS_KEY_VARIABLE;
use serde_json::{Value, json};
use testkit::{time::poll, user_client::UserClient};

use super::{Shop, call};
use crate::{
    cli::assert_contains,
    world::{World, kill9, processes_of},
};

/// A local server that is running a slow write.
struct BusyServer {
    world: World,
    shop: Shop,
}

impl BusyServer {
    async fn start(settings: Value) -> Self {
        let shop = Shop::new("");
        let path = |name| shop.files.path().join(name);
        fs::write(path("gated.py"), include_str!("gated.py")).unwrap();
        assert!(
            Command::new("mkfifo")
                .arg(path("gate"))
                .status()
                .unwrap()
                .success()
        );
        let mut tool = settings;
        tool["command"] = json!(["python3", path("gated.py"), path("notes"), path("gate")]);
        let file = json!({ "tools": { "shop": tool }, "rules": [{ "allow": "shop/order" }] });
        fs::write(shop.file(), file.to_string()).unwrap();
        let server = Self {
            world: shop.up().await,
            shop,
        };
        server.submit("desktop-agent", "slow");
        poll("the slow write runs", async || server.notes() == "slow ").await;
        server
    }

    fn submit(&self, user: &str, note: &str) -> String {
        let draft = json!({ "steps": [{ "id": "call", "uses": "shop/order", "with": { "note": note, "units": 1 } }] });
        self.world
            .submit(&["Call", "--as", user, "--draft", &draft.to_string()])
    }

    async fn enqueue(&self, user: &str, note: &str) -> String {
        let id = self.submit(user, note);
        poll("the call is queued", async || {
            let explained = self.world.type_in(&["execution", "explain", &id, "--json"]);
            explained.out.contains("its turn at the MCP server")
        })
        .await;
        id
    }

    fn release(&self) {
        fs::write(self.shop.files.path().join("gate"), "\n").unwrap();
    }

    fn notes(&self) -> String {
        fs::read_to_string(self.shop.files.path().join("notes")).unwrap_or_default()
    }
}

#[tokio::test]
async fn requesters_take_turns_and_a_cancelled_call_is_never_sent() {
    let server = BusyServer::start(json!({})).await;
    let world = &server.world;
    let cancelled = server.enqueue("desktop-agent", "cancelled").await;
    server.enqueue("desktop-agent", "second").await;
    let last = server.enqueue("desktop-agent", "third").await;
    server.enqueue("submitter", "other").await;

    let report = world.ask(&["execution", "cancel", &cancelled]);
    assert_eq!(report["executions"]["stopped"], json!([cancelled]));
    server.release();
    world.watch(&last).exits(0);
    assert_eq!(server.notes(), "slow other second third ");
    let record = world.ask(&["execution", "get", &last]);
    assert_eq!(record["execution"]["steps"][0]["attempts"], 1, "{record}");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_hold_stops_a_queued_call() {
    let server = BusyServer::start(json!({})).await;
    let world = &server.world;
    let held = server.enqueue("desktop-agent", "held").await;
    let report = world.ask(&["hold", "place", "--all"]);
    assert_eq!(report["executions"]["stopped"], json!([held]));
    world.wait_until(&held, "execution.held").await;
    server.release();
    assert_eq!(server.notes(), "slow ");

    world.ask(&["hold", "lift", "--all"]);
    world.watch(&held).exits(0);
    assert_eq!(server.notes(), "slow held ");
    world.replays_without_differences();
}

#[tokio::test]
async fn the_project_file_can_let_writes_overlap() {
    let server = BusyServer::start(json!({ "parallelWrites": true })).await;
    let other = server.submit("submitter", "other");
    server.world.watch(&other).exits(0);
    assert_contains(&server.notes(), "other");
    server.release();
}

#[tokio::test]
async fn a_call_ends_as_unknown_soon_after_its_runner_is_killed() {
    let server = BusyServer::start(json!({})).await;
    let world = &server.world;
    let (url, password) = (
        world.context_field("/natsUrl"),
        world.file("secrets/worker.password"),
    );
    let client = UserClient::connect(&url, "worker", password.trim(), "_INBOX_worker").await;
    let mut probes = client.listen("cp.skill.demo.*.running").await;
    // The runner has confirmed the call once a second probe follows.
    for _ in 0..2 {
        probes.recv().await.unwrap();
    }
    let is_runner = |pid: &i32| {
        fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|it| it.contains("\0runner\0"))
    };
    kill9(
        world
            .processes()
            .into_iter()
            .map(|it| it.0)
            .find(is_runner)
            .unwrap(),
    );

    let listed = world.ask(&["execution", "list"]);
    let id = listed["items"][0]["executionId"].as_str().unwrap();
    world.wait_until(id, "execution.failed").await;
    assert_eq!(world.ask(&["log", id])["outcome"], "unknown");
    assert_eq!(server.notes(), "slow ");
    // The server has outlived its runner.
    for (pid, name) in processes_of(server.shop.files.path()) {
        if name.contains("python") {
            kill9(pid);
        }
    }
}

#[tokio::test]
async fn a_queued_call_fails_unsent_if_its_session_is_lost() {
    let server = BusyServer::start(json!({})).await;
    let world = &server.world;
    let queued = server.enqueue("desktop-agent", "queued").await;
    let processes = processes_of(server.shop.files.path());
    kill9(
        processes
            .iter()
            .find(|it| it.1.contains("python"))
            .unwrap()
            .0,
    );

    world.watch(&queued).exits(1);
    let record = world.ask(&["execution", "get", &queued]);
    assert_eq!(record["execution"]["steps"][0]["errorCode"], "SESSION_LOST");
    world
        .watch(&server.submit("desktop-agent", "later"))
        .exits(0);
    assert_eq!(server.notes(), "slow later ");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_queued_repetition_needs_approval_if_the_call_before_it_has_an_unknown_outcome() {
    // Spaces make no new message, and a remark makes no new payment.
    let payment =
        json!({ "effect": "money", "amount": { "decimal": "/units", "defaultCurrency": "EUR" } });
    for (order, note) in [
        (json!({ "effect": "external" }), "slow "),
        (payment, "second attempt"),
    ] {
        let server = BusyServer::start(json!({ "overrides": { "order": order } })).await;
        let repeated = server.enqueue("submitter", note).await;
        fs::write(server.shop.files.path().join("gate"), "fail\n").unwrap();
        server
            .world
            .wait_until(&repeated, "execution.step.blocked")
            .await;
        assert_eq!(server.notes(), "slow ");
        server.world.replays_without_differences();
    }
}

#[tokio::test]
async fn the_loss_of_a_selection_is_reported_once_by_a_runner_with_another_key() {
    let shop = Shop::new("");
    let path = |name| shop.files.path().join(name);
    fs::write(path("gated.py"), include_str!("gated.py")).unwrap();
    let tool = json!({ "command": ["python3", path("gated.py"), path("notes")] });
    let file = json!({ "tools": { "shop": tool }, "rules": [{ "allow": ["shop/order", "shop/use_shelf"] }] });
    fs::write(shop.file(), file.to_string()).unwrap();
    let mut world = shop.up().await;
    assert_eq!(call(&world, "use_shelf", "top").await["outcome"], "done");

    let key = path("other.key");
    fs::write(&key, "1".repeat(64)).unwrap();
    for (note, outcome) in [("lost", "failed"), ("informed", "done")] {
        world.stop().await;
        world
            .again_with_env(
                &["--project", &shop.file()],
                &[(CREDENTIALS_KEY_VARIABLE, key.to_str().unwrap())],
            )
            .await;
        assert_eq!(call(&world, "order", note).await["outcome"], outcome);
    }
    assert_eq!(fs::read_to_string(path("notes")).unwrap(), "top informed ");
}
