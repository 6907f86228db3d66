//! Tests of `backup` on a control plane that is in use, and of `restore` to another location.

mod own_broker;

use std::{fs, path::Path, thread};

use serde_json::{Value, json};

use crate::{
    cli::{HELLO, run},
    world::{Answer, World, command, data_in, directory, type_in},
};

/// A plan that is running when the backup is taken and resumes on a timer.
const WAIT: &str = r#"{"steps":[
    {"id":"wait","uses":"core.wait/wait","with":{"ms":3000}},
    {"id":"hello","uses":"core.echo/echo","needs":["wait"],"with":{}}
]}"#;

pub fn backup(world: &World, to: &Path) -> Answer {
    world.type_in(&["backup", to.to_str().unwrap()])
}

pub fn restore(backup: &Path, data: &Path, options: &[&str]) -> Answer {
    let [backup, data] = [backup, data].map(|path| path.to_str().unwrap());
    let words = [&["restore", backup, "--data", data][..], options].concat();
    run(&mut command(&words))
}

pub fn finish_review(world: &World) {
    world.ask(&["hold", "lift", "--restore", "--yes"]);
}

fn events_of(world: &World, execution: &str) -> Vec<Value> {
    let trace = world.ask(&["trace", "get", execution]);
    trace["entries"].as_array().unwrap().clone()
}

#[tokio::test]
async fn a_live_backup_resumes_elsewhere_without_repeating_steps() {
    let world = World::up().await;
    let hello = ["Say hello", "--draft", HELLO];
    let done = world.submit(&hello);
    world.wait_until(&done, "execution.completed").await;
    let before = events_of(&world, &done);
    let blocked = world.submit_blocked("Say hello", HELLO).await;
    let waits = world.submit(&["Wait", "--draft", WAIT]);
    world.wait_until(&waits, "execution.step.started").await;

    let context = world.path("context.json");
    let busy = thread::spawn(move || {
        let context = context.to_str().unwrap();
        for _ in 0..20 {
            let submit = ["--context", context, "intent", "submit"];
            type_in(&[&submit[..], &hello].concat()).exits(0);
        }
    });
    let place = directory();
    let kept = place.path().join("backup");
    backup(&world, &kept).exits(0);
    busy.join().unwrap();
    let again = backup(&world, &kept);
    assert_eq!(
        again.code, 2,
        "a backup must not be overwritten: {}",
        again.err
    );
    world.stop().await;

    let data = data_in(place.path());
    restore(&kept, &data, &["--unfinished", "go-on"]).exits(0);
    restore(&kept, &data, &[]).exits(2);

    let world = World::up_in(place).await;
    world
        .type_in(&["execution", "approve", &blocked, "--yes"])
        .exits(0);
    let all = world.ask(&["execution", "list", "--limit", "100"]);
    let all = all["items"].as_array().unwrap();
    assert!(all.len() >= 3, "{all:?}");
    for execution in all {
        let id = execution["executionId"].as_str().unwrap();
        world.wait_until(id, "execution.completed").await;
        let events = events_of(&world, id);
        let ended = events
            .iter()
            .filter(|it| it["event"] == "execution.step.completed");
        let steps = if id == waits { 2 } else { 1 };
        assert_eq!(ended.count(), steps, "{events:?}");
    }
    assert_eq!(events_of(&world, &done), before);
    world.replays_without_differences();
}

#[tokio::test]
async fn restore_rejects_a_corrupt_backup_and_can_cancel_unfinished_executions() {
    let world = World::up().await;
    let blocked = world.submit_blocked("Say hello", HELLO).await;
    let yearly = ["schedule", "create", "yearly", "Say hello"];
    let created = world.ask(&[yearly, ["--cron", "@yearly", "--draft", HELLO]].concat());
    let place = directory();
    let kept = place.path().join("backup");
    backup(&world, &kept).exits(0);
    world.stop().await;

    let data = data_in(place.path());
    let refused = |name: &str, change: fn(&mut Vec<u8>), says: &str| {
        let file = kept.join(name);
        let whole = fs::read(&file).unwrap();
        let mut changed = whole.clone();
        change(&mut changed);
        fs::write(&file, changed).unwrap();
        restore(&kept, &data, &[]).exits(1).stderr_has(says);
        assert!(
            !data.exists(),
            "restoring an invalid backup must not create anything"
        );
        fs::write(&file, whole).unwrap();
    };
    let flip = |bytes: &mut Vec<u8>| *bytes.last_mut().unwrap() ^= 1;
    let log = "CONTROL_PLANE_00.snapshot";
    refused(log, flip, log);
    refused(log, |bytes| bytes.truncate(100), log);
    let newer = |bytes: &mut Vec<u8>| *bytes = json!({ "format": 9 }).to_string().into_bytes();
    refused("backup.json", newer, "newer version");
    let described = kept.join("backup.json");
    let description = fs::read(&described).unwrap();
    fs::remove_file(&described).unwrap();
    restore(&kept, &data, &[]).exits(2);
    fs::write(&described, description).unwrap();

    restore(&kept, &data, &["--unfinished", "cancel"])
        .exits(0)
        .stdout_has("restored, 1 cancelled")
        .stdout_has("scheduled runs that were due since the backup are skipped")
        .stdout_has("its storage may have newer events");
    let streams = data
        .join("broker/data/jetstream")
        .join(journal::broker::ACCOUNT)
        .join("streams");
    assert!(streams.join("CONTROL_PLANE_INBOX_demo").exists());
    let principals = data.join("principals.json");
    let mut add = command(&["user", "add", "owner", "--role", "submitter"]);
    let add = add.args(["--workspace", "demo", "--principals"]);
    run(add.arg(principals)).exits(0);
    let world = World::up_in(place).await;
    let users = world.type_in(&["user", "list"]);
    users.exits(0).stdout_has("owner");
    world.wait_until(&blocked, "execution.failed").await;
    let record = world.ask(&["execution", "get", &blocked]);
    assert_eq!(record["execution"]["failure"]["code"], "CANCELLED");
    // Runs due after the backup may already have happened, so the schedule is recreated.
    let listed = world.ask(&["schedule", "list"]);
    let (before, after) = (&created["schedule"], &listed["items"][0]);
    assert_eq!(before["next"], after["next"]);
    assert_ne!(before["createdAt"], after["createdAt"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_restore_keeps_the_revocations_and_roles_of_the_generated_identities() {
    let world = World::up().await;
    world.ask(&["user", "revoke", "desktop-agent"]);
    world.ask(&[
        "user",
        "change",
        "approver",
        "--role",
        "viewer",
        "--grant",
        "team.finance",
    ]);
    world.run_hello();
    let users = |world: &World| {
        let listed = world.ask(&["ask", "principal.list", "{}"]);
        let items = listed["items"].as_array().unwrap().iter();
        items
            .map(|it| json!([it["id"], it["roles"], it["grants"]]))
            .collect::<Vec<_>>()
    };
    let before = users(&world);
    assert!(
        before.len() >= 3 && json!(before).to_string().contains("team.finance"),
        "{before:?}"
    );
    let place = directory();
    let kept = place.path().join("backup");
    // The selected workspace has no effect on a backup.
    world.ask(&["workspace", "create", "red"]);
    world.ask(&["-w", "red", "backup", kept.to_str().unwrap()]);
    world.stop().await;

    restore(&kept, &data_in(place.path()), &[]).exits(0);
    let world = World::up_in(place).await;
    finish_review(&world);
    world.run_hello();
    assert_eq!(users(&world), before);
    let revoked = world.type_in(&["--as", "desktop-agent", "execution", "list"]);
    revoked.exits(1).stderr_has("UNAUTHENTICATED");
}

#[tokio::test]
async fn an_agent_is_warned_that_a_call_cancelled_by_a_restore_may_have_run() {
    let mut office = crate::support::agent::Office::open().await;
    let id = office.world.submit_blocked("Say hello", HELLO).await;
    let place = directory();
    let kept = place.path().join("backup");
    backup(&office.world, &kept).exits(0);
    office.world.stop().await;

    restore(&kept, &data_in(place.path()), &["--unfinished", "cancel"]).exits(0);
    office.world = World::up_in(place).await;
    office.world.wait_until(&id, "execution.failed").await;
    let result = office
        .agent(0)
        .await
        .cancel_execution(&id)
        .await
        .to_string();
    assert!(
        result.contains("may have run since") && !result.contains("Nothing was"),
        "{result}"
    );
}

#[tokio::test]
async fn a_restore_that_cancels_an_execution_rolls_it_back_only_with_approval() {
    let world = World::up().await;
    let draft = json!({ "steps": [
        { "id": "order", "uses": "core.echo/echo", "compensate": { "uses": "core.echo/echo" } },
        { "id": "ship", "uses": "core.signal/wait", "needs": ["order"], "with": { "name": "go" } },
    ] });
    let id = world.submit(&["Order and ship", "--draft", &draft.to_string()]);
    world.wait_until(&id, "execution.step.completed").await;
    world.ask(&[
        "schedule",
        "create",
        "yearly",
        "Hi",
        "--cron",
        "@yearly",
        "--draft",
        crate::cli::HELLO,
    ]);
    let place = directory();
    let kept = place.path().join("backup");
    backup(&world, &kept).exits(0);
    world.stop().await;

    restore(&kept, &data_in(place.path()), &["--unfinished", "cancel"]).exits(0);
    let world = World::up_in(place).await;
    let changes = world.type_in(&["report", "changes"]);
    changes.stdout_has(r#""yearly","","","","","recreated by a restore; owner: submitter""#);
    world.wait_until(&id, "execution.step.blocked").await;
    world
        .type_in(&[
            "execution",
            "reject",
            &id,
            "--reason",
            "it was shipped",
            "--yes",
        ])
        .exits(0)
        .stdout_has("restored from a backup");
    world.wait_until(&id, "execution.failed").await;
    let record = world.ask(&["execution", "get", &id]);
    let mut steps = record["execution"]["steps"].as_array().unwrap().iter();
    let compensation = steps.find(|it| it["id"] == "order-undo").unwrap();
    assert_eq!(compensation["attempts"], 0, "{record}");
    world.replays_without_differences();
}
