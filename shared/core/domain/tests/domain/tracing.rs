//! Tests for the content of a trace, and for what is hidden from readers without access to payloads.

use std::collections::BTreeSet;

use contracts::{
    event::{Event, EventName},
    operations::trace::Stage,
    plan::Status,
    position::{Position, StreamId},
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::{
    execution::Execution,
    trace::{Payloads, cloud_event, cloud_event_json, entries},
};
use serde_json::Value;

use super::kit::{
    at, execution_id, given, given_running, samples::sample, sealed, step, workspace,
};

/// String fields that are shown anyway: text from policies and from the code, and the names that services and
/// planners report. None of them is written by a requester, an approver or a person who is mentioned.
const SYSTEM_TEXT: [&str; 19] = [
    "call",
    "limit",
    "permissions",
    "about",
    "approval",
    "artifactDigest",
    "code",
    "compilerVersion",
    "engineVersion",
    "errorCode",
    "outcome",
    "plannerModel",
    "policyIds",
    "reason",
    "reasons",
    "scope",
    "service",
    "source",
    "channelKey",
];

/// Fields that refer to people and show only their identity.
const PEOPLE: [&str; 4] = ["by", "actor", "added", "removed"];

fn recorded(event: Event) -> RecordedEvent {
    let aggregate = AggregateId::execution(workspace(), execution_id());
    sealed(&aggregate, None, event, at(0))
}

/// Returns whether a schema allows only IDs, timestamps, digests, numbers and enumerations.
fn is_closed(root: &Value, schema: &Value) -> bool {
    if let Some(reference) = schema.get("$ref").and_then(Value::as_str) {
        return is_closed(
            root,
            root.pointer(reference.strip_prefix('#').unwrap()).unwrap(),
        );
    }
    for several in ["anyOf", "oneOf"] {
        if let Some(choices) = schema.get(several).and_then(Value::as_array) {
            return choices.iter().all(|choice| is_closed(root, choice));
        }
    }
    if let Some(properties) = schema.get("properties").and_then(Value::as_object) {
        return properties.values().all(|field| is_closed(root, field));
    }
    let of = |name: &str| schema.get(name);
    let is_text = match of("type") {
        Some(Value::String(one)) => one == "string",
        Some(Value::Array(several)) => several.contains(&"string".into()),
        _ => of("const").is_none() && of("enum").is_none(),
    };
    let items = of("items").is_none_or(|items| is_closed(root, items));
    let named = ["format", "pattern", "enum", "const"];
    items && (!is_text || named.iter().any(|name| of(name).is_some()))
}

/// Every field that an event shows without the grant must have a closed schema or be listed above.
#[test]
fn masked_events_contain_no_user_written_text() {
    let world = given(&[step("a")]);
    let mut open = Vec::new();
    for name in EventName::ALL {
        let recorded = recorded(sample(name, &world));
        let position = Position {
            stream: StreamId::Log(0),
            sequence: 1,
        };
        let render = |payloads| cloud_event_json(position, &recorded, payloads).unwrap();
        let (masked, whole) = (render(Payloads::Masked), render(Payloads::Full));
        assert_eq!(masked["masked"], true, "{name}");
        assert_eq!(whole.get("masked"), None, "{name}");
        assert_eq!(whole["data"], recorded.event.to_json().unwrap());
        let schema = name.schema().to_value();
        let shown = masked["data"].as_object().unwrap();
        for (field, value) in shown {
            let is_replaced = field == "reason"
                && matches!(name, EventName::StepSkipped | EventName::StepCompensated);
            assert_eq!(
                whole["data"][field] != *value,
                is_replaced,
                "{name}: {field}"
            );
            let described = &schema["properties"][field];
            let known = SYSTEM_TEXT.contains(&field.as_str()) || PEOPLE.contains(&field.as_str());
            if !known && !is_closed(&schema, described) {
                open.push(format!("{name}: {field}: {described}"));
            }
            assert_ne!(described["x-pii"], true, "{name}: {field}");
        }
        let hidden = [
            "text", "draft", "inputs", "output", "note", "plan", "problem", "facts",
        ];
        for field in hidden {
            assert!(!shown.contains_key(field), "{name}: {field}");
        }
        // The trace must show the same fields.
        let entry = &entries(std::slice::from_ref(&recorded), Payloads::Masked)[0];
        assert_eq!(entry.payload, None, "{name}");
        assert_eq!(entry.stage, Stage::of(name), "{name}");
        for field in entry.metadata.iter().flat_map(serde_json::Map::keys) {
            assert!(
                shown.contains_key(field) || field == "causationId",
                "{name}: {field}"
            );
        }
        let entry = &entries(std::slice::from_ref(&recorded), Payloads::Full)[0];
        let payload = entry.payload.clone().map(Value::Object);
        assert_eq!(payload, Some(whole["data"].clone()), "{name}");
    }
    assert!(open.is_empty(), "{open:#?}");
}

/// Consumers that follow the CloudEvents specification compare `sequence` as a string.
#[test]
fn sequences_sort_correctly_as_strings() {
    let world = given(&[step("a")]);
    let sequences = [9, 10, 1_000_000, u64::MAX].map(|sequence| {
        let position = Position {
            stream: StreamId::Log(0),
            sequence,
        };
        let event = cloud_event(position, &world.log[0], Payloads::Full).unwrap();
        event.extension("sequence").unwrap().to_string()
    });
    assert!(sequences.is_sorted(), "{sequences:?}");
}

/// The status of each entry is the result of folding the history up to its event.
#[test]
fn each_trace_entry_has_the_status_after_its_event() {
    let world = given_running(&[step("a")]).after_success("a");
    assert_eq!(world.execution().status(), Status::Completed);
    let trace = entries(&world.log, Payloads::Masked);
    assert_eq!(trace.len(), world.log.len());
    let mut seen = BTreeSet::new();
    for (index, entry) in trace.iter().enumerate() {
        let so_far = Execution::fold(&world.log[..=index]);
        assert_eq!(Some(entry.status), so_far.status(), "{index}");
        assert_eq!(entry.version, Some(index as u64 + 1));
        assert_eq!(entry.event_id, Some(world.log[index].id()));
        assert_eq!(entry.hash, Some(world.log[index].hash));
        seen.insert(entry.stage);
    }
    let stages = [
        Stage::Intent,
        Stage::Plan,
        Stage::Policy,
        Stage::Execution,
        Stage::Step,
    ];
    assert_eq!(seen, BTreeSet::from(stages));
}
