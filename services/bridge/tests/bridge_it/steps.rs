//! End-to-end tests of faulty tools, using a complete control plane and bridges in separate processes.

use std::{fs, path::Path};

use serde_json::{Value, json};
use testkit::process::Process;

use crate::{
    api::Api,
    mcp::{SERVER, calls},
    world::{World, command},
};

/// Starts a bridge and waits until it is serving.
async fn bridge(world: &World, kind: &str, file: &Path) -> Process {
    let context = world.path("context.json");
    let words = [
        "--context",
        context.to_str().unwrap(),
        "bridge",
        kind,
        file.to_str().unwrap(),
    ];
    let log = world.directory.path().join("bridge.log");
    let bridge = Process::spawn("bridge", command(&words), &log);
    bridge.line("serving").await;
    bridge
}

/// Submits a single-step plan and approves it.
async fn approved(world: &World, action: &str) -> String {
    let draft =
        json!({ "steps": [{ "id": "only", "uses": format!("faulty/{action}"), "with": {} }] });
    let id = world.submit(&["Call a tool", "--draft", &draft.to_string()]);
    until(world, &id, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &id, "--yes"]);
    id
}

async fn until(world: &World, id: &str, event: &str) {
    let context = world.path("context.json");
    let words = ["--json", "--context", context.to_str().unwrap()];
    let words = [&words[..], &["execution", "watch", id]].concat();
    let log = world.directory.path().join(format!("watch-{id}.log"));
    let watch = Process::spawn("watch", command(&words), &log);
    watch.line(event).await;
}

/// Reports the result of a step as the API would, using a token that has no other grants.
async fn reported(world: &World, report: &Value) {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let context: Value = serde_json::from_str(&world.file("context.json")).unwrap();
    let url = format!(
        "{}/v1/execution.step.report",
        context["url"].as_str().unwrap()
    );
    let api = [
        "user",
        "add",
        "api",
        "--type",
        "service",
        "--grant",
        "step.report",
    ];
    let token = world.ask(&api)["token"].as_str().unwrap().to_owned();
    let client = reqwest::Client::new();
    loop {
        let request = client
            .post(&url)
            .bearer_auth(&token)
            .body(report.to_string());
        let answer = request.header("Content-Type", "application/json").send();
        let answer = answer.await.unwrap();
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
    let document = here.join("faulty.json");
    fs::write(&document, api.document().to_string()).unwrap();
    let [document, out] = [&document, here].map(|path| path.to_str().unwrap());
    world.ask(&[
        "skill",
        "import",
        "openapi",
        "--install",
        "--private",
        "--out",
        out,
        document,
    ]);
    // An OpenAPI document cannot specify that a 202 response means the result is reported later.
    let file = here.join("faulty.bridge.json");
    let mut bridged: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    bridged["skills"][0]["tools"]["http"]["actions"]["later"]["reportsLater"] = json!(true);
    fs::write(&file, bridged.to_string()).unwrap();
    let _bridge = bridge(&world, "http", &file).await;

    // The outcome is unknown, so one user confirms the retry and another approves it.
    let broken = approved(&world, "breaks").await;
    assert_eq!(world.type_in(&["execution", "watch", &broken]).code, 1);
    let told = world.type_in(&["execution", "explain", &broken]).out;
    assert!(told.contains("may already have taken effect"), "{told}");
    assert!(told.contains("the disk is full"), "{told}");
    let again = world.type_in(&["execution", "retry", &broken]);
    assert_eq!(again.code, 1, "{}", again.out);
    assert!(again.err.contains("`confirm`"), "{}", again.err);
    world.ask(&["execution", "retry", &broken, "--confirm", "only"]);
    until(&world, &broken, "may already have taken effect").await;
    assert_eq!(api.asked("breaks").len(), 1);
    world.ask(&["execution", "approve", &broken, "--yes"]);
    assert_eq!(world.type_in(&["execution", "watch", &broken]).code, 0);

    // This operation declares support for idempotency keys in its document.
    let kept = approved(&world, "keeps").await;
    assert_eq!(world.type_in(&["execution", "watch", &kept]).code, 0);
    for operation in ["breaks", "keeps"] {
        let asked = api.asked(operation);
        assert_eq!(asked.len(), 2, "{operation}");
        assert_eq!(asked[0].key, asked[1].key, "{operation}");
    }

    // The step waits for `Retry-After` without using up its only attempt, unless the delay exceeds its timeout.
    let busy = approved(&world, "busy").await;
    assert_eq!(world.type_in(&["execution", "watch", &busy]).code, 0);
    assert_eq!(api.asked("busy").len(), 2);
    let shut = approved(&world, "shut").await;
    assert_eq!(world.type_in(&["execution", "watch", &shut]).code, 1);
    assert_eq!(api.asked("shut").len(), 1);

    let later = approved(&world, "later").await;
    until(&world, &later, "execution.step.accepted").await;
    let report = json!({
        "executionId": later, "stepId": "only", "token": api.asked("later")[0].token,
        "outcome": "completed", "output": { "status": 200, "body": "done at last" },
    });
    reported(&world, &report).await;
    assert_eq!(world.type_in(&["execution", "watch", &later]).code, 0);
    assert_eq!(api.asked("later").len(), 1);
    assert_eq!(world.ask(&["replay", "--all"])["summary"]["differences"], 0);
}

#[tokio::test]
async fn a_tool_that_changed_after_signing_must_be_imported_again() {
    let world = World::up().await;
    let here = world.directory.path();
    let begun = here.join("calls");
    let import = |version: &str| {
        let mut words = vec![
            "skill",
            "import",
            "mcp",
            "--install",
            "--skill-version",
            version,
        ];
        words.extend(["--out", here.to_str().unwrap(), "sh", SERVER]);
        words.push(begun.to_str().unwrap());
        world.ask(&words);
    };
    import("1.0.0");
    fs::write(here.join("calls.changed"), "").unwrap();
    let file = here.join("faulty.bridge.json");
    let old = bridge(&world, "mcp", &file).await;
    old.line("differs from the signed one").await;

    let id = approved(&world, "works").await;
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 1);
    let told = world.type_in(&["execution", "explain", &id]).out;
    assert!(told.contains("TOOL_CHANGED"), "{told}");
    assert!(told.contains("controlplane skill import mcp"), "{told}");
    assert!(!told.contains("may already have taken effect"), "{told}");
    assert!(calls(&begun).is_empty());

    import("1.0.1");
    // The old bridge still receives calls for the new version.
    let new = bridge(&world, "mcp", &file).await;
    new.line("worker::serve: serving").await;
    for _ in 0..6 {
        let id = approved(&world, "works").await;
        assert_eq!(world.type_in(&["execution", "watch", &id]).code, 0);
    }
    assert_eq!(calls(&begun), ["works"; 6]);
}

#[tokio::test]
async fn a_relative_path_in_a_command_works_from_another_directory() {
    let world = World::up().await;
    let here = world.directory.path();
    fs::write(here.join("calls"), "").unwrap();
    let context = world.path("context.json");
    let import = [
        "--context",
        context.to_str().unwrap(),
        "skill",
        "import",
        "mcp",
        "--install",
        "sh",
        SERVER,
        "calls",
    ];
    assert!(
        command(&import)
            .current_dir(here)
            .output()
            .unwrap()
            .status
            .success()
    );

    let _bridge = bridge(&world, "mcp", &here.join("faulty.bridge.json")).await;
    let id = approved(&world, "works").await;
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 0);
    assert_eq!(calls(&here.join("calls")), ["works"]);
}

#[tokio::test]
async fn a_call_that_is_pending_during_an_upgrade_still_runs() {
    let world = World::up().await;
    let here = world.directory.path();
    let begun = here.join("calls");
    let import = |version| {
        let (out, begun) = (here.to_str().unwrap(), begun.to_str().unwrap());
        let options = ["--install", "--skill-version", version, "--out", out];
        world.ask(
            &[
                &["skill", "import", "mcp"],
                &options[..],
                &["sh", SERVER, begun],
            ]
            .concat(),
        );
    };
    import("1.0.0");
    // Without a bridge, the approved step waits for a worker.
    let pending = approved(&world, "works").await;
    import("1.0.1");
    let _bridge = bridge(&world, "mcp", &here.join("faulty.bridge.json")).await;
    assert_eq!(world.type_in(&["execution", "watch", &pending]).code, 0);
    assert_eq!(calls(&begun), ["works"]);
}
