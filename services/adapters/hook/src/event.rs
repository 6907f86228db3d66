//! The hook events of coding agents, parsed into one form. Cursor, Copilot CLI and Copilot in VS Code also load the
//! settings of Claude Code, so a payload's own fields determine which agent sent it.

use std::path::{Path, PathBuf};

use contracts::{facts::value_digest, step_error::StepError};
use serde_json::{Value, json};

use super::{Program, transcript};

/// How the error of a shell command that ran to its end begins in Claude Code.
const EXIT_CODE_PREFIXES: [&str; 2] = ["Exit code ", "Command exited with non-zero status code "];

/// The permission modes in which Claude Code shows a hook's prompt. In the others, some versions accept it silently.
const PROMPTING_MODES: [&str; 4] = ["default", "manual", "acceptEdits", "plan"];

/// The first version of Claude Code whose auto mode also shows it.
const AUTO_MODE_PROMPTS: semver::Version = semver::Version::new(2, 1, 211);

/// Gemini CLI appends the files that a prompt mentions after this line. They are not the user's words.
const GEMINI_ATTACHMENTS: &str = "--- Content from referenced files ---";

/// The names that Copilot CLI gives its tools, and those that it uses for the settings of Claude Code.
const COPILOT_ALIASES: [(&str, &str); 15] = [
    ("bash", "Bash"),
    ("powershell", "Bash"),
    ("view", "Read"),
    ("create", "Write"),
    ("edit", "Edit"),
    ("str_replace_editor", "Edit"),
    ("apply_patch", "Edit"),
    ("grep", "Grep"),
    ("rg", "Grep"),
    ("glob", "Glob"),
    ("web_fetch", "WebFetch"),
    ("web_search", "WebSearch"),
    ("ask_user", "AskUserQuestion"),
    ("update_todo", "TodoWrite"),
    ("task", "Agent"),
];

#[derive(Debug)]
pub struct Event {
    pub program: Program,
    pub session_id: String,
    /// The directory that becomes the project if this is the session's first event.
    pub root: PathBuf,
    /// The other folders of the editor's workspace, which then belong to the project too.
    pub other_roots: Vec<PathBuf>,
    /// The agent's current directory.
    pub cwd: PathBuf,
    pub transcript: Option<PathBuf>,
    /// Identifies the prompt that the agent is working on. Only Claude Code reports this.
    pub turn: Option<String>,
    pub is_subagent: bool,
    /// Whether the agent, in its current mode, runs a call after the decision `ask` only if its user agrees.
    pub enforces_prompts: bool,
    pub kind: Kind,
}

#[derive(Debug)]
pub enum Kind {
    Prompt { text: String, is_from_user: bool },
    Call(ToolCall),
    Result { call_id: String, outcome: Outcome },
    TurnEnd,
}

#[derive(Debug)]
pub struct ToolCall {
    /// The agent's ID for the call. If it has none, a digest that identical calls share.
    pub id: String,
    pub tool: String,
    pub input: Value,
}

#[derive(Debug)]
pub enum Outcome {
    Completed(Value),
    /// The tool failed, and may have had an effect.
    Failed(String),
    /// The tool certainly did not run.
    NotRun(StepError, String),
}

/// Returns the agent that sent a payload to the hook that is configured for `configured`.
pub fn sender(configured: Program, payload: &Value) -> Program {
    let has = |name: &str| payload.get(name).is_some();
    if configured != Program::ClaudeCode {
        configured
    } else if has("conversation_id") {
        Program::Cursor
    } else if has("timestamp") {
        Program::Copilot
    } else {
        configured
    }
}

/// Parses a payload. The error describes what is wrong with it.
pub fn parse(program: Program, payload: &Value) -> Result<Event, String> {
    let payload = Payload { program, payload };
    let roots = payload
        .value(&["workspace_roots"])
        .and_then(Value::as_array);
    let mut roots = roots.into_iter().flatten().filter_map(Value::as_str);
    let workspace = roots.next();
    let cwd = payload
        .path("cwd")
        .or(workspace)
        .ok_or("missing field `cwd`")?;
    if !Path::new(cwd).is_absolute() {
        return Err(format!("the directory `{cwd}` is not an absolute path"));
    }
    let session_id = payload.required(&["conversation_id", "sessionId", "session_id"])?;
    let mode = payload.text(&["permission_mode"]);
    let transcript = payload.path("transcript_path").map(PathBuf::from);
    let shows_prompts = |mode: &str| {
        let version = || transcript::claude_version(transcript.as_deref()?);
        PROMPTING_MODES.contains(&mode) || (mode == "auto" && version() >= Some(AUTO_MODE_PROMPTS))
    };
    Ok(Event {
        program,
        session_id: session_id.to_owned(),
        root: workspace.unwrap_or(cwd).into(),
        other_roots: roots
            .map(PathBuf::from)
            .filter(|it| it.is_absolute())
            .collect(),
        cwd: cwd.into(),
        turn: payload.text(&["prompt_id"]).map(str::to_owned),
        is_subagent: payload.is_subagent(),
        // Codex and Cursor ignore `ask`. Gemini CLI and Copilot do not report whether anyone would see the prompt.
        enforces_prompts: program == Program::ClaudeCode && mode.is_some_and(shows_prompts),
        transcript,
        kind: payload.kind()?,
    })
}

struct Payload<'a> {
    program: Program,
    payload: &'a Value,
}

impl<'a> Payload<'a> {
    fn kind(&self) -> Result<Kind, String> {
        let result = |outcome| {
            let call_id = self.call_id()?;
            Ok(Kind::Result { call_id, outcome })
        };
        match self.name()? {
            "UserPromptSubmit" | "beforeSubmitPrompt" | "BeforeAgent" => self.prompt(),
            "PreToolUse" | "preToolUse" | "BeforeTool" => Ok(Kind::Call(ToolCall {
                id: self.call_id()?,
                tool: self.tool()?.to_owned(),
                input: self.input()?,
            })),
            "PostToolUse" | "postToolUse" | "AfterTool" => result(self.response()),
            "PostToolUseFailure" | "postToolUseFailure" => result(self.failure()),
            "Stop" | "stop" | "AfterAgent" => Ok(Kind::TurnEnd),
            name => Err(format!("unsupported event `{name}`")),
        }
    }

    /// Returns the event's name. Copilot's own format has none.
    fn name(&self) -> Result<&'a str, String> {
        let name = self.required(&["hookEventName", "hook_event_name"]);
        if name.is_ok() || self.program != Program::Copilot {
            return name;
        }
        let names = [
            ("toolResult", "PostToolUse"),
            ("error", "PostToolUseFailure"),
            ("toolName", "PreToolUse"),
            ("prompt", "UserPromptSubmit"),
            ("stopReason", "Stop"),
        ];
        let found = names
            .iter()
            .find(|(field, _)| self.value(&[field]).is_some());
        found.map_or(name, |(_, name)| Ok(*name))
    }

    fn prompt(&self) -> Result<Kind, String> {
        let text = self.value(&["prompt"]).and_then(Value::as_str);
        let mut text = text.ok_or("missing field `prompt`")?;
        if self.program == Program::Gemini {
            text = text.split(GEMINI_ATTACHMENTS).next().unwrap_or(text);
        }
        Ok(Kind::Prompt {
            text: text.to_owned(),
            is_from_user: !self.is_subagent()
                && matches!(self.text(&["source"]), None | Some("user" | "sdk")),
        })
    }

    fn is_subagent(&self) -> bool {
        self.text(&["agent_id"]).is_some()
    }

    fn tool(&self) -> Result<&'a str, String> {
        self.required(&["toolName", "tool_name"])
    }

    fn input(&self) -> Result<Value, String> {
        let input = ["tool_input", "toolArgs"]
            .iter()
            .find_map(|it| self.payload.get(it));
        input
            .map(decode)
            .ok_or_else(|| "missing field `tool_input`".to_owned())
    }

    fn call_id(&self) -> Result<String, String> {
        let id = self.required(&["tool_use_id"]);
        if id.is_ok() || matches!(self.program, Program::ClaudeCode | Program::Codex) {
            return id.map(str::to_owned);
        }
        // Both of Copilot's formats must produce the same ID, so it depends on neither format's names.
        let tool = self.tool()?;
        let alias = COPILOT_ALIASES.iter().find(|(own, _)| *own == tool);
        let input = self.input()?;
        let mut arguments: Vec<_> = input.as_object().map_or_else(
            || vec![value_digest(&input)],
            |fields| fields.values().map(value_digest).collect(),
        );
        arguments.sort_by_key(ToString::to_string);
        let tool = alias.map_or(tool, |(_, alias)| alias);
        Ok(value_digest(&json!([tool, arguments])).to_string())
    }

    fn response(&self) -> Outcome {
        let response = self.value(&["tool_response", "tool_output", "tool_result", "toolResult"]);
        let response = response.unwrap_or(&Value::Null);
        let field = |pointer: &str| response.pointer(pointer).and_then(Value::as_str);
        match self.program {
            Program::ClaudeCode | Program::Codex => Outcome::Completed(response.clone()),
            Program::Cursor => Outcome::Completed(decode(response)),
            Program::Gemini => match response.get("error").filter(|it| !it.is_null()) {
                Some(error) => Outcome::Failed(
                    field("/error/message").map_or_else(|| error.to_string(), str::to_owned),
                ),
                None => Outcome::Completed(response.get("llmContent").unwrap_or(response).clone()),
            },
            Program::Copilot => {
                let text = field("/textResultForLlm").or_else(|| field("/text_result_for_llm"));
                let message = text.unwrap_or_default().to_owned();
                match field("/resultType").or_else(|| field("/result_type")) {
                    Some("denied" | "rejected") => Outcome::NotRun(StepError::NotRun, message),
                    None | Some("success") => {
                        Outcome::Completed(text.map_or_else(|| response.clone(), Value::from))
                    }
                    Some(_) => Outcome::Failed(message),
                }
            }
        }
    }

    fn failure(&self) -> Outcome {
        let error = self.text(&["error", "error_message"]).unwrap_or_default();
        if self.text(&["failure_type"]) == Some("permission_denied") {
            return Outcome::NotRun(StepError::NotRun, error.to_owned());
        }
        let has_exited = self.tool() == Ok("Bash")
            && self.value(&["is_interrupt"]) != Some(&Value::Bool(true))
            && EXIT_CODE_PREFIXES.iter().any(|it| error.starts_with(it));
        if has_exited {
            return Outcome::Completed(error.into());
        }
        Outcome::Failed(error.to_owned())
    }

    /// Returns the first of these fields that is not null.
    fn value(&self, names: &[&str]) -> Option<&'a Value> {
        let mut values = names.iter().filter_map(|it| self.payload.get(it));
        values.find(|it| !it.is_null())
    }

    /// Returns a string field. Agents send an empty string for a value that they do not have.
    fn text(&self, names: &[&str]) -> Option<&'a str> {
        self.value(names)?.as_str().filter(|it| !it.is_empty())
    }

    /// Some versions of VS Code send a path as the parts of a URI.
    fn path(&self, name: &str) -> Option<&'a str> {
        self.text(&[name])
            .or_else(|| self.value(&[name])?.get("path")?.as_str())
    }

    fn required(&self, names: &[&str]) -> Result<&'a str, String> {
        self.text(names)
            .ok_or_else(|| format!("missing field `{}`", names.last().unwrap_or(&"")))
    }
}

/// Decodes an object that an agent has sent as a JSON string. Returns any other value unchanged.
fn decode(value: &Value) -> Value {
    let decoded = value.as_str().and_then(|it| serde_json::from_str(it).ok());
    decoded
        .filter(Value::is_object)
        .unwrap_or_else(|| value.clone())
}
