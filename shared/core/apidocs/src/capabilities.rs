//! The catalog of everything this build offers, for feature detection by clients.

use contracts::{
    event::EventName,
    registry::{
        CAPABILITIES, Capability, OperationName, ProvidedItem, UNIMPLEMENTED, VERSION, event_key,
    },
    subject::API_ROOT,
};
use serde_json::{Value, json};

/// Returns the capabilities, operations and events with their versions, and the reference contract operations that
/// are not implemented.
pub fn document() -> Value {
    json!({
        "version": VERSION,
        "build": { "version": crate::build::VERSION, "commit": crate::build::commit() },
        "capabilities": CAPABILITIES.iter().map(capability).collect::<Vec<_>>(),
        "operations": OperationName::ALL.map(operation).to_vec(),
        "notServed": UNIMPLEMENTED.iter().map(|row| json!({
            "key": row.key, "version": row.version, "kind": row.kind.as_str(),
        })).collect::<Vec<_>>(),
        "events": EventName::ALL.into_iter().map(|event| json!({
            "key": event_key(event), "version": VERSION,
        })).collect::<Vec<_>>(),
    })
}

fn capability(capability: &Capability) -> Value {
    let requires = capability.requires.iter();
    json!({
        "key": capability.key,
        "version": capability.version,
        "kind": capability.kind,
        "requires": requires.map(|required| json!({
            "key": required.key, "version": required.version, "reason": required.reason,
        })).collect::<Vec<_>>(),
        "provides": capability.provides.iter().map(describe_provided).collect::<Vec<_>>(),
    })
}

fn describe_provided(provided: &ProvidedItem) -> Value {
    json!({
        "surface": provided.surface.as_str(),
        "key": provided.key,
        "version": provided.version,
    })
}

fn operation(name: OperationName) -> Value {
    let entry = name.entry();
    json!({
        "key": entry.key,
        "version": entry.version,
        "kind": entry.kind.as_str(),
        "capability": entry.capability,
        "grant": entry.grant.as_str(),
        "path": format!("/v1/{}", name.short_name()),
        "subject": format!("{API_ROOT}.<workspace>.<principal>.{}", name.short_name()),
    })
}
