//! The demo, from startup until its last process exits.

use std::{fs, process::Command};

use testkit::{
    nats::server_binary,
    process::{Process, binary},
};

use crate::world::{STOP_WITHIN, command, data_in, directory, processes_of, type_in};

/// The binary is copied to an empty directory to show that it needs no other files.
#[tokio::test]
async fn demo_once_finishes_as_expected_and_leaves_no_processes() {
    let directory = directory();
    let alone = directory.path().join("controlplane");
    fs::copy(binary("controlplane"), &alone).unwrap();
    let mut command = Command::new(&alone);
    command
        .args(["demo", "--once", "--all", "--data", "data"])
        .current_dir(directory.path())
        .env("CONTROL_PLANE_NATS_SERVER", server_binary());
    let log = directory.path().join("demo.log");
    let demo = Process::spawn("demo", command, &log);
    demo.line("all 6 intents finished as expected").await;
    assert!(demo.wait(STOP_WITHIN).await.success());
    assert_eq!(processes_of(directory.path()), []);
    let told = demo.output().join("\n");
    let is_cut_off = |line: &str| line.ends_with("risk ") || line.contains(": ,");
    assert!(!told.lines().any(is_cut_off), "{told}");
    for part in [
        "plan       2 steps",
        "approved   by approver: “the photo shows the broken switch”",
        "rejected   by approver",
        "verdict    `refund` re-evaluated with its actual inputs: assist, risk medium",
        "instruction",
        "STEP_ID_DUPLICATE",
        "skipped    `insure`: its condition is false",
        "reversed   `reserve-0`",
        "0 differences",
    ] {
        assert!(told.contains(part), "`{part}` is not in\n{told}");
    }
}

#[tokio::test]
async fn the_demo_keeps_running_with_a_refund_pending_approval() {
    let directory = directory();
    let data = data_in(directory.path());
    let words = ["demo", "--json", "--data", data.to_str().unwrap()];
    let demo = Process::spawn("demo", command(&words), &directory.path().join("demo.log"));
    let line = demo.line("\"waiting\"").await;
    let report: serde_json::Value = serde_json::from_str(&line).unwrap();
    let waiting = report["waiting"].as_str().unwrap();
    let context = report["context"].as_str().unwrap();

    let approved = type_in(&[
        "--context",
        context,
        "execution",
        "approve",
        waiting,
        "--yes",
    ]);
    assert_eq!(approved.code, 0, "{}", approved.err);
    assert!(
        approved.out.contains("\"amountMinor\": 2450"),
        "{}",
        approved.out
    );
    let words = "Where is order 1002?";
    let asked = ["--context", context, "intent", "submit", words, "--watch"];
    let asked = [&asked[..], &["--param", "orderId=1002"]].concat();
    assert_eq!(type_in(&asked).code, 0);
    demo.interrupt();
    assert!(demo.wait(STOP_WITHIN).await.success());
    assert_eq!(processes_of(directory.path()), []);
}

#[test]
fn by_default_it_runs_only_the_refund() {
    let answer = type_in(&["demo", "--once"]);
    assert_eq!(answer.code, 0, "{}{}", answer.out, answer.err);
    assert_eq!(
        answer.out.matches("\n  execution ").count(),
        1,
        "{}",
        answer.out
    );
    assert!(
        answer.out.contains("approved   by approver"),
        "{}",
        answer.out
    );
}
