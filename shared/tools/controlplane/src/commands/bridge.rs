//! `bridge`: serves skills by calling existing tools.

mod project_channels;

use std::{net::SocketAddr, path::PathBuf};

use bridge::{
    file::{BridgeFile, BridgeFileError, Tools},
    serving::Bridge,
};
use client::failure::Failure;
use local::{
    runner::{self, Scope, Settings},
    up::bridges::{READY, read},
    worker_login::WorkerLogin,
};
use project::{
    loaded::Project,
    tools::{Entry, skills::Server},
};
use terminal::{screen::Screen, session::GlobalArgs, stop::Stop};

use crate::{
    arguments::ProjectArgs,
    workers::{self, ConnectionArgs},
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Serve skills by calling the tools of MCP servers
    Mcp(Box<Args>),
    /// Serve skills by calling HTTP APIs
    Http(Box<Args>),
    /// Like `service runner`, but without functions
    Project {
        #[command(flatten)]
        project: ProjectArgs,
        /// Also run its channels, at this address. Use this on one host only
        #[arg(long, value_name = "ADDRESS")]
        channels: Option<SocketAddr>,
        #[command(flatten)]
        connection: Box<ConnectionArgs>,
    },
}

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Bridge files to serve, as written by `skill import`
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let (args, is_wanted): (_, fn(&Tools) -> bool) = match command {
        Command::Mcp(args) => (args, |tools| matches!(tools, Tools::Mcp(_))),
        Command::Http(args) => (args, |tools| matches!(tools, Tools::Http(_))),
        Command::Project {
            project,
            channels,
            connection,
        } => {
            let project = Project::load(&project.file)?;
            return Box::pin(serve_project(&project, channels, &connection, global)).await;
        }
    };
    let mut files = Vec::new();
    for path in &args.files {
        let file = read(path)?;
        if let Some(other) = file.skills.iter().find(|skill| !is_wanted(&skill.tools)) {
            return Err(Failure::Usage(format!(
                "`{}` serves `{}` with a different bridge type: use `bridge mcp` for MCP servers and \
                 `bridge http` for HTTP APIs",
                path.display(),
                other.key
            )));
        }
        files.push(file);
    }
    serve(files, &args.connection.login(global)?).await
}

async fn serve_project(
    project: &Project,
    channels: Option<SocketAddr>,
    connection: &ConnectionArgs,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let screen = global.screen();
    let skills = served_skills(project, screen)?;
    record_places(project, connection, global).await;
    if channels.is_none() && !project.file.channels.is_empty() {
        screen.note(
            "note",
            "the channels are not running here: `controlplane service gateway` runs them",
        );
    }
    if channels.is_none() && skills.is_empty() {
        return Err(Failure::Usage(format!(
            "`{}` has no MCP server or HTTP API",
            project.source.path.display()
        )));
    }
    let settings = Settings {
        file: project.source.path.clone(),
        login: connection.login(global)?,
        state: None,
        data: None,
        scope: Scope::Bridges,
        withholds_aws: false,
    };
    let stop = Stop::on_signals()?;
    workers::start_logging();
    let worker = settings.login.connect().await?;
    workers::rotate_credentials(&worker, &settings.login.workspace);
    tracing::info!(skills = skills.join(", "), "{READY}");
    let channels = async {
        let Some(address) = channels else {
            return Ok(());
        };
        // Calls that are running must finish even if the channels fail.
        let _stop_tools = stop.graceful_token().drop_guard();
        project_channels::serve(project, address, worker.clone(), global).await
    };
    let tools = Box::pin(runner::run(settings, worker.clone(), screen, &stop));
    tokio::join!(Box::pin(channels), tools).0
}

/// Tells policy where this host has the project. A denied folder stays closed even if that fails.
async fn record_places(project: &Project, connection: &ConnectionArgs, global: &GlobalArgs) {
    let recorded = async {
        let api = global.session("admin")?.api;
        if connection
            .workspace
            .as_ref()
            .is_some_and(|it| *it != api.workspace)
        {
            return Err(Failure::Usage(
                "the context is for another workspace".to_owned(),
            ));
        }
        project::places::record(&api, project).await
    };
    if let Err(failure) = recorded.await
        && project.file.tools.values().any(|it| it.command.is_some())
    {
        let advice = format!(
            "cannot record this directory ({failure}): if an `allow` has a relative path, run `controlplane apply --directory {}` once",
            project.root.display()
        );
        global.screen().note("note", &advice);
    }
}

/// Fails if a server could not start on this host.
fn served_skills(project: &Project, screen: Screen) -> Result<Vec<String>, Failure> {
    let mut skills = Vec::new();
    for entry in project.entries().filter(Entry::has_server) {
        let server = entry.skills().and_then(|it| entry.server(&it));
        match server.map_err(|problem| project.source.failure(&[problem]))? {
            Server::Bridge(file) => skills.extend(
                file.skills
                    .iter()
                    .map(|it| format!("{}@{}", it.key, it.version)),
            ),
            Server::Functions(_) => screen.note(
                "note",
                &format!(
                    "`{}` is not served here: `controlplane service runner` also runs functions",
                    entry.name
                ),
            ),
        }
    }
    Ok(skills)
}

async fn serve(files: Vec<BridgeFile>, login: &WorkerLogin) -> Result<(), Failure> {
    let stop = Stop::on_signals()?.graceful_token();
    let bridge =
        Bridge::new(files).map_err(|error: BridgeFileError| Failure::Usage(error.to_string()))?;
    workers::start_logging();
    let worker = login.connect().await?;
    workers::rotate_credentials(&worker, &login.workspace);
    let skills: Vec<String> = bridge.served_skills().collect();
    tracing::info!(skills = skills.join(", "), "{READY}");
    let served = bridge.serve(&worker, login.workspace.as_str(), &stop).await;
    served.map_err(|error| Failure::Other(anyhow::Error::new(error)))
}
