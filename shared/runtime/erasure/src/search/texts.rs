//! Defines which strings of an event are searched. Each function passes all of them to `find`, and returns the best match.

use contracts::{canonical::Digest, erasure::Tombstone, ids::ExecutionId, record::RecordedEvent};
use journal::{
    inbox::InboxRejection,
    stored::{Entry, Raw},
};
use serde_json::{Value, json};

use super::{Found, Match, decoding};

/// The fields of events that contain arbitrary JSON from callers and tools.
const DATA_FIELDS: [&str; 11] = [
    "data", "draft", "inputs", "item", "items", "metadata", "native", "output", "params",
    "problem", "with",
];

/// The field that names a person in a list of approvers.
const ELIGIBLE: &str = "principal";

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
            "endUser" | "principalId" | "adminId" | "voter" | ELIGIBLE => Self::Name,
            _ => Self::Event,
        }
    }
}

pub(super) fn in_entry(entry: &Entry, find: &mut Find<'_>) -> Option<Found> {
    if let Some(stub) = entry.stub() {
        return in_tombstone(stub.tombstone.as_ref()?, find);
    }
    let decoded = entry.recorded.as_ref().ok();
    match decoded.map(|it| in_event(it, find)) {
        Some(Ok(found)) => found,
        Some(Err(NotJson)) | None => in_message(&entry.raw, find),
    }
}

/// The event cannot be represented as JSON.
pub(super) struct NotJson;

pub(super) fn in_event(
    recorded: &RecordedEvent,
    find: &mut Find<'_>,
) -> Result<Option<Found>, NotJson> {
    let payload = recorded.event.to_json().map_err(|_| NotJson)?;
    let tracestate = recorded.attributes.tracestate.as_deref();
    let in_header =
        tracestate.and_then(|it| Some(find(TextKind::Content, it)?.below(&"tracestate")));
    Ok(in_header.max(in_json(&payload, Scope::Event, find)))
}

fn in_tombstone(tombstone: &Tombstone, find: &mut Find<'_>) -> Option<Found> {
    let names = tombstone.summary.names().filter(|it| !it.1.is_omitted());
    names
        .filter_map(|(field, name)| Some(find(TextKind::Name, name.as_str())?.below(&field)))
        .max()
}

/// The searched parts of a rejected inbox message.
pub(super) struct RejectedMessage {
    pub payload: String,
    /// A format such as MessagePack has no word boundaries.
    pub is_binary: bool,
    pub fields: Value,
}

impl RejectedMessage {
    pub fn of(rejection: &InboxRejection) -> Self {
        let payload = rejection.decoded_payload();
        let payload = decoding::utf16(&payload).map_or(payload, String::into_bytes);
        Self {
            payload: String::from_utf8_lossy(&payload).into_owned(),
            is_binary: str::from_utf8(&payload).is_err(),
            fields: json!({ "headers": rejection.headers, "problem": rejection.problem }),
        }
    }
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
                let mut in_value = in_json(value, scope.of_field(name), find);
                if let Some(found) = &mut in_value
                    && !is_data
                    && name == ELIGIBLE
                {
                    found.kind = found.kind.min(Match::Eligible);
                }
                Some(in_name.max(in_value)?.below(name))
            })
            .max(),
    }
}

fn is_identifier(text: &str) -> bool {
    text.parse::<ExecutionId>().is_ok() || text.parse::<Digest>().is_ok()
}
