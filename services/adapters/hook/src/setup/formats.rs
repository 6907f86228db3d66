//! The hook settings of each agent.

use std::path::Path;

use clap::ValueEnum as _;
use client::context::DESKTOP_AGENT;
use contracts::ids::PrincipalId;
use serde_json::{Map, Value, json};
use terminal::screen::shell_quote;

use crate::{BLOCK, Options, Program};

/// How much later than the hook's own deadline the agent times out, in seconds.
const TIMEOUT_MARGIN_S: u64 = 15;
const _: () = assert!(crate::START_TIMEOUT.as_secs() < TIMEOUT_MARGIN_S);

const FAILURE: &str = "The control plane hook failed, so the call was blocked.";

/// The name under which Gemini CLI lists and disables the hook.
pub const GEMINI_NAME: &str = "controlplane";

/// How an agent runs the hook.
pub struct Invocation<'a> {
    pub binary: &'a Path,
    pub context: &'a Path,
    pub options: &'a Options,
    /// In managed settings, the command with which a user enrolls.
    pub enroll_command: Option<&'a str>,
}

/// An agent's names for the events that the hook handles.
pub struct Events {
    pub prompt: &'static str,
    pub before_tool: &'static str,
    pub after_tool: &'static str,
    others: &'static [&'static str],
}

pub const fn events(program: Program) -> Events {
    match program {
        Program::ClaudeCode => Events {
            others: &["PostToolUseFailure", "Stop"],
            ..events(Program::Codex)
        },
        Program::Codex => Events {
            prompt: "UserPromptSubmit",
            before_tool: "PreToolUse",
            after_tool: "PostToolUse",
            others: &[],
        },
        Program::Cursor => Events {
            prompt: "beforeSubmitPrompt",
            before_tool: "preToolUse",
            after_tool: "postToolUse",
            others: &["postToolUseFailure"],
        },
        Program::Gemini => Events {
            prompt: "BeforeAgent",
            before_tool: "BeforeTool",
            after_tool: "AfterTool",
            others: &[],
        },
        Program::Copilot => Events {
            prompt: "userPromptSubmitted",
            before_tool: "preToolUse",
            after_tool: "postToolUse",
            others: &["postToolUseFailure"],
        },
    }
}

/// Returns a settings file that contains only the hook.
pub fn settings(program: Program, invocation: &Invocation) -> Value {
    let hooks = handlers(program, invocation).map(|(event, handler)| {
        let entry = match program {
            Program::ClaudeCode | Program::Codex | Program::Gemini => json!({ "hooks": [handler] }),
            Program::Cursor | Program::Copilot => handler,
        };
        (event.to_owned(), json!([entry]))
    });
    let hooks: Map<_, _> = hooks.collect();
    match program {
        Program::ClaudeCode | Program::Codex | Program::Gemini => json!({ "hooks": hooks }),
        Program::Cursor | Program::Copilot => json!({ "version": 1, "hooks": hooks }),
    }
}

/// Returns the text of the machine-wide settings. They also keep hooks turned on, where a user could turn them off.
pub fn managed_settings(program: Program, invocation: &Invocation) -> String {
    let mut settings = settings(program, invocation);
    match (program, settings.as_object_mut()) {
        (Program::Codex, _) => return codex_requirements(invocation),
        (Program::Gemini, Some(fields)) => {
            fields.insert("hooksConfig".to_owned(), json!({ "enabled": true }));
        }
        (Program::ClaudeCode | Program::Cursor | Program::Gemini | Program::Copilot, _) => {}
    }
    format!("{settings:#}")
}

fn codex_requirements(invocation: &Invocation) -> String {
    let mut lines = vec!["[features]\nhooks = true".to_owned()];
    for (event, handler) in handlers(Program::Codex, invocation) {
        lines.push(format!("\n[[hooks.{event}]]\n[[hooks.{event}.hooks]]"));
        // JSON's strings and numbers are also valid in TOML.
        let fields = handler.as_object().into_iter().flatten();
        lines.extend(fields.map(|(name, value)| format!("{name} = {value}")));
    }
    lines.join("\n")
}

fn handlers(
    program: Program,
    invocation: &Invocation,
) -> impl Iterator<Item = (&'static str, Value)> {
    let events = events(program);
    let timeout_s = invocation.options.deadline().as_secs() + TIMEOUT_MARGIN_S;
    let names = [events.prompt, events.before_tool, events.after_tool];
    let names = names.into_iter().chain(events.others.iter().copied());
    names.map(move |event| {
        let is_gate = event == events.before_tool;
        let mut command = command(program, invocation);
        if is_gate {
            command = format!("{command} || {}", block(program, invocation));
        } else if program == Program::Copilot && invocation.enroll_command.is_some() {
            // If a managed hook fails, Copilot CLI ends the turn without the cause. The next call reports it instead.
            command.push_str(" || true");
        }
        let handler = match program {
            Program::ClaudeCode | Program::Codex => {
                json!({ "type": "command", "command": command, "timeout": timeout_s })
            }
            Program::Cursor => {
                json!({ "command": command, "timeout": timeout_s, "failClosed": is_gate })
            }
            Program::Gemini => {
                json!({ "type": "command", "name": GEMINI_NAME, "command": command, "timeout": timeout_s * 1000 })
            }
            Program::Copilot => {
                json!({ "type": "command", "bash": command, "timeoutSec": timeout_s })
            }
        };
        (event, handler)
    })
}

fn command(program: Program, invocation: &Invocation) -> String {
    let words = [
        &*invocation.binary.to_string_lossy(),
        "--context",
        &*invocation.context.to_string_lossy(),
        "hook",
        &program.name(),
        "--agent",
        invocation
            .options
            .agent
            .as_ref()
            .map_or(DESKTOP_AGENT, PrincipalId::as_str),
        "--wait",
        &invocation.options.wait.to_string(),
    ]
    .map(shell_quote);
    words.join(" ")
}

/// Returns the shell command that blocks a call if this program is missing or crashes.
fn block(program: Program, invocation: &Invocation) -> String {
    let message = match invocation.enroll_command {
        Some(command) => format!("{FAILURE} If you have not enrolled yet, run `{command}`."),
        None => FAILURE.to_owned(),
    };
    if program == Program::Copilot {
        // Older versions run the tool after any exit code.
        let denial = crate::answer::decision(program, "deny", &message);
        return format!("echo {}", shell_quote(&denial.to_string()));
    }
    format!("{{ echo {} >&2; exit {BLOCK}; }}", shell_quote(&message))
}

/// Returns a handler's command if it runs this hook, as written by any version or by hand.
pub fn own_command(handler: &Value) -> Option<&str> {
    let command = handler.get("bash").or(handler.get("command"))?.as_str()?;
    let words = shlex::split(command)?;
    let is_program = |word: &String| Program::from_str(word, false).is_ok();
    let mut pairs = words.iter().zip(words.iter().skip(1));
    let runs_hook = pairs.any(|(first, second)| first == "hook" && is_program(second));
    let has_word = |wanted: &str| words.iter().any(|it| it == wanted);
    // Other tools also have a subcommand `hook`, and this program may have been renamed.
    let is_ours = Path::new(words.first()?).ends_with("controlplane")
        || ["--context", "--agent", "--wait"].into_iter().all(has_word);
    (runs_hook && is_ours).then_some(command)
}

/// Returns the command with which `settings` run this hook for an event.
pub fn find_command<'a>(settings: &'a Value, event: &str) -> Option<&'a str> {
    let entries = settings.get("hooks")?.get(event)?.as_array()?;
    entries.iter().find_map(|entry| {
        let group = entry.get("hooks").and_then(Value::as_array);
        let mut handlers = group.into_iter().flatten().chain([entry]);
        handlers.find_map(own_command)
    })
}
