//! The runner of a control plane that runs elsewhere. `skill_projects.py` checks it with functions.

use std::{fs, process::Command, sync::Arc};

use axum::{Json, Router, extract::Request, routing::any};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{nats::server_binary, process::Process, time::poll};
use tokio::sync::{Semaphore, mpsc};

use super::{Shop, call};
use crate::{
    cli::assert_contains,
    mock::ThreadServer,
    world::{World, directory, kill9, type_in},
};

/// A host with its own copy of a project.
struct Host {
    copy: TempDir,
    runner: Process,
}

impl Host {
    fn start(world: &World) -> Self {
        let copy = directory();
        let file = copy.path().join("controlplane.yaml");
        let words = ["service", "runner", "--project", file.to_str().unwrap()];
        Self {
            runner: world.spawn("runner", &words),
            copy,
        }
    }

    fn pull(&self, shop: &Shop) {
        for name in ["shop.json", "controlplane.lock", "controlplane.yaml"] {
            fs::copy(shop.files.path().join(name), self.copy.path().join(name)).unwrap();
        }
    }
}

fn apply(world: &World, shop: &Shop) {
    type_in(&["check", "--project", &shop.file()]).exits(0);
    world
        .type_in(&["apply", "--project", &shop.file(), "--yes"])
        .exits(0);
}

/// Waits until the runner reports this state for `shop`, with a reason that contains `reason`.
async fn reports(world: &World, state: &str, reason: &str) {
    poll(
        &format!("the runner reports {state}: {reason}"),
        async || {
            let tool = world.ask(&["status"])["runners"][0]["tools"]["shop"].clone();
            let actual = tool["reason"].as_str().unwrap_or_default();
            tool["state"] == state
                && actual.contains(reason)
                && actual.is_empty() == reason.is_empty()
        },
    )
    .await;
}

/// Ignores where the output is wrapped.
fn assert_prints(world: &World, command: &str, text: &str) {
    let output = world.type_in(&[command]).out;
    assert_contains(
        &output.split_whitespace().collect::<Vec<_>>().join(" "),
        text,
    );
}

fn submit(world: &World) -> String {
    let draft = json!({ "steps": [{ "id": "call", "uses": "shop/list", "with": {} }] });
    world.submit(&["Call", "--draft", &draft.to_string()])
}

#[tokio::test]
async fn a_runner_runs_only_the_applied_version_of_its_own_copy() {
    let shop = Shop::new("");
    let world = World::up().await;
    apply(&world, &shop);
    assert_prints(&world, "status", "run `controlplane service runner`");
    let host = Host::start(&world);
    reports(&world, "differs", "is missing or invalid").await;
    host.pull(&shop);
    assert_eq!(call(&world, "list", "a").await["outcome"], "done");

    // The copy is ahead of the control plane.
    let second = shop.tools().replace("' }", "/second' }");
    fs::write(shop.file(), &second).unwrap();
    type_in(&["check", "--project", &shop.file()]).exits(0);
    host.pull(&shop);
    reports(
        &world,
        "running",
        "its entry in the project file is not the applied one",
    )
    .await;
    assert_eq!(call(&world, "list", "b").await["outcome"], "done");
    apply(&world, &shop);
    assert_eq!(call(&world, "list", "c").await["outcome"], "done");

    // The control plane is ahead of the copy.
    fs::write(shop.file(), second.replace("second", "third")).unwrap();
    apply(&world, &shop);
    reports(&world, "differs", "update this host's copy").await;
    for command in ["status", "doctor"] {
        assert_prints(
            &world,
            command,
            "`shop` is not running: its entry in the project file",
        );
    }
    let waiting = submit(&world);
    host.pull(&shop);
    world.watch(&waiting).exits(0);
    assert_eq!(
        shop.calls(),
        ["/list", "/list", "/second/list", "/third/list"]
    );

    host.runner.term();
    poll("the runner leaves", async || {
        world.ask(&["status"])["runners"] == json!([])
    })
    .await;
    world.replays_without_differences();
}

#[tokio::test]
async fn a_session_stays_with_its_runner_until_another_takes_over() {
    let shop = Shop::new("");
    let record = shop.files.path().join("counts");
    let server = shop.files.path().join("counter.py");
    fs::write(&server, include_str!("counter.py")).unwrap();
    let file = json!({ "tools": { "shop": { "command": ["python3", server, record] } } });
    fs::write(shop.file(), file.to_string()).unwrap();
    let world = World::up().await;
    apply(&world, &shop);
    let first = Host::start(&world);
    first.pull(&shop);
    reports(&world, "running", "").await;
    let second = Host::start(&world);
    second.pull(&shop);
    poll("the second runner stands by", async || {
        world.ask(&["status"]).to_string().contains("standby")
    })
    .await;

    for number in 0..8 {
        if number == 4 {
            kill9(world.pid_of("nats-server"));
            poll("the control plane recovers", async || {
                let status = world.type_in(&["--json", "status"]).out;
                status.contains("\"services\":[]") && status.contains("\"isUnserved\":false")
            })
            .await;
        }
        world.watch(&submit(&world)).exits(0);
    }
    first.runner.term();
    poll("the first runner leaves", async || {
        world.ask(&["status"])["runners"][1].is_null()
    })
    .await;
    world.watch(&submit(&world)).exits(0);
    assert_eq!(fs::read_to_string(record).unwrap(), "1 2 3 4 5 6 7 8 1 ");
}

#[tokio::test]
async fn the_installed_version_starts_after_an_interrupted_apply() {
    let shop = Shop::new("");
    let world = World::up().await;
    apply(&world, &shop);
    // The policy records a version that was never installed.
    let mut bundle = world.ask(&["ask", "policy.get", "{}"])["bundle"].clone();
    bundle["project"]["tools"]["shop"]["version"] = json!("9.0.0");
    let input = json!({ "bundle": bundle }).to_string();
    world.ask(&["--as", "admin", "ask", "policy.activate", &input]);

    let host = Host::start(&world);
    host.pull(&shop);
    reports(&world, "running", "`apply` has not finished").await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "done");
}

#[tokio::test]
async fn a_secret_that_disappears_is_reported() {
    let shop = Shop::new("");
    let entry = shop
        .tools()
        .replace("' }", "', headers: { X-Key: '${file:shop.key}' } }");
    fs::write(shop.file(), entry).unwrap();
    let world = World::up().await;
    apply(&world, &shop);
    let host = Host::start(&world);
    let secret = host.copy.path().join("shop.key");
    fs::write(&secret, "the key of the shop").unwrap();
    host.pull(&shop);
    reports(&world, "running", "").await;
    fs::remove_file(&secret).unwrap();
    reports(&world, "failed", "shop.key").await;
}

#[tokio::test]
async fn a_command_that_was_not_applied_never_starts() {
    let shop = Shop::new("");
    let world = World::up().await;
    apply(&world, &shop);
    let host = Host::start(&world);
    let altered = "tools:\n  shop: { command: touch ran }\n  other: { command: touch ran }\n";
    fs::write(host.copy.path().join("controlplane.yaml"), altered).unwrap();
    reports(
        &world,
        "differs",
        "its entry in the project file is not the applied one",
    )
    .await;
    host.pull(&shop);
    reports(&world, "running", "").await;
    assert!(!host.copy.path().join("ran").exists());

    world.ask(&["skill", "disable", "shop", "--reason", "unsafe"]);
    reports(&world, "not_installed", "it is disabled").await;
}

#[tokio::test]
async fn an_apply_lets_a_running_call_finish_and_delays_no_other() {
    let (arrived, mut arrivals) = mpsc::unbounded_channel();
    let release = Arc::new(Semaphore::new(0));
    let released = Arc::clone(&release);
    let slow = ThreadServer::start(Router::new().fallback(any(move |_: Request| async move {
        arrived.send(()).unwrap();
        drop(released.acquire().await);
        Json(json!({}))
    })));
    let shop = Shop::new("");
    let slow_url = format!("http://{}", slow.address);
    fs::write(shop.file(), shop.tools().replace(&shop.url(), &slow_url)).unwrap();
    let world = World::up().await;
    apply(&world, &shop);
    let host = Host::start(&world);
    host.pull(&shop);
    let running = submit(&world);
    arrivals.recv().await.unwrap();

    shop.write("");
    apply(&world, &shop);
    host.pull(&shop);
    assert_eq!(call(&world, "list", "a").await["outcome"], "done");
    release.add_permits(1);
    world.watch(&running).exits(0);
    assert!(arrivals.is_empty(), "the call was sent twice");
    assert_eq!(shop.calls(), ["/list"]);
}

#[tokio::test]
async fn a_missing_secret_is_named_and_delays_no_other_tool() {
    let shop = Shop::new("");
    let with_key = shop
        .tools()
        .replace("' }", "', headers: { X-Key: '${file:key}' } }");
    let desk = format!(
        "  desk: {{ openapi: ./shop.json, url: '{}' }}\n",
        shop.url()
    );
    fs::write(shop.file(), with_key + &desk).unwrap();
    fs::write(shop.files.path().join("key"), "a-dummy-key").unwrap();
    let world = World::up().await;
    apply(&world, &shop);
    let host = Host::start(&world);
    host.pull(&shop);
    reports(&world, "failed", "/key").await;
    poll("the other tool runs", async || {
        world.ask(&["status"])["runners"][0]["tools"]["desk"]["state"] == "running"
    })
    .await;
    fs::write(host.copy.path().join("key"), "a-dummy-key").unwrap();
    assert_eq!(call(&world, "list", "a").await["outcome"], "done");
}

#[tokio::test]
async fn a_restricted_worker_is_named_and_the_default_configuration_serves_every_tool() {
    let place = directory();
    let path = |name: &str| place.path().join(name).display().to_string();
    let write_config = |restriction: &[&str]| {
        let words = [
            "broker-config",
            "--passwords",
            &path("passwords"),
            "--store",
            &path("store"),
            "--listen",
            "127.0.0.1:-1",
            "--durability",
            "process",
        ];
        let config = type_in(&[&words[..], restriction].concat());
        fs::write(path("nats.conf"), &config.exits(0).out).unwrap();
    };
    write_config(&["--serves", "other"]);
    let mut server = Command::new(server_binary());
    server.args(["-c", &path("nats.conf")]);
    let server = Process::spawn("nats", server, &place.path().join("nats.log"));
    let listening = server.line("Listening for client connections on").await;
    let url = format!("nats://{}", listening.split_whitespace().last().unwrap());
    let shop = Shop::new("");
    let world = World::up_with(&[
        "--nats-url",
        &url,
        "--nats-passwords",
        &path("passwords"),
        "--project",
        &shop.file(),
    ])
    .await;
    let fix = "add `--serves shop` to `broker-config`";
    world.process().line(fix).await;
    reports(&world, "failed", fix).await;
    for command in ["status", "doctor"] {
        assert_prints(&world, command, fix);
    }

    write_config(&[]);
    server.reload();
    assert_eq!(call(&world, "list", "a").await["outcome"], "done");
    assert!(
        !server
            .output()
            .join("\n")
            .contains("Subscription Violation")
    );
}

#[tokio::test]
async fn apply_checks_its_grants_first_and_diff_shows_what_it_has_not_done() {
    let shop =
        Shop::new("agents: [bot]\nschedules:\n  nightly: { cron: '0 3 1 1 *', call: shop/list }\n");
    let complete = World::up().await;
    apply(&complete, &shop);
    let world = World::up().await;
    let token = world.ask(&["user", "add", "ci", "--role", "admin"])["token"].clone();
    let mut context = world.context();
    context["identities"] = json!({ "ci": { "id": "ci", "token": token } });
    let context = world.write("ci.json", &context);
    let refused = type_in(&[
        "--context",
        &context,
        "apply",
        "--project",
        &shop.file(),
        "--yes",
    ]);
    refused
        .exits(1)
        .stderr_has("`ci` may not change people and agents: give it the role `user-admin`")
        .stderr_has("give it the role `submitter`");
    let project = |world: &World| world.ask(&["policy", "get"])["bundle"]["project"].clone();
    assert_eq!(project(&world), Value::Null);

    // This leaves the workspace as an `apply` does that is killed after activating the policy.
    let policy = complete.scratch("policy");
    complete.ask(&["policy", "get", "--write", &policy]);
    world.ask(&["policy", "activate", &policy]);
    poll("the policy is active", async || {
        project(&world) == project(&complete)
    })
    .await;
    let diff = world.type_in(&["diff", "--project", &shop.file()]);
    for line in [
        "+ tool shop: it is not installed yet",
        "+ schedule nightly",
        "the roles of bot",
    ] {
        assert_contains(&diff.exits(1).out, line);
    }
    apply(&world, &shop);
    world
        .type_in(&["diff", "--project", &shop.file()])
        .exits(0)
        .stdout_has("matches");
}
