//! Brings the status of the file's destinations up to date.

use client::failure::Failure;
use contracts::{
    notice::{Destination, DestinationState},
    operations::notice::{ListOutput, SetOutput},
    registry::OperationName,
};
use serde_json::json;

use super::{Applier, Host};
use crate::notifications::versions;

impl<H: Host> Applier<'_, H> {
    /// The rules are set before the policy, which records the versions that the notifier needs to find their destinations.
    pub(super) async fn refresh_destinations(&self) {
        match self.unknown_destinations().await {
            Ok(unknown) => {
                for Destination { name, error, .. } in unknown {
                    let reason = error.unwrap_or_default();
                    self.host.warn(&format!(
                        "the notification `{name}` cannot be sent yet: {reason}"
                    ));
                }
            }
            Err(failure) => self.host.warn(&format!(
                "cannot check the notifications: {}",
                failure.chain()
            )),
        }
    }

    async fn unknown_destinations(&self) -> Result<Vec<Destination>, Failure> {
        let declared = &self.project.file.notifications;
        if declared.is_empty() {
            return Ok(Vec::new());
        }
        let is_unknown = |it: &Destination| {
            it.state == DestinationState::Unknown && declared.contains_key(&it.name)
        };
        let listed: ListOutput = self
            .admin
            .call(OperationName::NoticeList, &json!({}))
            .await?;
        // The notifiers read a changed destination now, before the next edit of their copy replaces it.
        let has_changed = versions(&self.plan.earlier) != versions(&self.plan.record);
        if !has_changed && !listed.destinations.iter().any(is_unknown) {
            return Ok(Vec::new());
        }
        let same_rules = json!({ "rules": listed.rules, "basedOn": listed.version });
        let set: SetOutput = self
            .admin
            .call(OperationName::NoticeSet, &same_rules)
            .await?;
        let destinations = set.destinations.unwrap_or(listed.destinations);
        Ok(destinations.into_iter().filter(is_unknown).collect())
    }
}
