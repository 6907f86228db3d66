//! Progress of a running step. It is informational: it is not stored, and no decision depends on it.

use serde::{Deserialize, Serialize};
use serde_json::Number;

use crate::ids::{ExecutionId, StepId};

/// The SSE event type of progress in the feed of an execution.
pub const SSE_EVENT: &str = "progress";

/// The largest progress report that is forwarded, as JSON.
pub const PROGRESS_BYTES_MAX: usize = 8 * 1024;

/// One progress report of a worker.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepProgress {
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    /// The amount of work done. It increases with each report.
    pub progress: Number,
    /// The amount of work in total, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<Number>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
