//! Checks whether any worker is connected for a skill. It queries the broker's subscriptions, so no worker is
//! called.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::ids::WorkspaceId;
use journal::{
    Journal,
    presence::{Subscribed, subscribed},
    request::skill_subject,
};
use tokio::time::Instant;

/// The delay before querying an unresponsive broker again. Without it, every list request would wait for the
/// broker.
const ASKED_AGAIN_AFTER: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Workers {
    /// When the broker last failed to respond.
    silent: Mutex<Option<Instant>>,
}

impl Workers {
    /// Returns whether a worker is connected for the entry point, or `None` if the broker cannot determine that.
    pub async fn serve(
        &self,
        journal: &dyn Journal,
        workspace: &WorkspaceId,
        name: &str,
    ) -> Option<bool> {
        let is_silent = |since: Instant| since.elapsed() < ASKED_AGAIN_AFTER;
        if self.silent().is_some_and(is_silent) {
            return None;
        }
        match subscribed(journal, &skill_subject(workspace, name)).await {
            Some(Subscribed::Yes) => Some(true),
            Some(Subscribed::No) => Some(false),
            Some(Subscribed::NotOnThisServer) => None,
            None => {
                *self.silent() = Some(Instant::now());
                None
            }
        }
    }

    fn silent(&self) -> MutexGuard<'_, Option<Instant>> {
        // A panic cannot leave the timestamp partially written.
        self.silent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
