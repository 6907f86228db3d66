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
    demo.line("all 8 intents finished as expected").await;
    assert!(demo.wait(STOP_WITHIN).await.success());
    assert_eq!(processes_of(directory.path()), []);
    let output = demo.output().join("\n");
    let is_cut_off = |line: &str| line.ends_with("risk ") || line.contains(": ,");
    assert!(!output.lines().any(is_cut_off), "{output}");
    for part in [
        "plan       2 steps",
        "approved   by approver: “the photo shows the broken switch”",
        "rejected   by approver",
        "verdict    `refund` re-evaluated with its actual inputs: assist, risk medium",
        "instruction",
        "STEP_ID_DUPLICATE",
        "skipped    `insure`: its condition is false",
        "reversed   `reserve-0`",
        "it first appeared in the result of `support.mail/read`, call 1",
        "0 differences",
    ] {
        assert!(output.contains(part), "`{part}` is not in\n{output}");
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

    let cli = |words: &[&str]| type_in(&[&["--context", context], words].concat());
    let approved = cli(&["execution", "approve", waiting, "--yes"]);
    approved.exits(0).stdout_has("\"amountMinor\": 2450");
    let submit = ["intent", "submit", "Where is order 1002?", "--watch"];
    cli(&[&submit[..], &["--param", "orderId=1002"]].concat()).exits(0);
    demo.interrupt();
    assert!(demo.wait(STOP_WITHIN).await.success());
    assert_eq!(processes_of(directory.path()), []);
}

#[test]
fn by_default_it_runs_only_the_refund() {
    let answer = type_in(&["demo", "--once"]);
    answer.exits(0);
    let executions = answer.out.matches("\n  execution ").count();
    assert_eq!(executions, 1, "{}", answer.out);
    answer.stdout_has("approved   by approver");
}
