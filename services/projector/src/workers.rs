//! Checks whether any worker is connected for a skill. It queries the broker's subscriptions, so no worker is
//! called.

use std::{sync::Mutex, time::Duration};

use contracts::ids::WorkspaceId;
use journal::{
    Journal,
    presence::{SubscriptionStatus, query_subscribers},
    request::skill_subject,
};
use tokio::time::Instant;

use crate::mutex::lock;

/// The delay before querying an unresponsive broker again. Without it, every list request would wait for the
/// broker.
const RETRY_AFTER: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Workers {
    /// When the broker last failed to respond.
    unresponsive_at: Mutex<Option<Instant>>,
}

impl Workers {
    /// Returns whether a worker is connected for the entry point, or `None` if the broker cannot determine that.
    pub async fn is_connected(
        &self,
        journal: &dyn Journal,
        workspace: &WorkspaceId,
        name: &str,
    ) -> Option<bool> {
        let is_recent = |since: Instant| since.elapsed() < RETRY_AFTER;
        if lock(&self.unresponsive_at).is_some_and(is_recent) {
            return None;
        }
        match query_subscribers(journal, &skill_subject(workspace, name)).await {
            Some(SubscriptionStatus::Yes) => Some(true),
            Some(SubscriptionStatus::No) => Some(false),
            Some(SubscriptionStatus::NotOnThisServer) => None,
            None => {
                *lock(&self.unresponsive_at) = Some(Instant::now());
                None
            }
        }
    }
}
