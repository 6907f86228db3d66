//! What the keeper needs from an index of the log. The log cannot list old histories, or those that belong together.

use std::{error::Error, sync::Arc};

use async_trait::async_trait;
use contracts::{erasure::Target, ids::WorkspaceId, position::Positions, time::Timestamp};
use erasure::planner::Member;
use tokio::sync::watch;

pub struct Index {
    pub lookups: Arc<dyn Lookups>,
    /// How far the index has read the log.
    pub positions: watch::Receiver<Positions>,
    /// The catalog sequence through which its own files have no erased bytes.
    pub scrubbed: watch::Receiver<u64>,
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct LookupError(pub Box<dyn Error + Send + Sync>);

#[async_trait]
pub trait Lookups: Send + Sync {
    /// Returns the next page, which can be empty, or `None` after the last one.
    async fn expired(
        &self,
        workspace: &WorkspaceId,
        cursor: &mut ExpiredCursor,
    ) -> Result<Option<Vec<Target>>, LookupError>;

    /// Returns the histories that are erased with a target, starting with its own. Empty if it has none.
    async fn members(
        &self,
        workspace: &WorkspaceId,
        target: Target,
    ) -> Result<Vec<Member<'static>>, LookupError>;

    /// Lists the workspaces whose retention or erasures changed after a sequence of the catalog.
    async fn erasing_workspaces(&self, after: u64) -> Result<Vec<WorkspaceId>, LookupError>;

    /// Returns the ordinal of a workspace's last event, for [`Self::has_changed`].
    async fn last_change(&self, workspace: &WorkspaceId) -> Result<i64, LookupError>;

    /// Returns whether an aggregate with this ID has an event after the ordinal.
    async fn has_changed(
        &self,
        workspace: &WorkspaceId,
        id: &str,
        after: i64,
    ) -> Result<bool, LookupError>;

    /// Returns the first time from `now` at which a task or one of its standing approvals expires.
    async fn next_expiry(
        &self,
        workspace: &WorkspaceId,
        task: &str,
        now: Timestamp,
    ) -> Result<Option<Timestamp>, LookupError>;
}

/// Pages through the executions, and then the tasks, that may have had no event since a cutoff.
pub struct ExpiredCursor {
    pub cutoff: Timestamp,
    pub is_at_tasks: bool,
    /// The time and ID of the last row.
    pub last: Option<(i64, String)>,
}

impl ExpiredCursor {
    pub fn new(cutoff: Timestamp) -> Self {
        Self {
            cutoff,
            is_at_tasks: false,
            last: None,
        }
    }
}
