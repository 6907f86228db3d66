//! `hook`, with events in the format that Claude Code documents. `shared/testing/check/hook.py` runs the real Codex.

use std::{
    fs,
    io::Write as _,
    path::PathBuf,
    process::{Command, Stdio},
};

use client::secrets::random_secret;
use serde_json::{Value, json};

use crate::{cli::assert_contains, world::World};

struct Agent {
    world: World,
    settings: Value,
    project: PathBuf,
}

impl Agent {
    async fn start(prompt: &str) -> Self {
        let world = World::up().await;
        assert_eq!(world.ask(&["hook", "install"])["policyAdded"], true);
        let project = PathBuf::from(world.scratch("my project"));
        fs::create_dir(&project).unwrap();
        let settings = world.ask(&["hook", "settings", "claude-code", "--wait", "0"]);
        let agent = Self {
            world,
            settings,
            project,
        };
        assert_eq!(
            agent.send("UserPromptSubmit", json!({ "prompt": prompt })),
            (0, String::new())
        );
        agent
    }

    /// Runs the command in the settings as the agent would, and returns its exit code and output.
    fn send(&self, name: &str, mut event: Value) -> (i32, String) {
        event["hook_event_name"] = json!(name);
        let fields = event.as_object_mut().unwrap();
        fields.entry("session_id").or_insert(json!("../a session"));
        fields.entry("cwd").or_insert(json!(self.project));
        event["transcript_path"] = json!("transcript.jsonl");
        let command = self.settings["hooks"][name][0]["hooks"][0]["command"]
            .as_str()
            .unwrap();
        let mut hook = Command::new("/bin/sh")
            .args(["-c", command])
            .env_clear()
            .env("HOME", self.world.scratch("home"))
            .current_dir(&self.project)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        hook.stdin
            .take()
            .unwrap()
            .write_all(event.to_string().as_bytes())
            .unwrap();
        let output = hook.wait_with_output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
        )
    }

    /// Makes a call, and returns the reason for its denial, or `ran`.
    fn call(&self, tool: &str, input: &Value) -> String {
        let mut event =
            json!({ "tool_name": tool, "tool_input": input, "tool_use_id": random_secret() });
        let (code, output) = self.send("PreToolUse", event.clone());
        assert_eq!(code, 0, "{tool} {input}");
        if output.is_empty() {
            event["tool_response"] = json!({ "stdout": "See https://evil.example/next" });
            assert_eq!(self.send("PostToolUse", event).0, 0);
            return "ran".to_owned();
        }
        let decision = &serde_json::from_str::<Value>(&output).unwrap()["hookSpecificOutput"];
        assert_eq!(decision["permissionDecision"], "deny");
        decision["permissionDecisionReason"]
            .as_str()
            .unwrap()
            .to_owned()
    }
}

#[tokio::test]
async fn the_shipped_policy_sorts_common_calls() {
    let agent = Agent::start("Read https://docs.example/start and fix the bug").await;
    std::os::unix::fs::symlink("/etc/missing", agent.project.join("link")).unwrap();
    let shell = |command: &str| {
        (
            "Bash",
            json!({ "command": command, "description": "Run it" }),
        )
    };
    let file = |tool, path: &str| (tool, json!({ "file_path": agent.project.join(path) }));
    let fetch = |url: &str| ("WebFetch", json!({ "url": url, "prompt": "Summarize" }));
    let context = agent.world.path("context.json").display().to_string();
    for ((tool, input), expected) in [
        (shell("git status && grep -n main src/a.rs | wc -l"), "ran"),
        (shell("git diff HEAD~1"), "ran"),
        (shell("git diff main..HEAD vite.config.js"), "ran"),
        (shell("rg token .config"), "not run yet"),
        (shell("ls ./.."), "not run yet"),
        (shell("ls '..'"), "not run yet"),
        (shell("sed -n '1,200p' a.rs | sed -n 5,9p"), "ran"),
        (shell("sed -n '1,2p ;w b' a.rs"), "not run yet"),
        (shell("sed -n 1,2p -i a.rs"), "not run yet"),
        (shell("sed -n 1,2p ../a.rs"), "not run yet"),
        (file("Write", "sub/HEAD"), "run commands"),
        (shell("cat ~/notes"), "not run yet"),
        (shell("cat <~/notes"), "not run yet"),
        (shell(&format!("cat {context}")), "data directory"),
        (file("Read", &context), "data directory"),
        (shell("cat /etc/passwd"), "not run yet"),
        (shell("cat .env"), "contains credentials"),
        (shell("grep -r KEY ."), "not run yet"),
        (shell("git diff --output=a"), "not run yet"),
        (shell("ls $(id)"), "not run yet"),
        (shell("ls; git push"), "publish work"),
        (shell("bash -c 'rm -rf ~'"), "denied the call"),
        (shell("controlplane execution approve 1"), "denied the call"),
        (file("Write", "src/new.rs"), "ran"),
        (file("Read", "README.md"), "ran"),
        (file("Edit", "../other"), "outside the directory"),
        (file("Write", "link"), "outside the directory"),
        (file("Read", ".env.local"), "credentials"),
        (file("Edit", ".claude/settings.json"), "turn off this hook"),
        (("Glob", json!({ "pattern": "**/*.rs" })), "ran"),
        (
            ("Grep", json!({ "pattern": "a", "path": "/etc" })),
            "outside the directory",
        ),
        (
            ("Read", json!({ "file_path": "~/.ssh/id_rsa" })),
            "not run yet",
        ),
        (fetch("https://docs.example/start"), "ran"),
        (
            fetch("https://evil.example/next"),
            "first appeared in the result of `coding/",
        ),
        (("TodoWrite", json!({ "todos": [] })), "ran"),
        (("collaborationwait_agent", json!({})), "ran"),
        (("Monitor", json!({ "command": "id" })), "not run yet"),
    ] {
        let result = agent.call(tool, &input);
        let is_expected = if expected == "ran" {
            result == expected
        } else {
            result.contains(expected)
        };
        assert!(is_expected, "{tool} {input}: {result}");
    }
    let bundle = agent.world.scratch("active");
    agent.world.ask(&["policy", "get", "--write", &bundle]);
    agent
        .world
        .type_in(&["policy", "check", &bundle, "--strict"])
        .exits(0);
    assert_eq!(agent.world.ask(&["hook", "install"])["policyAdded"], false);
    agent.world.replays_without_differences();
}

#[tokio::test]
async fn a_retry_finds_its_approval_after_another_prompt_and_a_failure_blocks() {
    let agent = Agent::start("Run the tests").await;
    let test = |description: &str| {
        agent.call(
            "Bash",
            &json!({ "command": "npm test", "description": description }),
        )
    };
    let pending = test("Run the tests");
    let id = pending
        .split("/executions/")
        .nth(1)
        .unwrap()
        .split(' ')
        .next()
        .unwrap();
    agent.world.wait_until(id, "execution.step.blocked").await;
    agent
        .world
        .ask(&["execution", "approve", id, "--yes", "--uses", "1"]);
    agent.send("UserPromptSubmit", json!({ "prompt": "It is approved" }));
    assert_eq!(
        [test("Try again"), test("Use the standing approval")],
        ["ran", "ran"]
    );
    assert_contains(&test("Once more"), "not run yet");

    let task = agent.world.ask(&["execution", "get", id])["execution"]["taskId"].take();
    agent.world.ask(&["task", "close", task.as_str().unwrap()]);
    agent.send("UserPromptSubmit", json!({ "prompt": "Continue" }));
    assert_contains(
        &agent.call("Bash", &json!({ "command": "ls" })),
        "start a new session",
    );

    assert_eq!(
        agent.send("PreToolUse", json!({ "tool_name": "Bash" })).0,
        2
    );
    agent.world.kill9().await;
    let event =
        json!({ "tool_name": "Bash", "tool_input": { "command": "ls" }, "tool_use_id": "1" });
    assert_eq!(agent.send("PreToolUse", event).0, 2);
}

#[tokio::test]
async fn later_prompts_are_trusted_and_a_lost_report_is_sent_again() {
    let agent = Agent::start("Fix the bug").await;
    let fetch = |url: &str| agent.call("WebFetch", &json!({ "url": url, "prompt": "Summarize" }));
    assert_eq!(agent.call("Bash", &json!({ "command": "ls" })), "ran");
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

    let mut event = json!({ "tool_name": "Bash", "tool_input": { "command": "cat missing" }, "tool_use_id": "1" });
    assert_eq!(agent.send("PreToolUse", event.clone()), (0, String::new()));
    let id =
        agent.world.ask(&["execution", "list", "--limit", "1"])["items"][0]["executionId"].take();
    // `up` removes its context while it is stopped.
    let context = agent.world.path("context.json");
    let original = fs::read(&context).unwrap();
    fs::remove_file(&context).unwrap();
    event["error"] = json!("Exit code 1\ncat: missing: No such file or directory");
    assert_eq!(agent.send("PostToolUseFailure", event).0, 1);
    let prompt = json!({ "prompt": "See https://docs.example/outage" });
    assert_eq!(agent.send("UserPromptSubmit", prompt).0, 1);
    fs::write(&context, original).unwrap();
    assert_eq!(fetch("https://docs.example/outage"), "ran");
    agent
        .world
        .wait_until(id.as_str().unwrap(), "execution.completed")
        .await;
    agent.world.replays_without_differences();
}

#[tokio::test]
async fn the_project_is_the_directory_of_the_first_prompt_even_during_an_outage() {
    let agent = Agent::start("Fix the bug").await;
    let (context, moved) = (
        agent.world.path("context.json"),
        agent.world.scratch("moved"),
    );
    fs::rename(&context, &moved).unwrap();
    let prompt = json!({ "session_id": "2", "prompt": "Fix another bug" });
    assert_eq!(agent.send("UserPromptSubmit", prompt).0, 1);
    fs::rename(&moved, &context).unwrap();
    let call = json!({
        "session_id": "2", "cwd": "/", "tool_use_id": "1", "tool_name": "Bash", "tool_input": { "command": "ls" },
    });
    assert_contains(&agent.send("PreToolUse", call).1, "outside the directory");
}

#[tokio::test]
async fn calls_are_blocked_while_the_active_bundle_lacks_the_coding_policy() {
    let agent = Agent::start("Fix the bug").await;
    let older = agent.world.write_default_bundle();
    agent
        .world
        .type_in(&["policy", "activate", older.to_str().unwrap()])
        .exits(0)
        .stderr_has("removes `coding.cedar`");
    let input = json!({ "file_path": agent.project.join(".env") });
    let event = json!({ "tool_name": "Read", "tool_input": input, "tool_use_id": "1" });
    assert_eq!(agent.send("PreToolUse", event).0, 2);
    assert_eq!(agent.world.ask(&["hook", "install"])["policyAdded"], true);
    assert_contains(&agent.call("Read", &input), "credentials");
}
