//! How a repeated request finds its earlier execution. Both requests and tombstones specify it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When a request returns the execution of an earlier identical request instead of creating a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Join {
    /// Always return the earlier execution. Use this for requests with side effects.
    Always,
    /// Return the earlier execution only if it requires approval. Use this for reads, whose results must be
    /// current.
    IfApprovalRequired,
    /// Return the earlier execution only if none of its steps has started. Use this if every request should have
    /// its own effect, but a repeated one should find its pending approval.
    IfNotStarted,
}
