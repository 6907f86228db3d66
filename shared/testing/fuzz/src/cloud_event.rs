//! Fuzz target for intents sent as `CloudEvents`: in structured mode, in binary mode, or as a batch.

use cloudevents::{AttributesReader as _, Event};
use contracts::plan::Finding;
use edge::http::body;
use intake::cloud_event;
use serde_json::Value;

use crate::{Reached, message::Message};

pub const PROPERTIES: &[&str] = &["structured", "batch", "binary"];

/// The input has one of three forms: a JSON object that is an event, a JSON object whose `batch` field lists
/// events, or a message in binary mode. Such a message has the value of `ce-specversion` on its first line,
/// followed by headers, an empty line and a body.
pub fn holds(bytes: &[u8]) -> Reached {
    if let Ok(fields) = body::parse_object(bytes) {
        if let Some(Value::Array(events)) = fields.get("batch") {
            let accepted = events.iter().filter(|event| structured(event)).count();
            (accepted > 0).then_some("batch").into_iter().collect()
        } else {
            let is_accepted = structured(&Value::Object(fields));
            is_accepted.then_some("structured").into_iter().collect()
        }
    } else if let Some(message) = Message::read(bytes) {
        binary(&message).then_some("binary").into_iter().collect()
    } else {
        Reached::new()
    }
}

/// Returns whether the JSON value is accepted as an event in structured mode.
fn structured(value: &Value) -> bool {
    let Value::Object(fields) = value else {
        return false;
    };
    is_accepted(&cloud_event::parse_structured(fields.clone()))
}

/// Returns whether `message` is accepted as an event in binary mode.
fn binary(message: &Message<'_>) -> bool {
    let mut headers = message.headers();
    headers.push(("ce-specversion".to_owned(), message.first.to_owned()));
    let Ok(data) = body::parse_object(message.body) else {
        return false;
    };
    let pairs = headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_bytes()));
    assert!(cloud_event::is_binary(pairs.clone().map(|(name, _)| name)));
    is_accepted(&cloud_event::parse_binary(pairs, Value::Object(data)))
}

fn is_accepted(parsed: &Result<Event, Vec<Finding>>) -> bool {
    match parsed {
        Ok(event) => check_accepted(event),
        Err(findings) => assert!(!findings.is_empty(), "rejected without a reason"),
    }
    parsed.is_ok()
}

/// Checks an accepted event: its source and ID are safe to display and store, and it round-trips through structured
/// mode.
fn check_accepted(event: &Event) {
    for text in [event.source(), event.id()] {
        assert!(!text.trim().is_empty() && !text.contains(char::is_control));
    }
    let serialized = serde_json::to_value(event).unwrap();
    let serialized = serialized.as_object().unwrap().clone();
    assert_eq!(
        cloud_event::parse_structured(serialized).as_ref(),
        Ok(event)
    );
}
