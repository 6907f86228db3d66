//! Delays a call that is unsafe to repeat until the backup knows of it. A call that the backup lacks would be repeated
//! by its caller's retry after a restore.

use std::time::Duration;

use contracts::{ids::StepId, time::Timestamp};

use crate::process::Host;

/// After this time the call proceeds anyway, so that an outage of the storage does not stop work.
const WAIT_MAX: Duration = Duration::from_secs(3);

impl Host {
    /// Waits for the backup of all stored events, and returns whether it did not finish in time.
    pub async fn is_backup_behind(&self) -> bool {
        self.journal.await_backup(WAIT_MAX).await == Some(false)
    }

    /// Returns whether it waited, in which case the attempt may have been held or cancelled since.
    pub async fn await_backup(&self, step: &StepId, timeout_at: Timestamp) -> bool {
        let remaining = Duration::from_millis(timeout_at.since_ms(self.now()));
        let is_backed_up = self.journal.await_backup(WAIT_MAX.min(remaining / 2)).await;
        if is_backed_up == Some(false) {
            tracing::warn!(%step, "the backup is behind: sending a call that a restore would not know of");
        }
        is_backed_up.is_some()
    }
}
