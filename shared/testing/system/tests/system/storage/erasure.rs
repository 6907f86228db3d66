//! Erasure: what disappears, what remains provable, and what must not happen twice.

mod cluster;
mod during_backup;
mod online;
mod people;
mod piped_key;
mod requests;
pub mod residue;
mod retention;
mod schedules;
pub mod storage;
mod tampering;

use std::{fs, path::Path, process::Command, time::Duration};

use edge::config::names;
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};
use tokio::time::{interval, timeout};

use self::{residue::contains, storage::up_with_small_windows};
use crate::{
    cli::{HELLO, edit_json, run},
    storage::{
        backups::{backup, restore},
        store_encryption::write_key,
    },
    support::agent::eventually,
    world::{Answer, World, command, data_in, directory},
};

/// Compression removes the repetition, so only a search that decompresses finds it in archives and backups.
const SUBJECT: &str = "qzj.xwv.qzj.xwv.qzj.xwv@erased.example";
const RECORD: [&str; 4] = ["--by", "operator", "--reason", "Request 12"];

/// The default, which the harness turns off.
pub const AT_ONCE: [&str; 2] = ["--erase-at", "auto"];
/// Erased bytes are deleted within seconds.
pub const DELETES_SOON: (&str, &str) = (names::LIVE_AGE, "3s");
/// Erased content is hidden within seconds, but its bytes outlast the test.
const ONLY_HIDES: (&str, &str) = (names::LIVE_AGE, "9m");

pub fn request<'a>(name: &'a str, selection: &[&'a str]) -> Vec<&'a str> {
    [
        &["erasure", "request", name, "--reason", "Privacy", "--yes"],
        selection,
    ]
    .concat()
}

/// Waits until the bytes of all the request's targets are deleted.
pub async fn until_completed(world: &World, name: &str) {
    until_deleted(world, name, |it| it["status"] == "completed").await;
}

async fn until_deleted(world: &World, name: &str, is_done: impl Fn(&Value) -> bool) {
    /// A deletion has several stages, and can have to wait for another one.
    const WITHIN: Duration = Duration::from_mins(4);
    let deletions = || {
        world
            .process()
            .output()
            .concat()
            .matches("deletion finished")
            .count()
    };
    let completed = async {
        let mut ticks = interval(Duration::from_millis(100));
        loop {
            let seen = deletions();
            if is_done(&world.ask(&["erasure", "show", name])["items"][0]) {
                return;
            }
            while deletions() == seen {
                ticks.tick().await;
            }
        }
    };
    let result = timeout(WITHIN, completed).await;
    assert!(result.is_ok(), "{}", world.file("logs/projector.log"));
}

fn erase_command(data: &Path, options: &[&str]) -> Command {
    command(
        &[
            &["erase", "--data", data.to_str().unwrap()][..],
            if options.contains(&"--due") {
                &[]
            } else {
                &RECORD[..]
            },
            options,
        ]
        .concat(),
    )
}

pub fn erase(world: &World, options: &[&str]) -> Answer {
    run(&mut erase_command(&world.data(), options))
}

/// Stops the control plane after the verifier has processed everything so far.
pub async fn stop_when_idle(world: &World) {
    world.run_hello();
    world.stop().await;
}

/// Afterward, a restore of a full backup cannot know the later erasures.
fn lose_storage(world: &World) {
    fs::remove_dir_all(world.path("storage")).unwrap();
}

/// Starts an erasure run in `up`, and returns its result.
pub async fn run_due(world: &World) -> String {
    const RESULT: &str = "\"run f";
    let up = world.process();
    let earlier = up.output().iter().filter(|it| it.contains(RESULT)).count();
    up.notify();
    up.nth_line(earlier + 1, RESULT).await
}

pub fn now() -> String {
    System.now().to_string()
}

fn draft(message: &str) -> String {
    json!({ "steps": [{ "id": "say", "uses": "core.echo/echo", "with": { "message": message } }] })
        .to_string()
}

fn echo(world: &World, message: &str) -> String {
    let file = world.scratch("draft.json");
    fs::write(&file, draft(message)).unwrap();
    let id = world.submit(&["Note", "--draft", &file]);
    world.watch(&id).exits(0);
    id
}

fn save(world: &World, name: &str, words: &[&str]) -> String {
    let file = world.scratch(name);
    fs::write(&file, &world.type_in(words).exits(0).out).unwrap();
    file
}

fn assert_erased(world: &World, id: &str) {
    for words in [
        ["execution", "get"],
        ["execution", "watch"],
        ["execution", "retry"],
        ["trace", "get"],
        ["evidence", "get"],
        ["policy", "explain"],
        ["events", "account"],
    ] {
        let answer = world.type_in(&[words[0], words[1], id]);
        assert_ne!(answer.stderr_has("was erased").code, 0);
    }
}

#[tokio::test]
async fn a_subject_disappears_and_the_proof_remains() {
    let mut world = World::up().await;
    let keyed = [
        "intent", "submit", SUBJECT, "--draft", HELLO, "--mode", "assist", "--key", "order-1",
    ];
    let approved = world.submit(&keyed[2..]);
    world.wait_until(&approved, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &approved, "--yes"]);
    world.watch(&approved).exits(0);
    let padding = "0123456789 ".repeat(60_000);
    let (large, other) = (
        echo(&world, &format!("{padding}{SUBJECT}")),
        echo(&world, &padding),
    );
    let pending = world.submit_blocked("Unrelated", HELLO).await;
    let checkpoint = save(&world, "checkpoint", &["evidence", "checkpoint"]);
    let old_evidence = save(&world, "old.json", &["evidence", "get", &approved]);
    let before = world.scratch("before");
    backup(&world, Path::new(&before)).exits(0);
    erase(&world, &[&large]).exits(1).stderr_has("stop it");
    stop_when_idle(&world).await;

    erase(&world, &["--containing", SUBJECT, "--dry-run"])
        .exits(0)
        .stdout_has("would erase 2 executions");
    assert!(contains(&world.path("broker"), SUBJECT));
    erase(&world, &["--containing", &SUBJECT.to_uppercase()])
        .exits(0)
        .stdout_has_all(&[&approved, &large]);
    assert!(!contains(&world.data(), SUBJECT));
    erase(&world, &[&large])
        .exits(0)
        .stdout_has("already erased");

    world.again().await;
    assert_erased(&world, &approved);
    world.type_in(&keyed).exits(1).stderr_has("was erased");
    world.ask(&["execution", "approve", &pending, "--yes"]);
    world.watch(&pending).exits(0);
    for file in [&checkpoint, &old_evidence] {
        world
            .type_in(&["replay", "--all", "--checkpoint", file])
            .exits(0)
            .stdout_has("by operator: Request 12");
    }
    world
        .type_in(&["replay", &large])
        .exits(0)
        .stdout_has("7 erased");
    world.ask(&[
        "evidence",
        "verify",
        &save(&world, "other.json", &["evidence", "get", &other]),
    ]);
    assert_eq!(world.ask(&["execution", "list"])["total"], 3);
    assert_eq!(world.ask(&["incident", "list"])["items"], json!([]));
    world.type_in(&["report", "erasures"]).stdout_has_all(&[
        &approved,
        r#""completed","","core.echo/echo ("#,
        r#")","approver""#,
    ]);
    world
        .type_in(&["report", "approvals"])
        .exits(0)
        .stderr_has("omits 2 erased executions");

    let after = world.scratch("after");
    backup(&world, Path::new(&after)).exits(0);
    assert!(contains(Path::new(&before), SUBJECT) && !contains(Path::new(&after), SUBJECT));

    let (list, restored) = (
        save(&world, "erasures.jsonl", &["report", "erasures", "--json"]),
        directory(),
    );
    world.stop().await;
    lose_storage(&world);
    restore(Path::new(&before), &data_in(restored.path()), &[])
        .exits(0)
        .stdout_has("erase --repeat");
    assert!(contains(restored.path(), SUBJECT));
    run(&mut erase_command(
        &data_in(restored.path()),
        &["--repeat", &list],
    ))
    .exits(0);
    assert!(!contains(restored.path(), SUBJECT));
    World::up_in(restored)
        .await
        .type_in(&["replay", "--all"])
        .exits(0)
        .stdout_has("first erased at");
}

#[tokio::test]
async fn only_finished_and_exactly_selected_work_is_erased() {
    let mut world = World::up().await;
    let (similar, held) = (echo(&world, &format!("a{SUBJECT}")), echo(&world, SUBJECT));
    let pending = world.submit_blocked(SUBJECT, HELLO).await;
    world.ask(&["hold", "place", "--skill", "core.wait", "--reason", SUBJECT]);
    stop_when_idle(&world).await;
    let selected = erase(&world, &["--containing", SUBJECT, "--except", &held]);
    selected.exits(1).stdout_has_all(&[
        "has not finished",
        "longer word",
        "excluded",
        "only executions",
        "nothing was erased",
    ]);
    let unknown = "0198f3b1-0000-7000-8000-000000000000";
    for options in [
        &[held.as_str(), unknown][..],
        &[&held, "--except", unknown],
        &["--containing", "Request"],
        &["--containing", " "],
        &["--before", "2999-01-01"],
        &["--before", "1s", "-w", "other"],
        &["--before", "1s", "--workspace", "dmeo"],
        &[],
    ] {
        erase(&world, options).exits(2);
    }
    erase(&world, &["--before", "1d"])
        .exits(0)
        .stdout_has("nothing was erased");
    erase(&world, &["--before", &now(), "--except", &held])
        .exits(0)
        .stdout_has("erased 2 executions");
    let list = world.path("erasures.jsonl");
    fs::remove_file(&list).unwrap();
    world.again().await;
    eventually(|| fs::read_to_string(&list).ok()?.find(&similar)).await;
    assert_erased(&world, &similar);
    for id in [&held, &pending] {
        world.ask(&["execution", "get", id]);
    }
    world.replays_without_differences();
}

#[tokio::test]
async fn an_erased_execution_still_counts_and_is_not_run_again() {
    let world = up_with_small_windows(&AT_ONCE, &[ONLY_HIDES]).await;
    let bundle = world.write_default_bundle();
    let policy = r#"@id("twice") forbid (principal, action, resource) when { context has limits.waits && context.limits.waits.count > 2 };"#;
    fs::write(bundle.join("own.cedar"), policy).unwrap();
    edit_json(bundle.join("bundle.json"), |it| {
        it["limits"] = json!({ "waits": { "of": ["core.wait"], "per": "month" } });
    });
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let submit = |world: &World, join: &str| {
        let draft =
            json!({ "steps": [{ "id": "a", "uses": "core.wait/wait", "with": { "ms": 1 } }] });
        let input = json!({ "workspaceId": "demo", "text": "Wait", "draft": draft, "join": join });
        world.type_in(&[
            "--json",
            "--as",
            "submitter",
            "ask",
            "intent.submit",
            &input.to_string(),
        ])
    };
    let id = |answer: Answer| {
        answer.exits(0).json()["executionId"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let first = id(submit(&world, "always"));
    world.watch(&first).exits(0);
    world.ask(&request("privacy-1", &[&first]));
    world.process().line("erased 1 execution,").await;
    submit(&world, "always").exits(1).stderr_has("ERASED");
    world.watch(&id(submit(&world, "if_not_started"))).exits(0);
    world
        .watch(&id(submit(&world, "if_not_started")))
        .stdout_has("plan.rejected");
    world.replays_without_differences();
}

#[tokio::test]
async fn an_interrupted_erasure_of_an_encrypted_store_is_whole_or_absent() {
    let mut world = World::up().await;
    let id = echo(&world, SUBJECT);
    stop_when_idle(&world).await;
    world
        .again_with(&["--store-key", &write_key(&world, "1")])
        .await;
    for (failpoint, remaining) in [("before-store-replaced", 2), ("after-store-replaced", 1)] {
        world.stop().await;
        let mut erasure = erase_command(&world.data(), &[&id]);
        erasure
            .env("CONTROL_PLANE_FAILPOINT", failpoint)
            .env("CONTROL_PLANE_FAILPOINT_FILE", world.scratch(failpoint));
        assert_eq!(erasure.output().unwrap().status.code(), None);
        world.again().await;
        let has_remaining = |it: &Value| it["total"] == remaining;
        eventually(|| Some(world.ask(&["execution", "list"])).filter(has_remaining)).await;
        world.replays_without_differences();
        assert_eq!(fs::read_dir(world.path("broker")).unwrap().count(), 2);
    }
    assert!(world.file("erasures.jsonl").contains(&id));
    assert_erased(&world, &id);
    world.stop().await;
    assert!(!contains(&world.path("broker"), "core.echo/echo"));
}
