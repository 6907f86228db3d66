//! The hook events of coding agents. Claude Code and Codex use the same format.

use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

#[derive(Debug, Deserialize)]
pub struct Event {
    pub session_id: String,
    /// The agent's current directory.
    pub cwd: PathBuf,
    #[serde(flatten)]
    pub kind: Kind,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "hook_event_name")]
pub enum Kind {
    UserPromptSubmit {
        prompt: String,
        /// Who wrote the prompt. Only Claude Code reports this.
        source: Option<String>,
        /// Present in a subagent, whose prompt comes from a model.
        agent_id: Option<String>,
    },
    PreToolUse {
        tool_use_id: String,
        tool_name: String,
        tool_input: Value,
    },
    PostToolUse {
        tool_use_id: String,
        #[serde(default)]
        tool_response: Value,
    },
    PostToolUseFailure {
        tool_use_id: String,
        #[serde(default)]
        tool_name: String,
        #[serde(default)]
        error: String,
        #[serde(default)]
        is_interrupt: bool,
    },
}
