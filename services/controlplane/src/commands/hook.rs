//! `hook`: governs a coding agent. The agent runs this command with a JSON event on standard input, for each prompt
//! and before and after each tool call.
//!
//! * [`event`] and [`answer`]: the agents' events, and the responses to them
//! * [`tools`]: maps the agents' tools to the actions of the skill `coding`, using [`paths`], [`patch`] and [`transcript`]
//! * [`classify`]: adds what a call does to its inputs, given the [`repository`]; [`explain`] shows it
//! * [`gate`]: handles an event, which [`receipt`] ensures happens once
//! * [`authorization`]: decides a call, with [`offline`] during an outage
//! * [`confirmations`] and [`allow`]: what the user has confirmed, and the command for it
//! * [`plane`]: requests to the control plane, and what is remembered of its responses
//! * [`outbox`] and [`delivery`]: prompts, results and offline calls on their way to the control plane
//! * [`session`] and [`files`]: the state that connects the events of one session
//! * [`install`]: the skill and the policy
//! * [`report`]: the interruptions per developer
//! * [`setup`]: the agents' settings

mod allow;
mod answer;
mod authorization;
mod classify;
mod confirmations;
mod delivery;
mod event;
mod explain;
mod files;
mod gate;
mod install;
mod offline;
mod outbox;
mod patch;
mod paths;
mod plane;
mod receipt;
mod report;
mod repository;
mod session;
mod setup;
mod tools;
mod transcript;

use std::{io::Read as _, process::ExitCode, time::Duration};

use client::failure::Failure;
use contracts::{canonical::parsing::text::decode_text, ids::PrincipalId, size::RESULT_BYTES_MAX};
use serde_json::Value;
use terminal::session::GlobalArgs;

use self::{event::Kind, gate::Gate};

/// The exit code with which a hook blocks a call. Agents run the tool after any other failure.
const BLOCK: u8 = 2;

/// How long a hook may take in addition to its wait for approval.
const GRACE: Duration = Duration::from_secs(25);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Install the skill `coding`, and add its policy to the active bundle
    Install(install::InstallArgs),
    /// Print the hook settings for a coding agent
    Settings(setup::SettingsArgs),
    /// Add the hook to your coding agents, and verify it
    Enroll(Box<setup::enroll::EnrollArgs>),
    /// Confirm a waiting call, or always allow a command
    Allow(allow::AllowArgs),
    /// Show how a command is classified
    Explain(explain::ExplainArgs),
    /// Show how often each developer was interrupted, and why
    Report(report::ReportArgs),
    /// Handle an event from Claude Code
    #[command(hide = true)]
    ClaudeCode {
        #[command(flatten)]
        options: Options,
        /// How Claude Code was started
        #[arg(long, hide = true, env = "CLAUDE_CODE_ENTRYPOINT", hide_env = true)]
        entrypoint: Option<String>,
    },
    /// Handle an event from Codex
    #[command(hide = true)]
    Codex(Options),
    /// Handle an event from Cursor
    #[command(hide = true)]
    Cursor(Options),
    /// Handle an event from Gemini CLI
    #[command(hide = true)]
    Gemini(Options),
    /// Handle an event from Copilot CLI
    #[command(hide = true)]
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

impl Program {
    /// Returns whether the agent also runs the hook in the settings of Claude Code.
    const fn runs_two_hooks(self) -> bool {
        matches!(self, Self::Cursor | Self::Copilot)
    }

    /// Returns the agent's name on our command line, which is also that of its principal.
    fn name(self) -> String {
        let value = clap::ValueEnum::to_possible_value(&self);
        value.map(|it| it.get_name().to_owned()).unwrap_or_default()
    }
}

#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// The principal that the calls are recorded for [default: desktop-agent; `enroll` prefers the program's name]
    #[arg(long, value_name = "ID")]
    agent: Option<PrincipalId>,
    /// How long a call waits for approval before the hook denies it as still pending
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = |text: &str| contracts::duration::parse_seconds(text, 0..=3600))]
    wait: u64,
}

impl Options {
    /// If the principal is named after the program whose settings ran the hook, another sender's calls get its own name.
    fn for_sender(&self, configured: Program, sender: Program) -> Self {
        let mut options = self.clone();
        if self
            .agent
            .as_ref()
            .is_some_and(|it| it.as_str() == configured.name())
        {
            options.agent = sender.name().parse().ok();
        }
        options
    }

    /// Returns the time within which the hook responds. The agent's timeout must be longer.
    fn deadline(&self) -> Duration {
        Duration::from_secs(self.wait) + GRACE
    }
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    match command {
        Command::Report(args) => report::report(args, global).await?,
        Command::Install(args) => install::install(args, global).await?,
        Command::Settings(args) => setup::print_settings(args, global).await?,
        Command::Enroll(args) => setup::enroll::run(*args, global).await?,
        Command::Explain(args) => explain::explain(&args, global).await?,
        Command::Allow(args) => allow::run(&args, global)?,
        Command::ClaudeCode {
            options,
            entrypoint,
        } => {
            // With `-p` and in the SDKs, a program answers the prompts, or nobody does.
            let has_user = !entrypoint.is_some_and(|it| it.starts_with("sdk"));
            return Ok(handle(Program::ClaudeCode, has_user, &options, global).await);
        }
        Command::Codex(options) => return Ok(handle(Program::Codex, true, &options, global).await),
        Command::Cursor(options) => {
            return Ok(handle(Program::Cursor, true, &options, global).await);
        }
        Command::Gemini(options) => {
            return Ok(handle(Program::Gemini, true, &options, global).await);
        }
        Command::Copilot(options) => {
            return Ok(handle(Program::Copilot, true, &options, global).await);
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Handles the event on standard input. `configured` is the agent whose settings ran the hook.
async fn handle(
    configured: Program,
    has_user: bool,
    options: &Options,
    global: &GlobalArgs,
) -> ExitCode {
    let screen = global.screen();
    let payload = match read_payload() {
        Ok(payload) => payload,
        Err(failure) => return answer::block(configured, &failure, screen),
    };
    let program = event::sender(configured, &payload);
    let mut event = match event::parse(program, &payload) {
        Ok(event) => event,
        Err(problem) => return answer::block(program, &invalid_event(&problem), screen),
    };
    event.enforces_prompts &= has_user;
    let options = options.for_sender(configured, program);
    let answer = async {
        Gate::new(&options, global, &event)?
            .answer(configured)
            .await
    };
    match answer.await {
        Ok(answer) => {
            answer.print(program, &event.kind);
            ExitCode::SUCCESS
        }
        Err(failure) if matches!(event.kind, Kind::Call(_)) => {
            answer::block(program, &failure, screen)
        }
        Err(failure) => {
            screen.failure(&failure);
            ExitCode::FAILURE
        }
    }
}

fn read_payload() -> Result<Value, Failure> {
    let mut bytes = Vec::new();
    let mut input = std::io::stdin().take(RESULT_BYTES_MAX as u64 + 1);
    input.read_to_end(&mut bytes).map_err(anyhow::Error::new)?;
    if bytes.len() > RESULT_BYTES_MAX {
        return Err(Failure::Usage(format!(
            "the hook event exceeds the limit of {RESULT_BYTES_MAX} bytes"
        )));
    }
    let text = decode_text(&bytes).map_err(|error| invalid_event(&error))?;
    serde_json::from_str(&text).map_err(|error| invalid_event(&error))
}

fn invalid_event(problem: &impl std::fmt::Display) -> Failure {
    Failure::Usage(format!(
        "invalid hook event on standard input ({problem}): see `controlplane hook settings`"
    ))
}
