//! `hook`: governs a coding agent. The agent runs this command with a JSON event on standard input, for each prompt
//! and before and after each tool call.
//!
//! * [`event`]: the agents' events
//! * [`tools`]: maps the agents' tools to the actions of the skill `coding`
//! * [`gate`]: opens the task, authorizes calls and reports their results
//! * [`session`]: the files that connect the events of one session
//! * [`install`]: the skill and the policy
//! * [`setup`]: the agents' settings

mod event;
mod gate;
mod install;
mod session;
mod setup;
mod tools;

use std::{io::Read as _, process::ExitCode, time::Duration};

use client::failure::Failure;
use contracts::{ids::PrincipalId, size::RESULT_BYTES_MAX};
use serde_json::json;
use terminal::session::GlobalArgs;

use self::{
    event::{Event, Kind},
    gate::Gate,
};

/// The exit code with which a hook blocks a call. Agents run the tool after any other failure.
const BLOCK: u8 = 2;

/// How long a hook may take in addition to its wait for approval.
const GRACE: Duration = Duration::from_secs(25);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Install the skill `coding`, and add its policy to the active bundle
    Install(install::InstallArgs),
    /// Print the hook settings for a coding agent
    Settings {
        /// The coding agent
        #[arg(value_name = "PROGRAM")]
        program: Program,
        #[command(flatten)]
        options: Options,
    },
    /// Handle an event from Claude Code
    ClaudeCode(Options),
    /// Handle an event from Codex
    Codex(Options),
    /// Handle an event from Cursor
    Cursor(Options),
    /// Handle an event from Gemini CLI
    Gemini(Options),
    /// Handle an event from Copilot CLI
    Copilot(Options),
}

/// A supported coding agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Program {
    ClaudeCode,
    Codex,
    Cursor,
    Gemini,
    Copilot,
}

#[derive(Debug, clap::Args)]
pub struct Options {
    /// The principal that the agent's calls are recorded for
    #[arg(long, value_name = "ID", default_value = "desktop-agent")]
    agent: PrincipalId,
    /// How long a call waits for approval before the hook denies it as still pending
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = |text: &str| contracts::duration::parse_seconds(text, 0..=3600))]
    wait: u64,
}

impl Options {
    /// Returns the time within which the hook responds. The agent's timeout must be longer.
    fn deadline(&self) -> Duration {
        Duration::from_secs(self.wait) + GRACE
    }
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    match command {
        Command::Install(args) => install::install(args, global).await?,
        Command::Settings { program, options } => setup::print_settings(program, &options, global)?,
        Command::ClaudeCode(options) => {
            return Ok(handle(Program::ClaudeCode, &options, global).await);
        }
        Command::Codex(options) => return Ok(handle(Program::Codex, &options, global).await),
        Command::Cursor(options) => return Ok(handle(Program::Cursor, &options, global).await),
        Command::Gemini(options) => return Ok(handle(Program::Gemini, &options, global).await),
        Command::Copilot(options) => return Ok(handle(Program::Copilot, &options, global).await),
    }
    Ok(ExitCode::SUCCESS)
}

async fn handle(program: Program, options: &Options, global: &GlobalArgs) -> ExitCode {
    let fail = |failure: &Failure, code: u8| {
        global.screen().failure(failure);
        ExitCode::from(code)
    };
    let event = match read_event() {
        Ok(event) => event,
        Err(failure) => return fail(&failure, BLOCK),
    };
    let handled = async { Gate::new(program, options, global, &event)?.handle().await };
    let handled = tokio::time::timeout(options.deadline(), handled).await;
    match handled.unwrap_or_else(|_| {
        Err(Failure::Unsuccessful(
            "the control plane did not respond in time".to_owned(),
        ))
    }) {
        // Without a decision from the hook, the agent's own permission rules still apply.
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(reason)) => {
            let decision = json!({ "hookSpecificOutput": {
                "hookEventName": "PreToolUse", "permissionDecision": "deny", "permissionDecisionReason": reason,
            } });
            global
                .screen()
                .print_result(&decision, || decision.to_string());
            ExitCode::SUCCESS
        }
        Err(failure) if matches!(event.kind, Kind::PreToolUse { .. }) => fail(&failure, BLOCK),
        Err(failure) => fail(&failure, 1),
    }
}

fn read_event() -> Result<Event, Failure> {
    let mut bytes = Vec::new();
    let mut input = std::io::stdin().take(RESULT_BYTES_MAX as u64 + 1);
    input.read_to_end(&mut bytes).map_err(anyhow::Error::new)?;
    if bytes.len() > RESULT_BYTES_MAX {
        return Err(Failure::Usage(format!(
            "the hook event exceeds the limit of {RESULT_BYTES_MAX} bytes"
        )));
    }
    serde_json::from_slice(&bytes).map_err(|error| {
        Failure::Usage(format!(
            "invalid hook event on standard input ({error}): see `controlplane hook settings`"
        ))
    })
}
