//! `bridge`: serves skills by calling existing tools.

mod project_channels;

use std::{fs, net::SocketAddr, path::PathBuf};

use bridge::{
    file::{BridgeFile, BridgeFileError, Tools},
    serving::Bridge,
    store::Store,
};
use client::{context::NatsTls, failure::Failure};
use contracts::ids::WorkspaceId;
use local::up::bridges::{READY, read};
use ops::users::WORKER;
use project::{
    loaded::Project,
    tools::{Entry, skills::Server},
};
use telemetry::logging::{self, LogFormat};
use terminal::{screen::Screen, session::GlobalArgs, stop::Stop};
use tokio_util::sync::CancellationToken;
use worker::{Limits, Tls, Worker};

use crate::arguments::ProjectArgs;

/// The bridge's log filter. At `info`, the MCP client would log each server's entire self-description.
const LOG_FILTER: &str = "info,rmcp=warn,async_nats=warn";

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Serve skills by calling the tools of MCP servers
    Mcp(Box<Args>),
    /// Serve skills by calling HTTP APIs
    Http(Box<Args>),
    /// Serve the MCP servers and HTTP APIs of a project file, after `apply`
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

#[derive(Debug, clap::Args)]
pub struct ConnectionArgs {
    /// Broker URL [default: from the context]
    #[arg(long, value_name = "URL")]
    nats_url: Option<String>,
    /// Broker user that is allowed to serve skills [default: from the context]
    #[arg(long, value_name = "NAME", requires = "nats_password_file")]
    nats_user: Option<String>,
    /// File that contains the user's password or NATS JWT credentials (`.creds`)
    #[arg(long, value_name = "FILE")]
    nats_password_file: Option<PathBuf>,
    #[command(flatten)]
    nats_tls: NatsTls,
    /// Workspace whose skills to serve [default: from the context]
    #[arg(long)]
    workspace: Option<WorkspaceId>,
}

/// The broker connection settings and workspace of a bridge.
struct ConnectionSettings {
    url: String,
    user: String,
    password: String,
    tls: Tls,
    workspace: WorkspaceId,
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
    let settings = args.connection.connection_settings(global)?;
    serve(files, &settings).await
}

async fn serve_project(
    project: &Project,
    channels: Option<SocketAddr>,
    connection: &ConnectionArgs,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let files = project_bridges(project, global.screen())?;
    record_places(project, connection, global).await;
    let Some(address) = channels else {
        if !project.file.channels.is_empty() {
            global.screen().note(
                "note",
                "the channels are not running here: pass `--channels ADDRESS` on one host",
            );
        }
        if files.is_empty() {
            return Err(Failure::Usage(format!(
                "`{}` has no MCP server or HTTP API",
                project.source.path.display()
            )));
        }
        return serve(files, &connection.connection_settings(global)?).await;
    };
    let settings = connection.connection_settings(global)?;
    let channels = project_channels::serve(project, address, settings.connect().await?, global);
    if files.is_empty() {
        return channels.await;
    }
    // Calls that are running must finish even if the channels fail.
    let stop = CancellationToken::new();
    let channels = async {
        let _stop_tools = stop.clone().drop_guard();
        Ok(channels.await)
    };
    tokio::try_join!(channels, serve_until(files, &settings, &stop))?.0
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

fn project_bridges(project: &Project, screen: Screen) -> Result<Vec<BridgeFile>, Failure> {
    let mut files = Vec::new();
    for entry in project.entries().filter(Entry::has_server) {
        let server = entry.skills().and_then(|it| entry.server(&it));
        match server.map_err(|problem| project.source.failure(&[problem]))? {
            Server::Bridge(bridge) => files.push(bridge),
            Server::Functions(_) => screen.note(
                "note",
                &format!("`{}` is not served here: deploy its worker as the guide to skill projects describes", entry.name),
            ),
        }
    }
    Ok(files)
}

async fn serve(files: Vec<BridgeFile>, settings: &ConnectionSettings) -> Result<(), Failure> {
    let stop = Stop::on_signals()?;
    serve_until(files, settings, &stop.graceful_token()).await
}

async fn serve_until(
    files: Vec<BridgeFile>,
    settings: &ConnectionSettings,
    stop: &CancellationToken,
) -> Result<(), Failure> {
    let bridge =
        Bridge::new(files).map_err(|error: BridgeFileError| Failure::Usage(error.to_string()))?;
    logging::start(LOG_FILTER, LogFormat::Text);
    tokio::spawn(rotate_credentials());
    let worker = settings.connect().await?;
    let skills: Vec<String> = bridge.served_skills().collect();
    tracing::info!(skills = skills.join(", "), "{READY}");
    let served = bridge
        .serve(&worker, settings.workspace.as_str(), stop)
        .await;
    served.map_err(|error| Failure::Other(anyhow::Error::new(error)))
}

async fn rotate_credentials() {
    match Store::from_environment().rotate().await {
        Ok(None) => {}
        Ok(Some(files)) => {
            tracing::info!(files, "the credential store now needs only its first key");
        }
        Err(error) => tracing::warn!(%error, "cannot check the keys of the credential store"),
    }
}

impl ConnectionSettings {
    async fn connect(&self) -> Result<Worker, Failure> {
        let worker = Worker::connect_with(
            &self.url,
            &self.user,
            &self.password,
            Limits::default(),
            self.tls.clone(),
        );
        worker.await.map_err(|error| {
            Failure::unreachable("cannot reach the broker", anyhow::Error::new(error))
        })
    }
}

impl ConnectionArgs {
    fn connection_settings(&self, global: &GlobalArgs) -> Result<ConnectionSettings, Failure> {
        let context = match global.context() {
            Ok(context) => Some(context),
            Err(_) if self.nats_url.is_some() && self.workspace.is_some() => None,
            Err(failure) => return Err(failure),
        };
        let known = context.as_ref();
        let url = self
            .nats_url
            .clone()
            .or_else(|| Some(known?.nats_url.clone()));
        let url = url.filter(|url| !url.is_empty()).ok_or_else(|| {
            Failure::Usage(
                "the context has no broker URL: specify one with `--nats-url`".to_owned(),
            )
        })?;
        let own = known.and_then(|context| context.worker.as_ref());
        let file = self.nats_password_file.as_ref();
        let file = file.or_else(|| own.map(|worker| &worker.password_file));
        let password = match file {
            Some(file) => fs::read_to_string(file).map_err(|error| {
                Failure::Usage(format!("cannot read `{}`: {error}", file.display()))
            })?,
            None => String::new(),
        };
        let user = self.nats_user.clone().or_else(|| Some(own?.user.clone()));
        let tls = if self.nats_tls.is_default() {
            known.map_or_else(NatsTls::default, |context| context.nats_tls.clone())
        } else {
            self.nats_tls.clone()
        };
        let tls = tls.options()?;
        let workspace = self
            .workspace
            .clone()
            .or_else(|| Some(known?.workspace.clone()));
        Ok(ConnectionSettings {
            url,
            user: user.unwrap_or_else(|| WORKER.to_owned()),
            password: password.trim_end().to_owned(),
            tls: Tls {
                ca_file: tls.ca_file,
                client: tls.client,
            },
            workspace: workspace.unwrap_or_else(WorkspaceId::global),
        })
    }
}
