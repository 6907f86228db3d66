//! Human-readable explanations of what an execution is waiting for and how to unblock it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{PrincipalId, StepId},
    time::Timestamp,
};

message! {
    /// A one-sentence explanation of an execution's state.
    output Explained {
        kind: Standing,
        /// The sentence. Names are enclosed in backticks, and timestamps appear exactly as in `since` and `until`.
        text: String,
        /// The operations that a user can call now to advance the execution.
        operations: Vec<String>,
    }, optional {
        /// The step that the explanation refers to.
        step_id: StepId,
        since: Timestamp,
        /// The time at which the wait ends automatically.
        until: Timestamp,
        /// One sentence that describes how to advance the execution.
        next: String,
    }

    /// An active pause.
    output Pause {
        by: PrincipalId,
        at: Timestamp,
    }, optional {
        reason: String,
    }
}

/// The state that an explanation describes. The values that most need attention are listed first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    Corrupt,
    Failed,
    Rejected,
    Completed,
    /// The plan was evaluated, but no steps were run.
    Observed,
    Stopping,
    /// A step has an unknown outcome.
    InDoubt,
    Paused,
    /// A hold covers the execution.
    Held,
    /// A step is waiting for its user to connect their account.
    Connection,
    /// The execution is waiting for approval.
    Approval,
    /// The execution is waiting for a draft from an external planner.
    Draft,
    /// The execution is waiting for a manual start.
    Start,
    /// No worker is connected for a step's skill.
    Worker,
    /// A step is waiting for a free slot of a concurrency limit.
    Capacity,
    /// A step is waiting for its caller, which runs the step itself.
    Caller,
    /// The execution is waiting for the result of an asynchronous step.
    Completion,
    /// A step will be retried later.
    Retry,
    /// A step is in a timed wait.
    Time,
    /// An operator recorded the outcome of a step.
    Resolved,
    /// The services or a worker are processing the execution.
    Working,
}
