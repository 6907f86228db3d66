//! The runner: runs the MCP servers, HTTP APIs and functions of a project file, and follows `apply`.
//!
//! The control plane only says which version of each tool is applied. The command comes from this host's copy of the
//! project, and only if that copy yields the same version. An API token is therefore never enough to run a command.
//!
//! * `copy`: this host's copy of the project
//! * `connections`: the tools that were connected in the console
//! * `inheritance`: the servers that get their environment from a client
//! * `tools`: decides what to start and stop
//! * `serving`: runs one version of one tool

mod connections;
mod copy;
mod inheritance;
mod serving;
mod tools;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use bridge::placement::Placement;
use contracts::operations::health::RunnerStatus;
use edge::replica::host_name;
use serde::{Deserialize, Serialize};
use terminal::{screen::Screen, stop::Stop};
use tokio::sync::Notify;
use worker::Worker;

use self::{
    connections::Connections, copy::ProjectCopy, inheritance::Inheritance, serving::Shared,
    tools::Tools,
};
use crate::{
    follower::{CHECK_IN_DENIED, Follower, User, lasting_id},
    worker_login::WorkerLogin,
};

/// What the runner logs once it has read its settings.
pub const STARTED: &str = "the runner follows the applied project";

pub struct Settings {
    pub file: PathBuf,
    pub login: WorkerLogin,
    /// Where to remember the servers that last matched, so that they start again while the copy has other edits.
    pub state: Option<PathBuf>,
    /// The data directory of `up`, where local clients leave their environment.
    pub data: Option<PathBuf>,
    pub scope: Scope,
    /// Whether the `AWS_*` variables are the storage's credentials, which functions must not inherit.
    pub withholds_aws: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    Everything,
    /// As `bridge project` has always done: leaves functions and connections to other workers, and serves its own copy
    /// until it has learned what is applied.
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
    host: String,
    shared: Arc<Shared>,
    follower: Follower,
    copy: ProjectCopy,
    connections: Connections,
    tools: Tools,
    reported: Option<Report>,
}

/// Runs until `stop`, and then lets the running calls finish.
pub async fn run(settings: Settings, worker: Worker, screen: Screen, stop: &Stop) {
    let inheritance = Inheritance::new(&settings);
    let copy = ProjectCopy::open(&settings, inheritance.clone()).await;
    let workspace = &settings.login.workspace;
    let follower = Follower::new(worker.clone(), workspace.clone(), User::Worker).await;
    let id = lasting_id(settings.state.as_deref()).unwrap_or(follower.id);
    let shared = Arc::new(Shared {
        placement: Placement::new(&worker, workspace.as_str(), id),
        inheritance,
        settings,
        worker,
        screen,
        changed: Notify::new(),
    });
    let mut runner = Runner {
        host: host_name(),
        tools: Tools::new(Arc::clone(&shared)),
        shared,
        follower,
        copy,
        connections: Connections::default(),
        reported: None,
    };
    let graceful = stop.graceful_token();
    graceful
        .run_until_cancelled(Box::pin(runner.follow()))
        .await;
    stop.force_token().run_until_cancelled(runner.stop()).await;
}

impl Runner {
    async fn follow(&mut self) {
        loop {
            self.reconcile().await;
            let status = self.report();
            tokio::select! {
                response = self.follower.check_in(Some(status)) => self.follower.receive(response).await,
                () = self.copy.changed() => {}
                () = self.connections.changed() => {}
                () = self.shared.changed.notified() => {}
            }
            self.copy.refresh().await;
        }
    }

    async fn reconcile(&mut self) {
        let follower = &self.follower;
        let is_uninformed =
            follower.is_denied || (follower.lost_at.is_some() && follower.applied.is_none());
        let mut wanted = if is_uninformed && self.shared.settings.scope == Scope::Bridges {
            self.copy.as_applied()
        } else {
            follower.applied.clone().unwrap_or_default()
        };
        let settings = &self.shared.settings;
        if follower.applied.is_some() && settings.scope == Scope::Everything {
            self.connections
                .start(&self.shared.worker, &settings.login.workspace);
        }
        self.connections.add_to(&mut wanted);
        self.tools
            .reconcile(&wanted, &self.copy, &self.connections)
            .await;
        if let Some(applied) = &follower.applied {
            self.copy.remember(applied, self.tools.servers());
        }
    }

    /// Returns the current status, and logs what has changed.
    fn report(&mut self) -> RunnerStatus {
        let mut tools: BTreeMap<_, _> = self.connections.failures().collect();
        tools.extend(self.tools.statuses());
        let needs_key =
            !self.connections.is_empty() || tools.keys().any(|it| self.copy.is_personal(it));
        let status = RunnerStatus {
            host: self.host.clone(),
            credential_keys: needs_key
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
            sequence: self.follower.sequence(),
            problem: self.follower.is_denied.then(|| CHECK_IN_DENIED.to_owned()),
            status: status.clone(),
        };
        if self.reported.as_ref() != Some(&report) {
            self.shared.screen.print_json_page(&report);
            self.reported = Some(report);
        }
        status
    }

    async fn stop(self) {
        tokio::join!(self.follower.leave(), self.tools.stop());
    }
}
