//! `service`: runs the services, which are all built into this binary.
//!
//! The binary dispatches on the name that it was invoked as. Invoked as `planner`, it runs only the planner. As a
//! result, `ps` and `top` show each service by name, and a link with that name works like a dedicated binary.

mod broker;
mod gateway;
mod runner;

use std::{env, fs, os::unix::process::CommandExt as _, path::Path, process::ExitCode};

use client::failure::Failure;
use contracts::event::Service;
use edge::serve::{self, usage};
use local::up::child::current_executable;
use terminal::session::GlobalArgs;

/// A service. It reads its settings from the environment and runs until SIGTERM or Ctrl-C.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Accept and store intents, votes and execution commands
    #[command(disable_help_flag = true)]
    Intake(ServiceArgs),
    /// Compile intents into plans
    #[command(disable_help_flag = true)]
    Planner(ServiceArgs),
    /// Evaluate plans against policy and verify skills
    #[command(disable_help_flag = true)]
    Verifier(ServiceArgs),
    /// Run plan steps on workers
    #[command(disable_help_flag = true)]
    Executor(ServiceArgs),
    /// Serve queries and feeds, and archive the log
    #[command(disable_help_flag = true)]
    Projector(ServiceArgs),
    /// Send notifications about pending work and failures
    #[command(disable_help_flag = true)]
    Notifier(ServiceArgs),
    /// Serve MCP clients, their sign-in, and the channels of a project file
    Gateway(Box<gateway::Args>),
    /// Run the MCP servers, HTTP APIs and functions of a project file, and follow `apply`
    Runner(Box<runner::Args>),
}

/// The arguments after the service name. The service handles them as if it had been invoked directly.
#[derive(Debug, clap::Args)]
pub struct ServiceArgs {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

/// Returns the service whose name this process was invoked as, if any.
pub fn invoked_service() -> Option<Service> {
    let name = env::args_os().next()?;
    let name = Path::new(&name).file_name()?.to_str()?;
    Service::ALL
        .into_iter()
        .find(|service| service.as_str() == name)
}

/// Runs a service in this process, which was invoked under the service's name.
pub async fn run(service: Service) -> ExitCode {
    // The kernel names a process after its executable, which all services share. If renaming fails, the only
    // effect is a less informative process name.
    let _ = fs::write("/proc/self/comm", service.as_str());
    match service {
        Service::Intake => serve::run(service, intake::start).await,
        Service::Planner => serve::run(service, planner::start).await,
        Service::Verifier => serve::run(service, verifier::start).await,
        Service::Executor => serve::run(service, executor::start).await,
        Service::Projector => serve::run(service, projector::start).await,
        Service::Notifier => serve::run(service, local::applied_notifications::start).await,
    }
}

/// Replaces this process with a service, or handles the arguments after the service name.
pub async fn exec_service(command: Command, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    let (service, ServiceArgs { words }) = match command {
        Command::Intake(words) => (Service::Intake, words),
        Command::Planner(words) => (Service::Planner, words),
        Command::Verifier(words) => (Service::Verifier, words),
        Command::Executor(words) => (Service::Executor, words),
        Command::Projector(words) => (Service::Projector, words),
        Command::Notifier(words) => (Service::Notifier, words),
        Command::Gateway(args) => {
            return Box::pin(gateway::run(*args, global))
                .await
                .map(|()| ExitCode::SUCCESS);
        }
        Command::Runner(args) => {
            return Box::pin(runner::run(*args, global))
                .await
                .map(|()| ExitCode::SUCCESS);
        }
    };
    if let Some(exit_code) = usage::handle_arguments(service, words) {
        return Ok(exit_code);
    }
    // `exec` returns only if the process could not be replaced.
    let error = std::process::Command::new(current_executable()?)
        .arg0(service.as_str())
        .exec();
    Err(anyhow::Error::new(error)
        .context(format!("cannot run the {service}"))
        .into())
}
