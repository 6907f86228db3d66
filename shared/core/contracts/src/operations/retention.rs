//! The `controlPlane.retention.*` operations, which manage the retention period and legal holds.

use crate::{
    hold::REASON_CHARS_MAX,
    ids::{ExecutionId, LegalHoldName, PrincipalId, TaskId},
    operations::erasure::VALUES_MAX,
    position::Positions,
    retention::{HELD_PER_REQUEST_MAX, KEEP_MS_MAX, KEEP_MS_MIN, LegalHold},
    time::Timestamp,
};

message! {
    /// `controlPlane.retention.set`: Sets how long the workspace keeps finished executions and tasks. By default,
    /// expired data is erased daily. Not in the reference contract.
    input SetInput {
    }, optional {
        /// The period after the last event. If omitted, everything is kept.
        #[schemars(extend("minimum" = KEEP_MS_MIN, "maximum" = KEEP_MS_MAX))]
        keep_ms: u64,
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    /// `controlPlane.retention.hold`: Places a legal hold, or extends the one with this name. Without IDs or values, it
    /// covers the whole workspace. Not in the reference contract.
    input HoldInput {
        name: LegalHoldName,
    }, optional {
        #[schemars(extend("maxItems" = HELD_PER_REQUEST_MAX))]
        execution_ids: Vec<ExecutionId>,
        /// Opened tasks, with all of their executions.
        #[schemars(extend("maxItems" = HELD_PER_REQUEST_MAX))]
        task_ids: Vec<TaskId>,
        /// Values that identify a person. The hold covers all present and later data in which `erasure.preview` finds one
        /// as a whole word, and stores only their fingerprints. Also requires `evidence.read` and `execution.read`.
        #[schemars(extend("x-pii" = true, "maxItems" = VALUES_MAX))]
        containing: Vec<String>,
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    /// `controlPlane.retention.release`: Releases a legal hold. Not in the reference contract.
    input ReleaseInput {
        name: LegalHoldName,
    }, optional {
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    /// `controlPlane.retention.get`: Returns the retention period and the legal holds. Not in the reference contract.
    input GetInput {
    }

    output PlacedLegalHold {
        #[serde(flatten)]
        hold: LegalHold,
        placed_by: PrincipalId,
        placed_at: Timestamp,
    }, optional {
        reason: String,
    }

    output RetentionOutput {
        legal_holds: Vec<PlacedLegalHold>,
    }, optional {
        /// Omitted if everything is kept.
        keep_ms: u64,
        /// When data of this workspace was last erased.
        last_erased_at: Timestamp,
        /// The earliest deadline for deleting the bytes of erased data. Omitted if none remain.
        delete_by: Timestamp,
        position: Positions,
    }
}
