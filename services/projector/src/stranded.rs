//! Raises an incident if calls wait for approvers who do not exist, for example because they have left.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{
    canonical::Digest,
    event::EventName,
    facts::Actor,
    ids::{ExecutionId, WorkspaceId},
    operations::execution::OpenApproval,
    problem::Problem,
    wording::count,
};
use domain::incident::{Incidents, NO_APPROVER};
use host::incident::{self, Incident};
use journal::{format_error_chain, stored::Entry};
use tokio::{sync::Notify, time::sleep};

use crate::{
    database::read::approvals::PendingApproval, log, query::quorum::Approvers, query_context::Api,
};

/// The time between a change and its check, and between the two checks that must agree. Applying a project file changes a
/// team before it adds the new members.
const DELAY: Duration = Duration::from_secs(5);

/// The events that can leave a request without enough approvers.
const CAUSES: [EventName; 5] = [
    EventName::StepBlocked,
    EventName::ApproversChanged,
    EventName::PrincipalChanged,
    EventName::PrincipalRevoked,
    EventName::PolicyActivated,
];

/// The workspaces that are due for a check.
#[derive(Default)]
pub struct Changes {
    workspaces: Mutex<BTreeSet<WorkspaceId>>,
    added: Notify,
}

impl Changes {
    pub fn add(&self, stored: &[Entry]) {
        for recorded in stored.iter().filter_map(|it| it.recorded.as_ref().ok()) {
            if CAUSES.contains(&recorded.event.name()) {
                self.mark(recorded.subject.aggregate.workspace());
            }
        }
    }

    fn mark(&self, workspace: &WorkspaceId) {
        if self.workspaces().insert(workspace.clone()) {
            self.added.notify_one();
        }
    }

    fn workspaces(&self) -> MutexGuard<'_, BTreeSet<WorkspaceId>> {
        self.workspaces
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// The calls that wait for the same approvers.
struct Group {
    calls: u64,
    first: ExecutionId,
}

/// Runs until the service stops.
pub async fn report(api: &Api, changes: &Changes) {
    let reporting = Box::pin(check_changes(api, changes));
    api.host.shutdown.run_until_cancelled(reporting).await;
}

async fn check_changes(api: &Api, changes: &Changes) {
    // The previous process may have stopped before its check.
    let catalogue = api.host.catalogue.unconfirmed();
    let global = WorkspaceId::global();
    for workspace in catalogue.workspaces_covered_from(&global) {
        changes.mark(workspace);
    }
    drop(catalogue);
    let mut suspected = BTreeMap::new();
    loop {
        changes.added.notified().await;
        sleep(DELAY).await;
        let due = mem::take(&mut *changes.workspaces());
        for workspace in due {
            let earlier = suspected.remove(&workspace).unwrap_or_default();
            match check(api, &workspace, &earlier).await {
                Ok(found) => {
                    if !found.is_subset(&earlier) {
                        changes.mark(&workspace);
                        suspected.insert(workspace, found);
                    }
                }
                Err(error) => {
                    let reason = format_error_chain(error.as_ref());
                    tracing::debug!(reason, "cannot check for calls that nobody can approve");
                    changes.mark(&workspace);
                }
            }
        }
    }
}

/// Returns the approvers that calls wait for in vain, and reports those that the `earlier` check has found too.
async fn check(
    api: &Api,
    workspace: &WorkspaceId,
    earlier: &BTreeSet<String>,
) -> anyhow::Result<BTreeSet<String>> {
    let found = find(api, workspace).await;
    let found = found.map_err(|problem| anyhow::anyhow!(problem.detail))?;
    for (approvers, group) in found.iter().filter(|it| earlier.contains(it.0)) {
        let incident = Incident {
            workspace: workspace.clone(),
            subject_id: Digest::of(approvers.as_bytes()).to_string(),
            code: NO_APPROVER,
            cause: format!(
                "too few people can approve {}, such as `{}`: {approvers}",
                count(group.calls, "waiting call"),
                group.first
            ),
            about: "approvals".to_owned(),
            event: None,
        };
        let is_open = |known: &Incidents| known.raised.values().any(|it| it.resolved.is_none());
        incident::raise_unless(&api.host, &incident, is_open).await?;
    }
    Ok(found.into_keys().collect())
}

async fn find(api: &Api, workspace: &WorkspaceId) -> Result<BTreeMap<String, Group>, Problem> {
    let mut found = BTreeMap::new();
    api.read_position.wait_for_lists(None).await?;
    let catalogue = log::catalogue(&api.host).await?;
    // The edit may add approvers, and `status` already reports it.
    let policy = catalogue.active_policy(workspace);
    if policy.is_some_and(|it| it.bundle.pending.is_some()) {
        return Ok(found);
    }
    let now = api.host.now();
    let principals = api.authenticator.principals();
    let approvers = Approvers::of(workspace, catalogue.principals(), principals);
    let visit = |item: PendingApproval| {
        let summary = &item.summary;
        let barred: Vec<_> = item.requester.iter().flat_map(Actor::names).collect();
        let asks_end_user = summary.summary.iter().any(|it| it.question.is_some());
        if !asks_end_user && !approvers.can_reach(&summary.approval, &barred, now) {
            let new = Group {
                calls: 0,
                first: summary.execution_id,
            };
            let group = found.entry(describe(&summary.approval)).or_insert(new);
            group.calls += 1;
        }
    };
    api.reader.visit_approvals(workspace, now, visit).await?;
    Ok(found)
}

fn describe(approval: &OpenApproval) -> String {
    let votes = count(approval.quorum.into(), "vote");
    if approval.eligible.is_empty() {
        return format!("each needs {votes} from a team that has no members");
    }
    let approvers = rules::people::describe_approvers(&approval.eligible);
    format!("each needs {votes} from {approvers}")
}
