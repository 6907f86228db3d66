//! Inspection while the control plane is unreachable.

use std::fs;

use serde_json::json;

use super::agent::{Agent, bash};
use crate::cli::assert_contains;

/// Starts a session whose hook has learned that it may inspect offline.
async fn start() -> Agent {
    let agent = Agent::with_install(&["--offline-inspection"], "Explain the code").await;
    assert_eq!(agent.shell("pwd"), "ran");
    agent
}

#[tokio::test]
async fn only_inspection_runs_and_another_session_records_it_in_order() {
    let mut agent = start().await;
    agent.world.kill9().await;
    agent
        .send("UserPromptSubmit", json!({ "prompt": "Go on" }))
        .exits(0);
    assert_eq!(agent.shell("git status"), "ran");
    assert_eq!(agent.call("Read", &json!({ "file_path": "a.rs" })), "ran");
    for command in [
        "npm test",
        "cat .env",
        "touch a",
        "cat /etc/hosts.allow ../other/a",
        "curl example.com",
    ] {
        agent.send("PreToolUse", bash("1", command)).exits(2);
    }
    let fetch = json!({ "tool_name": "WebFetch", "tool_input": { "url": "https://docs.example" }, "tool_use_id": "1" });
    agent.send("PreToolUse", fetch).exits(2);

    agent.world.again().await;
    agent.common["session_id"] = json!("2");
    agent
        .send("UserPromptSubmit", json!({ "prompt": "Start over" }))
        .exits(0);
    let calls = agent.calls();
    let recorded: Vec<_> = calls
        .iter()
        .map(|it| {
            (
                it.action(),
                it.inputs()["ranOffline"].is_string(),
                it.outcome(),
            )
        })
        .collect();
    let expected = [
        ("shell", false, "completed"),
        ("shell", true, "completed"),
        ("read", true, "completed"),
    ];
    assert_eq!(recorded, expected);
    assert!(
        calls
            .iter()
            .all(|it| it.execution["taskId"] == calls[0].execution["taskId"])
    );
    assert_contains(&calls[2].values["output"].to_string(), "evil.example/next");
    agent.world.replays_without_differences();
}

#[tokio::test]
async fn a_known_hold_or_closed_task_blocks_and_loses_no_call() {
    let agent = start().await;
    assert_eq!(agent.offline(|| agent.shell("ls before-hold")), "ran");
    agent.world.ask(&["hold", "place", "--skill", "coding"]);
    assert_contains(&agent.shell("ls"), "not run yet");
    let read = agent.offline(|| agent.call("Read", &json!({ "file_path": "a.rs" })));
    assert_contains(&read, "last reported a hold");
    agent.world.ask(&["hold", "lift", "--skill", "coding"]);
    for call in agent.calls().iter().skip(1) {
        agent
            .world
            .wait_until(call.execution["executionId"].as_str().unwrap(), "offered")
            .await;
    }
    assert_eq!(agent.shell("ls"), "ran");

    assert_eq!(agent.offline(|| agent.shell("ls before-close")), "ran");
    let task = agent.calls()[0].execution["taskId"].clone();
    agent.world.ask(&["task", "close", task.as_str().unwrap()]);
    assert_contains(&agent.shell("ls"), "start a new session");
    assert_contains(&agent.offline(|| agent.shell("ls")), "start a new session");
    let calls = agent.calls();
    let offline = calls
        .iter()
        .filter(|it| it.inputs()["ranOffline"].is_string());
    let recorded: Vec<_> = offline
        .map(|it| (it.outcome(), it.execution["taskId"] == task))
        .collect();
    assert_eq!(recorded, [("completed", true), ("completed", false)]);
}

#[tokio::test]
async fn the_backlog_is_bounded() {
    let agent = start().await;
    agent.offline(|| {
        assert_eq!(agent.request(bash("1", "ls")), "ran");
        let mut sessions =
            fs::read_dir(agent.home.join(".config/controlplane/hook-sessions")).unwrap();
        let outbox = sessions.next().unwrap().unwrap().path().join("outbox");
        let mut files = fs::read_dir(&outbox).unwrap().map(|it| it.unwrap().path());
        let stored = files
            .find(|it| it.to_string_lossy().ends_with("-offline.json"))
            .unwrap();
        for number in 2..500 {
            fs::copy(&stored, outbox.join(format!("{number}-offline.json"))).unwrap();
        }
        assert_eq!(agent.shell("ls"), "ran");
        assert_contains(&agent.shell("ls"), "limit of 500 unrecorded calls");
    });
}
