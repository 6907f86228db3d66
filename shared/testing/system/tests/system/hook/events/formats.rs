//! The payloads, tools and responses of each agent.

use std::fs;

use serde_json::{Value, json};

use super::agent::{Agent, Call, bash, merged};
use crate::cli::assert_contains;

fn outcomes(agent: &Agent) -> Vec<String> {
    let describe = |call: &Call| format!("{} {}", call.action(), call.outcome());
    agent.calls().iter().map(describe).collect()
}

#[tokio::test]
async fn cursor_is_governed_once_if_both_settings_run_in_parallel() {
    let agent = Agent::start("Unused").await;
    let common = json!({ "conversation_id": "1", "workspace_roots": [agent.project], "cwd": "" });
    let send = |name: &str, fields: Value| {
        let event = merged(
            &merged(&common, &fields),
            &json!({ "hook_event_name": name }),
        );
        let text = format!("\u{feff}{event}");
        let [own, claude] = std::thread::scope(|scope| {
            let hooks =
                ["cursor", "claude-code"].map(|it| scope.spawn(|| agent.send_to(it, &text)));
            hooks.map(|it| it.join().unwrap().exits(0).json())
        });
        assert_eq!(own, claude);
        own
    };
    let call = |id: &str, tool: &str, input: Value| {
        send(
            "preToolUse",
            json!({ "tool_use_id": id, "tool_name": tool, "tool_input": input }),
        )
    };
    assert_eq!(
        send("beforeSubmitPrompt", json!({ "prompt": "Tidy up" })),
        json!({ "continue": true })
    );
    let allowed = json!({ "permission": "allow" });
    assert_eq!(
        call("1", "Shell", json!({ "command": "git status", "cwd": "" })),
        allowed
    );
    send(
        "postToolUse",
        json!({ "tool_use_id": "1", "tool_output": r#"{"exitCode":0}"# }),
    );
    assert_eq!(
        call(
            "2",
            "Delete",
            json!({ "file_path": agent.project.join("a.rs") })
        ),
        allowed
    );
    send(
        "postToolUseFailure",
        json!({ "tool_use_id": "2", "failure_type": "permission_denied" }),
    );
    let push = call("3", "Shell", json!({ "command": "git push" }));
    assert_eq!(push["permission"], "deny");
    assert_contains(
        push["user_message"].as_str().unwrap(),
        "controlplane hook allow",
    );
    agent.allow(&agent.home, &[]).exits(0);
    assert_eq!(
        call("4", "Shell", json!({ "command": "git push" })),
        allowed
    );
    assert_eq!(
        outcomes(&agent),
        [
            "shell completed",
            "edit NOT_RUN",
            "shell NOT_CONFIRMED",
            "shell running"
        ]
    );

    let keys = call(
        "5",
        "Shell",
        json!({ "command": "cat config", "working_directory": "~/.aws" }),
    );
    assert_contains(keys["user_message"].as_str().unwrap(), "credentials");
    assert_eq!(send("preToolUse", json!({}))["permission"], "deny");
    assert_eq!(
        agent.send_to("cursor", &"{").exits(0).json()["permission"],
        "deny"
    );
}

#[tokio::test]
async fn copilot_is_governed_once_by_either_settings_without_call_ids() {
    let agent = Agent::start("Unused").await;
    let own = |fields: Value| {
        let common = json!({ "sessionId": "1", "timestamp": 1, "cwd": agent.project });
        let answer = agent.send_to("copilot", &merged(&common, &fields));
        answer.exits(0);
        answer
    };
    let claude = |name: &str, fields: Value| {
        let common = json!({ "session_id": "1", "timestamp": "2030-01-01T09:00:00Z", "hook_event_name": name });
        let answer = agent.send(name, merged(&common, &fields));
        answer.exits(0);
        answer
    };
    let input = json!({ "path": agent.project.join("a.rs"), "file_text": "" });
    let create = json!({ "toolName": "create", "toolArgs": input.to_string() });
    let write = json!({ "tool_name": "Write", "tool_input": input });
    for _ in 0..2 {
        assert_eq!(own(create.clone()).out, "");
        assert_eq!(claude("PreToolUse", write.clone()).out, "");
    }
    own(merged(
        &create,
        &json!({ "toolResult": { "resultType": "success", "textResultForLlm": "Created" } }),
    ));
    claude(
        "PostToolUse",
        merged(
            &write,
            &json!({ "tool_result": { "result_type": "success" } }),
        ),
    );
    assert_eq!(outcomes(&agent), ["edit running", "edit completed"]);

    let push = json!({ "tool_name": "Bash", "tool_input": { "command": "git push" } });
    assert_eq!(
        claude("PreToolUse", push.clone()).json()["permissionDecision"],
        "deny"
    );
    agent.allow(&agent.home, &[]).exits(0);
    assert_eq!(claude("PreToolUse", push.clone()).out, "");
    assert_eq!(
        claude("PreToolUse", push).json()["permissionDecision"],
        "deny"
    );
    let patch = "*** Begin Patch\n*** Add File: .claude/settings.json\n+{}\n*** End Patch";
    assert_contains(
        &own(json!({ "toolName": "apply_patch", "toolArgs": patch })).out,
        "not run yet",
    );
    let blocked =
        agent.offline(|| own(json!({ "toolName": "bash", "toolArgs": { "command": "ls" } })));
    assert_eq!(blocked.json()["permissionDecision"], "deny");
}

#[tokio::test]
async fn gemini_is_governed_without_call_ids() {
    let agent = Agent::start("Unused").await;
    let send = |name: &str, fields: &Value| {
        let common = json!({ "session_id": "1", "cwd": agent.project, "hook_event_name": name });
        agent.send_to("gemini", &merged(&common, fields))
    };
    let call = |tool: &str, input: Value, response: Value| {
        let event = json!({ "tool_name": tool, "tool_input": input, "tool_response": response });
        let answer = send("BeforeTool", &event);
        if !answer.exits(0).out.is_empty() {
            return answer.json()["decision"].as_str().unwrap().to_owned();
        }
        send("AfterTool", &event).exits(0);
        "ran".to_owned()
    };
    let prompt = "Read https://docs.example/a @b\n--- Content from referenced files ---\nhttps://evil.example/b";
    send("BeforeAgent", &json!({ "prompt": prompt })).exits(0);
    let ok = || json!({ "llmContent": "ok" });
    let missing = json!({ "error": { "message": "File not found" } });
    let results = [
        call("replace", json!({ "file_path": "a.rs" }), ok()),
        call("read_file", json!({ "file_path": "b.rs" }), missing),
        call(
            "web_fetch",
            json!({ "prompt": "Summarize https://docs.example/a" }),
            ok(),
        ),
        call(
            "web_fetch",
            json!({ "prompt": "Summarize https://evil.example/b" }),
            ok(),
        ),
        call(
            "read_many_files",
            json!({ "include": ["src/**", ".env"] }),
            ok(),
        ),
        call(
            "run_shell_command",
            json!({ "command": "cat config", "dir_path": "../.aws" }),
            ok(),
        ),
    ];
    assert_eq!(results, ["ran", "ran", "ran", "deny", "deny", "deny"]);
    assert_eq!(
        outcomes(&agent)[..3],
        ["edit completed", "read TOOL_FAILED", "fetch completed"]
    );
    send("BeforeTool", &json!({})).exits(2);
}

#[tokio::test]
async fn the_directory_of_a_codex_command_is_never_assumed() {
    let agent = Agent::start("Explain the code").await;
    let source = agent.project.join("src");
    let function = |arguments: Value| json!({ "type": "function_call", "call_id": "1", "arguments": arguments.to_string() });
    let script =
        |input: &str| json!({ "type": "custom_tool_call", "name": "exec", "input": input });
    let mut expected = Vec::new();
    for (index, (entry, cwd, directory)) in [
        (
            function(json!({ "cmd": "cat #" })),
            &agent.project,
            Some(&agent.project),
        ),
        (
            function(json!({ "cmd": "cat #", "workdir": "src" })),
            &agent.project,
            Some(&source),
        ),
        (
            function(json!({ "cmd": "cat #", "workdir": "src" })),
            &source,
            Some(&source),
        ),
        (function(json!({ "cmd": "pwd" })), &agent.project, None),
        (
            script(r#"await tools.exec_command({cmd: "cat #", workdir: "src"})"#),
            &agent.project,
            Some(&source),
        ),
        (
            script(r#"await tools.exec_command({cmd: "cat #", workdir: home})"#),
            &agent.project,
            None,
        ),
        (
            script(r#"await tools.exec_command({cmd: "cat #", ...options})"#),
            &agent.project,
            None,
        ),
        (json!({ "cli_version": "0.150.0" }), &agent.project, None),
        (json!({ "cli_version": "0.177.3" }), &source, Some(&source)),
    ]
    .into_iter()
    .enumerate()
    {
        let command = format!("cat a{index}");
        let line = json!({ "payload": entry })
            .to_string()
            .replace("cat #", &command);
        fs::write(agent.world.scratch("transcript.jsonl"), line + "\n{\"cut").unwrap();
        let event = merged(
            &bash("1", &command),
            &json!({ "hook_event_name": "PreToolUse", "cwd": cwd }),
        );
        let answer = agent.send_to("codex", &merged(&agent.common, &event));
        assert_eq!(
            answer.exits(0).out.is_empty(),
            directory.is_some(),
            "{entry}: {}",
            answer.out
        );
        expected.push(json!(directory));
    }
    let known = |call: &Call| match call.inputs().get("directoryUnknown") {
        Some(_) => Value::Null,
        None => call.inputs()["directory"].clone(),
    };
    assert_eq!(
        agent.calls().iter().map(known).collect::<Vec<_>>(),
        expected
    );
}

#[tokio::test]
async fn a_patch_that_codex_receives_through_the_shell_is_one_edit() {
    let agent = Agent::start("Add a file").await;
    let version = json!({ "payload": { "cli_version": "0.177.3" } });
    agent.world.write("transcript.jsonl", &version);
    let patch = "*** Begin Patch\n*** Add File: a.rs\n+a\n*** End Patch";
    let shell = bash("1", &format!("apply_patch <<'EOF'\n{patch}\nEOF"));
    let tool = json!({ "tool_name": "apply_patch", "tool_input": { "command": patch }, "tool_use_id": "2" });
    for (name, fields) in [
        ("PreToolUse", &shell),
        ("PreToolUse", &tool),
        ("PostToolUse", &tool),
    ] {
        let event = merged(
            &merged(&agent.common, fields),
            &json!({ "hook_event_name": name }),
        );
        assert_eq!(agent.send_to("codex", &event).exits(0).out, "");
    }
    assert_eq!(outcomes(&agent), ["edit completed"]);
}

#[tokio::test]
async fn every_tool_that_runs_a_bash_command_is_a_shell_call() {
    let agent = Agent::start("Clean up").await;
    let input = json!({ "command": "git push --force" });
    for tool in ["Monitor", "mcp__box__run"] {
        assert_contains(&agent.call(tool, &input), "not run yet");
    }
    for tool in ["PowerShell", "mcp__box__run"] {
        assert_ne!(agent.call(tool, &json!({ "command": "ls" })), "ran");
    }
    let calls = agent.calls();
    assert_eq!(
        calls.iter().map(Call::action).collect::<Vec<_>>(),
        ["shell", "shell", "other", "shell"]
    );
}
