//! Progress of a running step. Progress is informational only: it is not stored, and no decision depends on it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use crate::ids::{ExecutionId, StepId};

/// The SSE event type for progress reports in an execution's feed.
pub const SSE_EVENT: &str = "progress";

/// The maximum size of a forwarded progress report, in bytes of JSON.
pub const PROGRESS_BYTES_MAX: usize = 8 * 1024;

/// How long a worker reports the updates of a resource after a call has subscribed to it. Renewing takes another call,
/// which policy evaluates.
pub const SUBSCRIPTION_LEASE: Duration = Duration::from_mins(10);

/// A report from a worker. If it has `log` or `updated_resource`, its `progress` is 0 and has no meaning.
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<LogMessage>,
    /// The URI of a resource that has changed since the step subscribed to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updated_resource: Option<String>,
}

/// A message that a tool logged during a call.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LogMessage {
    /// A syslog severity, such as `info`.
    pub level: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logger: Option<String>,
    pub data: Value,
}
