//! Progress of a running step. Progress is informational only: it is not stored, and no decision depends on it.

use serde::{Deserialize, Serialize};
use serde_json::Number;

use crate::ids::{ExecutionId, StepId};

/// The SSE event type for progress reports in an execution's feed.
pub const SSE_EVENT: &str = "progress";

/// The maximum size of a forwarded progress report, in bytes of JSON.
pub const PROGRESS_BYTES_MAX: usize = 8 * 1024;

/// A progress report from a worker.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepProgress {
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    /// The amount of work done. It increases with each report.
    pub progress: Number,
    /// The total amount of work, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<Number>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
