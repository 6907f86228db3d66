//! `service runner`: runs the applied tools of a project file.

use std::path::PathBuf;

use client::{context::BrokerUrl, failure::Failure};
use contracts::ids::WorkspaceId;
use edge::config::names;
use local::{
    runner::{self, STARTED, Scope, Settings},
    worker_login::WorkerLogin,
};
use ops::users::WORKER;
use terminal::{session::GlobalArgs, stop::Stop};

use super::broker::BrokerArgs;
use crate::workers;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// This host's copy of the project file
    #[arg(long, value_name = "FILE", default_value = project::FILE_NAME, env = names::PROJECT, hide_env_values = true)]
    project: PathBuf,
    /// File in which to remember the applied servers, so that they start again while the copy has other edits
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_RUNNER_STATE",
        hide_env_values = true
    )]
    state: Option<PathBuf>,
    /// Broker URL [default: that of the context, with its user and certificates]
    #[arg(long, value_name = "URL", env = names::NATS_URL, hide_env_values = true)]
    nats_url: Option<BrokerUrl>,
    /// Broker user that is allowed to serve skills
    #[arg(long, value_name = "NAME", default_value = WORKER, env = names::NATS_USER, hide_env_values = true)]
    nats_user: String,
    #[command(flatten)]
    broker: BrokerArgs,
    /// Workspace whose tools to run [default: from the context]
    #[arg(long, env = names::WORKSPACE, hide_env_values = true)]
    workspace: Option<WorkspaceId>,
    #[arg(long, hide = true)]
    withhold_aws: bool,
    #[arg(long, hide = true)]
    data: Option<PathBuf>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let settings = Settings {
        login: workers::require_broker(args.login(global)?)?,
        file: args.project,
        state: args.state,
        data: args.data,
        scope: Scope::Everything,
        withholds_aws: args.withhold_aws,
    };
    let stop = Stop::on_signals()?;
    workers::start_logging();
    let workspace = settings.login.workspace.as_str();
    tracing::info!(project = %settings.file.display(), workspace, "{STARTED}");
    let connecting = Box::pin(local::follower::connect(&settings.login));
    if let Some(worker) = stop.graceful_token().run_until_cancelled(connecting).await {
        let worker = worker?;
        workers::rotate_credentials(&worker, &settings.login.workspace);
        Box::pin(runner::run(settings, worker, global.screen(), &stop)).await;
    }
    Ok(())
}

impl Args {
    fn login(&self, global: &GlobalArgs) -> Result<WorkerLogin, Failure> {
        let Some(url) = self.nats_url.clone() else {
            let login = WorkerLogin::of(&global.context()?);
            let workspace = self.workspace.clone().unwrap_or(login.workspace);
            return Ok(WorkerLogin { workspace, ..login });
        };
        let known = || Some(global.context().ok()?.workspace);
        let Some(workspace) = self.workspace.clone().or_else(known) else {
            return Err(Failure::Usage(
                "specify the workspace with `--workspace`".to_owned(),
            ));
        };
        Ok(self.broker.login(url, self.nats_user.clone(), workspace))
    }
}
