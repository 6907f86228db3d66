//! Task tokens. A token names its workspace and task, and the task's history holds its hash.

use std::sync::Arc;

use contracts::{
    facts::Actor,
    ids::{TaskId, WorkspaceId},
    registry::Grant,
    subject::AggregateId,
    task::TOKEN_PREFIX,
    time::Timestamp,
};
use domain::task::access::TaskAccess;
use host::{aggregate_cache::AggregateCache, process::Host};
use journal::{format_error_chain, history::LoadError};

use super::{
    Principal, Unauthenticated, principal::confined_grants, roster::Roster, token, token_hash,
};

/// The number of idle tasks that are cached.
const CACHED_MAX: usize = 1024;

/// How to treat the token of a task that is closed or has expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndedTask {
    Reject,
    /// Accept it, so that a call that was running when its task ended can still report its result.
    Accept,
}

pub(super) struct TaskTokens {
    host: Arc<Host>,
    tasks: AggregateCache<TaskAccess>,
}

/// Returns a token for a task.
pub fn task_token(workspace: &WorkspaceId, task: TaskId, random: [u8; 32]) -> String {
    format!("{TOKEN_PREFIX}{workspace}_{task}_{}", token(random))
}

/// Returns the task that a token names, if it has the form of a task token.
pub(super) fn named_task(token: &str) -> Option<AggregateId> {
    let (names, _secret) = token.strip_prefix(TOKEN_PREFIX)?.rsplit_once('_')?;
    let (workspace, task) = names.rsplit_once('_')?;
    let task = task.parse().ok().filter(|it: &TaskId| !it.is_implicit())?;
    Some(AggregateId::task(workspace.parse().ok()?, task))
}

impl TaskTokens {
    pub fn new(host: Arc<Host>) -> Self {
        Self {
            host,
            tasks: AggregateCache::new(CACHED_MAX),
        }
    }

    /// Returns the agent of a token, limited to its task. The task is read from the stream's leader, so a token
    /// stops working as soon as its task is closed.
    pub async fn authenticate(
        &self,
        roster: &Roster,
        task: &AggregateId,
        token: &str,
        (ended, now): (EndedTask, Timestamp),
    ) -> Result<Principal, Unauthenticated> {
        let mut tracked = self.tasks.lock(&self.host, task).await;
        let caught_up = tracked.catch_up(&self.host, task).await;
        caught_up.map_err(|error| load_error(&error))?;
        let holder = tracked.state.holder(&token_hash(token));
        let holder = holder.ok_or(Unauthenticated::Unknown)?;
        if ended == EndedTask::Reject && tracked.state.has_ended(now) {
            return Err(Unauthenticated::TaskEnded);
        }
        let workspace = task.workspace();
        let directory = &roster.directory;
        let host = tracked.state.opened.as_ref().map(|it| &it.by);
        let is_withdrawn = directory.is_revoked(workspace, &holder)
            || host.is_none_or(|it| directory.has_lost(workspace, it, Grant::TaskOpen.as_str()));
        if is_withdrawn {
            return Err(Unauthenticated::Revoked);
        }
        let agent = roster.principal(workspace, &holder.id, now);
        let agent = agent.ok_or(Unauthenticated::Revoked)?;
        Ok(Principal {
            actor: Actor {
                grants: confined_grants(&agent.actor),
                ..holder
            },
            workspace: workspace.clone(),
        })
    }
}

fn load_error(error: &LoadError) -> Unauthenticated {
    if let LoadError::Erased(_) = error {
        return Unauthenticated::Unknown;
    }
    tracing::warn!(
        reason = format_error_chain(error),
        "cannot read the task of a token"
    );
    Unauthenticated::LogUnavailable
}
