//! The settings that make an agent run the hook.

use anyhow::Context as _;
use clap::ValueEnum as _;
use client::failure::Failure;
use serde_json::{Map, json};
use terminal::{screen::shell_quote, session::GlobalArgs};

use super::{BLOCK, Options, Program};

/// How much later than the hook's own deadline the agent times out, in seconds.
const TIMEOUT_MARGIN_S: u64 = 15;

pub fn print_settings(
    program: Program,
    options: &Options,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let api = global.session(local::up::identities::AGENT_HOST)?.api;
    // Use absolute paths. The hook runs in the agent's project, which could contain another context.
    let binary = std::env::current_exe().context("cannot determine the path of this program")?;
    let context = global
        .context_file()
        .canonicalize()
        .context("cannot find the context file")?;
    let name = program
        .to_possible_value()
        .map(|it| it.get_name().to_owned())
        .unwrap_or_default();
    let words = [
        &*binary.to_string_lossy(),
        "--context",
        &*context.to_string_lossy(),
        "-w",
        api.workspace.as_str(),
        "hook",
        &name,
        "--agent",
        options.agent.as_str(),
        "--wait",
        &options.wait.to_string(),
    ]
    .map(shell_quote);
    let command = words.join(" ");
    // The call must also be blocked if the program is missing or crashes.
    let guarded = format!(
        "{command} || {{ echo 'The control plane hook failed, so the call was blocked.' >&2; exit {BLOCK}; }}"
    );
    let mut events = vec![
        ("UserPromptSubmit", &command),
        ("PreToolUse", &guarded),
        ("PostToolUse", &command),
    ];
    if program == Program::ClaudeCode {
        events.push(("PostToolUseFailure", &command));
    }
    let timeout = options.deadline().as_secs() + TIMEOUT_MARGIN_S;
    let hooks = events.into_iter().map(|(event, command)| {
        (
            event.to_owned(),
            json!([{ "hooks": [{ "type": "command", "command": command, "timeout": timeout }] }]),
        )
    });
    let settings = json!({ "hooks": hooks.collect::<Map<_, _>>() });
    global
        .screen()
        .print_result(&settings, || format!("{settings:#}"));
    if program == Program::Codex {
        let warning = "Codex silently skips a new or changed hook: trust it with `/hooks` each time you save these settings";
        global
            .screen()
            .with_notes_to_stderr()
            .note("warning", warning);
    }
    Ok(())
}
