//! The runner: runs the MCP servers, HTTP APIs and functions of a project file, and follows `apply`.
//!
//! The control plane only says which version of each tool is applied. The command comes from this host's copy of the
//! project, and only if that copy yields the same version. An API token is therefore never enough to run a command.
//!
//! * `copy`: this host's copy of the project
//! * `tools`: decides what to start and stop
//! * `serving`: runs one version of one tool

mod copy;
mod serving;
mod tools;

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use client::{failure::Failure, retry::Backoff};
use contracts::{
    canonical::Digest,
    operations::health::RunnerStatus,
    runner::{Applied, CHECK_IN_INTERVAL, CheckIn},
};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use terminal::{screen::Screen, stop::Stop};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use worker::Worker;

use self::{copy::ProjectCopy, serving::Shared, tools::Tools};
use crate::worker_login::WorkerLogin;

/// What the runner logs once it has read its settings.
pub const STARTED: &str = "the runner follows the applied project";

/// The pause after a response without news, which an overloaded projector sends at once.
const PAUSE: Duration = Duration::from_secs(1);

/// How long a stopping runner waits for the response to its last check-in.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

const CHECK_IN_DENIED: &str = "the broker does not let this user ask which tools are applied: regenerate its configuration with `controlplane broker-config`, and reload it";

pub struct Settings {
    pub file: PathBuf,
    pub login: WorkerLogin,
    /// Where to remember the servers that last matched, so that they start again while the copy has other edits.
    pub state: Option<PathBuf>,
    pub scope: Scope,
    /// Whether the `AWS_*` variables are the storage's credentials, which functions must not inherit.
    pub withholds_aws: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    Everything,
    /// As `bridge project` has always done: leaves functions to other workers, and serves its own copy until it has
    /// learned what is applied.
    Bridges,
}

/// A line of the output with `--json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The position of the catalog that `status` refers to. Absent until the control plane has responded.
    pub sequence: Option<u64>,
    /// Why the runner cannot learn what is applied, if only an operator can change that.
    pub problem: Option<String>,
    pub status: RunnerStatus,
}

struct Runner {
    id: Digest,
    host: String,
    shared: Arc<Shared>,
    copy: ProjectCopy,
    tools: Tools,
    applied: Option<Applied>,
    is_denied: bool,
    backoff: Backoff,
    has_lost_contact: bool,
    reported: Option<Report>,
}

/// Connects to the broker, however long that takes.
pub async fn connect(login: &WorkerLogin) -> Result<Worker, Failure> {
    let limits = client::retry::RetryLimits::FOREVER;
    let warn = |failure: &Failure, _| tracing::warn!("{}", failure.chain());
    limits.retry(|| login.connect(), warn).await
}

/// Runs until `stop`, and then lets the running calls finish.
pub async fn run(settings: Settings, worker: Worker, screen: Screen, stop: &Stop) {
    let copy = ProjectCopy::open(&settings).await;
    let id = Digest::from_bytes(System.random_bytes());
    // No two runners have the same state file, so it identifies this one after a restart.
    let state = settings
        .state
        .as_ref()
        .and_then(|it| std::path::absolute(it).ok());
    let lasting_id =
        state.map(|it| contracts::facts::facts_digest(&(host_name(), it.to_string_lossy())));
    let workspace = settings.login.workspace.as_str();
    let shared = Arc::new(Shared {
        placement: bridge::placement::Placement::new(&worker, workspace, lasting_id.unwrap_or(id)),
        settings,
        worker,
        screen,
        changed: Notify::new(),
    });
    let mut runner = Runner {
        id,
        host: host_name(),
        tools: Tools::new(Arc::clone(&shared)),
        shared,
        copy,
        applied: None,
        is_denied: false,
        backoff: Backoff::default(),
        has_lost_contact: false,
        reported: None,
    };
    runner.check_access().await;
    let graceful = stop.graceful_token();
    graceful
        .run_until_cancelled(Box::pin(runner.follow()))
        .await;
    stop.force_token().run_until_cancelled(runner.stop()).await;
}

impl Runner {
    async fn follow(&mut self) {
        loop {
            let is_uninformed = self.is_denied || (self.has_lost_contact && self.applied.is_none());
            if is_uninformed && self.shared.settings.scope == Scope::Bridges {
                let own = self.copy.as_applied();
                self.tools.reconcile(&own, &mut self.copy).await;
            } else if let Some(applied) = &self.applied {
                self.tools.reconcile(applied, &mut self.copy).await;
            }
            let check_in = CheckIn {
                id: self.id,
                status: Some(self.report()),
                known: self.applied.as_ref().map(|it| it.sequence),
            };
            tokio::select! {
                response = self.check_in(&check_in) => self.receive(response).await,
                () = self.copy.changed() => {}
                () = self.shared.changed.notified() => {}
            }
            self.copy.refresh().await;
        }
    }

    /// Returns `None` after a pause if the check-in is not permitted.
    async fn check_in(&self, check_in: &CheckIn) -> Option<Result<Applied, worker::CheckInError>> {
        if self.is_denied {
            sleep(CHECK_IN_INTERVAL).await;
            return None;
        }
        let workspace = self.shared.settings.login.workspace.as_str();
        let earliest = sleep(PAUSE);
        let response = self.shared.worker.check_in(workspace, check_in).await;
        if response
            .as_ref()
            .is_ok_and(|it| Some(it.sequence) == check_in.known)
        {
            earliest.await;
        }
        Some(response)
    }

    async fn receive(&mut self, response: Option<Result<Applied, worker::CheckInError>>) {
        match response {
            Some(Ok(applied)) => {
                if std::mem::take(&mut self.has_lost_contact) {
                    tracing::info!("the control plane responds again");
                }
                self.backoff = Backoff::default();
                self.applied = Some(applied);
            }
            Some(Err(error)) => {
                if !std::mem::replace(&mut self.has_lost_contact, true) {
                    tracing::warn!(
                        "cannot learn which tools are applied, so nothing starts or stops: {error}"
                    );
                }
                self.backoff.wait().await;
                self.check_access().await;
            }
            None => self.check_access().await,
        }
    }

    async fn check_access(&mut self) {
        let is_denied = !self.shared.access().await.may_check_in();
        if is_denied && !self.is_denied {
            tracing::error!("{CHECK_IN_DENIED}");
        }
        self.is_denied = is_denied;
    }

    /// Returns the current status, and logs what has changed.
    fn report(&mut self) -> RunnerStatus {
        let tools = self.tools.statuses();
        let has_accounts = tools.keys().any(|it| self.copy.is_personal(it));
        let status = RunnerStatus {
            host: self.host.clone(),
            credential_keys: has_accounts
                .then(|| bridge::store::Store::from_environment().key_fingerprints()),
            tools,
            places: self.copy.places(),
        };
        for (name, tool) in &status.tools {
            let before = self
                .reported
                .as_ref()
                .and_then(|it| it.status.tools.get(name));
            if before != Some(tool)
                && let Some(text) = tool.describe(name)
            {
                tracing::warn!("{text}");
            }
        }
        let report = Report {
            sequence: self.applied.as_ref().map(|it| it.sequence),
            problem: self.is_denied.then(|| CHECK_IN_DENIED.to_owned()),
            status: status.clone(),
        };
        if self.reported.as_ref() != Some(&report) {
            self.shared.screen.print_json_page(&report);
            self.reported = Some(report);
        }
        status
    }

    async fn stop(self) {
        let check_in = CheckIn {
            id: self.id,
            status: None,
            known: None,
        };
        let workspace = self.shared.settings.login.workspace.as_str();
        let leaving = timeout(
            LEAVE_TIMEOUT,
            self.shared.worker.check_in(workspace, &check_in),
        );
        // Without a response, the projectors forget this runner a little later.
        let _ = tokio::join!(leaving, self.tools.stop());
    }
}

fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname");
    name.map_or_else(|_| "localhost".to_owned(), |it| it.trim().to_owned())
}
