//! `controlPlane.event.*`. These operations are not in the reference contract.

use super::bounds::LIMIT_MAX;
use crate::{canonical::Digest, ids::ExecutionId, position::Positions, time::Timestamp};

message! {
    /// `controlPlane.event.list`: Lists the workspace's events exactly as stored, including archived events and the
    /// shared skills, policies and holds of the `global` workspace. Catalog events come first, and each stream's
    /// events are in log order. Without `executionId`, the `execution.read` grant is also required.
    input ListInput {
    }, optional {
        /// The `cursor` from the previous response. It never expires, but is rejected if the log no longer contains
        /// the events before it, for example after a restore.
        cursor: String,
        /// The log position to stop at. To read a consistent snapshot, pass the `position` of the first page.
        /// Defaults to the current end of the log.
        up_to: Positions,
        /// Omits the events of other executions, and budget events. It does not filter catalog events.
        execution_id: ExecutionId,
        /// Filters by event name, such as `execution.approved`.
        types: Vec<String>,
        /// Omits events before this time.
        since: Timestamp,
        /// Omits events at or after this time.
        until: Timestamp,
        /// Whether to return the hashes that are needed to verify the events against a checkpoint.
        include_omitted: bool,
        /// Whether to wait a few seconds for new events if `cursor` is at the end of the log. Ignored with `upTo`.
        wait: bool,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
    }

    output ListOutput {
        /// The events. A page can be empty even if `hasMore` is true. Events that the server cannot decode are
        /// returned regardless of `types`, `since` and `until`.
        items: Vec<StoredEvent>,
        /// The cursor for the next page. On the last page, it can be saved to read newer events later.
        cursor: String,
        /// Whether `cursor` is before `position`.
        has_more: bool,
        /// The number of streams that executions are partitioned across.
        streams: u8,
    }, optional {
        /// The events in this page's range that are not in `items`. Present if `includeOmitted` is true.
        omitted: Vec<OmittedEvents>,
        /// The log position that the list stops at.
        position: Positions,
    }

    /// An event exactly as stored.
    output StoredEvent {
        stream: String,
        sequence: u64,
        subject: String,
        /// The headers, as name-value pairs.
        headers: Vec<(String, String)>,
        /// The base64-encoded payload.
        #[schemars(extend("x-pii" = true))]
        payload: String,
    }, optional {
        /// The time the event was stored, according to the broker's clock.
        stored_at: Timestamp,
    }

    /// Consecutive events that were omitted, represented only by their hashes.
    output OmittedEvents {
        stream: String,
        /// The sequence number of the first event.
        sequence: u64,
        /// The RFC 6962 leaf hash of each event.
        leaves: Vec<Digest>,
    }
}
