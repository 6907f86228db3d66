//! `skill dev`: installs and serves a skill project, and reloads it when its code changes.

mod installer;

use std::{
    future::pending,
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use client::{context::DEFAULT_FILE, failure::Failure};
use contracts::{
    canonical::Digest,
    ids::SkillKey,
    operations::{action, intent::SubmitOutput},
    registry::OperationName,
};
use local::{
    skill_project::{Project, process::WorkerProcess},
    up::{self, child::Children, directory::Directory},
    worker_login::WorkerLogin,
};
use serde_json::{Map, Value, json};
use terminal::{screen::Screen, session::GlobalArgs, stop::Stop};
use tokio::time::{sleep, timeout};

use self::installer::Installer;
use crate::{
    arguments::{parse_parameter, parse_reason},
    output::watch,
};

/// How long a worker may take to stop before the wait is reported.
const QUIET_STOP: Duration = Duration::from_secs(2);

/// How often `--run` checks whether the worker has connected, and the delay between the checks.
const CONNECTION_CHECKS: (u32, Duration) = (50, Duration::from_millis(100));

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Directory that `skill new` created
    #[arg(default_value = ".")]
    directory: PathBuf,
    /// Run this playbook of the skill once, after the first load
    #[arg(long, value_name = "PLAYBOOK")]
    run: Option<String>,
    /// Parameter of that playbook: `name=text` for a string, or `name:=JSON` for other types
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parse_parameter, requires = "run")]
    params: Vec<(String, Value)>,
    /// Allow a lower effect or risk than an installed version has, and record this reason
    #[arg(long, value_name = "REASON", value_parser = parse_reason)]
    lower: Option<String>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let project = Project::open(&args.directory)?.lock()?;
    let stop = Stop::on_signals()?;
    let screen = global.screen();
    let data = Path::new(DEFAULT_FILE).with_file_name("");
    if global.context_file() != Path::new(DEFAULT_FILE) || is_running(global).await {
        return develop(&args, &project, global, &stop).await;
    }
    let directory = Directory::open(&data)?;
    let mut children = Children::new(screen, stop.force_token());
    let result = async {
        let options = up::Args {
            data,
            ..up::Args::default()
        };
        let plane = stop
            .run_until_stopped(Box::pin(up::start(
                &directory,
                &options,
                screen,
                &mut children,
            )))
            .await?;
        screen.note(
            "console",
            plane.sign_in.as_ref().unwrap_or(&plane.context.url),
        );
        develop(&args, &project, global, &stop).await
    }
    .await;
    up::shut_down(&directory, screen, children).await;
    result
}

async fn is_running(global: &GlobalArgs) -> bool {
    match global.session("admin") {
        Ok(session) => super::all_versions(&session.api).await.is_ok(),
        Err(_) => false,
    }
}

async fn develop(
    args: &Args,
    project: &Project,
    global: &GlobalArgs,
    stop: &Stop,
) -> Result<(), Failure> {
    let installer = Installer::new(global, args.lower.clone())?;
    let mut reloader = Reloader {
        project,
        installer,
        login: WorkerLogin::of(&global.context()?).absolute()?,
        screen: global.screen(),
        worker: None,
        is_stopping: false,
    };
    let result = tokio::select! {
        () = stop.wait() => Ok(()),
        result = Box::pin(reloader.run(args, global)) => result,
    };
    let forced = stop.force_token();
    tokio::select! {
        () = forced.cancelled() => result,
        stopped = reloader.stop_worker() => result.and(stopped),
    }
}

struct Reloader<'a> {
    project: &'a Project,
    installer: Installer,
    login: WorkerLogin,
    screen: Screen,
    worker: Option<WorkerProcess>,
    /// Whether the worker has been signaled. A second signal would interrupt its calls.
    is_stopping: bool,
}

impl Reloader<'_> {
    async fn run(&mut self, args: &Args, global: &GlobalArgs) -> Result<(), Failure> {
        let digest = self.project.digest()?;
        let key = self.load(digest).await?;
        let mut reloading = pin!(self.reload_on_change(digest));
        if let Some(playbook) = &args.run {
            tokio::select! {
                result = &mut reloading => return result,
                result = run_playbook(global, &key, playbook, &args.params) => {
                    result.unwrap_or_else(|failure| global.screen().failure(&failure));
                }
            }
        }
        reloading.await
    }

    async fn reload_on_change(&mut self, mut digest: Digest) -> Result<(), Failure> {
        loop {
            let exit = async {
                match &mut self.worker {
                    Some(worker) => worker.wait().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                status = exit => {
                    self.screen.note("warning", &format!("the worker exited ({}): change a source file to restart it", status?));
                    self.worker = None;
                }
                changed = self.project.changed(digest) => {
                    digest = changed?;
                    if let Err(failure) = self.load(digest).await {
                        self.screen.failure(&failure);
                        let state = if self.worker.is_some() { "the previous code is still serving" } else { "no worker is running" };
                        self.screen.note("warning", &format!("the change was not loaded, and {state}"));
                    }
                }
            }
        }
    }

    /// Replaces the worker, but only once the new code has started and its manifest is installed.
    async fn load(&mut self, digest: Digest) -> Result<SkillKey, Failure> {
        self.project.install_dependencies(self.screen).await?;
        let (worker, description) =
            WorkerProcess::start(self.project, Some(&self.login), None).await?;
        let version = self
            .installer
            .install(
                &description,
                digest,
                &self.project.root.join("manifest.json"),
            )
            .await?;
        self.stop_worker().await?;
        self.worker.insert(worker).serve().await?;
        self.screen.note(
            "skill",
            &format!(
                "loaded {}@{version}; edit the code to reload it, or press Ctrl-C to stop",
                description.key
            ),
        );
        Ok(description.key)
    }

    async fn stop_worker(&mut self) -> Result<(), Failure> {
        let Some(worker) = &mut self.worker else {
            return Ok(());
        };
        if !std::mem::replace(&mut self.is_stopping, true) {
            worker.request_stop();
        }
        if timeout(QUIET_STOP, worker.wait()).await.is_err() {
            self.screen.note(
                "skill",
                "waiting for running calls to finish; to abandon them, press Ctrl-C twice",
            );
            worker.wait().await?;
        }
        self.worker = None;
        self.is_stopping = false;
        Ok(())
    }
}

async fn run_playbook(
    global: &GlobalArgs,
    key: &SkillKey,
    name: &str,
    params: &[(String, Value)],
) -> Result<(), Failure> {
    let session = global.session("submitter")?;
    // A step would wait for its worker anyway, but its first attempt would be shown as a failure.
    for _ in 0..CONNECTION_CHECKS.0 {
        let actions: action::ListOutput = session
            .api
            .call(
                OperationName::ActionList,
                &json!({ "skillKey": key, "limit": 1 }),
            )
            .await?;
        if actions.items.iter().all(|it| it.is_served != Some(false)) {
            break;
        }
        sleep(CONNECTION_CHECKS.1).await;
    }
    let metadata = json!({ "playbook": format!("{key}/{name}"), "params": params.iter().cloned().collect::<Map<_, _>>() });
    let input = json!({ "workspaceId": session.api.workspace, "text": format!("Run the playbook {name}"), "metadata": metadata });
    let output: SubmitOutput = session
        .api
        .call(OperationName::IntentSubmit, &input)
        .await?;
    session
        .screen
        .note("execution", &output.execution_id.to_string());
    watch::follow(&session, output.execution_id).await
}
