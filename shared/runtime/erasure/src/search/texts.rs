//! Defines which strings of an event are searched. Each function passes all of them to `find`, and returns the best match.

use contracts::{canonical::Digest, ids::ExecutionId};
use journal::stored::{Entry, Raw};
use serde_json::Value;

use super::Found;

/// The fields of events that contain arbitrary JSON from callers and tools.
const DATA_FIELDS: [&str; 11] = [
    "data", "draft", "inputs", "item", "items", "metadata", "native", "output", "params",
    "problem", "with",
];

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum TextKind {
    Content,
    /// A UUID or a digest. Parts of it could match by chance.
    Identifier,
    /// The name of a principal or an end user.
    Name,
}

/// The part of an event that contains a JSON value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Event,
    Actor,
    Name,
    Data,
}

type Find<'a> = dyn FnMut(TextKind, &str) -> Option<Found> + 'a;

impl Scope {
    fn of_field(self, name: &str) -> Self {
        if self == Self::Data || DATA_FIELDS.contains(&name) {
            return Self::Data;
        }
        match name {
            "actor" | "by" => Self::Actor,
            "id" | "via" if self == Self::Actor => Self::Name,
            "endUser" => Self::Name,
            _ => Self::Event,
        }
    }
}

pub(super) fn in_event(entry: &Entry, find: &mut Find<'_>) -> Option<Found> {
    let Ok(Ok(payload)) = entry.recorded.as_ref().map(|it| it.event.to_json()) else {
        return in_message(&entry.raw, find);
    };
    let headers = entry.raw.headers.iter();
    let in_headers = headers
        .filter(|(name, _)| name == "tracestate")
        .filter_map(|(name, value)| Some(find(TextKind::Content, value)?.below(name)))
        .max();
    in_headers.max(in_json(&payload, Scope::Event, find))
}

pub(super) fn in_message(raw: &Raw, find: &mut Find<'_>) -> Option<Found> {
    let payload = String::from_utf8_lossy(&raw.payload);
    let headers = raw.headers.iter().map(|(_, value)| value.as_str());
    headers
        .chain([&*payload])
        .filter_map(|it| find(TextKind::Content, it))
        .max()
}

/// Outside [`DATA_FIELDS`], field names and numbers are the control plane's own, and would match only by chance.
pub(super) fn in_json(value: &Value, scope: Scope, find: &mut Find<'_>) -> Option<Found> {
    let is_data = scope == Scope::Data;
    match value {
        Value::Number(number) if is_data => find(TextKind::Content, &number.to_string()),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
        Value::String(text) if is_identifier(text) => find(TextKind::Identifier, text),
        Value::String(text) if scope == Scope::Name => find(TextKind::Name, text),
        Value::String(text) => find(TextKind::Content, text),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .filter_map(|(index, it)| Some(in_json(it, scope, find)?.below(&index)))
            .max(),
        Value::Object(fields) => fields
            .iter()
            .filter_map(|(name, value)| {
                let in_name = is_data.then(|| find(TextKind::Content, name)).flatten();
                let in_value = in_json(value, scope.of_field(name), find);
                Some(in_name.max(in_value)?.below(name))
            })
            .max(),
    }
}

fn is_identifier(text: &str) -> bool {
    text.parse::<ExecutionId>().is_ok() || text.parse::<Digest>().is_ok()
}
