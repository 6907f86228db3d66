//! Erasure while the services run: content is hidden first, and its bytes are deleted later.

use std::{fs, path::Path, process::Command};

use contracts::caller::CALLER_INBOX_PREFIX;
use serde_json::{Value, json};
use testkit::user_client::UserClient;

use super::{
    AT_ONCE, DELETES_SOON, ONLY_HIDES, SUBJECT, assert_erased, contains, draft, echo, request,
    run_due, save, until_completed, up_with_small_windows,
};
use crate::{
    cli::{HELLO, assert_contains, run},
    storage::backups::{backup, restore},
    support::agent::eventually,
    world::{World, data_in, directory, type_in},
};

/// Publishes an intent and an invalid message to the inbox. Returns the execution.
async fn publish(world: &World) -> String {
    let password = world.file("secrets/demo.submitter.password");
    let url = world.context_field("/natsUrl");
    let client = UserClient::connect(&url, "demo.submitter", &password, CALLER_INBOX_PREFIX).await;
    let draft: Value = serde_json::from_str(&draft(SUBJECT)).unwrap();
    let event = json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "id": "order-1", "source": "/shop",
        "data": { "workspaceId": "demo", "text": SUBJECT, "draft": draft },
    });
    for message in [&event.to_string(), SUBJECT] {
        client
            .publish("cp.inbox.demo.submitter", message.as_bytes())
            .await;
    }
    let id = eventually(|| {
        world.ask(&["execution", "list"])["items"][0]["executionId"]
            .as_str()
            .map(str::to_owned)
    })
    .await;
    world.watch(&id).exits(0);
    eventually(|| {
        world
            .type_in(&["erasure", "search", SUBJECT])
            .out
            .contains("message:1")
            .then_some(())
    })
    .await;
    id
}

/// Checks the APIs that return more than one execution.
pub(super) fn assert_unreadable(world: &World) {
    for words in [
        &["execution", "list"][..],
        &["execution", "list", "--over", "nats"],
        &["ask", "overview.get", "{}"],
        &["schedule", "list", "--disabled"],
        &["events", "show", "--payloads"],
        &["events", "forward"],
        &["inbox", "refused"],
        &["report", "approvals"],
        &["report", "changes"],
    ] {
        let answer = world.type_in(&[&["--json"], words].concat());
        assert!(!answer.exits(0).out.contains(SUBJECT), "{words:?}");
    }
    assert_eq!(
        world.ask(&["erasure", "search", SUBJECT])["items"],
        json!([])
    );
}

fn assert_receipt_verifies(world: &World, id: &str) {
    let file = world.scratch("receipt");
    world.ask(&["erasure", "show", "privacy-1", "--receipt", &file]);
    let key = world.context_field("/checkpointKey");
    let verify = ["evidence", "verify", &file, "--key", &key];
    type_in(&verify)
        .exits(0)
        .stdout_has_all(&["`privacy-1`", id, "message:1"]);
    let altered = fs::read_to_string(&file)
        .unwrap()
        .replace("message:1", "message:2");
    fs::write(&file, altered).unwrap();
    type_in(&verify).exits(1);
}

#[tokio::test]
async fn hidden_content_stays_hidden_and_is_deleted_after_a_crash_or_a_restore() {
    let mut world = up_with_small_windows(&AT_ONCE, &[ONLY_HIDES]).await;
    let published = publish(&world).await;
    let large = echo(
        &world,
        &format!("{}{SUBJECT}", "0123456789 ".repeat(25_000)),
    );
    let blocked = world.submit_blocked(SUBJECT, HELLO).await;
    let other = world.run_hello();
    fs::write(world.path("logs/tool.log"), SUBJECT).unwrap();
    let checkpoint = save(&world, "checkpoint", &["evidence", "checkpoint"]);
    let key = world.context_field("/checkpointKey");
    let replay = [
        "replay",
        "--all",
        "--checkpoint",
        &checkpoint,
        "--key",
        &key,
    ];
    let processes = world.processes();

    world
        .type_in(&request("privacy-1", &["--containing", SUBJECT]))
        .exits(0)
        .stdout_has_all(&["4 pending", "within a minute"]);
    world.process().line("run finished").await;
    world.ask(&["execution", "approve", &blocked, "--yes"]);
    eventually(|| (world.file("erasures.jsonl").lines().count() == 4).then_some(())).await;
    run_due(&world).await;
    assert_erased(&world, &large);
    assert_unreadable(&world);
    world.ask(&replay);
    world
        .type_in(&[
            "erasure",
            "show",
            "privacy-1",
            "--receipt",
            &world.scratch("receipt"),
        ])
        .exits(1)
        .stderr_has("not completed")
        .stdout_has_all(&["deleting, 4 erased", "are due for deletion by"]);
    world
        .type_in(&["doctor"])
        .stdout_has("erased data is unreadable");
    assert_eq!(world.processes(), processes);

    let full = world.scratch("full");
    backup(&world, Path::new(&full)).exits(0);
    world.kill9().await;
    let storage = world.scratch("storage");
    run(Command::new("cp")
        .arg("-a")
        .arg(world.path("storage"))
        .arg(&storage))
    .exits(0);
    assert!(contains(&world.path("broker"), SUBJECT) && contains(storage.as_ref(), SUBJECT));

    let finish = async |world: &World| {
        world
            .type_in(&["execution", "get", &published])
            .stderr_has("was erased");
        until_completed(world, "privacy-1").await;
        assert!(!contains(&world.data(), SUBJECT));
        assert_contains(&world.file("erasures.jsonl"), &large);
        world.ask(&["execution", "get", &other]);
        world.ask(&replay);
    };
    world.again_with_env(&AT_ONCE, &[DELETES_SOON]).await;
    finish(&world).await;
    assert_receipt_verifies(&world, &published);
    world.stop().await;
    for source in [&full, &storage] {
        let restored = directory();
        restore(source.as_ref(), &data_in(restored.path()), &[]).exits(0);
        finish(&World::up_in_with_env(restored, &AT_ONCE, &[DELETES_SOON]).await).await;
    }
    assert!(!contains(storage.as_ref(), SUBJECT));
}

#[tokio::test]
async fn a_late_legal_hold_prevails_and_a_crashed_projector_resumes() {
    let marks = directory();
    let mark = marks.path().join("reached");
    let failing_at = |name| {
        vec![
            DELETES_SOON,
            ("CONTROL_PLANE_FAILPOINT", name),
            ("CONTROL_PLANE_FAILPOINT_FILE", mark.to_str().unwrap()),
        ]
    };
    let mut stopping = failing_at("erasure-signed");
    stopping.push(("CONTROL_PLANE_FAILPOINT_STOPS", "1"));
    let mut world = up_with_small_windows(&[], &stopping).await;
    let id = echo(&world, SUBJECT);
    world.run_hello();
    world.ask(&request("privacy-1", &[&id]));
    let projector = world.pid_of("projector").to_string();
    world.process().notify();
    eventually(|| {
        fs::read_to_string(format!("/proc/{projector}/status"))
            .ok()?
            .find("(stopped)")
    })
    .await;
    world.ask(&["retention", "hold", "case-1", "--execution", &id]);
    run(Command::new("kill").args(["-CONT", &projector])).exits(0);
    world.process().line("erased 0 executions").await;
    world.ask(&["execution", "get", &id]);
    world.stop().await;

    fs::remove_file(&mark).unwrap();
    world
        .again_with_env(&AT_ONCE, &failing_at("erasure-swept"))
        .await;
    world.ask(&["retention", "release", "case-1"]);
    until_completed(&world, "privacy-1").await;
    assert!(mark.exists());
    assert!(!contains(&world.data(), SUBJECT));
    assert_eq!(
        world.ask(&["replay", "--all"])["erasures"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
}
