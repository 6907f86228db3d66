//! The `controlPlane.workspace.*` operations, which only principals of the workspace `global` may call.

use super::bounds::LIMIT_MAX;
use crate::{
    ids::{PrincipalId, WorkspaceId},
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.workspace.create`: Creates a workspace and its first administrator, who has the roles `admin`
    /// and `user-admin`. The caller must belong to the workspace `global`. The new workspace denies every plan until
    /// its administrator activates a policy. Not in the reference contract.
    input CreateInput {
        name: WorkspaceId,
        admin_id: PrincipalId,
        /// The administrator's bearer token: 32 random bytes in lowercase hexadecimal. Only its hash is stored.
        /// Repeating the request with the same token completes an interrupted creation.
        #[schemars(extend("pattern" = "^[0-9a-f]{64}$"))]
        admin_token: String,
    }

    output CreateOutput {
        workspace: WorkspaceSummary,
        /// False if an earlier request with the same token had already completed.
        changed: bool,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.workspace.list`: Lists workspaces, ordered by name. The caller must belong to the workspace
    /// `global`. Not in the reference contract.
    input ListInput {
    }, optional {
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        cursor: String,
    }

    output ListOutput {
        items: Vec<WorkspaceSummary>,
        total: u64,
    }, optional {
        next_cursor: String,
        position: Positions,
    }

    output WorkspaceSummary {
        name: WorkspaceId,
        /// The number of principals that are not revoked, excluding the users of identity providers.
        principal_count: u64,
        has_policy: bool,
    }, optional {
        /// Absent if the principals file or an identity provider introduced the workspace.
        created_at: Timestamp,
        created_by: PrincipalId,
    }
}
