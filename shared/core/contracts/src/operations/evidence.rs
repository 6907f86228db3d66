//! `controlPlane.evidence.*`. These operations are not in the reference contract, whose
//! `execution.evidence.export` reports how much was exported, but not its content.

use std::collections::BTreeMap;

use crate::{
    canonical::Digest,
    ids::{ExecutionId, WorkspaceId},
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.evidence.checkpoint`: Returns a signed checkpoint of the log's current contents. Keep it to
    /// detect later whether events were changed, removed or inserted.
    input CheckpointInput {
    }, optional {
        /// The `position` of an earlier checkpoint. The response then proves that the current log extends that
        /// checkpoint.
        since: Positions,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output CheckpointOutput {
        /// A signed note that contains each stream's event count and the Merkle root of its event hashes.
        checkpoint: String,
        /// The verification key, as reported by the control plane. To verify the checkpoint, obtain the key from an
        /// independent source.
        verifier: String,
    }, optional {
        /// An RFC 6962 consistency proof for each stream in `since` that still contains at least as many events.
        consistency: BTreeMap<String, Vec<Digest>>,
        /// The restores that have cut the log, oldest first.
        restores: Vec<crate::restore::Restore>,
        position: Positions,
    }

    /// `controlPlane.evidence.get`: Returns the complete history of an execution and of the skills and policies
    /// that its decisions were based on, exactly as stored. Each event has a proof of inclusion in a signed
    /// checkpoint.
    input GetInput {
        execution_id: ExecutionId,
    }, optional {
        /// The `position` of a saved checkpoint. The response then proves that the current log extends that
        /// checkpoint.
        since: Positions,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output GetOutput {
        workspace_id: WorkspaceId,
        execution_id: ExecutionId,
        /// The checkpoint in the format of `controlPlane.evidence.checkpoint`, with an additional line attesting
        /// that `entries` is complete.
        checkpoint: String,
        verifier: String,
        /// The events: skills and policies first, then the execution. Each stream's events are in log order.
        entries: Vec<Proved>,
    }, optional {
        /// Consistency proofs, as returned by `controlPlane.evidence.checkpoint`.
        consistency: BTreeMap<String, Vec<Digest>>,
        position: Positions,
    }

    /// A stored event with its inclusion proof.
    output Proved {
        stream: String,
        sequence: u64,
        subject: String,
        /// The headers, as name-value pairs.
        headers: Vec<(String, String)>,
        /// The base64-encoded payload.
        #[schemars(extend("x-pii" = true))]
        payload: String,
        /// The RFC 6962 inclusion proof for leaf `sequence - 1`.
        proof: Vec<Digest>,
    }, optional {
        /// The time the event was stored, according to the broker's clock. It is not covered by any proof.
        stored_at: Timestamp,
    }
}
