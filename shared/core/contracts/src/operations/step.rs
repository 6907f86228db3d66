//! The `controlPlane.execution.step.*` operations, which report the results of asynchronous steps.

use serde_json::Value;

use crate::{
    events::intake::ReportedOutcome,
    ids::{ExecutionId, StepId},
    plan::Status,
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.execution.step.report`: Reports the result of a step that its skill accepted for asynchronous
    /// completion. Only the first report for an attempt is used.
    input ReportInput {
        execution_id: ExecutionId,
        step_id: StepId,
        /// The completion token from the call's `Cp-Token` header.
        token: String,
        outcome: ReportedOutcome,
    }, optional {
        /// The output of a completed step. It must match the action's output schema.
        output: Value,
        /// A stable error code for a failed step, such as `CARD_DECLINED`.
        error_code: String,
        /// A human-readable error message for a failed step.
        error: String,
        /// Whether a retry may succeed.
        retryable: bool,
    }

    output ReportOutput {
        execution_id: ExecutionId,
        step_id: StepId,
        status: Status,
        reported_at: Timestamp,
    }, optional {
        position: Positions,
    }
}
