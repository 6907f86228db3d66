//! Sample events. Their content does not matter here, so they are built from JSON.

use contracts::{
    envelope::Envelope,
    event::{Event, EventName, Service},
    ids::{EventId, ExecutionId, SkillKey, WorkspaceId},
    position::Position,
    record::{Cause, Head, RecordedEvent, seal},
    subject::AggregateId,
    time::Timestamp,
};
use journal::Journal;
use serde_json::{Value, json};
use uuid::Uuid;

pub fn workspace(name: &str) -> WorkspaceId {
    name.parse().unwrap()
}

/// Returns a new execution that no other test uses.
pub fn execution() -> AggregateId {
    AggregateId::execution(workspace("acme"), ExecutionId::of(Uuid::new_v4()))
}

pub fn skill() -> AggregateId {
    let key: SkillKey = format!("demo.{}", Uuid::new_v4()).parse().unwrap();
    AggregateId::skill(workspace("acme"), &key)
}

pub const KINDS: [EventName; 6] = [
    EventName::CancelRequested,
    EventName::Paused,
    EventName::Resumed,
    EventName::StepSkipped,
    EventName::StepCompensated,
    EventName::RetryRequested,
];

/// Returns an event of the given kind that contains `text`.
pub fn event(name: EventName, text: &str) -> Event {
    let id = Uuid::nil();
    let at = Timestamp::from_millis(1_700_000_000_000);
    let mut value = json!({
        "executionId": id, "runId": format!("{id}:1"), "stepId": "one", "reason": text,
        "by": { "type": "user", "id": "ada", "grants": [] }, "rules": 1, "skillKey": "demo",
        "taskId": id, "values": [],
    });
    for field in [
        "requestedAt",
        "pausedAt",
        "resumedAt",
        "skippedAt",
        "compensatedAt",
        "disabledAt",
        "recordedAt",
    ] {
        value[field] = Value::from(at.to_string());
    }
    Event::from_json(name, value).unwrap()
}

pub fn sealed(
    aggregate: &AggregateId,
    head: Option<&Head>,
    name: EventName,
    text: &str,
) -> (Envelope, RecordedEvent) {
    caused(aggregate, head, name, text, EventId::of(Uuid::new_v4()))
}

pub fn caused(
    aggregate: &AggregateId,
    head: Option<&Head>,
    name: EventName,
    text: &str,
    cause: EventId,
) -> (Envelope, RecordedEvent) {
    let cause = Cause {
        id: Some(cause),
        traceparent: Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".to_owned()),
        tracestate: None,
    };
    let at = Timestamp::from_millis(1_700_000_000_000);
    let event = event(name, text);
    seal(aggregate, head, event, Service::Intake, &cause, at).unwrap()
}

/// Returns a hash-chained history of `count` events.
pub fn history(aggregate: &AggregateId, count: usize) -> Vec<Envelope> {
    let events = (0..count).map(|number| (KINDS[number % KINDS.len()], number.to_string()));
    chain(aggregate, events)
}

/// Returns a hash-chained history with one event for each text size, in bytes.
pub fn sized_history(aggregate: &AggregateId, sizes: &[usize]) -> Vec<Envelope> {
    let event = |size: &usize| (EventName::Paused, "x".repeat(*size));
    chain(aggregate, sizes.iter().map(event))
}

pub fn chain(
    aggregate: &AggregateId,
    events: impl Iterator<Item = (EventName, String)>,
) -> Vec<Envelope> {
    let (mut head, mut envelopes) = (None, Vec::new());
    for (kind, text) in events {
        let (envelope, recorded) = sealed(aggregate, head.as_ref(), kind, &text);
        head = Some(recorded.head());
        envelopes.push(envelope);
    }
    envelopes
}

/// Appends the events sequentially and returns their positions.
pub async fn append_each(journal: &dyn Journal, events: &[Envelope]) -> Vec<Position> {
    let mut positions = Vec::with_capacity(events.len());
    for event in events {
        positions.push(journal.append(event).await.unwrap());
    }
    positions
}
