//! A person's name: in tombstones, under a legal hold, and after a restore.

use std::path::Path;

use serde_json::{Value, json};

use super::{
    DELETES_SOON, ONLY_HIDES, SUBJECT, assert_erased, contains, draft, echo, erase, erase_command,
    lose_storage, request, run_due, save, stop_when_idle, until_completed, up_with_small_windows,
};
use crate::{
    cli::{HELLO, assert_contains, run},
    people::users::{as_user, token_of},
    storage::backups::{backup, finish_review, restore},
    world::{World, data_in, directory},
};

/// Returns the token of a service that can act for customers.
fn add_shop(world: &World) -> String {
    let words = [
        "--type",
        "service",
        "--role",
        "submitter",
        "--grant",
        "act-as",
    ];
    token_of(&world.ask(&[&["user", "add", "shop"], &words[..]].concat()))
}

/// Submits an intent on behalf of the subject, who is not a user, and waits until it needs approval.
async fn submit_for_subject(world: &World, token: &str) -> String {
    let draft: Value = serde_json::from_str(HELLO).unwrap();
    let intent = json!({
        "workspaceId": "demo", "actorId": SUBJECT, "text": "Note", "draft": draft, "mode": "assist",
    });
    let words = ["--json", "ask", "intent.submit", &intent.to_string()];
    let submitted = as_user(world, "shop", token, &words);
    let submitted: Value = serde_json::from_str(&submitted.exits(0).out).unwrap();
    let id = submitted["executionId"].as_str().unwrap().to_owned();
    world.wait_until(&id, "execution.step.blocked").await;
    id
}

async fn approved_for_subject(world: &World, token: &str) -> String {
    let id = submit_for_subject(world, token).await;
    world.ask(&["execution", "approve", &id, "--yes"]);
    world.watch(&id).exits(0);
    id
}

/// Returns the requester and the approvers in a tombstone.
fn names_in_tombstone(world: &World, id: &str) -> Value {
    let report = world.type_in(&["report", "erasures", "--json"]);
    let mut rows = report.exits(0).out.lines();
    let row: Value = serde_json::from_str(rows.find(|it| it.contains(id)).unwrap()).unwrap();
    json!([row["requester"], row["approved_by"]])
}

#[tokio::test]
async fn a_tombstone_omits_a_requested_name_and_an_earlier_one_is_reported() {
    let world = up_with_small_windows(&[], &[DELETES_SOON]).await;
    let shop = add_shop(&world);
    let earlier = approved_for_subject(&world, &shop).await;
    let later = approved_for_subject(&world, &shop).await;
    world.ask(&["execution", "get", &earlier, "--as", "admin"]);
    world.ask(&request("privacy-1", &[&earlier]));
    world.run_hello();
    assert_contains(&run_due(&world).await, "erased 1 execution,");
    assert_eq!(
        names_in_tombstone(&world, &earlier),
        json!([SUBJECT, "approver"])
    );

    let tombstone = format!("tombstone:execution:{earlier}");
    world
        .type_in(&["erasure", "search", SUBJECT])
        .exits(0)
        .stdout_has_all(&[&tombstone, "tombstone/requester", "access:log", &later]);
    world
        .type_in(&request("privacy-2", &["--containing", SUBJECT]))
        .exits(1)
        .stdout_has("a value remains in 1 earlier tombstone")
        .stderr_has(&tombstone);
    assert_contains(&run_due(&world).await, "erased 1 execution,");
    assert_eq!(
        names_in_tombstone(&world, &later),
        json!(["erased:name", "approver"])
    );
    let found = world.type_in(&["erasure", "search", SUBJECT]);
    assert!(!found.stdout_has(&tombstone).out.contains(&later));

    until_completed(&world, "privacy-2").await;
    let file = world.scratch("receipt");
    world.ask(&["erasure", "show", "privacy-2", "--receipt", &file]);
    assert!(!std::fs::read_to_string(&file).unwrap().contains(SUBJECT));
    world
        .type_in(&["evidence", "verify", &file])
        .exits(0)
        .stdout_has_all(&["omit 1 requested name", "1 earlier tombstone", "access log"]);
    world.replays_without_differences();

    world.stop().await;
    erase(&world, &["--containing", SUBJECT])
        .exits(1)
        .stdout_has_all(&[&earlier, "tombstone keeps this name"]);
}

#[tokio::test]
async fn a_legal_hold_on_a_person_covers_their_later_data() {
    let world = up_with_small_windows(&[], &[ONLY_HIDES]).await;
    let hold = ["retention", "hold", "case-1", "--containing", SUBJECT];
    let token = token_of(&world.ask(&["user", "add", "clerk", "--grant", "retention.manage"]));
    as_user(&world, "clerk", &token, &hold)
        .exits(1)
        .stderr_has("evidence.read");
    world
        .type_in(&hold)
        .exits(0)
        .stdout_has("all present and later matches of 1 search value");
    assert!(!contains(&world.data(), SUBJECT));

    let as_requester = approved_for_subject(&world, &add_shop(&world)).await;
    let in_input = echo(&world, &format!("To: <{}>", SUBJECT.to_uppercase()));
    let in_correction = world.submit_blocked("Note", &draft("Hello")).await;
    let inputs = json!({ "message": SUBJECT }).to_string();
    let correct = ["execution", "correct", &in_correction, "say"];
    world.ask(&[&correct[..], &["--inputs", &inputs, "--reason", "Typo"]].concat());
    world.ask(&["execution", "cancel", &in_correction]);
    world.watch(&in_correction).exits(1);
    let similar = echo(&world, &format!("a{SUBJECT}"));
    let covered = [as_requester.as_str(), &in_input, &in_correction];
    world.ask(&request("privacy-1", &[&covered[..], &[&similar]].concat()));
    world.run_hello();
    assert_contains(&run_due(&world).await, "erased 1 execution,");
    assert_erased(&world, &similar);
    let shown = world.type_in(&["erasure", "show", "privacy-1"]);
    assert_eq!(
        shown.out.matches("legal hold `case-1`").count(),
        covered.len()
    );

    world.ask(&["retention", "release", "case-1"]);
    assert_contains(&run_due(&world).await, "erased 3 executions,");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_restore_repeats_the_later_erasures_and_omits_the_same_names() {
    let world = up_with_small_windows(&[], &[ONLY_HIDES]).await;
    let shop = add_shop(&world);
    let finished = approved_for_subject(&world, &shop).await;
    let waiting = submit_for_subject(&world, &shop).await;
    let other = echo(&world, "Other");
    let before = world.scratch("before");
    backup(&world, Path::new(&before)).exits(0);
    world.ask(&["execution", "cancel", &waiting, "--as", "admin"]);
    world.watch(&waiting).exits(1);
    world.ask(&request("privacy-1", &["--containing", SUBJECT]));
    world.run_hello();
    assert_contains(&run_due(&world).await, "erased 2 executions,");
    let list = save(&world, "erasures.jsonl", &["report", "erasures", "--json"]);
    stop_when_idle(&world).await;

    let restored = directory();
    restore(Path::new(&before), &data_in(restored.path()), &[])
        .exits(0)
        .stdout_has_all(&["2 restored items", "erased 1 of them again", "erasure list"]);
    let copy = World::up_in_with_env(restored, &[], &[ONLY_HIDES]).await;
    assert_erased(&copy, &finished);
    copy.ask(&["execution", "get", &other]);
    copy.ask(&["execution", "cancel", &waiting, "--as", "admin"]);
    finish_review(&copy);
    copy.watch(&waiting).exits(1);
    copy.run_hello();
    assert_contains(&run_due(&copy).await, "erased 1 execution,");
    let expected = json!(["erased:name", "approver"]);
    assert_eq!(names_in_tombstone(&copy, &finished), expected);
    assert_eq!(names_in_tombstone(&copy, &waiting)[0], "erased:name");
    copy.replays_without_differences();

    lose_storage(&world);
    let restored = directory();
    let data = data_in(restored.path());
    restore(Path::new(&before), &data, &[])
        .exits(0)
        .stdout_has("erase --repeat");
    run(&mut erase_command(&data, &["--repeat", &list]))
        .exits(1)
        .stdout_has_all(&["erased 1 execution,", "has not finished"]);
    let copy = World::up_in(restored).await;
    assert_eq!(names_in_tombstone(&copy, &finished), expected);
}

#[tokio::test]
async fn a_restore_reports_that_the_storage_has_moved() {
    let storages = directory();
    let path = |name| storages.path().join(name).to_str().unwrap().to_owned();
    let (first, second) = (path("first"), path("second"));
    let mut world = World::up_in_with_env(directory(), &["--storage", &first], &[]).await;
    let id = echo(&world, SUBJECT);
    let before = world.scratch("before");
    backup(&world, Path::new(&before)).exits(0);
    world.stop().await;
    world.again_with(&["--storage", &second]).await;
    stop_when_idle(&world).await;
    erase(&world, &[&id]).exits(0);

    let restored = directory();
    let report = restore(Path::new(&before), &data_in(restored.path()), &[]);
    report.exits(0).stdout_has_all(&[&second, "erase --repeat"]);
    assert!(!report.out.contains("no later erasure"));
    let restored = directory();
    let data = data_in(restored.path());
    restore(Path::new(&before), &data, &["--storage", &second])
        .exits(0)
        .stdout_has("erased 1 of them again");
    assert!(!contains(&data, SUBJECT));
}
