//! A restore from a backup, which cuts the log's history and begins a new epoch.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{position::Positions, time::Timestamp};

/// A restore from a backup. Whatever happened between its two times is missing from the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    pub backup_taken_at: Timestamp,
    /// Also identifies the epoch that the restore began.
    pub restored_at: Timestamp,
    /// The end of the log in the backup.
    pub cut: Positions,
    /// True if the original keeps running, and this log is only a copy for a test.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_drill: bool,
}

impl Restore {
    /// States where each stream was cut.
    pub fn describe_cut(&self) -> String {
        let streams = self
            .cut
            .iter()
            .map(|it| format!("`{}` after event {}", it.stream.name(), it.sequence));
        format!(
            "the backup from {} was restored at {}, which cut {}",
            self.backup_taken_at,
            self.restored_at,
            streams.collect::<Vec<_>>().join(", ")
        )
    }
}
