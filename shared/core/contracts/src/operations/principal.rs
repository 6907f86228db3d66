//! The `controlPlane.principal.*` operations, which manage the principals of the caller's workspace.

use std::collections::BTreeSet;

use super::bounds::LIMIT_MAX;
use crate::{
    canonical::Digest,
    facts::ActorType,
    hold::REASON_CHARS_MAX,
    ids::{ErasureName, ExecutionId, PrincipalId, ScheduleId, StepId},
    position::Positions,
    principal::{GRANTS_MAX, PrincipalSource},
    registry::Role,
    time::Timestamp,
};

/// The maximum number of items in each list of [`Work`].
pub const WORK_ITEMS_MAX: u32 = 100;

message! {
    /// `controlPlane.principal.add`: Adds a principal and issues its first token. A reused ID inherits nothing from
    /// the revoked principal. Not in the reference contract.
    input AddInput {
        principal_id: PrincipalId,
        #[serde(rename = "type")]
        kind: ActorType,
    }, optional {
        /// For an agent, the default is `agent`, which also replaces `submitter`.
        roles: Vec<Role>,
        /// Individual grants, such as `act-as`, or custom ones that only policies use, such as `team.finance`.
        #[schemars(extend("maxItems" = GRANTS_MAX))]
        grants: Vec<String>,
        /// The time from which the token is rejected. Defaults to the end of the caller's access, and cannot be later.
        not_after: Timestamp,
        /// Whether to return an invitation instead of the token. It has no effect if intake has no session key.
        invite: bool,
    }

    /// `controlPlane.principal.rotate`: Issues a new token. Earlier tokens expire after an overlap period. Not in
    /// the reference contract.
    input RotateInput {
        principal_id: PrincipalId,
    }, optional {
        /// How long earlier tokens remain valid. Defaults to 60. Use 0 to revoke them immediately.
        #[schemars(extend("maximum" = u32::MAX))]
        overlap_minutes: u32,
        /// The time from which the new token is rejected. Defaults to the latest expiry of the earlier tokens.
        not_after: Timestamp,
        /// Whether to return an invitation instead of the token. It has no effect if intake has no session key.
        invite: bool,
    }

    output TokenOutput {
        principal: PrincipalSummary,
        /// The bearer token. It is not stored, and cannot be retrieved again.
        token: String,
    }, optional {
        /// Set if `token` is an invitation, which its recipient can exchange for a token once, before this time.
        invitation_expires_at: Timestamp,
        position: Positions,
    }

    /// `controlPlane.principal.change`: Replaces a principal's roles, its individual grants, or both. Its tokens
    /// remain valid. Unused votes that depended on a removed grant lapse. Not in the reference contract.
    input ChangeInput {
        principal_id: PrincipalId,
    }, optional {
        /// The new roles. If omitted, they are unchanged.
        roles: Vec<Role>,
        /// The new individual grants. If omitted, they are unchanged.
        #[schemars(extend("maxItems" = GRANTS_MAX))]
        grants: Vec<String>,
        /// The principal's `version` that this change replaces. If it has changed, the request is rejected.
        based_on: Digest,
    }

    /// `controlPlane.principal.revoke`: Revokes a principal, including one from the principals file or an identity
    /// provider. Its tokens are rejected, its unused votes lapse, its schedules stop, and its executions are held.
    /// Not in the reference contract.
    input RevokeInput {
        principal_id: PrincipalId,
    }, optional {
        /// The reason, which is also shown on the held executions.
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    /// `controlPlane.principal.reinstate`: Lets a revoked user of an identity provider sign in again, as a new
    /// principal. Not in the reference contract.
    input ReinstateInput {
        principal_id: PrincipalId,
    }

    output ChangeOutput {
        principal: PrincipalSummary,
        /// False if the principal was already in the requested state.
        changed: bool,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.principal.get`: Returns a principal and the work in progress that revoking it would affect.
    /// Not in the reference contract.
    input GetInput {
        principal_id: PrincipalId,
    }, optional {
        at_least: Positions,
    }

    output GetOutput {
        principal: PrincipalSummary,
        work: Work,
    }, optional {
        position: Positions,
    }

    /// A principal's work in progress. Each list contains at most 100 items.
    output Work {
        /// The unfinished executions that the principal requested.
        executions: Vec<ExecutionId>,
        execution_count: u64,
        /// The principal's votes on steps that have not started, whether or not the quorum has been reached.
        votes: Vec<OpenVote>,
        vote_count: u64,
        /// The open approval requests that too few other approvers can vote on.
        quorums: Vec<OpenVote>,
        quorum_count: u64,
        /// The enabled schedules that the principal owns.
        schedules: Vec<ScheduleId>,
        schedule_count: u64,
    }, optional {
        /// The erasure requests with pending targets that the principal has requested.
        erasures: Vec<ErasureName>,
    }

    output OpenVote {
        execution_id: ExecutionId,
        step_id: StepId,
    }

    /// `controlPlane.principal.list`: Lists principals, ordered by ID. Users of an identity provider are listed only
    /// if they were revoked or reinstated. Not in the reference contract.
    input ListInput {
    }, optional {
        include_revoked: bool,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        cursor: String,
    }

    output ListOutput {
        items: Vec<PrincipalSummary>,
        total: u64,
    }, optional {
        /// The names in the grants `team.<name>` that identity providers give their users, who are not listed.
        groups: BTreeSet<String>,
        next_cursor: String,
        position: Positions,
    }

    output PrincipalSummary {
        id: PrincipalId,
        source: PrincipalSource,
        roles: BTreeSet<String>,
        /// The grants that were assigned individually.
        grants: BTreeSet<String>,
        /// The principal's tokens, earliest expiry first.
        tokens: Vec<TokenSummary>,
    }, optional {
        /// Absent for a user of an identity provider.
        #[serde(rename = "type")]
        kind: ActorType,
        added_at: Timestamp,
        /// Present if the principal is revoked.
        revoked_at: Timestamp,
        /// How often this ID has been revoked, including earlier principals that had it. Absent if never.
        revocations: u32,
        /// Identifies these roles and grants in `basedOn`.
        version: Digest,
    }

    output TokenSummary {
    }, optional {
        /// The time from which the token is rejected. Absent if it does not expire.
        not_after: Timestamp,
    }
}
