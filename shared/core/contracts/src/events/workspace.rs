//! Events about whole workspaces.

use std::collections::BTreeSet;

use crate::{
    canonical::Digest,
    erasure::{Basis, Fingerprint, Remainder, Target},
    facts::Actor,
    ids::{ErasureName, PrincipalId, ScheduleId},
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

    /// From now on, a call that is unsafe to repeat starts only once it is backed up, except until `acceptedUntil`.
    BackupWaitSet {
        /// The time until which an operator has accepted the risk of repeating a call after a restore.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        accepted_until: Option<Timestamp>,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        set_at: Timestamp,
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
        /// The names that the tombstones of earlier data must omit.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        names: BTreeSet<Fingerprint>,
        /// What the requester's search found apart from the targets. Omitted if there was no search.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        remains: Option<Vec<Remainder>>,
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

    /// The content of executions, tasks or schedules was erased. Each of their tombstones refers to this event.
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
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        schedules: BTreeSet<ScheduleId>,
        /// The number of erased histories: executions, their incidents, tasks and schedules.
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
        /// The deadline for deleting the bytes, which are already unreadable. `policy.erasure.completed` reports their
        /// deletion. Omitted if they were deleted together with this event.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        delete_by: Option<Timestamp>,
    }

    /// The bytes of erased content were deleted from the broker, the storage and the continuous backup.
    ErasureCompleted {
        /// The versions of the workspace's `policy.erasure.recorded` events that are now complete.
        records: BTreeSet<u64>,
        completed_at: Timestamp,
    }
}
