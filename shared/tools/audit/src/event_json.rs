//! The JSON form of a stored message, as printed by `events show` and `events forward`.

use contracts::position::Position;
use domain::trace::{Payloads, cloud_event_json};
use journal::{format_error_chain, stored::Entry};
use serde_json::{Value, json};

/// Returns the message as a `CloudEvent`, or the reason why it cannot be decoded.
pub fn to_cloud_event(entry: &Entry, payloads: Payloads) -> Result<Value, String> {
    let recorded = entry.recorded.as_ref();
    let recorded = recorded.map_err(|error| format_error_chain(error))?;
    cloud_event_json(entry.position, recorded, payloads).map_err(|error| format_error_chain(&error))
}

/// Describes a message that cannot be decoded.
pub fn describe_unreadable(entry: &Entry, cause: &str) -> Value {
    let Position { stream, sequence } = entry.position;
    json!({
        "stream": stream.name(), "sequence": sequence.to_string(), "subject": entry.raw.subject,
        "unreadable": cause, "eventhash": entry.raw.hash(), "erased": entry.stub().is_some(),
    })
}
