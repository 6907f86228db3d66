//! Responds to the check-ins of runners, and remembers their last reports. Each replica receives all check-ins.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use compiler::skills::EntryPoint;
use contracts::{
    canonical::Digest,
    ids::{SkillKey, WorkspaceId},
    operations::health::RunnerStatus,
    position::{Position, Positions, StreamId},
    runner::{Applied, AppliedTool, CHECK_IN_INTERVAL, CHECK_IN_ROOT, CheckIn, RecordedTool},
};
use domain::catalogue::Catalogue;
use journal::{
    format_error_chain,
    request::{Incoming, Reply},
};
use serde::Deserialize as _;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use crate::{mutex::lock, query_context::Api};

/// A runner is forgotten once it has missed two check-ins.
const REPORT_LIFETIME: Duration = Duration::from_secs(25);

const CHECK_IN_BYTES_MAX: usize = 256 * 1024;

/// The limit for one workspace. A further runner is served, but not listed.
const REPORTS_MAX: usize = 64;

/// Beyond this number of waiting check-ins, a further one gets its response at once.
const WAITING_MAX: usize = 1024;

pub struct Runners {
    reports: Mutex<BTreeMap<WorkspaceId, BTreeMap<Digest, Report>>>,
    started_at: Instant,
}

struct Report {
    status: RunnerStatus,
    received_at: Instant,
}

impl Default for Runners {
    fn default() -> Self {
        Self {
            reports: Mutex::default(),
            started_at: Instant::now(),
        }
    }
}

impl Runners {
    /// Returns `None` if this process is too new to know that there are none.
    pub fn of(&self, workspace: &WorkspaceId) -> Option<Vec<RunnerStatus>> {
        let all = lock(&self.reports);
        let reports = all.get(workspace).into_iter().flat_map(BTreeMap::values);
        let current = reports.filter(|it| it.is_current());
        let mut runners: Vec<_> = current.map(|it| it.status.clone()).collect();
        runners.sort_by(|one, other| one.host.cmp(&other.host));
        let is_known = all.contains_key(workspace) || self.started_at.elapsed() > REPORT_LIFETIME;
        is_known.then_some(runners)
    }

    fn record(&self, workspace: &WorkspaceId, id: Digest, status: Option<RunnerStatus>) {
        let mut all = lock(&self.reports);
        let reports = all.entry(workspace.clone()).or_default();
        reports.retain(|known, it| *known != id && it.is_current());
        if let Some(status) = status
            && reports.len() < REPORTS_MAX
        {
            let received_at = Instant::now();
            reports.insert(
                id,
                Report {
                    status,
                    received_at,
                },
            );
        }
    }
}

impl Report {
    fn is_current(&self) -> bool {
        self.received_at.elapsed() < REPORT_LIFETIME
    }
}

/// Serves check-ins until the service stops.
pub async fn serve(api: Arc<Api>) {
    let host = &api.host;
    let queue = format!("runners-{}", host.incarnation);
    let subject = format!("{CHECK_IN_ROOT}.*");
    let mut requests = match host.journal.serve(&subject, &queue).await {
        Ok(requests) => requests,
        Err(error) => {
            let reason = format_error_chain(&error);
            return tracing::warn!(reason, "cannot subscribe to the check-ins of runners");
        }
    };
    let mut waiting = JoinSet::new();
    while let Some(Some(incoming)) = host.shutdown.run_until_cancelled(requests.next()).await {
        while waiting.try_join_next().is_some() {}
        let Some((workspace, check_in)) = parse(&incoming) else {
            tracing::warn!(subject = incoming.subject, "ignored an invalid check-in");
            continue;
        };
        let is_leaving = check_in.status.is_none();
        api.runners.record(&workspace, check_in.id, check_in.status);
        let api = Arc::clone(&api);
        if is_leaving || waiting.len() >= WAITING_MAX {
            respond(api, incoming, workspace, None).await;
        } else {
            waiting.spawn(respond(api, incoming, workspace, check_in.known));
        }
    }
    requests.drain().await;
    // Their runners then check in with the remaining replicas.
    while waiting.join_next().await.is_some() {}
}

/// The workspace is taken from the subject, which is protected by broker permissions.
fn parse(incoming: &Incoming) -> Option<(WorkspaceId, CheckIn)> {
    if incoming.payload.len() > CHECK_IN_BYTES_MAX {
        return None;
    }
    let workspace = incoming.subject.rsplit('.').next()?.parse().ok()?;
    Some((workspace, serde_json::from_slice(&incoming.payload).ok()?))
}

/// A runner that gets no response checks in again.
async fn respond(api: Arc<Api>, incoming: Incoming, workspace: WorkspaceId, known: Option<u64>) {
    let confirm = || api.host.catalogue.catalogue_since(Instant::now());
    let mut catalogue = confirm().await;
    if let Some(sequence) = known
        && catalogue.as_ref().is_ok_and(|it| it.sequence() == sequence)
    {
        let mut next = Positions::start();
        next.advance(Position {
            stream: StreamId::Catalogue,
            sequence: sequence + 1,
        });
        let changed = timeout(CHECK_IN_INTERVAL, api.read_position.reached(&next));
        api.host.shutdown.run_until_cancelled(changed).await;
        catalogue = confirm().await;
    }
    let Ok(catalogue) = catalogue else { return };
    let reply = Reply {
        headers: Vec::new(),
        payload: serde_json::json!(applied(&catalogue, &workspace))
            .to_string()
            .into(),
    };
    if let Err(error) = incoming.respond(reply).await {
        let reason = format_error_chain(&error);
        tracing::warn!(reason, "cannot respond to a runner");
    }
}

fn applied(catalogue: &Catalogue, workspace: &WorkspaceId) -> Applied {
    let policy = catalogue.active_policy(workspace);
    let recorded = policy.and_then(|it| it.bundle.project.as_ref()?.get("tools"));
    let recorded = recorded.and_then(|it| BTreeMap::<SkillKey, RecordedTool>::deserialize(it).ok());
    let mut tools = BTreeMap::new();
    for (name, recorded) in recorded.unwrap_or_default() {
        let versions = recorded
            .skills
            .iter()
            .flat_map(|key| catalogue.versions(workspace, key));
        let enabled: Vec<_> = versions.filter(|it| it.enabled).collect();
        let runs_in_caller = enabled
            .iter()
            .any(|it| it.pin.version == recorded.version && it.entry_point == EntryPoint::Caller);
        let installed: BTreeSet<_> = enabled.iter().map(|it| it.pin.version.clone()).collect();
        if !runs_in_caller {
            tools.insert(
                name,
                AppliedTool {
                    recorded,
                    installed,
                },
            );
        }
    }
    Applied {
        sequence: catalogue.sequence(),
        tools,
    }
}
