//! Events that any service may write, for problems that require an operator's attention.

use crate::{ids::EventId, time::Timestamp};

payload! {
    /// An incident was raised: a message could not be processed and was set aside, or an event history is
    /// inconsistent.
    IncidentRaised {
        /// The incident code: `POISON_MESSAGE`, `AGGREGATE_CORRUPT` or `LOG_FORKED`.
        code: String,
        cause: String,
        /// The affected aggregate, as `<workspace>/<kind>/<id>`.
        about: String,
        /// The event that could not be processed, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        event_id: Option<EventId>,
        service: String,
        raised_at: Timestamp,
    }
}
