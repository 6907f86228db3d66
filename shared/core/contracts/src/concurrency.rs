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
    /// The skill, as `skill.key`, or the action, as `skill.key/action`.
    pub of: String,
    /// The maximum number of simultaneous calls.
    pub max: u32,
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
