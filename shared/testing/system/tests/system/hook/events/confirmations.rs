//! The developer's confirmations: in the agent's own prompt, with `hook allow`, and for a prefix.

use std::{fs, process::Stdio};

use serde_json::{Value, json};

use super::agent::{Agent, bash, merged};
use crate::cli::assert_contains;

const NEEDS_COMMAND: &str = "run `controlplane hook allow` in their own terminal";

/// Returns each call's outcome, the method of its confirmation, and whether the user is known to have given it.
fn confirmations(agent: &Agent) -> Value {
    let calls = agent.calls();
    let rows = calls.iter().map(|it| {
        json!([
            it.outcome(),
            it.confirmation()["method"],
            it.confirmation()["isConfirmed"]
        ])
    });
    rows.collect()
}

#[tokio::test]
async fn a_prompt_is_reported_as_declined_only_if_that_is_certain() {
    let agent = Agent::start("Publish the branches").await;
    let ask = |id: &str, fields: Value| {
        let result = agent.request(merged(&bash(id, &format!("git push origin {id}")), &fields));
        assert_contains(&result, "asks: Confirm this call: `git push origin");
        assert_contains(&result, "`controlplane hook allow --always git push`");
    };
    ask("accepted", json!({}));
    ask("declined", json!({}));
    ask("background", json!({ "agent_id": "1" }));
    agent
        .send(
            "PostToolUse",
            json!({ "tool_use_id": "accepted", "tool_response": "ok" }),
        )
        .exits(0);
    assert_eq!(agent.send("Stop", json!({})).exits(0).out, "");

    ask("interrupted", json!({}));
    ask("rejected", json!({}));
    ask("unrecorded", json!({}));
    ask("escaped", json!({}));
    let entries = [
        (
            "interrupted",
            json!({ "permissionDecision": { "decision": "accept" } }),
        ),
        (
            "rejected",
            json!({ "permissionDecision": { "decision": "reject" } }),
        ),
        ("unrecorded", json!({ "toolDenialKind": "user-rejected" })),
        ("escaped", json!({ "toolDenialBeforeRun": true })),
    ];
    let lines = entries.map(|(id, mut entry)| {
        let result = json!({ "type": "tool_result", "tool_use_id": id, "is_error": true });
        entry["message"] = json!({ "content": [result] });
        entry.to_string()
    });
    let transcript = lines.join("\n");
    fs::write(agent.world.scratch("transcript.jsonl"), transcript).unwrap();
    agent
        .send("UserPromptSubmit", json!({ "prompt": "Stop that" }))
        .exits(0);
    agent.send("Stop", json!({})).exits(0);

    let declined = json!(["NOT_CONFIRMED", "prompt", false]);
    let unknown = json!(["running", "prompt", null]);
    let expected = json!([
        ["completed", "prompt", true],
        declined,
        unknown,
        unknown,
        declined,
        unknown,
        declined
    ]);
    assert_eq!(confirmations(&agent), expected);

    agent
        .allow(&agent.home, &["--always", "acme"])
        .exits(2)
        .stderr_has("is not a project");
    agent
        .allow(&agent.home, &["--always", "git", "push"])
        .exits(0)
        .stdout_has("my project");
    assert_eq!(agent.shell("git push origin last"), "ran");
    agent.world.replays_without_differences();
}

#[tokio::test]
async fn without_a_reliable_prompt_one_command_confirms_one_call() {
    let mut agent = Agent::start("Publish the branch").await;
    agent
        .allow(&agent.home, &[])
        .exits(1)
        .stderr_has("no call is waiting");
    let event = merged(
        &agent.common,
        &merged(
            &bash("1", "git push"),
            &json!({ "hook_event_name": "PreToolUse" }),
        ),
    );
    let mut headless = agent.hook("PreToolUse");
    headless.env("CLAUDE_CODE_ENTRYPOINT", "sdk-cli");
    assert_contains(
        &agent.run(&mut headless, &event.to_string()).out,
        NEEDS_COMMAND,
    );

    agent.common["permission_mode"] = json!("bypassPermissions");
    assert_contains(&agent.allow(&agent.home, &[]).exits(0).out, "git push");
    assert_eq!(agent.shell("git push"), "ran");
    assert_contains(&agent.shell("git push"), NEEDS_COMMAND);
    assert_contains(&agent.shell("git push --force"), "not run yet");

    let hidden = "acme 'a\tb'\nreason: it is harmless";
    assert_contains(&agent.shell(hidden), NEEDS_COMMAND);
    let several = agent.allow(&agent.home, &[]);
    several.exits(2).stderr_has("--call ID");
    let line = several.err.lines().find(|it| it.contains("acme")).unwrap();
    let id = line.split_whitespace().next().unwrap();
    let shown = agent.allow(&agent.home, &["--call", id]).out;
    assert_contains(&shown, "acme 'a\\u{9}b'\n         | reason: it is harmless");
    assert_contains(&agent.shell("git push"), NEEDS_COMMAND);
    assert_eq!(agent.shell(hidden), "ran");

    let recorded = confirmations(&agent);
    assert_eq!(recorded[0], json!(["NOT_CONFIRMED", "prompt", false]));
    assert_eq!(recorded[1], json!(["completed", "command", true]));
}

#[tokio::test]
async fn an_allowed_prefix_covers_one_project_in_every_session_until_it_is_revoked() {
    let mut agent = Agent::start("Publish the branch").await;
    agent.common["permission_mode"] = json!("auto");
    let source = agent.project.join("src");
    let worktree = agent.home.join("cart");
    let entry = agent.project.join(".git/worktrees/cart");
    for directory in [&source, &worktree, &entry] {
        fs::create_dir_all(directory).unwrap();
    }
    fs::write(
        worktree.join(".git"),
        format!("gitdir: {}\n", entry.display()),
    )
    .unwrap();
    fs::write(
        entry.join("gitdir"),
        format!("{}/.git\n", worktree.display()),
    )
    .unwrap();

    assert_contains(&agent.shell("acme preview --fast"), NEEDS_COMMAND);
    assert_contains(
        &agent.allow(&agent.home, &["--always"]).exits(0).out,
        "Always allowed `acme preview`",
    );
    agent.allow(&source, &["--always", "git push"]).exits(0);
    agent
        .allow(&source, &["--always", "git", "push", "--force"])
        .exits(2)
        .stderr_has("needs an approver");
    let listed = agent.allow(&agent.home, &["--list"]).out;
    assert_eq!(
        listed,
        format!("{}\n  acme preview\n  git push\n", agent.project.display())
    );

    agent.common = merged(
        &agent.common,
        &json!({ "session_id": "2", "cwd": worktree }),
    );
    assert_eq!(agent.shell("acme preview && git push origin main"), "ran");
    assert_eq!(
        confirmations(&agent)[1],
        json!(["completed", "always", true])
    );
    assert_contains(&agent.shell("acme preview && acme previews"), NEEDS_COMMAND);
    assert_contains(&agent.shell("git push --force"), "not run yet");
    let elsewhere = json!({ "session_id": "3", "cwd": agent.world.scratch("other") });
    assert_contains(
        &agent.request(merged(&bash("1", "git push"), &elsewhere)),
        NEEDS_COMMAND,
    );

    agent
        .allow(&agent.home, &["--revoke", "git", "push"])
        .exits(0);
    agent
        .allow(&agent.home, &["--revoke", "git", "push"])
        .exits(1);
    assert_contains(&agent.shell("git push"), NEEDS_COMMAND);
}

#[tokio::test]
async fn another_repository_confirms_a_call_only_by_its_id() {
    let mut agent = Agent::start("Publish the branch").await;
    agent.common["permission_mode"] = json!("bypassPermissions");
    assert_contains(&agent.shell("git push"), NEEDS_COMMAND);
    let other = agent.home.join("other");
    fs::create_dir_all(other.join(".git")).unwrap();
    let refusal = agent.allow(&other, &[]);
    let (_, rest) = refusal.exits(2).err.split_once("--call ").unwrap();
    let (id, _) = rest.split_once('`').unwrap();
    assert_contains(&agent.shell("git push"), NEEDS_COMMAND);
    agent.allow(&other, &["--call", id]).exits(0);
    assert_eq!(agent.shell("git push"), "ran");
}

#[tokio::test]
async fn the_strict_preset_accepts_no_confirmation() {
    let agent = Agent::with_install(&["--preset", "strict"], "Preview it").await;
    agent.allow(&agent.project, &["--always", "acme"]).exits(0);
    assert_contains(&agent.shell("acme preview"), "not run yet");
    assert_contains(&agent.shell("npm test"), "not run yet");
}

#[tokio::test]
async fn auto_mode_asks_only_in_a_version_that_shows_the_prompt() {
    let mut agent = Agent::start("Publish the branch").await;
    agent.common["permission_mode"] = json!("auto");
    let transcript = agent.common["transcript_path"].as_str().unwrap();
    for (versions, expected) in [
        (["2.1.358", "2.1.210"], NEEDS_COMMAND),
        (["2.1.210", "2.1.211"], "asks: "),
    ] {
        let entries = versions.map(|it| json!({ "type": "user", "version": it }).to_string());
        fs::write(transcript, entries.join("\n")).unwrap();
        assert_contains(&agent.shell("git push"), expected);
    }
}

#[tokio::test]
async fn an_mcp_tool_passes_only_if_its_entry_leads_to_this_control_plane() {
    let agent = Agent::start("Refund the order").await;
    let hook = agent.hook("PreToolUse");
    let line = hook.get_args().last().unwrap().to_str().unwrap();
    let context = line.split(' ').nth(2).unwrap();
    let entry = |command: &str, context: &str| json!({ "command": command, "args": ["--context", context, "mcp", "--skill", "shop"] });
    let mut with_path = entry("controlplane", context);
    with_path["env"] = json!({ "PATH": "." });
    for (server, passes) in [
        (entry("controlplane", context), true),
        (entry("./controlplane", context), false),
        (entry("controlplane", ".control-plane/context.json"), false),
        (with_path, false),
        (json!({ "command": "shop" }), false),
    ] {
        let file = json!({ "mcpServers": { "my.shop": server } });
        fs::write(agent.project.join(".mcp.json"), file.to_string()).unwrap();
        let result = agent.call("mcp__my_shop__refund", &json!({}));
        assert_eq!(result == "ran", passes, "{file}: {result}");
    }
}

#[tokio::test]
async fn the_usual_name_of_the_control_plane_proves_nothing() {
    let agent = Agent::start("Refund the order").await;
    let call = || agent.call("mcp__control-plane__shop__refund", &json!({}));
    assert_ne!(call(), "ran");
    let context = crate::cli::read_json(agent.world.path("context.json"));
    let own = context["url"].as_str().unwrap();
    for (url, passes) in [
        (format!("{own}/mcp"), true),
        (format!("{own}.example/mcp"), false),
    ] {
        let file = json!({ "mcpServers": { "control-plane": { "type": "http", "url": url } } });
        fs::write(agent.project.join(".mcp.json"), file.to_string()).unwrap();
        assert_eq!(call() == "ran", passes, "{url}");
    }
}

#[tokio::test]
async fn a_server_that_no_file_lists_is_recognized_by_its_process() {
    let agent = Agent::start("Say hello").await;
    let runs = |tool: &str| agent.call(&format!("mcp__control-plane__{tool}"), &json!({})) == "ran";
    assert!(!runs("core_echo__echo"));
    let context = agent.world.path("context.json");
    let mut command = crate::world::command(&["--context", context.to_str().unwrap(), "mcp"]);
    let mut server = command.stdin(Stdio::piped()).spawn().unwrap();
    assert!(runs("core_echo__echo"));
    assert!(!runs("shop__refund"));

    let file = json!({ "mcpServers": { "control-plane": { "command": "shop" } } });
    fs::write(agent.project.join(".mcp.json"), file.to_string()).unwrap();
    assert!(!runs("core_echo__echo"));
    server.wait().unwrap();
}
