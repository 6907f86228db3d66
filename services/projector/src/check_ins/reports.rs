//! The last report of each process, for as long as it keeps checking in.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use contracts::{canonical::Digest, ids::WorkspaceId, runner::CHECK_IN_INTERVAL};
use host::mutex::lock;
use tokio::time::Instant;

/// A process is forgotten once it has missed two check-ins.
const REPORT_LIFETIME: Duration = Duration::from_secs(25);

/// The limit for one workspace. A further process is served, but not listed.
const REPORTS_MAX: usize = 64;

pub(super) struct Reports<Status> {
    by_workspace: Mutex<BTreeMap<WorkspaceId, BTreeMap<Digest, Report<Status>>>>,
    started_at: Instant,
}

struct Report<Status> {
    status: Status,
    received_at: Instant,
}

impl<Status: Clone> Reports<Status> {
    pub fn new() -> Self {
        Self {
            by_workspace: Mutex::default(),
            started_at: Instant::now(),
        }
    }

    /// Returns `None` if this process is too new to know that there are none.
    pub fn of(&self, workspace: &WorkspaceId) -> Option<Vec<Status>> {
        let all = lock(&self.by_workspace);
        let is_known = all.contains_key(workspace) || self.started_at.elapsed() > REPORT_LIFETIME;
        is_known.then(|| all.get(workspace).into_iter().flat_map(current).collect())
    }

    /// Returns whether a process may not have had to report since this one started.
    pub fn is_incomplete(&self) -> bool {
        self.started_at.elapsed() < CHECK_IN_INTERVAL + Duration::from_secs(2)
    }

    pub fn all(&self) -> Vec<(WorkspaceId, Status)> {
        let mut all = Vec::new();
        for (workspace, reports) in lock(&self.by_workspace).iter() {
            all.extend(current(reports).map(|it| (workspace.clone(), it)));
        }
        all
    }

    pub fn record(&self, workspace: &WorkspaceId, id: Digest, status: Option<Status>) {
        let mut all = lock(&self.by_workspace);
        let reports = all.entry(workspace.clone()).or_default();
        reports.retain(|known, it| *known != id && it.is_current());
        if let Some(status) = status
            && reports.len() < REPORTS_MAX
        {
            let report = Report {
                status,
                received_at: Instant::now(),
            };
            reports.insert(id, report);
        }
    }
}

impl<Status> Report<Status> {
    fn is_current(&self) -> bool {
        self.received_at.elapsed() < REPORT_LIFETIME
    }
}

fn current<Status: Clone>(
    reports: &BTreeMap<Digest, Report<Status>>,
) -> impl Iterator<Item = Status> {
    let current = reports.values().filter(|it| it.is_current());
    current.map(|it| it.status.clone())
}
