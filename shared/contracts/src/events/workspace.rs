//! Events about whole workspaces.

use crate::{canonical::Digest, facts::Actor, ids::PrincipalId, time::Timestamp};

payload! {
    /// A workspace was created. Its first administrator is added by a separate event.
    WorkspaceCreated {
        admin_id: PrincipalId,
        /// The SHA-256 hash of the first administrator's token.
        admin_token_hash: Digest,
        /// A principal of the workspace `global`.
        by: Actor,
        created_at: Timestamp,
    }

    /// The retention period or a legal hold changed.
    RetentionChanged {
        change: crate::retention::RetentionChange,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        changed_at: Timestamp,
    }

    /// The content of executions and tasks was erased. Each of their tombstones refers to this event.
    ErasureRecorded {
        /// The operator's name, as stated by the operator.
        erased_by: String,
        reason: String,
        executions: u64,
        tasks: u64,
        /// The number of erased histories: executions, their incidents, and tasks.
        tombstones: u64,
        /// The number of rejected inbox messages that were deleted.
        rejected_messages: u64,
        /// The subject prefix of the oldest erased history. A read model that has its content predates the erasure.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        oldest: Option<String>,
        /// The public key that signed the tombstones.
        signer: String,
        erased_at: Timestamp,
    }
}
