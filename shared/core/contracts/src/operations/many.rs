//! `controlPlane.execution.*.many`: bulk operations on executions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::several::Several;
use crate::{
    ids::{ExecutionId, PrincipalId, RunId},
    plan::Status,
    position::Positions,
};

message! {
    /// `controlPlane.execution.cancel.many`, `.pause.many` and `.retry.many`: Applies the operation to each
    /// execution as if it were requested individually. No run ID is needed, because the latest run is used.
    input ManyInput {
        execution_ids: Several<ExecutionId>,
    }, optional {
        /// The reason, recorded in each execution's history.
        reason: String,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        by: PrincipalId,
    }

    /// `controlPlane.execution.resume.many`: Resumes each of the specified paused executions.
    input ResumeManyInput {
        execution_ids: Several<ExecutionId>,
    }, optional {
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        by: PrincipalId,
    }

    output ManyOutput {
        /// One outcome for each specified execution, ordered by execution ID.
        outcomes: Vec<Outcome>,
    }, optional {
        position: Positions,
    }

    /// The outcome of the request for one execution.
    output Outcome {
        execution_id: ExecutionId,
        result: OutcomeResult,
    }, optional {
        /// The execution's status after the request. Omitted if the request was not applied.
        status: Status,
        /// The run that the request applied to. For a retry, this is the new run.
        run_id: RunId,
        /// The error code that the individual operation would return. Omitted if the request was applied.
        code: String,
        /// A human-readable description of the error.
        detail: String,
    }
}

/// Whether a request was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OutcomeResult {
    /// The request was applied, either now or when it was previously sent.
    Done,
    Refused,
    /// The outcome is unknown because the log did not respond. Repeat the request with the same idempotency key to
    /// determine it.
    Unknown,
}
