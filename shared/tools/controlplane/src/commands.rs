//! Defines the command line and dispatches each command to its module.

pub mod access;
pub mod approvals;
pub mod ask;
pub mod backup;
pub mod bridge;
pub mod cluster;
pub mod doctor;
pub mod down;
pub mod drafter;
pub mod erase;
pub mod erasure;
pub mod events;
pub mod evidence;
pub mod execution;
pub mod hold;
pub mod hook;
pub mod inbox;
pub mod incident;
pub mod install;
pub mod intent;
pub mod log;
pub mod login;
pub mod mcp;
pub mod notice;
pub mod open;
pub mod plan;
pub mod policy;
pub mod project;
pub mod replay;
pub mod report;
pub mod restore;
pub mod retention;
pub mod schedule;
pub mod service;
pub mod skill;
pub mod status;
pub mod task;
pub mod trace;
pub mod up;
pub mod user;
pub mod workspace;

use std::{ffi::OsString, process::ExitCode};

use apidocs::{asyncapi, capabilities, openapi};
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use client::failure::{EXIT_CODES, Failure};
use contracts::{bundle::Bundle, draft::Draft, manifest::SkillManifest};
use local::demo;
use local::up::{background::START_TIMEOUT, saved_settings::last_generation};
use terminal::{
    screen::{print_line, stdout_error},
    session::GlobalArgs,
};

use crate::prefixes::{PLACEHOLDER, Prefix};

/// Govern the tool calls of AI agents: allow, ask or deny each one, and keep an audit trail.
#[derive(Debug, Parser)]
#[command(
    name = "controlplane",
    version = apidocs::build::describe(),
    disable_help_subcommand = true,
    after_help = EXIT_CODES
)]
pub struct CommandLine {
    #[command(flatten)]
    global: GlobalArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Add your MCP clients' servers to controlplane.yaml, and apply its rules to them
    Init(project::init::Args),
    /// Run a control plane on this machine, and apply controlplane.yaml, until Ctrl-C
    Up(Box<local::up::Args>),
    /// Stop the control plane on this machine, and keep it stopped until `up`
    Down,
    /// Show what the rules decide for each tool, and fail on a rule that cannot work
    Check(project::check::Args),
    /// Show the tools, and what is waiting for you
    Status,
    /// Open the console in a browser, signed in
    Open,
    /// List calls with their arguments, outcomes and approvers, newest first
    Log(log::Args),
    /// Review and approve a waiting call
    Approve(execution::vote::Approve),
    /// Review and reject a waiting call
    Reject(execution::vote::Reject),
    /// Propose rules that would have saved recent approvals
    Suggest(project::suggest::Args),
    /// Show what `apply` would change, and which recent verdicts would differ
    Diff(project::remote::Diff),
    /// Make the workspace of another control plane match the project file
    Apply(project::remote::Apply),
    /// Write a project file that describes a workspace
    Export(project::export::Args),
    /// Run a demo: a control plane, a worker, and a refund that requires approval
    Demo(demo::Args),
    /// Benchmark executions on this machine
    Bench(Box<bench::harness::Args>),
    /// Submit intents
    #[command(subcommand)]
    Intent(intent::Command),
    /// Check plans without a server
    #[command(subcommand)]
    Plan(plan::Command),
    /// Inspect, approve, reject and cancel executions
    #[command(subcommand)]
    Execution(execution::Command),
    /// Open, show and close the tasks that group an agent's calls
    #[command(subcommand)]
    Task(task::Command),
    /// List pending approvals and show which ones you can vote on
    Approvals(approvals::Args),
    /// Show the event history of an execution
    #[command(subcommand)]
    Trace(trace::Command),
    /// Replay the log and report decisions that differ
    Replay(replay::Args),
    /// Export the approvals, automatic decisions or changes of a period as CSV
    Report(report::Args),
    /// Export and verify evidence that the log has not been altered
    #[command(subcommand)]
    Evidence(evidence::Command),
    /// Read stored events and follow new ones
    #[command(subcommand)]
    Events(events::Events),
    /// List denied requests, failed sign-ins, payload reads, exports and restores
    AccessLog(access::Args),
    /// Manage incidents that need an operator's attention
    #[command(subcommand)]
    Incident(incident::Command),
    /// Pause and resume new work for a skill, publisher, actor or workspace
    #[command(subcommand)]
    Hold(hold::Command),
    /// Manage schedules that submit intents at set times
    #[command(subcommand)]
    Schedule(schedule::Command),
    /// Inspect messages that intake rejected
    #[command(subcommand)]
    Inbox(inbox::Command),
    /// Manage policies
    #[command(subcommand)]
    Policy(policy::Command),
    /// Manage notifications about pending approvals and failures
    #[command(subcommand)]
    Notice(notice::Command),
    /// Manage skills and their publishers
    #[command(subcommand)]
    Skill(skill::Command),
    /// Serve skills by calling existing MCP servers and HTTP APIs
    #[command(subcommand)]
    Bridge(bridge::Command),
    /// Draft plans for plain-text intents with a language model
    Drafter(drafter::Args),
    /// Expose installed skills to agents over the Model Context Protocol
    Mcp(mcp::Args),
    /// Govern a coding agent through its hooks
    #[command(subcommand)]
    Hook(hook::Command),
    /// Call any API operation by name with JSON input
    Ask(ask::Args),
    /// Manage users and their permissions
    #[command(subcommand)]
    User(user::Command),
    /// Create and list workspaces
    #[command(subcommand)]
    Workspace(workspace::Command),
    /// Save a control plane's address and token as a named context
    Login(login::Login),
    /// Manage the contexts saved by `login`
    #[command(subcommand)]
    Context(login::Command),
    /// Set up production hosts
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Create the JetStream streams
    Install(install::Args),
    /// Print a nats-server configuration with least-privilege permissions for each service
    BrokerConfig(install::BrokerConfigArgs),
    /// Diagnose problems with a control plane and suggest fixes
    Doctor(Box<ops::doctor::setup::Args>),
    /// Back up the log and related data while the control plane is running
    Backup(Box<backup::Args>),
    /// Restore a control plane from a backup
    Restore(Box<restore::Args>),
    /// Permanently erase the content of executions and tasks, while the control plane is stopped
    Erase(Box<erase::Args>),
    /// Find a data subject's data and request its erasure
    #[command(subcommand)]
    Erasure(erasure::Command),
    /// Manage the retention period and legal holds
    #[command(subcommand)]
    Retention(retention::Command),
    /// Run a single service in this process
    #[command(subcommand)]
    Service(service::Command),
    /// Print an API contract or schema, including those served at `/openapi.json`, `/asyncapi.json` and
    /// `/v1/capabilities`
    Contracts { document: Document },
    /// Print a shell completion script
    Completion { shell: Shell },
}

impl Command {
    /// Returns whether this everyday command starts a stopped project. `mcp` and the hook do that themselves.
    const fn starts_project(&self) -> bool {
        matches!(
            self,
            Self::Status
                | Self::Open
                | Self::Log(_)
                | Self::Approve(_)
                | Self::Reject(_)
                | Self::Approvals(_)
                | Self::Suggest(_)
        )
    }
}

/// The published API documents.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Document {
    /// OpenAPI description of the HTTP operations
    Openapi,
    /// AsyncAPI description of the NATS operations, intents, events and skill calls
    Asyncapi,
    /// Capabilities, operations and events, with their versions
    Capabilities,
    /// JSON Schema of a project file
    Project,
    /// JSON Schema of a plan draft
    Draft,
    /// JSON Schema of a skill manifest
    Manifest,
    /// JSON Schema of a policy bundle
    Bundle,
    /// JSON Schema of a file of policy test cases
    PolicyTests,
}

/// Runs one command, reports any error, and returns the exit code.
pub async fn run(arguments: Vec<OsString>) -> ExitCode {
    // Installation fails only if a crypto provider is already installed, so the error can be ignored.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let (line, prefixes) = parse(arguments.clone());
    let global = line.global;
    let result = async {
        if line.command.starts_project() {
            Box::pin(crate::on_demand::start(&global, START_TIMEOUT)).await?;
        } else {
            crate::on_demand::restore_links(&global);
        }
        let command = if prefixes.is_empty() {
            line.command
        } else {
            complete(arguments, &prefixes, &global).await?
        };
        Box::pin(dispatch(command, &global)).await
    };
    match Box::pin(result).await {
        Ok(code) => match stdout_error() {
            None => code,
            Some(error) => {
                eprintln!("error: cannot write the output: {error}");
                ExitCode::FAILURE
            }
        },
        Err(failure) => {
            global.screen().failure(&failure);
            failure.exit_code()
        }
    }
}

/// Exits on a usage error. Each shortened execution ID is parsed as a placeholder, and returned.
fn parse(mut arguments: Vec<OsString>) -> (CommandLine, Vec<Prefix>) {
    let mut prefixes = Vec::new();
    loop {
        let matches =
            crate::help::with_groups(CommandLine::command()).try_get_matches_from(&arguments);
        let error = match matches.and_then(|it| CommandLine::from_arg_matches(&it)) {
            Ok(line) => return (line, prefixes),
            Err(error) => error,
        };
        let Some(prefix) = Prefix::of(&error, &arguments) else {
            error.exit()
        };
        prefix.replace(&mut arguments, PLACEHOLDER);
        prefixes.push(prefix);
    }
}

/// Returns the command with the whole execution IDs.
async fn complete(
    mut arguments: Vec<OsString>,
    prefixes: &[Prefix],
    global: &GlobalArgs,
) -> Result<Command, Failure> {
    let api = global.session("admin")?.api;
    for prefix in prefixes {
        prefix.replace(&mut arguments, &prefix.resolve(&api).await?.to_string());
    }
    Ok(parse(arguments).0.command)
}

/// Runs a command whose errors advise running `up`, which cannot start once a restore has replaced it.
fn unless_replaced(
    command: impl Future<Output = Result<(), Failure>>,
    global: &GlobalArgs,
) -> impl Future<Output = Result<(), Failure>> {
    let command = Box::pin(command);
    async move {
        let result = command.await;
        if matches!(result, Err(Failure::Unreachable { .. } | Failure::Usage(_)))
            && let Some(fence) = last_generation::fence(&global.context_sibling("")).await
        {
            let what = "the control plane is not running";
            return Err(Failure::unreachable(what, fence.to_string()));
        }
        result
    }
}

async fn dispatch(command: Command, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    match command {
        Command::Up(args) => Box::pin(up::run(*args, global)).await?,
        Command::Down => down::run(global).await?,
        Command::Init(args) => project::init::run(&args, global)?,
        Command::Check(args) => Box::pin(project::check::run(args, global)).await?,
        Command::Suggest(args) => Box::pin(project::suggest::run(args, global)).await?,
        Command::Diff(args) => unless_replaced(project::remote::diff(args, global), global).await?,
        Command::Apply(args) => {
            unless_replaced(project::remote::apply(args, global), global).await?;
        }
        Command::Export(args) => Box::pin(project::export::run(args, global)).await?,
        Command::Status => unless_replaced(status::run(global), global).await?,
        Command::Open => open::run(global).await?,
        Command::Log(args) => log::run(args, global).await?,
        Command::Approve(args) => Box::pin(execution::vote::approve(args, global)).await?,
        Command::Reject(args) => execution::vote::reject(args, global).await?,
        Command::Bench(args) => Box::pin(bench::harness::run(*args, global)).await?,
        Command::Demo(args) => Box::pin(demo::run(args, global)).await?,
        Command::Replay(args) => return replay::run(args, global).await,
        Command::Report(args) => report::run(args, global).await?,
        Command::Evidence(command) => return evidence::run(command, global).await,
        Command::Events(command) => events::events(command, global).await?,
        Command::AccessLog(args) => access::run(args, global).await?,
        Command::Incident(command) => incident::run(command, global).await?,
        Command::Hold(command) => hold::run(command, global).await?,
        Command::Task(command) => task::run(command, global).await?,
        Command::Schedule(command) => schedule::run(command, global).await?,
        Command::Inbox(command) => inbox::run(command, global).await?,
        Command::Intent(command) => intent::run(command, global).await?,
        Command::Execution(command) => Box::pin(execution::run(command, global)).await?,
        Command::Plan(command) => plan::run(command, global.screen())?,
        Command::Drafter(args) => Box::pin(drafter::run(args, global)).await?,
        Command::Approvals(args) => approvals::run(args, global).await?,
        Command::Trace(command) => trace::run(command, global).await?,
        Command::Policy(command) => policy::run(command, global).await?,
        Command::Notice(command) => notice::run(command, global).await?,
        Command::Skill(command) => skill::run(command, global).await?,
        Command::Bridge(command) => bridge::run(command, global).await?,
        Command::Mcp(args) => Box::pin(mcp::run(args, global)).await?,
        Command::Hook(command) => return Box::pin(hook::run(command, global)).await,
        Command::Ask(args) => ask::run(args, global).await?,
        Command::Login(args) => login::login(args, global).await?,
        Command::Context(command) => login::run(command, global)?,
        Command::User(command) => user::run(command, global).await?,
        Command::Workspace(command) => workspace::run(command, global).await?,
        Command::Cluster(command) => Box::pin(dispatch_cluster(command, global)).await?,
        Command::Install(args) => install::run(args, global).await?,
        Command::BrokerConfig(args) => install::broker_config(&args)?,
        Command::Doctor(args) => return doctor::run(*args, global).await,
        Command::Backup(args) => backup::run(*args, global).await?,
        Command::Restore(args) => Box::pin(restore::run(*args, global)).await?,
        Command::Erase(args) => Box::pin(erase::run(*args, global)).await?,
        Command::Erasure(command) => erasure::run(command, global).await?,
        Command::Retention(command) => retention::run(command, global).await?,
        Command::Service(command) => return service::exec_service(command, global).await,
        Command::Contracts { document } => {
            let document = match document {
                Document::Openapi => openapi::document(),
                Document::Asyncapi => asyncapi::document(),
                Document::Capabilities => capabilities::document(),
                Document::Project => ::project::file::ProjectFile::schema(),
                Document::Draft => Draft::schema(),
                Document::Manifest => SkillManifest::complete_schema(),
                Document::Bundle => Bundle::schema(),
                Document::PolicyTests => offline::suite::Suite::schema(),
            };
            print_line(&format!("{document:#}"));
        }
        Command::Completion { shell } => print_completions(shell),
    }
    Ok(ExitCode::SUCCESS)
}

async fn dispatch_cluster(command: cluster::Command, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    match command {
        cluster::Command::Init(args) => cluster::init(&args, screen),
        cluster::Command::Join(args) => cluster::join(&args, screen).await,
        cluster::Command::Install(args) => Box::pin(cluster::install(&args, screen)).await,
        cluster::Command::Restore(args) => Box::pin(restore::run(args.expand()?, global)).await,
    }
}

fn print_completions(shell: Shell) {
    let mut command = CommandLine::command();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "controlplane", &mut script);
    print_line(String::from_utf8_lossy(&script).trim_end());
}
