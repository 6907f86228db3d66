//! Delays a call that is unsafe to repeat until the backup knows of it. A call that the backup lacks would be repeated
//! by its caller's retry after a restore.

use std::time::Duration;

use contracts::ids::WorkspaceId;
use domain::catalogue::Catalogue;

use crate::process::Host;

/// After this time the backup counts as behind.
const WAIT_MAX: Duration = Duration::from_secs(3);

impl Host {
    /// Waits for the backup of all stored events, and returns whether it did not finish in time.
    pub async fn is_backup_behind(&self) -> bool {
        self.journal.await_backup(WAIT_MAX).await == Some(false)
    }

    /// Waits for the backup, and returns whether it finished or the workspace accepts the risk.
    pub async fn may_send_unrepeatable(
        &self,
        workspace: &WorkspaceId,
        catalogue: &Catalogue,
    ) -> bool {
        if !self.is_backup_behind().await {
            return true;
        }
        let is_accepted = catalogue
            .backup_waits()
            .risk(workspace, self.now())
            .is_some();
        if is_accepted {
            tracing::warn!(%workspace, "the backup is behind: sending calls that a restore would not know of");
        }
        is_accepted
    }
}
