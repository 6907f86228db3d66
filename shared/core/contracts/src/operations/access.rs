//! `controlPlane.access.list`, which reads the access log. Not in the reference contract.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::bounds::LIMIT_MAX;
use crate::{
    ids::{ExecutionId, PrincipalId, ScheduleId, WorkspaceId},
    time::Timestamp,
};

message! {
    /// `controlPlane.access.list`: Lists denied requests, failed sign-ins, reads of other principals' payloads,
    /// exports, backups and restores, in the order they were stored. The list contains the records of the caller's
    /// workspace and those that belong to no workspace.
    input ListInput {
    }, optional {
        kind: AccessKind,
        /// Filters by the principal that made the request.
        principal_id: PrincipalId,
        /// Filters by execution. Includes the lists, feeds and exports that name no execution, and may have covered it.
        execution_id: ExecutionId,
        /// Filters by the requester of the data. Includes the reads and exports that name no requester.
        owner_id: PrincipalId,
        /// Omits records whose last occurrence is before this time.
        since: Timestamp,
        /// Omits records whose first occurrence is at or after this time.
        until: Timestamp,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response. Use the same filters.
        cursor: String,
    }

    output ListOutput {
        /// The records. A page can be empty even if it has a `nextCursor`.
        items: Vec<AccessRecord>,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
    }

    /// One or more identical accesses.
    output AccessRecord {
        /// The time of the first occurrence.
        at: Timestamp,
        /// The time of the last occurrence.
        last_at: Timestamp,
        /// The number of occurrences. No occurrence is counted in more than one record.
        count: u64,
        #[serde(flatten)]
        access: Access,
    }
}

/// Who accessed what. It contains only validated IDs and fixed strings, never tokens, payloads or free text from a
/// request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Access {
    pub kind: AccessKind,
    /// Omitted if the caller is unknown, or if the access covers all workspaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workspace_id: Option<WorkspaceId>,
    /// The principal that made the request, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal_id: Option<PrincipalId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transport: Option<AccessTransport>,
    /// The operation, the route of a feed or sign-in, or the command that connected to the broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub execution_id: Option<ExecutionId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule_id: Option<ScheduleId>,
    /// The requester of the execution or schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_id: Option<PrincipalId>,
    /// The error code that the caller received, such as `FORBIDDEN`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// A human-readable explanation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Access {
    /// Creates an access with no details.
    pub const fn of(kind: AccessKind) -> Self {
        Self {
            kind,
            workspace_id: None,
            principal_id: None,
            transport: None,
            operation: None,
            execution_id: None,
            schedule_id: None,
            owner_id: None,
            code: None,
            reason: None,
        }
    }

    /// Returns whether this access may have concerned the specified execution, and the data of the specified requester.
    pub fn may_concern(&self, execution: Option<ExecutionId>, owner: Option<&PrincipalId>) -> bool {
        let is_read = matches!(
            self.kind,
            AccessKind::PayloadRead | AccessKind::Export | AccessKind::Backup | AccessKind::Dropped
        );
        let has_execution = match (execution, self.execution_id) {
            (None, _) => true,
            (Some(wanted), Some(named)) => wanted == named,
            (Some(_), None) => is_read && self.schedule_id.is_none(),
        };
        let has_owner = match (owner, &self.owner_id) {
            (None, _) => true,
            (Some(wanted), Some(named)) => wanted == named,
            (Some(_), None) => is_read,
        };
        has_execution && has_owner
    }

    /// Returns the record of a single occurrence.
    pub const fn once(self, at: Timestamp) -> AccessRecord {
        AccessRecord {
            at,
            last_at: at,
            count: 1,
            access: self,
        }
    }
}

/// What an access record reports. A `dropped` record counts the occurrences or records that a limit discarded.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum AccessKind {
    Denied,
    SignInFailed,
    PayloadRead,
    SecretRevealed,
    Export,
    Backup,
    Restore,
    Dropped,
}

impl AccessKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Denied => "denied",
            Self::SignInFailed => "sign_in_failed",
            Self::PayloadRead => "payload_read",
            Self::SecretRevealed => "secret_revealed",
            Self::Export => "export",
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Dropped => "dropped",
        }
    }
}

/// How a request arrived. `broker` is a CLI command that connected directly to the broker.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum AccessTransport {
    Http,
    Nats,
    Inbox,
    Broker,
}

impl AccessTransport {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Nats => "nats",
            Self::Inbox => "inbox",
            Self::Broker => "broker",
        }
    }
}
