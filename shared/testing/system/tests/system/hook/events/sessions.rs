//! A session's task: approvals, prompts, reports and failures.

use std::fs;

use axum::{Json, Router, http::StatusCode, routing::post};
use serde_json::{Value, json};

use super::agent::{Agent, bash, linked_execution, merged};
use crate::{
    cli::{assert_contains, edit_json},
    mock::ThreadServer,
};

#[tokio::test]
async fn a_retry_finds_its_approval_after_another_prompt_and_a_failure_blocks() {
    let agent = Agent::with_install(&["--preset", "strict"], "Run the tests").await;
    let test = || agent.shell("npm test");
    let pending = test();
    assert_contains(&pending, "It needs approval: ");
    let id = linked_execution(&pending);
    agent.world.wait_until(id, "execution.step.blocked").await;
    agent
        .world
        .ask(&["execution", "approve", id, "--yes", "--uses", "1"]);
    agent.send("UserPromptSubmit", json!({ "prompt": "It is approved" }));
    assert_eq!([test(), test()], ["ran", "ran"]);
    assert_contains(&test(), "not run yet");

    let task = agent.world.ask(&["execution", "get", id])["execution"]["taskId"].take();
    agent.world.ask(&["task", "close", task.as_str().unwrap()]);
    agent.send("UserPromptSubmit", json!({ "prompt": "Continue" }));
    assert_contains(&agent.shell("ls"), "start a new session");

    agent
        .send("PreToolUse", json!({ "tool_name": "Bash" }))
        .exits(2)
        .stderr_has("missing field `tool_use_id`");
    agent.world.kill9().await;
    agent
        .send(
            "PreToolUse",
            merged(&bash("1", "ls"), &json!({ "session_id": "2" })),
        )
        .exits(2);
}

#[tokio::test]
async fn later_prompts_are_trusted_and_a_lost_report_is_sent_again() {
    let agent = Agent::with_install(&["--preset", "strict"], "Fix the bug").await;
    let fetch = |url: &str| agent.call("WebFetch", &json!({ "url": url, "prompt": "Summarize" }));
    assert_eq!(agent.shell("ls"), "ran");
    agent.send(
        "UserPromptSubmit",
        json!({ "prompt": "See https://docs.example/user" }),
    );
    agent.send(
        "UserPromptSubmit",
        json!({ "prompt": "See https://docs.example/model", "agent_id": "1" }),
    );
    assert_eq!(fetch("https://docs.example/user"), "ran");
    assert_contains(&fetch("https://docs.example/model"), "not run yet");

    let mut event = bash("1", "cat missing");
    assert_eq!(agent.request(event.clone()), "ran");
    event["error"] = json!("Exit code 1\ncat: missing: No such file or directory");
    agent.offline(|| {
        agent.send("PostToolUseFailure", event).exits(1);
        agent
            .send(
                "UserPromptSubmit",
                json!({ "prompt": "See https://docs.example/outage" }),
            )
            .exits(1);
        agent.send("PreToolUse", bash("2", "ls")).exits(2);
    });
    assert_eq!(fetch("https://docs.example/outage"), "ran");
    let calls = agent.calls();
    let lost = calls
        .iter()
        .find(|it| it.inputs()["command"] == "cat missing");
    assert_eq!(lost.unwrap().outcome(), "completed");
    agent.world.replays_without_differences();
}

#[tokio::test]
async fn the_project_is_the_directory_of_the_first_prompt_even_during_an_outage() {
    let agent = Agent::with_install(&["--preset", "strict"], "Fix the bug").await;
    let prompt = json!({ "session_id": "2", "prompt": "Fix another bug" });
    agent
        .offline(|| agent.send("UserPromptSubmit", prompt))
        .exits(1);
    let call = merged(&bash("1", "ls"), &json!({ "session_id": "2", "cwd": "/" }));
    assert_contains(&agent.request(call), "outside the directory");
}

#[tokio::test]
async fn calls_are_blocked_while_the_active_bundle_lacks_the_coding_policy() {
    let agent = Agent::start("Fix the bug").await;
    let older = agent.world.write_default_bundle();
    let activate = ["policy", "activate", older.to_str().unwrap()];
    agent
        .world
        .type_in(&activate)
        .exits(0)
        .stderr_has("removes `coding.cedar`");
    let input = json!({ "file_path": agent.project.join(".env") });
    let event = json!({ "tool_name": "Read", "tool_input": input, "tool_use_id": "1" });
    agent.send("PreToolUse", event).exits(2);
    assert_eq!(agent.world.ask(&["hook", "install"])["policyAdded"], true);
    assert_contains(&agent.call("Read", &input), "credentials");
}

#[tokio::test]
async fn no_call_can_use_the_hooks_files_however_the_path_is_spelled() {
    let mut agent = Agent::start("Fix the bug").await;
    let read = |agent: &Agent, path: &str| agent.call("Read", &json!({ "file_path": path }));
    for result in [
        agent.shell("cat ../../data/credentials.json"),
        agent.shell("cat ~/.config/controlplane/hook-sessions/*/task.json"),
        agent.shell("controlplane hook allow"),
        read(&agent, "~/.config/controlplane/enrollment.json"),
        read(&agent, " ~/../data/context.json"),
    ] {
        assert_contains(&result, "denied the call");
    }
    let parent = json!({ "session_id": "2", "cwd": agent.world.directory.path() });
    agent.common = merged(&agent.common, &parent);
    assert_contains(&agent.shell("cat data/context.json"), "denied the call");
    assert_eq!(agent.shell("cat database.md"), "ran");
}

#[tokio::test]
async fn a_call_is_classified_again_when_the_command_definitions_have_changed() {
    let agent = Agent::start("Ship it").await;
    let define = |effect: &str| {
        let bundle = agent.world.scratch(effect);
        agent.world.ask(&["policy", "get", "--write", &bundle]);
        let rule =
            format!("rules: [{{ effect: {effect}, commands: [acme run], examples: [acme run] }}]");
        edit_json(format!("{bundle}/bundle.json"), |it| {
            it["hook"] = json!({ "commands": rule });
        });
        agent.world.ask(&["policy", "activate", &bundle]);
        agent.shell("acme run")
    };
    assert_eq!(define("build"), "ran");
    assert_contains(&define("destroy"), "not run yet");
    assert_eq!(define("inspect"), "ran");
    let calls = agent.calls();
    let recorded: Vec<_> = calls
        .iter()
        .map(|it| (it.inputs()["effect"].as_str().unwrap(), it.outcome()))
        .collect();
    let expected = [
        ("unknown", "NOT_RUN"),
        ("build", "completed"),
        ("build", "NOT_RUN"),
        ("destroy", "CANCELLED"),
        ("inspect", "completed"),
    ];
    assert_eq!(recorded, expected);
}

#[tokio::test]
async fn a_control_plane_without_confirmations_still_governs_calls() {
    let agent = Agent::start("Push it").await;
    let authorize = async |Json(input): Json<Value>| {
        if input.get("confirmation").is_some() {
            let finding = json!({ "path": "/confirmation", "code": "UNKNOWN_FIELD", "message": "unknown field" });
            let problem = json!({
                "title": "invalid input", "status": 400, "detail": "", "code": "INVALID_INPUT", "findings": [finding],
            });
            return (StatusCode::BAD_REQUEST, Json(problem));
        }
        let id = "01900000-0000-7000-8000-000000000000";
        (
            StatusCode::OK,
            Json(
                json!({ "executionId": id, "decision": "pending", "reason": "It needs approval." }),
            ),
        )
    };
    let older = ThreadServer::start(Router::new().route("/v1/call.authorize", post(authorize)));
    let mut context: Value = serde_json::from_slice(&fs::read(agent.context()).unwrap()).unwrap();
    context["url"] = json!(format!("http://{}", older.address));
    fs::write(agent.context(), context.to_string()).unwrap();
    assert_contains(
        &agent.shell("git push"),
        "not run yet. It needs approval. Give",
    );
}
