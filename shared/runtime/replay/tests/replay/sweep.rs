//! Modifies each value of a history, one at a time, and reseals the history.

use std::collections::BTreeSet;

use contracts::pointer::join;
use contracts::{event::Event, subject::AggregateId};
use serde_json::{Value, json};

use crate::{
    cases,
    copies::{Copy, decode, encode, subject},
    deciders::{World, aggregate_id},
};

/// Strings that are valid IDs, timestamps or enum values.
const WORDS: [&str; 23] = [
    "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192",
    "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192:1",
    "2030-06-01T13:00:00.000Z",
    "1.0.9",
    "autonomous",
    "assist",
    "blocked",
    "low",
    "high",
    "read",
    "money",
    "user",
    "service",
    "auto",
    "manual",
    "not_done",
    "unknown",
    "succeeded",
    "observed",
    "inputs_known",
    "policy_changed",
    "control_bypass",
    "intent",
];

/// Values that only their sender knows. The deciders accept any value here, so replay cannot detect a change. A `-`
/// before a path means that the value was removed.
const FREE: [&str; 10] = [
    "execution.approved -/inputsDigest",
    "execution.approved -/note",
    "execution.approved -/planHash",
    "execution.approved /by/id",
    "execution.approved /by/type",
    "execution.approved /note",
    "execution.step.started /owner",
    "execution.step.started /owner",
    "execution.step.started /tokenHash",
    "execution.step.started /tokenHash",
];

/// Modifies each value in a separate execution, then replays all executions together.
#[tokio::test]
async fn every_modified_value_is_detected_unless_only_its_sender_knows_it() {
    let mut world = World::new(1).await;
    let mut ids = vec![cases::refund(&mut world, "0").await];
    let values = values(&world.export().await, &aggregate_id(ids[0]));
    assert!(values.len() > 200, "{}", values.len());
    for key in 1..values.len() {
        ids.push(cases::refund(&mut world, &key.to_string()).await);
    }
    let mut copy = world.export().await;
    for (id, value) in ids.iter().zip(&values) {
        value.change(&mut copy, &aggregate_id(*id));
    }
    copy.reseal();

    let report = copy.replay().await;

    let differences = report.differences.iter().map(|it| &it.place);
    let listed = report.not_rederived.iter().map(|it| &it.place);
    let named: BTreeSet<&str> = differences.chain(listed).map(|it| it.id.as_str()).collect();
    let mut unnamed: Vec<String> = ids
        .iter()
        .zip(&values)
        .filter(|(id, _)| !named.contains(id.to_string().as_str()))
        .map(|(_, value)| format!("{} {}", value.event, value.path))
        .collect();
    // Replay does not compare prose.
    unnamed.retain(|it| it != "execution.step.blocked /reason" && !it.contains("/reasons/"));
    unnamed.sort();
    assert_eq!(unnamed, FREE);
}

/// The location of a value in a history.
struct Location {
    version: u64,
    event: String,
    path: String,
}

fn values(copy: &Copy, aggregate: &AggregateId) -> Vec<Location> {
    let mut values = Vec::new();
    for line in &copy.lines {
        let subject = subject(line);
        if subject.aggregate != *aggregate {
            continue;
        }
        let event = decode(line);
        let mut paths = Vec::new();
        leaves("", &event.to_json().unwrap(), &mut paths);
        let removed: Vec<String> = paths.iter().map(|path| format!("-{path}")).collect();
        let locations = paths.into_iter().chain(removed);
        let locations = locations.filter(|path| changed(&event, path).is_some());
        values.extend(locations.map(|path| Location {
            version: subject.version,
            event: subject.event.to_string(),
            path,
        }));
    }
    values
}

fn leaves(path: &str, value: &Value, paths: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                leaves(&join(path, key), value, paths);
            }
        }
        Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                leaves(&join(path, &index.to_string()), value, paths);
            }
        }
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => paths.push(path.to_owned()),
    }
}

/// Returns the event with a different value at `path`, or `None` if no other value can be decoded.
fn changed(event: &Event, path: &str) -> Option<Event> {
    let json = event.to_json().unwrap();
    if let Some(path) = path.strip_prefix('-') {
        return without(event, json, path);
    }
    others(json.pointer(path).unwrap())
        .into_iter()
        .find_map(|other| {
            let mut json = json.clone();
            *json.pointer_mut(path).unwrap() = other;
            let changed = Event::from_json(event.name(), json).ok()?;
            (changed != *event).then_some(changed)
        })
}

fn without(event: &Event, mut json: Value, path: &str) -> Option<Event> {
    let (parent, name) = path.rsplit_once('/')?;
    match json.pointer_mut(parent)? {
        Value::Object(fields) => fields.remove(name)?,
        Value::Array(items) => items.remove(name.parse().ok()?),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => return None,
    };
    let changed = Event::from_json(event.name(), json).ok()?;
    (changed != *event).then_some(changed)
}

fn others(value: &Value) -> Vec<Value> {
    match value {
        Value::Bool(value) => vec![json!(!value)],
        Value::Number(number) => vec![json!(number.as_i64().unwrap() + 1)],
        // The first candidate works wherever any string is valid. The others are for types that restrict their
        // strings.
        Value::String(text) => [format!("{text}x"), text.replacen('@', "@2", 1)]
            .into_iter()
            .chain(["0".repeat(64)])
            .chain(WORDS.map(str::to_owned))
            .map(Value::from)
            .collect(),
        Value::Null | Value::Array(_) | Value::Object(_) => Vec::new(),
    }
}

impl Location {
    fn change(&self, copy: &mut Copy, aggregate: &AggregateId) {
        let line = copy.lines.iter_mut().find(|line| {
            let subject = subject(line);
            subject.aggregate == *aggregate && subject.version == self.version
        });
        let line = line.unwrap();
        let changed = changed(&decode(line), &self.path).unwrap();
        encode(line, &changed);
    }
}
