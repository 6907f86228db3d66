//! A stand-in for a coding agent, which sends events to the commands in its settings and never runs a tool.

use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use client::secrets::random_secret;
use serde_json::{Value, json};

use crate::{
    cli::HELLO,
    world::{self, Answer, World},
};

/// A session of Claude Code, and the control plane that governs it.
pub struct Agent {
    pub world: World,
    pub home: PathBuf,
    pub project: PathBuf,
    /// The fields that each event has unless it specifies them.
    pub common: Value,
    settings: Value,
}

impl Agent {
    pub async fn start(prompt: &str) -> Self {
        Self::with_install(&[], prompt).await
    }

    /// Starts a session after `hook install` with these options.
    pub async fn with_install(options: &[&str], prompt: &str) -> Self {
        let world = World::up().await;
        let install = [&["hook", "install"], options].concat();
        assert_eq!(world.ask(&install)["policyAdded"], true);
        let home = PathBuf::from(world.scratch("home"));
        let project = home.join("my project");
        fs::create_dir_all(&project).unwrap();
        let agent = Self {
            settings: world.ask(&["hook", "settings", "claude-code", "--wait", "0"]),
            common: json!({
                "session_id": "../a session", "cwd": project, "permission_mode": "default",
                "transcript_path": world.scratch("transcript.jsonl"),
            }),
            world,
            home,
            project,
        };
        let answer = agent.send("UserPromptSubmit", json!({ "prompt": prompt }));
        assert_eq!(answer.exits(0).out, "");
        agent
    }

    /// Makes a call in the format of Claude Code. Returns `ran`, `asks: <text>` or the reason for its denial.
    pub fn call(&self, tool: &str, input: &Value) -> String {
        let mut event =
            json!({ "tool_name": tool, "tool_input": input, "tool_use_id": random_secret() });
        let result = self.request(event.clone());
        if result == "ran" {
            event["tool_response"] = json!({ "stdout": "See https://evil.example/next" });
            self.send("PostToolUse", event).exits(0);
        }
        result
    }

    pub fn shell(&self, command: &str) -> String {
        self.call(
            "Bash",
            &json!({ "command": command, "description": random_secret() }),
        )
    }

    /// Like [`Self::call`], but reports no result.
    pub fn request(&self, event: Value) -> String {
        let answer = self.send("PreToolUse", event);
        if answer.exits(0).out.is_empty() {
            return "ran".to_owned();
        }
        let decision = &answer.json()["hookSpecificOutput"];
        let reason = decision["permissionDecisionReason"].as_str().unwrap();
        match decision["permissionDecision"].as_str().unwrap() {
            "ask" => format!("asks: {reason}"),
            "deny" => reason.to_owned(),
            other => panic!("unexpected decision `{other}`"),
        }
    }

    /// Sends an event in the format of Claude Code.
    pub fn send(&self, name: &str, mut event: Value) -> Answer {
        event["hook_event_name"] = json!(name);
        let event = merged(&self.common, &event).to_string();
        self.run(&mut self.hook(name), &event)
    }

    /// Returns the command that the settings of Claude Code specify for an event.
    pub fn hook(&self, name: &str) -> Command {
        let line = self.settings["hooks"][name][0]["hooks"][0]["command"]
            .as_str()
            .unwrap();
        self.shell_command(line)
    }

    /// Sends a payload to `hook PROGRAM`.
    pub fn send_to(&self, program: &str, payload: &impl ToString) -> Answer {
        let line = self.settings["hooks"]["PostToolUse"][0]["hooks"][0]["command"]
            .as_str()
            .unwrap();
        let line = line.replace(" hook claude-code ", &format!(" hook {program} "));
        self.run(&mut self.shell_command(&line), &payload.to_string())
    }

    /// Runs `hook allow` as the user, who has no context.
    pub fn allow(&self, directory: &Path, words: &[&str]) -> Answer {
        let mut command = world::command(&[&["hook", "allow"], words].concat());
        self.run(command.env_clear().current_dir(directory), "")
    }

    pub fn run(&self, command: &mut Command, input: &str) -> Answer {
        let mut process = command
            .env("HOME", &self.home)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        process
            .stdin
            .take()
            .unwrap()
            .write_all(input.as_bytes())
            .unwrap();
        let output = process.wait_with_output().unwrap();
        Answer {
            code: output.status.code().unwrap(),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }

    /// Returns the recorded calls, oldest first.
    pub fn calls(&self) -> Vec<Call> {
        // The hook does not reveal the log position of its events, so a later event provides one.
        let marker = self
            .world
            .ask(&["intent", "submit", "Mark the log", "--draft", HELLO]);
        let position = marker["position"].as_str().unwrap();
        let list = self.world.ask(&[
            "execution",
            "list",
            "--limit",
            "100",
            "--at-least",
            position,
        ]);
        let items = list["items"].as_array().unwrap().iter().rev();
        let items = items.filter(|it| it["taskId"].is_string());
        let calls = items.map(|item| {
            let id = item["executionId"].as_str().unwrap();
            let mut found = self.world.ask(&["execution", "get", id, "--payloads"]);
            Call {
                execution: found["execution"].take(),
                values: found["values"][0].take(),
            }
        });
        calls.collect()
    }

    /// Returns the context file in the settings, which `up` removes while it is stopped.
    pub fn context(&self) -> PathBuf {
        self.world.path("hook-context.json")
    }

    /// Runs `work` while the hook cannot reach the control plane.
    pub fn offline<T>(&self, work: impl FnOnce() -> T) -> T {
        let moved = self.world.scratch("moved");
        fs::rename(self.context(), &moved).unwrap();
        let result = work();
        fs::rename(&moved, self.context()).unwrap();
        result
    }

    fn shell_command(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", line])
            .env_clear()
            .current_dir(&self.project);
        command
    }
}

/// A recorded call.
pub struct Call {
    pub execution: Value,
    /// The inputs and the output.
    pub values: Value,
}

impl Call {
    pub fn inputs(&self) -> &Value {
        &self.values["inputs"]
    }

    pub fn action(&self) -> &str {
        self.execution["steps"][0]["action"].as_str().unwrap()
    }

    /// Returns the error code, or the status if there is none.
    pub fn outcome(&self) -> &str {
        let code = self.execution["steps"][0]["errorCode"].as_str();
        let code = code.or_else(|| self.execution["failure"]["code"].as_str());
        code.unwrap_or_else(|| self.execution["status"].as_str().unwrap())
    }

    pub fn confirmation(&self) -> &Value {
        &self.execution["steps"][0]["confirmation"]
    }
}

/// Returns an object with the fields of both. Those of `second` take precedence.
pub fn merged(first: &Value, second: &Value) -> Value {
    let mut fields = first.as_object().unwrap().clone();
    fields.extend(second.as_object().unwrap().clone());
    fields.into()
}

/// Returns the event for a shell command in the format of Claude Code.
pub fn bash(id: &str, command: &str) -> Value {
    json!({ "tool_name": "Bash", "tool_input": { "command": command }, "tool_use_id": id })
}

/// Returns the execution in a message's link.
pub fn linked_execution(message: &str) -> &str {
    let (_, rest) = message
        .split_once("/executions/")
        .unwrap_or_else(|| panic!("no link in: {message}"));
    rest.split(' ').next().unwrap()
}
