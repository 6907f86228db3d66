//! Cursor, and Copilot in VS Code, with the payloads in their documentation.

use std::fs;

use client::secrets::random_secret;
use serde_json::{Value, json};

use super::agent::{Agent, merged};

/// Returns whether VS Code, which runs the hook in the settings of Claude Code, may make a call.
fn runs_in_vs_code(agent: &Agent, tool: &str, input: &Value) -> bool {
    let event = json!({
        "timestamp": "2027-01-09T10:30:00.000Z", "hookEventName": "PreToolUse", "sessionId": "1",
        "cwd": { "scheme": "file", "path": agent.project },
        "tool_name": tool, "tool_input": input, "tool_use_id": random_secret(),
    });
    let answer = agent.send_to("claude-code", &event);
    if answer.exits(0).out.is_empty() {
        return true;
    }
    assert_eq!(
        answer.json()["hookSpecificOutput"]["permissionDecision"],
        "deny"
    );
    assert!(!answer.out.contains("hook failed"), "{}", answer.out);
    false
}

fn runs_in_cursor(agent: &Agent, tool: &str, input: &Value, fields: &Value) -> bool {
    let event = json!({
        "hook_event_name": "preToolUse", "conversation_id": "1", "workspace_roots": [agent.project],
        "tool_name": tool, "tool_input": input, "tool_use_id": random_secret(),
    });
    agent
        .send_to("cursor", &merged(&event, fields))
        .exits(0)
        .json()["permission"]
        == "allow"
}

/// Writes a client's file, with an entry `echo` that leads to the hook's control plane.
fn configure(agent: &Agent, file: &str, others: &Value) {
    let context = agent.context();
    let echo = json!({ "command": "controlplane", "args": ["--context", context, "mcp", "--skill", "core.echo"] });
    let file = agent.project.join(file);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    let servers = merged(&json!({ "echo": echo }), others);
    fs::write(file, json!({ "mcpServers": servers }).to_string()).unwrap();
}

#[tokio::test]
async fn the_tools_of_vs_code_are_classified_like_any_other() {
    let agent = Agent::start("Unused").await;
    let inside = agent.project.join("a.rs");
    let outside = agent.home.join(".bashrc");
    configure(
        &agent,
        ".vscode/mcp.json",
        &json!({ "shop": { "command": "shop" } }),
    );
    let edits =
        |second| json!({ "replacements": [{ "filePath": inside }, { "filePath": second }] });
    for (tool, input, runs) in [
        (
            "run_in_terminal",
            json!({ "command": "git status", "goal": "Look" }),
            true,
        ),
        ("run_in_terminal", json!({ "command": "git push" }), false),
        ("read_file", json!({ "filePath": inside }), true),
        (
            "read_file",
            json!({ "filePath": agent.home.join(".ssh/id_rsa") }),
            false,
        ),
        ("file_search", json!({ "query": "**/*.rs" }), true),
        (
            "create_file",
            json!({ "filePath": inside, "content": "" }),
            true,
        ),
        (
            "create_file",
            json!({ "filePath": format!("file://{}", outside.display()) }),
            false,
        ),
        ("multi_replace_string_in_file", edits(&inside), true),
        ("multi_replace_string_in_file", edits(&outside), false),
        ("manage_todo_list", json!({}), true),
        ("mcp_echo_echo", json!({}), true),
        ("mcp_echo_refund", json!({}), false),
        ("mcp_shop_echo", json!({}), false),
    ] {
        assert_eq!(
            runs_in_vs_code(&agent, tool, &input),
            runs,
            "{tool} {input}"
        );
    }
}

#[tokio::test]
async fn cursor_works_in_every_root_and_with_governed_tools() {
    let agent = Agent::start("Unused").await;
    let second = agent.home.join("library");
    fs::create_dir(&second).unwrap();
    let edit = json!({ "file_path": second.join("a.rs") });
    let roots = json!({ "workspace_roots": [agent.project, second] });
    assert!(runs_in_cursor(&agent, "Write", &edit, &roots));
    assert!(!runs_in_cursor(&agent, "Write", &edit, &json!({})));

    // Its events do not name the server.
    for (others, tool, runs) in [
        (json!({}), "MCP:echo", true),
        (json!({}), "MCP:refund", false),
        (json!({ "shop": { "command": "shop" } }), "MCP:echo", false),
    ] {
        configure(&agent, ".cursor/mcp.json", &others);
        assert_eq!(
            runs_in_cursor(&agent, tool, &json!({}), &json!({})),
            runs,
            "{tool} {others}"
        );
    }
}
