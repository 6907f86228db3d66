//! What the commands that serve skills share: their broker options and their logging.

use std::path::PathBuf;

use bridge::store::Store;
use client::{
    context::{BrokerUrl, NatsTls},
    failure::Failure,
};
use contracts::ids::WorkspaceId;
use local::worker_login::WorkerLogin;
use ops::users::WORKER;
use telemetry::logging::{self, LogFormat};
use terminal::session::GlobalArgs;
use worker::Worker;

/// At `info`, the MCP client would log each server's entire self-description.
const LOG_FILTER: &str = "info,rmcp=warn,async_nats=warn";

#[derive(Debug, clap::Args)]
pub struct ConnectionArgs {
    /// Broker URL [default: from the context]
    #[arg(long, value_name = "URL")]
    nats_url: Option<BrokerUrl>,
    #[arg(long, hide = true, env = local::up::bridges::URL_VARIABLE)]
    inherited_url: Option<BrokerUrl>,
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
    pub workspace: Option<WorkspaceId>,
}

impl ConnectionArgs {
    pub fn login(&self, global: &GlobalArgs) -> Result<WorkerLogin, Failure> {
        let url = self.nats_url.as_ref().or(self.inherited_url.as_ref());
        let mut login = match (global.context(), url, &self.workspace) {
            (Ok(context), ..) => WorkerLogin::of(&context),
            (Err(_), Some(url), Some(workspace)) => WorkerLogin {
                url: url.clone(),
                user: WORKER.to_owned(),
                password_file: None,
                tls: NatsTls::default(),
                workspace: workspace.clone(),
            },
            (Err(failure), ..) => return Err(failure),
        };
        login.url = url.cloned().unwrap_or(login.url);
        if url.is_some_and(BrokerUrl::has_credentials) {
            login.password_file = None;
        }
        login.user = self.nats_user.clone().unwrap_or(login.user);
        login.password_file = self.nats_password_file.clone().or(login.password_file);
        login.workspace = self.workspace.clone().unwrap_or(login.workspace);
        if !self.nats_tls.is_default() {
            login.tls = self.nats_tls.clone();
        }
        require_broker(login)
    }
}

pub fn require_broker(login: WorkerLogin) -> Result<WorkerLogin, Failure> {
    if login.url.is_empty() {
        let message = "the context has no broker URL: specify one with `--nats-url`, and the password of the broker user `worker` with `--nats-password-file`";
        return Err(Failure::Usage(message.to_owned()));
    }
    login.absolute()
}

pub fn start_logging() {
    logging::start(LOG_FILTER, LogFormat::Text);
}

/// If the credential store has a new key, encrypts the workspace's credentials with it, in the background.
pub fn rotate_credentials(worker: &Worker, workspace: &WorkspaceId) {
    let store = Store::from_environment();
    store.share(worker, workspace.as_str());
    tokio::spawn(async move {
        match store.rotate().await {
            Ok(None) => {}
            Ok(Some(credentials)) => tracing::info!(
                credentials,
                "this workspace's accounts now need only the first key of the credential store"
            ),
            Err(error) => tracing::warn!(%error, "cannot check the keys of the credential store"),
        }
    });
}
