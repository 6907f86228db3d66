//! Runs one version of one tool, and starts it again if it fails.

use std::{path::Path, sync::Arc, time::Duration};

use bridge::{file::BridgeFile, placement::Placement, serving::Bridge};
use client::retry::Backoff;
use contracts::{
    ids::{SkillKey, SkillVersion},
    operations::health::{ToolState, ToolStatus},
    runner::CHECK_IN_INTERVAL,
};
use project::tools::skills::Server;
use terminal::screen::Screen;
use tokio::{
    sync::{Notify, watch},
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_util::sync::{CancellationToken, DropGuard};
use worker::{Access, Worker};

use super::{Settings, copy::Match, inheritance::Inheritance};
use crate::skill_project::{Project, process::WorkerProcess};

/// A tool that has run for this long starts again without a delay from its earlier failures.
const STABLE_AFTER: Duration = Duration::from_mins(1);

const CODE_DIFFERS: &str = "its code is not the applied one: update this host's copy, or run `controlplane check` and apply it";

/// What all tools of a runner use.
pub(super) struct Shared {
    pub settings: Settings,
    pub inheritance: Inheritance,
    pub worker: Worker,
    pub placement: Placement,
    pub screen: Screen,
    /// Notified when the status of a tool changes.
    pub changed: Notify,
}

/// Dropping it lets the tool finish its calls and stop.
pub(super) struct Serving {
    pub version: SkillVersion,
    pub source: Match,
    status: watch::Receiver<ToolStatus>,
    end: CancellationToken,
    _stop: DropGuard,
}

struct Task {
    shared: Arc<Shared>,
    name: SkillKey,
    version: SkillVersion,
    source: Match,
    status: watch::Sender<ToolStatus>,
    stop: CancellationToken,
}

impl Shared {
    pub async fn access(&self) -> Access {
        self.worker
            .access(self.settings.login.workspace.as_str())
            .await
    }
}

impl Serving {
    /// `previous` is the end of the version that this one replaces.
    pub fn start(
        shared: &Arc<Shared>,
        name: SkillKey,
        version: SkillVersion,
        source: Match,
        previous: Option<CancellationToken>,
        tasks: &mut JoinSet<()>,
    ) -> Self {
        let task = Task {
            shared: Arc::clone(shared),
            name,
            version: version.clone(),
            source: source.clone(),
            status: watch::Sender::new(ToolStatus::new(ToolState::Starting)),
            stop: CancellationToken::new(),
        };
        let serving = Self {
            version,
            source,
            status: task.status.subscribe(),
            end: CancellationToken::new(),
            _stop: task.stop.clone().drop_guard(),
        };
        let end = serving.end.clone().drop_guard();
        tasks.spawn(async move {
            let _end = end;
            Box::pin(task.run(previous)).await;
        });
        serving
    }

    pub fn status(&self) -> ToolStatus {
        if self.has_ended() {
            return failed("it has stopped unexpectedly: see the runner's log");
        }
        self.status.borrow().clone()
    }

    /// Returns a token that is cancelled once the tool has finished its last call.
    pub fn end(&self) -> CancellationToken {
        self.end.clone()
    }

    pub fn has_ended(&self) -> bool {
        self.end.is_cancelled()
    }
}

impl Task {
    async fn run(self, previous: Option<CancellationToken>) {
        // Two workers must not share the file of call outcomes. Bridges have none, so their calls need not wait.
        if let Some(previous) = previous
            && matches!(self.source.server, Server::Functions(_))
        {
            previous.cancelled().await;
        }
        let mut backoff = Backoff::default();
        while !self.stop.is_cancelled() {
            let started_at = Instant::now();
            let result = match &self.source.server {
                Server::Bridge(file) => self.serve_bridge(file).await,
                Server::Functions(directory) => self.serve_functions(directory).await,
            };
            let Err(status) = result else { return };
            self.report(status);
            if started_at.elapsed() > STABLE_AFTER {
                backoff = Backoff::default();
            }
            self.stop.run_until_cancelled(backoff.wait()).await;
        }
    }

    fn report(&self, status: ToolStatus) {
        if *self.status.borrow() != status {
            self.status.send_replace(status);
            self.shared.changed.notify_one();
        }
    }

    async fn serve_bridge(&self, file: &BridgeFile) -> Result<(), ToolStatus> {
        let clients = self.shared.inheritance.of_tool(&self.name, &self.source);
        let bridge = Bridge::with_clients([file.clone()], clients.as_ref()).map_err(failed)?;
        let workspace = self.shared.settings.login.workspace.as_str();
        let report = |status| self.report(status);
        let Shared {
            worker, placement, ..
        } = &*self.shared;
        let served =
            bridge.serve_and_report(worker, workspace, Some(placement), &self.stop, &report);
        served.await.map_err(failed)
    }

    async fn serve_functions(&self, directory: &Path) -> Result<(), ToolStatus> {
        let mut code = Project::open(directory)
            .and_then(Project::lock)
            .map_err(|it| failed(it.chain()))?;
        if self.shared.settings.withholds_aws {
            code = code.without_aws_credentials();
        }
        let Some(worker) = self
            .stop
            .run_until_cancelled(self.start_worker(&code))
            .await
        else {
            return Ok(());
        };
        let mut worker = worker?;
        loop {
            // The worker has loaded the applied code, so an edit affects only its next start.
            self.report(ToolStatus {
                reason: self.check(&code).err().and_then(|it| it.reason),
                ..ToolStatus::new(ToolState::Running)
            });
            tokio::select! {
                () = self.stop.cancelled() => break,
                () = sleep(CHECK_IN_INTERVAL) => {}
                exit = worker.wait() => {
                    let exit = exit.map_err(failed)?;
                    return Err(failed(format!("its worker exited ({exit}): see the runner's log")));
                }
            }
        }
        worker.request_stop();
        worker.wait().await.map(drop).map_err(failed)
    }

    async fn start_worker(&self, code: &Project) -> Result<WorkerProcess, ToolStatus> {
        // Installing the dependencies can already run the code's commands.
        self.check(code)?;
        let notes = self.shared.screen.with_notes_to_stderr();
        code.install_dependencies(notes).await.map_err(failed)?;
        self.check(code)?;
        let login = &self.shared.settings.login;
        let started = WorkerProcess::start(code, Some(login), Some(&self.version)).await;
        let mut worker = started
            .map_err(|error| failed(format!("{error:#}: see the runner's log")))?
            .0;
        // It may have been edited while the worker loaded it.
        self.check(code)?;
        worker.serve().await.map_err(failed)?;
        Ok(worker)
    }

    fn check(&self, code: &Project) -> Result<(), ToolStatus> {
        let digest = code.digest().map_err(failed)?;
        if self.source.code == Some(format!("sha256:{digest}")) {
            return Ok(());
        }
        Err(ToolStatus::because(ToolState::Differs, CODE_DIFFERS))
    }
}

fn failed(cause: impl std::fmt::Display) -> ToolStatus {
    ToolStatus::because(ToolState::Failed, format!("{cause:#}"))
}
