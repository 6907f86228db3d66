//! The administrator who requests erasures, and manages legal holds and the retention period.

use contracts::erasure;
use serde_json::json;

use super::{SimulatedUsers, Target};
use crate::script::{ErasureCommand, Person};

impl SimulatedUsers {
    pub(super) async fn retain(&self, ms: u64, via: u8) {
        self.send_command(
            None,
            Person::Root,
            via,
            "retention.set",
            json!({ "keepMs": ms }),
        )
        .await;
    }

    pub(super) async fn manage_erasure(&self, target: Target, command: ErasureCommand) {
        let name = target.name.to_string();
        let (operation, body) = match command {
            ErasureCommand::Request | ErasureCommand::Force => {
                let task = self
                    .state(target.id)
                    .await
                    .valid_state()
                    .and_then(|it| it.requester().task);
                let whole = task.map_or(erasure::Target::Execution(target.id), |it| {
                    erasure::Target::Task(it.id)
                });
                let is_forced = command == ErasureCommand::Force;
                (
                    "erasure.request",
                    json!({ "name": name, "targets": [whole], "reason": "Privacy", "includeUnresolved": is_forced }),
                )
            }
            ErasureCommand::Cancel => ("erasure.cancel", json!({ "name": name })),
            ErasureCommand::Hold => (
                "retention.hold",
                json!({ "name": name, "executionIds": [target.id] }),
            ),
            ErasureCommand::HoldAll => ("retention.hold", json!({ "name": name })),
            ErasureCommand::Release => ("retention.release", json!({ "name": name })),
        };
        self.send_command(None, Person::Root, target.via, operation, body)
            .await;
    }
}
