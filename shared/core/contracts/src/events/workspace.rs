//! Events about whole workspaces.

use std::collections::BTreeSet;

use crate::{
    canonical::Digest,
    erasure::{Basis, Target},
    facts::Actor,
    ids::{ErasureName, PrincipalId},
    time::Timestamp,
};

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

    /// An erasure was requested, or the request with this name was extended.
    ErasureRequested {
        name: ErasureName,
        targets: BTreeSet<Target>,
        /// Whether an unknown outcome or an open incident may be erased.
        include_unresolved: bool,
        by: Actor,
        reason: String,
        requested_at: Timestamp,
    }

    /// The pending part of an erasure request was cancelled.
    ErasureCancelled {
        name: ErasureName,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        cancelled_at: Timestamp,
    }

    /// The content of executions and tasks was erased. Each of their tombstones refers to this event.
    ErasureRecorded {
        #[serde(default)]
        basis: Basis,
        /// The targets of erasure requests that no longer have any content.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        fulfilled: BTreeSet<Target>,
        /// The principal that made the request or set the retention period, or the name that the operator stated.
        erased_by: String,
        reason: String,
        executions: u64,
        tasks: u64,
        /// The number of erased histories: executions, their incidents, and tasks.
        tombstones: u64,
        /// The sequences of the rejected inbox messages that were deleted.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        messages: BTreeSet<u64>,
        /// The subject prefix of the oldest erased history. A read model that has its content predates the erasure.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        oldest: Option<String>,
        /// The public key that signed the tombstones.
        signer: String,
        erased_at: Timestamp,
    }
}
