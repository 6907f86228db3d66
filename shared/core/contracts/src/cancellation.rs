//! What keeps a worker from starting or continuing a call that is no longer wanted.

use serde::{Deserialize, Serialize};

/// The last token of the subject of a [`Cancellation`]. Every worker of the entry point receives it.
pub const SUBJECT_TOKEN: &str = "cancel";

/// The header with the time at which the executor sent a call, in milliseconds since 1970.
pub const SENT_AT_HEADER: &str = "Cp-Sent-At";

/// Requests that a worker stop an attempt, or not start it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Cancellation {
    pub idempotency_key: String,
    pub attempt: u32,
}
