//! The `controlPlane.erasure.*` operations, which find data and request its erasure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    erasure::{Remainder, Target},
    hold::REASON_CHARS_MAX,
    ids::{ErasureName, PrincipalId},
    position::Positions,
    time::Timestamp,
};

/// The number of targets in one call.
pub const TARGETS_MAX: usize = 256;

/// The number of pending targets in a workspace. The record of an erasure must be able to list them all.
pub const PENDING_MAX: usize = 4096;

/// The number of values in one search.
pub const VALUES_MAX: usize = 16;

/// The number of names that one call can omit from tombstones.
pub const NAMES_MAX: usize = 256;

/// The number of entries in `remains`.
pub const REMAINDERS_MAX: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ErasureStatus {
    Pending,
    Completed,
    Cancelled,
}

message! {
    /// `controlPlane.erasure.preview`: Searches for a data subject's values, or checks whether targets can be erased.
    /// Specify either `containing` or `targets`. Not in the reference contract.
    input PreviewInput {
    }, optional {
        /// Values of up to 256 characters. One shorter than 4 only matches a requester or an end user. A search
        /// also requires the grants `evidence.read` and `execution.read`.
        #[schemars(extend("x-pii" = true, "maxItems" = VALUES_MAX))]
        containing: Vec<String>,
        #[schemars(extend("maxItems" = TARGETS_MAX))]
        targets: Vec<Target>,
        /// Whether to ignore unknown outcomes and open incidents.
        include_unresolved: bool,
        #[schemars(extend("maxLength" = 4096))]
        cursor: String,
    }

    output PreviewOutput {
        /// A page of a search can be empty, and can repeat an item of an earlier page.
        items: Vec<ErasureCandidate>,
    }, optional {
        /// The indexes in `containing` of the values that this page found.
        matched_values: Vec<u32>,
        /// The matching requesters and approvers on this page. Pass them to `erasure.request`.
        #[schemars(extend("x-pii" = true))]
        names: Vec<PrincipalId>,
        next_cursor: String,
        position: Positions,
    }

    output ErasureCandidate {
        /// The target, or the kind and ID of data that cannot be erased, such as a tombstone or the access log.
        id: String,
        /// Whether `id` is a valid target for `erasure.request`.
        is_target: bool,
        /// The number of executions that would be erased.
        executions: u64,
    }, optional {
        /// Why the data cannot be erased now.
        obstacle: String,
        /// The location and surroundings of a search value. Secrets are not masked.
        #[schemars(extend("x-pii" = true))]
        found: String,
        /// True if the data may be about someone else: the value is only part of a longer word, or `isEligible` is true.
        is_partial: bool,
        /// True if the person only could have voted on the call.
        is_eligible: bool,
    }

    /// `controlPlane.erasure.request`: Requests an erasure, or extends the pending request with this name. By default, the data
    /// is unreadable within a minute, and its bytes are deleted within an hour. Not in the reference contract.
    input RequestInput {
        name: ErasureName,
        #[schemars(extend("minItems" = 1, "maxItems" = TARGETS_MAX))]
        targets: Vec<Target>,
        /// Kept permanently, like the name, so it must not identify the data subject.
        #[schemars(extend("minLength" = 1, "maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }, optional {
        /// Whether to erase executions that have an unknown outcome or an open incident.
        include_unresolved: bool,
        /// The requesters and approvers that tombstones must omit. Only their fingerprints are stored.
        #[schemars(extend("x-pii" = true, "maxItems" = NAMES_MAX))]
        names: Vec<PrincipalId>,
        /// The search results that are not requested, for the receipt.
        #[schemars(extend("maxItems" = REMAINDERS_MAX))]
        remains: Vec<Remainder>,
    }

    /// `controlPlane.erasure.cancel`: Cancels the pending part of an erasure request. Not in the reference contract.
    input CancelInput {
        name: ErasureName,
    }, optional {
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    output RequestOutput {
        request: ErasureRequest,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.erasure.list`: Lists the pending erasure requests, and the 100 that ended last. Not in the reference
    /// contract.
    input ListInput {
    }, optional {
        /// Selects one request, however old, and reports the obstacles of its first 256 pending targets.
        name: ErasureName,
    }

    output ListOutput {
        items: Vec<ErasureRequest>,
    }, optional {
        obstacles: Vec<ErasureCandidate>,
        /// The signed receipt of the request `name`, once the bytes of its erased targets are deleted.
        receipt: String,
        /// Why nothing can be erased now, or why erased bytes cannot be deleted.
        delay: String,
        position: Positions,
    }

    output ErasureRequest {
        name: ErasureName,
        /// A request is `pending` until the bytes of all its targets are deleted.
        status: ErasureStatus,
        /// The principal that first made the request.
        requested_by: PrincipalId,
        reason: String,
        requested_at: Timestamp,
        /// The time of the last extension, erasure, deletion or cancellation.
        updated_at: Timestamp,
        /// The targets that are still readable.
        pending: Vec<Target>,
        /// The number of targets that have been erased.
        erased: u64,
    }, optional {
        /// The deadline for deleting the bytes of the erased targets. Omitted once they are deleted.
        delete_by: Timestamp,
    }
}
