//! Converts an event for external consumers into a complete JSON `CloudEvent`, including the attributes that the
//! log stores only in the subject and the stream.

use std::collections::BTreeMap;

use cloudevents::{
    Event, EventBuilder as _, EventBuilderV10,
    event::{EventBuilderError, SpecVersion},
};
use contracts::{
    position::Position,
    record::RecordedEvent,
    registry::{event_key, event_schema_id},
};
use serde_json::{Map, Value};

use super::{Payloads, masked_payload, payload};

/// The reason why an event cannot be converted. No stored event is known to fail.
#[derive(Debug, thiserror::Error)]
pub enum CloudEventError {
    #[error("the event is not a valid CloudEvent")]
    Attributes(#[from] EventBuilderError),
    #[error("the event cannot be encoded as JSON")]
    Json(#[from] serde_json::Error),
}

/// Returns an event in the CloudEvents JSON format: attributes, data, and then extensions sorted by name. The SDK
/// does not order extensions.
pub fn cloud_event_json(
    position: Position,
    recorded: &RecordedEvent,
    payloads: Payloads,
) -> Result<Value, CloudEventError> {
    let event = cloud_event(position, recorded, payloads)?;
    let mut fields: Map<String, Value> = serde_json::from_value(serde_json::to_value(&event)?)?;
    let mut extensions: BTreeMap<&str, Value> = event
        .iter_extensions()
        .filter_map(|(name, _)| Some((name, fields.get_mut(name)?.take())))
        .collect();
    fields.retain(|name, _| !extensions.contains_key(name.as_str()));
    while let Some((name, value)) = extensions.pop_first() {
        fields.insert(name.to_owned(), value);
    }
    Ok(Value::Object(fields))
}

/// Number of digits in the largest sequence. The `sequence` extension is zero-padded to this width, because
/// consumers compare it as a string.
const SEQUENCE_DIGITS: usize = 20;

/// Converts an event. All extension attributes are strings except `masked`, which indicates that fields of `data`
/// were omitted.
pub fn cloud_event(
    position: Position,
    recorded: &RecordedEvent,
    payloads: Payloads,
) -> Result<Event, EventBuilderError> {
    let attributes = &recorded.attributes;
    let aggregate = &recorded.subject.aggregate;
    let name = recorded.event.name();
    let mut event = EventBuilderV10::new();
    // Copy unknown attributes from a newer release first, and skip reserved names, so that they cannot replace the
    // attributes set below.
    let fields = [SpecVersion::V10.attribute_names(), &["data", "data_base64"]].concat();
    for (name, value) in &attributes.extensions {
        if !fields.contains(&name.as_str()) {
            event = event.extension(name, value.as_str());
        }
    }
    let sequence = format!("{:0SEQUENCE_DIGITS$}", position.sequence);
    let optional = [
        ("traceparent", attributes.traceparent.clone()),
        ("tracestate", attributes.tracestate.clone()),
        ("causationid", attributes.causation.map(|id| id.to_string())),
        (
            "prevhash",
            attributes.prev_hash.map(|hash| hash.to_string()),
        ),
    ];
    for (name, value) in optional {
        if let Some(value) = value {
            event = event.extension(name, value);
        }
    }
    let data = match payloads {
        Payloads::Full => payload(&recorded.event),
        Payloads::Masked => {
            event = event.extension("masked", true);
            masked_payload(&recorded.event)
        }
    };
    event
        .id(attributes.id.to_string())
        .source(attributes.source.as_str())
        .ty(event_key(name))
        .time(attributes.time.to_string())
        .subject(recorded.subject.to_string())
        .extension("sequence", sequence)
        .extension("stream", position.stream.name())
        .extension("aggregateversion", recorded.version().to_string())
        .extension("workspace", aggregate.workspace().to_string())
        .extension("correlationid", aggregate.id())
        .extension("eventhash", recorded.hash.to_string())
        .data_with_schema(
            "application/json",
            event_schema_id(name).as_str(),
            Value::Object(data),
        )
        .build()
}
