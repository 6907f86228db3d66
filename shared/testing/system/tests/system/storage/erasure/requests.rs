//! Erasure requests, and what keeps them pending.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::json;

use super::{
    AT_ONCE, DELETES_SOON, ONLY_HIDES, SUBJECT, assert_erased, contains, draft, echo,
    erase_command, request, run_due, until_completed, until_deleted, up_with_small_windows,
};
use crate::{
    cli::{HELLO, assert_contains, run},
    people::users::{as_user, token_of},
    storage::backups::{backup, restore},
    world::{World, data_in, directory},
};

/// One request lapses with its principal, and another is cancelled.
fn request_and_withdraw(world: &World, id: &str) {
    let token = token_of(&world.ask(&["user", "add", "officer", "--grant", "erasure.request"]));
    as_user(world, "officer", &token, &["erasure", "search", SUBJECT])
        .exits(1)
        .stderr_has("evidence.read");
    as_user(world, "officer", &token, &request("privacy-2", &[id])).exits(0);
    world
        .type_in(&["user", "revoke", "officer", "--dry-run"])
        .stdout_has_all(&["1 erasure request suspended", "privacy-2"]);
    world.ask(&["user", "revoke", "officer"]);
    world
        .type_in(&["erasure", "show", "privacy-2"])
        .stdout_has("was revoked");
    world.ask(&request("privacy-3", &[id]));
    world
        .type_in(&[
            "erasure",
            "cancel",
            "privacy-3",
            "--reason",
            "password=abc12345",
        ])
        .stderr_has("remove the credential");
    world.ask(&["erasure", "cancel", "privacy-3"]);
    world
        .type_in(&request("privacy-3", &[id]))
        .exits(1)
        .stderr_has("use a new name");
}

#[tokio::test]
async fn a_request_waits_for_its_obstacles_and_lapses_with_its_principal() {
    let world = up_with_small_windows(&[], &[DELETES_SOON]).await;
    let processes = world.processes();
    let large = echo(
        &world,
        &format!(
            "{} {}",
            "0123456789 ".repeat(30_000),
            STANDARD.encode(SUBJECT)
        ),
    );
    let (held, similar) = (
        echo(&world, SUBJECT),
        echo(&world, &format!("a{}", SUBJECT.to_uppercase())),
    );
    let blocked = world.submit_blocked(SUBJECT, HELLO).await;
    world.ask(&["retention", "hold", "case-1", "--execution", &held]);
    let by_value = request("privacy-1", &["--containing", SUBJECT]);
    world
        .type_in(&[&by_value[..], &["--dry-run"]].concat())
        .exits(0)
        .stdout_has_all(&[SUBJECT, "3 targets", "longer word"]);
    world
        .type_in(&[&by_value[..], &["--as", "submitter"]].concat())
        .exits(1)
        .stderr_has("erasure.request");
    world
        .type_in(&request("qzj-xwv", &["--containing", "Qzj Xwv"]))
        .exits(2);
    assert_contains(&run_due(&world).await, "erased 0 executions");
    assert!(
        !world
            .type_in(&by_value)
            .exits(0)
            .stdout_has("delayed: ")
            .out
            .contains(SUBJECT)
    );

    request_and_withdraw(&world, &similar);
    world
        .type_in(&request("privacy-4", &["message:1"]))
        .exits(1)
        .stderr_has("not found");
    world
        .type_in(&[
            "erasure",
            "search",
            "--containing",
            "longer than a word",
            "--containing",
            &held,
        ])
        .stderr_has("value 1 has no matches");

    assert_contains(&run_due(&world).await, "erased 1 execution,");
    assert_erased(&world, &large);
    assert_eq!(world.ask(&["execution", "list"])["total"], 3);
    world
        .type_in(&["erasure", "show", "privacy-1"])
        .stdout_has_all(&["2 pending, 1 erased", "`case-1`", "has not finished"]);
    world
        .type_in(&["retention", "release", "case-1"])
        .exits(0)
        .stderr_has("erasure cancel privacy-1");
    world.ask(&["execution", "approve", &blocked, "--yes"]);
    world.watch(&blocked).exits(0);
    world.run_hello();
    assert_contains(&run_due(&world).await, "erased 2 executions");
    world
        .type_in(&["erasure", "cancel", "privacy-1"])
        .exits(1)
        .stderr_has("ERASED");
    world
        .type_in(&["report", "erasures"])
        .stdout_has(r#""request","admin","privacy-1: Privacy""#);
    world.ask(&["execution", "get", &similar]);
    assert!(
        !world
            .type_in(&["events", "forward"])
            .exits(0)
            .stdout_has(&similar)
            .out
            .contains("unreadable")
    );

    // The search index has the similar address in lowercase, which contains the subject's address.
    world.ask(&request("privacy-5", &[&similar]));
    assert_contains(&run_due(&world).await, "erased 1 execution,");
    for name in ["privacy-1", "privacy-5"] {
        until_completed(&world, name).await;
    }
    world.replays_without_differences();
    assert!(!contains(&world.data(), SUBJECT));
    assert_eq!(world.file("erasures.jsonl").lines().count(), 4);
    assert_eq!(world.processes(), processes);
}

#[tokio::test]
async fn a_restore_suspends_erasure_except_for_repetitions() {
    let world = up_with_small_windows(&[], &[ONLY_HIDES]).await;
    let (erased, cancelled) = (echo(&world, SUBJECT), echo(&world, "Other"));
    world.ask(&request("privacy-1", &[&erased]));
    world.ask(&request("privacy-2", &[&cancelled]));
    world
        .type_in(&["retention", "hold", "restore", "--all"])
        .exits(1)
        .stderr_has("is reserved");
    let (before, restored) = (world.scratch("before"), directory());
    backup(&world, Path::new(&before)).exits(0);
    let later = echo(&world, SUBJECT);
    world.ask(&request("privacy-1", &[&later]));
    world.ask(&["erasure", "cancel", "privacy-2"]);
    world.run_hello();
    assert_contains(&run_due(&world).await, "erased 2 executions,");
    world.stop().await;

    let (data, list) = (data_in(restored.path()), world.path("erasures.jsonl"));
    restore(Path::new(&before), &data, &[])
        .exits(0)
        .stdout_has_all(&["retention release restore", "erased 1 of them again"]);
    run(&mut erase_command(
        &data,
        &["--repeat", list.to_str().unwrap()],
    ))
    .exits(0)
    .stdout_has_all(&["erased 0 executions,", "lacks 1 of"]);
    run(&mut erase_command(&data, &["--due"]))
        .exits(1)
        .stdout_has("`restore`");
    let world = World::up_in(restored).await;
    assert_contains(&world.file("erasures.jsonl"), &later);
    assert_contains(&run_due(&world).await, "erased 0 executions");
    world
        .type_in(&["erasure", "list"])
        .stdout_has_all(&["privacy-1: completed", "privacy-2: 1 pending"]);
    world
        .type_in(&["doctor"])
        .stdout_has("has suspended erasure");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_receipt_names_what_a_legal_hold_has_kept() {
    let world = up_with_small_windows(&AT_ONCE, &[DELETES_SOON]).await;
    let held = echo(&world, &format!("{SUBJECT} and C-1042"));
    // These two have the value only in a correction, and in a compensation that never ran.
    let corrected = world.submit_blocked("Note", &draft("Hello")).await;
    let inputs = json!({ "message": SUBJECT }).to_string();
    world.ask(&[
        "execution",
        "correct",
        &corrected,
        "say",
        "--inputs",
        &inputs,
        "--reason",
        "Typo",
    ]);
    world.ask(&["execution", "cancel", &corrected]);
    world.watch(&corrected).exits(1);
    let undo = json!({ "uses": "core.echo/echo", "with": { "message": SUBJECT } });
    let plan = json!({ "steps": [{ "id": "a", "uses": "core.echo/echo", "compensate": undo }] });
    let compensable = world.submit(&["Note", "--draft", &plan.to_string()]);
    world.watch(&compensable).exits(0);

    let preserve = |value| world.type_in(&["retention", "hold", "case-1", "--containing", value]);
    preserve("C-104")
        .exits(0)
        .stderr_has("part of a longer word")
        .stderr_has("covers only later data");
    preserve("C-1042").exits(0).stdout_has(&held);
    let short = format!("execution:{}", held.split_at(13).0);
    world
        .type_in(&request("privacy-1", &[&short, "--dry-run"]))
        .exits(0)
        .stdout_has("`case-1`");
    world.ask(&request("privacy-1", &["--containing", SUBJECT]));
    until_deleted(&world, "privacy-1", |it| {
        it["erased"] == 2 && it["deleteBy"].is_null()
    })
    .await;
    let receipt = || {
        let file = world.scratch("receipt");
        world.ask(&["erasure", "show", "privacy-1", "--receipt", &file]);
        world.ask(&["evidence", "verify", &file])
    };
    let while_pending = receipt();
    assert_eq!(
        while_pending["notErased"],
        json!([format!("execution:{held}")])
    );
    world.ask(&["erasure", "cancel", "privacy-1"]);
    assert_eq!(receipt(), while_pending);
    world.replays_without_differences();
}
