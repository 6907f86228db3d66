//! Events written by the projector, the only service that has an index of all executions.

use crate::{
    ids::{BlockId, ExecutionId, StepId},
    time::Timestamp,
};

payload! {
    /// A pending step was compared with other requests, for the notifier's Slack message. It records only numbers,
    /// because the requester may not read the other executions. It is repeated when a similar request first arrives or starts.
    StepCompared {
        execution_id: ExecutionId,
        step_id: StepId,
        block_id: BlockId,
        /// The number of pending, running and completed steps with a similar effect.
        alike_count: u64,
        /// How many of the latest of these have been sent to their tool.
        sent_count: u64,
        /// The number of rejected steps with a similar effect.
        rejection_count: u64,
        compared_at: Timestamp,
    }
}
