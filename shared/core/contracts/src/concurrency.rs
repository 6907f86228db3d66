//! Concurrency limits, which cap the number of simultaneous calls to a skill or an action in a workspace.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{ExecutionId, StepId},
    time::Timestamp,
};

/// The highest concurrency limit. Each change to a limit's slots stores all of their holders.
pub const CALLS_MAX: u32 = 256;

/// An entry of a bundle's `concurrency` field.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConcurrencyLimit {
    /// The skill, as `skill.key`, or the action, as `skill.key/action`. A step that waits for its backup has `core.backup`,
    /// and one in the queue of an MCP server has `core.server`.
    pub of: String,
    /// The maximum number of simultaneous calls.
    pub max: u32,
}

impl ConcurrencyLimit {
    /// Takes the place of a skill while a step is queued for its backup.
    pub const BACKUP: &str = "core.backup";

    /// Takes the place of a skill while a step is in the queue of an MCP server.
    pub const SERVER: &str = "core.server";

    /// The limits that no policy defines. They have no slots, and the executor finds out whether they delay a step.
    pub const BUILT_IN: [&str; 2] = [Self::BACKUP, Self::SERVER];

    /// Returns the limit of the calls that are unsafe to repeat, while the backup is behind.
    pub fn backup() -> Self {
        Self::without_slots(Self::BACKUP)
    }

    pub fn server() -> Self {
        Self::without_slots(Self::SERVER)
    }

    fn without_slots(of: &str) -> Self {
        Self {
            of: of.to_owned(),
            max: 0,
        }
    }

    pub fn is_server(&self) -> bool {
        self.of == Self::SERVER
    }

    pub fn is_backup(&self) -> bool {
        self.of == Self::BACKUP
    }
}

/// The holder of one of a limit's slots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SlotHolder {
    pub execution_id: ExecutionId,
    /// Absent while the slot is reserved for an execution whose turn has come.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<SlotCall>,
    pub since: Timestamp,
    /// Present if the call ended without a response. The tool may still be working, so the slot stays occupied until
    /// this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// The call that uses a slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SlotCall {
    pub step_id: StepId,
    /// The version of the execution at which the step's start event is stored, if it is stored at all.
    pub version: u64,
}

/// A step's wait for a slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Queued {
    pub limit: ConcurrencyLimit,
    pub since: Timestamp,
}
