//! Checks whether any worker is connected for a skill, and whether a bridge reports a changed tool. It queries the
//! broker's subscriptions, so no worker is called.

use std::{sync::Mutex, time::Duration};

use compiler::skills::{EntryPoint, InstalledSkill};
use contracts::{ids::WorkspaceId, subject::changed_tool_token};
use host::mutex::lock;
use journal::{
    Journal,
    presence::{SubscriptionStatus, query_subscribers},
    request::skill_subject,
};
use tokio::time::Instant;

/// The delay before querying an unresponsive broker again. Without it, every list request would wait for the
/// broker.
const RETRY_AFTER: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Workers {
    /// When the broker last failed to respond.
    unresponsive_at: Mutex<Option<Instant>>,
}

/// The queries of one request.
pub struct Survey<'a> {
    pub workers: &'a Workers,
    pub journal: &'a dyn Journal,
    /// A cluster does not say how many servers will respond, so only a timeout shows that none has a subscriber.
    pub asks_all_servers: bool,
}

impl Survey<'_> {
    /// Returns whether a worker is connected for the entry point, or `None` if the broker cannot determine that.
    pub async fn is_connected(&self, workspace: &WorkspaceId, name: &str) -> Option<bool> {
        self.has_subscriber(&skill_subject(workspace, name)).await
    }

    /// Returns whether a bridge reports that the tool of an action has changed. Without an action, returns whether it
    /// reports that for any action of the skill.
    pub async fn is_tool_changed(
        &self,
        workspace: &WorkspaceId,
        skill: &InstalledSkill,
        action: Option<&str>,
    ) -> bool {
        let EntryPoint::Nats(name) = &skill.entry_point else {
            return false;
        };
        let token = changed_tool_token(skill.pin.key.as_str(), skill.pin.version.as_str(), action);
        let subject = format!("{}.{token}", skill_subject(workspace, name.as_str()));
        self.has_subscriber(&subject).await == Some(true)
    }

    async fn has_subscriber(&self, subject: &str) -> Option<bool> {
        let is_recent = |since: Instant| since.elapsed() < RETRY_AFTER;
        if lock(&self.workers.unresponsive_at).is_some_and(is_recent) {
            return None;
        }
        match query_subscribers(self.journal, subject).await {
            Some(SubscriptionStatus::Yes) => Some(true),
            Some(SubscriptionStatus::No) => Some(false),
            Some(SubscriptionStatus::NotOnThisServer) if self.asks_all_servers => {
                self.journal.has_subscriber(subject).await
            }
            Some(SubscriptionStatus::NotOnThisServer) => None,
            None => {
                *lock(&self.workers.unresponsive_at) = Some(Instant::now());
                None
            }
        }
    }
}
