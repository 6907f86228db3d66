//! A workspace's retention period, and the legal holds that prevent erasure.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    erasure::Fingerprint,
    ids::{ExecutionId, LegalHoldName, TaskId},
    wording::count,
};

/// The bounds of a retention period: one second and 100 years.
pub const KEEP_MS_MIN: u64 = 1000;
pub const KEEP_MS_MAX: u64 = 36_525 * 24 * 60 * 60 * 1000;

/// The number of executions, and of tasks, that one request can add to a legal hold.
pub const HELD_PER_REQUEST_MAX: usize = 256;

/// The name of the legal hold that a restore places, because it loses later holds and cancellations.
pub const RESTORE_HOLD: &str = "restore";

/// Prevents the erasure of executions and tasks. A hold without IDs or values covers the whole workspace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LegalHold {
    pub name: LegalHoldName,
    pub execution_ids: BTreeSet<ExecutionId>,
    pub task_ids: BTreeSet<TaskId>,
    /// The hold also covers all present and later data that contains one of these values.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub values: BTreeSet<Fingerprint>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RetentionChange {
    /// The retention period was set. `null` keeps everything.
    KeepMs(Option<u64>),
    /// A legal hold was placed, or the one with this name was extended.
    Held(LegalHold),
    Released(LegalHoldName),
}

impl LegalHold {
    pub fn covers_workspace(&self) -> bool {
        self.execution_ids.is_empty() && self.task_ids.is_empty() && self.values.is_empty()
    }

    pub fn describe_scope(&self) -> String {
        if self.covers_workspace() {
            return "the whole workspace".to_owned();
        }
        let executions = self
            .execution_ids
            .iter()
            .map(|it| format!("execution {it}"));
        let values = (!self.values.is_empty()).then(|| {
            let values = count(self.values.len() as u64, "search value");
            format!("all present and later matches of {values}")
        });
        values
            .into_iter()
            .chain(executions)
            .chain(self.task_ids.iter().map(|it| format!("task {it}")))
            .collect::<Vec<_>>()
            .join(", ")
    }
}

pub fn describe_period(keep_ms: Option<u64>) -> String {
    keep_ms.map_or_else(|| "forever".to_owned(), crate::duration::format_ms)
}
