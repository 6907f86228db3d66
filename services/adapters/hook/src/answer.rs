//! The hook's response to an event, in the format of each agent.

use std::process::ExitCode;

use client::failure::Failure;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use terminal::screen::{Screen, print_line};

use super::{BLOCK, Program, event::Kind};

pub const TASK_ENDED: &str = "The call was not run: this session's task was closed or has expired, or its credential was \
                              revoked. Ask the user to start a new session.";

pub const NO_WORKAROUND: &str = "Do not try another way to get the same effect.";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Answer {
    /// No objection. The agent's own permission rules still apply.
    Continue,
    /// The agent must prompt its user with this text.
    Ask(String),
    /// The call must not run, for this reason.
    Deny(String),
}

impl Answer {
    /// Returns the denial of a call that the hook could not evaluate.
    pub fn blocked_by(failure: &Failure) -> Self {
        Self::Deny(describe(failure))
    }

    pub fn print(&self, program: Program, kind: &Kind) {
        let output = match (self, program) {
            (Self::Ask(text), _) => decision(program, "ask", text),
            (Self::Deny(reason), _) => decision(program, "deny", reason),
            // With `failClosed`, Cursor treats empty output as a failure. Its own prompts still apply after `allow`.
            (Self::Continue, Program::Cursor) => match kind {
                Kind::Call(_) => json!({ "permission": "allow" }),
                Kind::Prompt { .. } => json!({ "continue": true }),
                Kind::Result { .. } | Kind::TurnEnd => json!({}),
            },
            (Self::Continue, _) => return,
        };
        print_line(&output.to_string());
    }
}

/// Blocks a call that the hook could not evaluate.
pub fn block(program: Program, failure: &Failure, screen: Screen) -> ExitCode {
    screen.failure(failure);
    match program {
        // Cursor does not show standard error, and some versions of Copilot treat the exit code as a warning.
        Program::Cursor | Program::Copilot => {
            print_line(&decision(program, "deny", &describe(failure)).to_string());
            ExitCode::SUCCESS
        }
        Program::ClaudeCode | Program::Codex | Program::Gemini => ExitCode::from(BLOCK),
    }
}

fn describe(failure: &Failure) -> String {
    let mut text = format!(
        "The control plane hook failed, so the call was blocked: {}",
        failure.chain()
    );
    if let Failure::Rejected(rejection) = failure {
        text.push('\n');
        text.push_str(&rejection.describe());
    }
    text
}

pub fn decision(program: Program, decision: &str, reason: &str) -> Value {
    let nested = json!({
        "hookEventName": "PreToolUse", "permissionDecision": decision, "permissionDecisionReason": reason,
    });
    match program {
        Program::ClaudeCode | Program::Codex => json!({ "hookSpecificOutput": nested }),
        Program::Cursor => {
            json!({ "permission": decision, "user_message": reason, "agent_message": reason })
        }
        Program::Gemini => json!({ "decision": decision, "reason": reason }),
        // Copilot in VS Code sends the same payloads, and reads the nested form.
        Program::Copilot => json!({
            "permissionDecision": decision, "permissionDecisionReason": reason, "hookSpecificOutput": nested,
        }),
    }
}
