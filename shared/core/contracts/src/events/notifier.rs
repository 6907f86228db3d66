//! Events written by the notifier, which report the status of the destinations in a workspace's notification rules.

use crate::{notice::Destination, time::Timestamp};

payload! {
    /// The status of notification destinations, reported in response to a request or when a status changes.
    NoticesReported {
        /// The version of the request event that this event responds to, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        answers: Option<u64>,
        destinations: Vec<Destination>,
        reported_at: Timestamp,
    }
}
