//! The default workspace, users, and sealed histories.

use contracts::{
    envelope::Envelope,
    event::Event,
    facts::{Actor, ActorType},
    ids::WorkspaceId,
    record::{Cause, Head, RecordedEvent, seal},
    subject::AggregateId,
    time::Timestamp,
};

/// Returns the workspace that `controlplane up` creates.
pub fn workspace() -> WorkspaceId {
    "demo".parse().unwrap()
}

/// Returns a user with these grants.
pub fn actor(id: &str, grants: &[&str]) -> Actor {
    Actor {
        task: None,
        via: None,
        name_since: None,
        client: None,
        kind: ActorType::User,
        id: id.parse().unwrap(),
        grants: grants.iter().map(|grant| (*grant).to_owned()).collect(),
    }
}

/// Seals events, each with its time, as the history that follows `head`. The writer of an event is the first service
/// that may write it.
pub fn seal_all(
    aggregate: &AggregateId,
    mut head: Option<Head>,
    events: impl IntoIterator<Item = (Event, Timestamp)>,
) -> Vec<(Envelope, RecordedEvent)> {
    let cause = Cause::default();
    let mut history = Vec::new();
    for (event, time) in events {
        let writer = event.name().writers()[0];
        let sealed = seal(aggregate, head.as_ref(), event, writer, &cause, time);
        let (envelope, recorded) = sealed.unwrap();
        head = Some(recorded.head());
        history.push((envelope, recorded));
    }
    history
}
