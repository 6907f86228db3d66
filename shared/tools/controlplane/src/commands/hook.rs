//! `hook`: governs coding agents. The crate `hook` has everything that runs on a developer's machine.
//!
//! * [`install`]: installs the skill and the policy
//! * [`report`]: the interruptions per developer

mod install;
mod report;

use std::process::ExitCode;

use client::failure::Failure;
use hook::{Options, Program, allow, explain, handle, setup};
use local::up::background::START_TIMEOUT;
use terminal::session::GlobalArgs;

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

pub async fn run(command: Command, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    if matches!(command, Command::Install(_) | Command::Report(_))
        || matches!(&command, Command::Enroll(args) if args.uses_context())
    {
        Box::pin(crate::on_demand::start(global, START_TIMEOUT)).await?;
    }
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
            return Ok(start_and_handle(Program::ClaudeCode, has_user, &options, global).await);
        }
        Command::Codex(options) => {
            return Ok(start_and_handle(Program::Codex, true, &options, global).await);
        }
        Command::Cursor(options) => {
            return Ok(start_and_handle(Program::Cursor, true, &options, global).await);
        }
        Command::Gemini(options) => {
            return Ok(start_and_handle(Program::Gemini, true, &options, global).await);
        }
        Command::Copilot(options) => {
            return Ok(start_and_handle(Program::Copilot, true, &options, global).await);
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn start_and_handle(
    program: Program,
    has_user: bool,
    options: &Options,
    global: &GlobalArgs,
) -> ExitCode {
    // If the start fails, the hook finds the control plane unreachable, and blocks the call.
    let start = async |selected: &GlobalArgs| {
        let _ = Box::pin(crate::on_demand::start(selected, hook::START_TIMEOUT)).await;
    };
    Box::pin(handle(program, has_user, options, global, start)).await
}
