//! End-to-end tests of faulty tools, using a complete control plane and bridges in separate processes.

use std::{fs, path::Path};

use serde_json::{Value, json};
use testkit::process::Process;

use crate::{
    api::Api,
    cli::{edit_json, run},
    mcp::{calls, script},
    world::{World, command},
};

/// Starts a bridge and waits until it is serving.
pub async fn bridge(world: &World, kind: &str, file: &Path) -> Process {
    let bridge = world.spawn("bridge", &["bridge", kind, file.to_str().unwrap()]);
    bridge.line("serving").await;
    bridge
}

/// Submits a single-step plan and approves it.
pub async fn approved(world: &World, action: &str) -> String {
    let draft =
        json!({ "steps": [{ "id": "only", "uses": format!("faulty/{action}"), "with": {} }] });
    let id = world.submit(&["Call a tool", "--draft", &draft.to_string()]);
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &id, "--yes"]);
    id
}

/// Imports and installs the tools of the faulty MCP server, which records its calls in the file `calls`.
pub fn import_mcp(world: &World, version: &str) {
    let out = world.directory.path().to_str().unwrap();
    let options = ["--install", "--skill-version", version, "--out", out];
    let server = ["sh", &script(), &world.scratch("calls")];
    world.ask(&[&["skill", "import", "mcp"], &options[..], &server].concat());
}

/// Reports the result of a step as the API would, using a token that has no other grants.
async fn reported(world: &World, report: &Value) {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let url = format!("{}/v1/execution.step.report", world.context_field("/url"));
    let add = ["user", "add", "api", "--type", "service"];
    let added = world.ask(&[&add[..], &["--grant", "step.report"]].concat());
    let token = added["token"].as_str().unwrap().to_owned();
    let client = reqwest::Client::new();
    loop {
        let request = client.post(&url).bearer_auth(&token).json(report);
        let answer = request.send().await.unwrap();
        match answer.status().as_u16() {
            200 => return,
            // A new identity is accepted within a second.
            401 => {}
            status => panic!("{status}: {}", answer.text().await.unwrap()),
        }
    }
}

#[tokio::test]
async fn an_api_call_is_repeated_only_with_an_idempotency_key_or_confirmation() {
    let world = World::up().await;
    let api = Api::new();
    let here = world.directory.path();
    let document = world.write("faulty.json", &api.document());
    let import = ["skill", "import", "openapi", "--install", "--private"];
    world.ask(&[&import[..], &["--out", here.to_str().unwrap(), &document]].concat());
    // An OpenAPI document cannot specify that a 202 response means the result is reported later.
    let file = here.join("faulty.bridge.json");
    edit_json(&file, |bridged| {
        bridged["skills"][0]["tools"]["http"]["actions"]["later"]["reportsLater"] = json!(true);
    });
    let _bridge = bridge(&world, "http", &file).await;

    // The outcome is unknown, so one user confirms the retry and another approves it.
    let broken = approved(&world, "breaks").await;
    world.watch(&broken).exits(1);
    let explained = world.type_in(&["execution", "explain", &broken]);
    explained.stdout_has_all(&["may already have taken effect", "the disk is full"]);
    world
        .type_in(&["execution", "retry", &broken])
        .exits(1)
        .stderr_has("`confirm`");
    world.ask(&["execution", "retry", &broken, "--confirm", "only"]);
    world
        .wait_until(&broken, "may already have taken effect")
        .await;
    assert_eq!(api.requests("breaks").len(), 1);
    world.ask(&["execution", "approve", &broken, "--yes"]);
    world.watch(&broken).exits(0);

    // This operation declares support for idempotency keys in its document.
    let kept = approved(&world, "keeps").await;
    world.watch(&kept).exits(0);
    for operation in ["breaks", "keeps"] {
        let requests = api.requests(operation);
        assert_eq!(requests.len(), 2, "{operation}");
        assert_eq!(requests[0].key, requests[1].key, "{operation}");
    }

    // The step waits for `Retry-After` without using up its only attempt, unless the delay exceeds its timeout.
    let busy = approved(&world, "busy").await;
    world.watch(&busy).exits(0);
    assert_eq!(api.requests("busy").len(), 2);
    let shut = approved(&world, "shut").await;
    world.watch(&shut).exits(1);
    assert_eq!(api.requests("shut").len(), 1);

    let later = approved(&world, "later").await;
    world.wait_until(&later, "execution.step.accepted").await;
    let report = json!({
        "executionId": later, "stepId": "only", "token": api.requests("later")[0].token,
        "outcome": "completed", "output": { "status": 200, "body": "done at last" },
    });
    reported(&world, &report).await;
    world.watch(&later).exits(0);
    assert_eq!(api.requests("later").len(), 1);
    assert_eq!(world.ask(&["replay", "--all"])["summary"]["differences"], 0);
}

#[tokio::test]
async fn a_tool_that_changed_after_signing_must_be_imported_again() {
    let world = World::up().await;
    let here = world.directory.path();
    let begun = here.join("calls");
    import_mcp(&world, "1.0.0");
    fs::write(here.join("calls.changed"), "").unwrap();
    let file = here.join("faulty.bridge.json");
    let old = bridge(&world, "mcp", &file).await;
    old.line("differs from the signed one").await;

    let id = approved(&world, "works").await;
    world.watch(&id).exits(1);
    let explained = world.type_in(&["execution", "explain", &id]);
    explained.stdout_has_all(&["TOOL_CHANGED", "controlplane skill import mcp"]);
    let text = explained.out;
    assert!(!text.contains("may already have taken effect"), "{text}");
    assert!(calls(&begun).is_empty());
    let doctor = world.type_in(&["doctor"]);
    doctor
        .exits(1)
        .stdout_has("`faulty/works` fails: the tool has changed");
    world
        .type_in(&["skill", "actions"])
        .stdout_has("the tool has changed");

    import_mcp(&world, "1.0.1");
    // The old bridge still receives calls for the new version.
    let new = bridge(&world, "mcp", &file).await;
    new.line("worker::serve: serving").await;
    for _ in 0..6 {
        let id = approved(&world, "works").await;
        world.watch(&id).exits(0);
    }
    assert_eq!(calls(&begun), ["works"; 6]);
    assert!(!world.type_in(&["doctor"]).out.contains("has changed"));
}

#[tokio::test]
async fn a_relative_path_in_a_command_works_from_another_directory() {
    let world = World::up().await;
    let here = world.directory.path();
    fs::write(here.join("calls"), "").unwrap();
    let context = world.path("context.json");
    let mut import = command(&["--context", context.to_str().unwrap()]);
    import.args([
        "skill",
        "import",
        "mcp",
        "--install",
        "sh",
        &script(),
        "calls",
    ]);
    run(import.current_dir(here)).exits(0);

    let _bridge = bridge(&world, "mcp", &here.join("faulty.bridge.json")).await;
    let id = approved(&world, "works").await;
    world.watch(&id).exits(0);
    assert_eq!(calls(&here.join("calls")), ["works"]);
}

#[tokio::test]
async fn a_call_that_is_pending_during_an_upgrade_still_runs() {
    let world = World::up().await;
    let here = world.directory.path();
    let begun = here.join("calls");
    import_mcp(&world, "1.0.0");
    // Without a bridge, the approved step waits for a worker.
    let pending = approved(&world, "works").await;
    import_mcp(&world, "1.0.1");
    let _bridge = bridge(&world, "mcp", &here.join("faulty.bridge.json")).await;
    world.watch(&pending).exits(0);
    assert_eq!(calls(&begun), ["works"]);
}
