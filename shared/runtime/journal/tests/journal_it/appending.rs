//! Appending and loading events.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use contracts::{
    canonical::Digest,
    envelope::{Envelope, Headers},
    event::EventName,
    ids::{EventId, TaskId},
    record::Head,
    subject::AggregateId,
};
use futures::future::join_all;
use journal::{
    Journal,
    append::AppendError,
    history::{HistoryError, LoadError, PAGE_BYTES, PAGE_EVENTS_MAX, ReadConsistency},
    object::ObjectError,
    stored::Raw,
};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    backends::World,
    samples::{
        KINDS, append_each, caused, chain, execution, history, sealed, sized_history, workspace,
    },
    stored::{corruption, load, load_pages, positions_of},
};

pub async fn exactly_one_of_64_concurrent_writers_of_a_version_wins(world: &World) {
    let aggregate = execution();
    let mut head = None;
    let journals = [world.journal().await, world.journal().await];
    for _version in 1..=3 {
        let writers = (0..64).map(|writer: usize| {
            let kind = KINDS[writer % KINDS.len()];
            let (envelope, recorded) = sealed(&aggregate, head.as_ref(), kind, &writer.to_string());
            let journal = Arc::clone(&journals[writer % 2]);
            async move { (journal.append(&envelope).await, recorded) }
        });
        let mut won = Vec::new();
        for (result, recorded) in join_all(writers).await {
            match result {
                Ok(_) => won.push(recorded),
                Err(AppendError::Conflict { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        }
        assert_eq!(won.len(), 1);
        head = Some(won[0].head());
        let stored = load(&*journals[0], &aggregate).await;
        assert_eq!(stored.last().map(|(_, event)| event), won.first());
    }
}

pub async fn a_repeated_append_is_recognized_by_its_bytes(world: &World) {
    let (journal, other) = (world.journal().await, world.journal().await);
    let aggregate = execution();
    let events = history(&aggregate, 3);
    for envelope in &events {
        if let World::Memory(memory) = world {
            memory.lose_responses(1);
            let unknown = journal.append(envelope).await;
            assert!(matches!(unknown, Err(AppendError::Unavailable { .. })));
        }
        let first = journal.append(envelope).await.unwrap();
        assert_eq!(journal.append(envelope).await.unwrap(), first);
        assert_eq!(other.append(envelope).await.unwrap(), first);
    }
    // This still holds after later events have been stored.
    let again = other.append(&events[0]).await.unwrap();
    let stored = load(&*journal, &aggregate).await;
    assert_eq!(stored.len(), 3);
    assert_eq!(stored[0].0, again);
}

pub async fn the_same_event_id_from_another_writer_is_a_conflict(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let cause = EventId::of(Uuid::new_v4());
    let kind = EventName::CancelRequested;
    let (mine, recorded) = caused(&aggregate, None, kind, "mine", cause);
    let (theirs, also) = caused(&aggregate, None, kind, "theirs", cause);
    assert_eq!(recorded.id(), also.id());
    journal.append(&theirs).await.unwrap();
    let refused = journal.append(&mine).await;
    assert!(matches!(refused, Err(AppendError::Conflict { .. })));
}

pub async fn the_same_event_id_in_two_workspaces_is_two_events(world: &World) {
    let journal = world.journal().await;
    let id = contracts::ids::ExecutionId::of(Uuid::new_v4());
    let cause = EventId::of(Uuid::new_v4());
    let mut positions = Vec::new();
    let mut ids = Vec::new();
    for name in ["acme", "globex"] {
        let aggregate = AggregateId::execution(workspace(name), id);
        let (sealed, recorded) = caused(&aggregate, None, EventName::Paused, "same", cause);
        let mut attributes = recorded.attributes;
        attributes.id = EventId::of(id.uuid());
        let envelope = Envelope {
            headers: attributes.to_headers(),
            ..sealed
        };
        positions.push(journal.append(&envelope).await.unwrap());
        let stored = load(&*journal, &aggregate).await;
        assert_eq!(stored.len(), 1);
        ids.push(stored[0].1.id());
    }
    assert_ne!(positions[0], positions[1]);
    assert_eq!(ids[0], ids[1]);
}

pub async fn a_first_version_is_rejected_if_later_versions_exist(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let events = history(&aggregate, 2);
    journal.append(&events[1]).await.unwrap();
    let refused = journal.append(&events[0]).await;
    assert!(matches!(refused, Err(AppendError::Conflict { .. })));
}

pub async fn a_multi_event_append_stops_at_the_first_conflict(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let events = history(&aggregate, 4);
    let (other, _) = sealed(&aggregate, None, EventName::Paused, "other");
    let mut foreign = events.clone();
    foreign[2] = other;
    let failed = journal.append_all(&foreign, None).await.unwrap_err();
    assert_eq!(failed.stored, 2);
    assert!(matches!(failed.source, AppendError::Conflict { .. }));
    assert_eq!(journal.append_all(&events, None).await.unwrap(), 4);
    assert_eq!(load(&*journal, &aggregate).await.len(), 4);
}

/// When the events are pipelined, the later ones may reach the broker before the rejection is received.
pub async fn no_event_is_stored_after_a_rejected_one(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let stream = journal.stream_count().stream_of(&aggregate);
    let events = history(&aggregate, 5);
    let before = journal.last_sequence(stream).await.unwrap();
    journal.append(&events[0]).await.unwrap();
    // Another writer stores the third event.
    let second = Raw::from(&events[1]).decode().unwrap().head();
    let (other, _) = sealed(&aggregate, Some(&second), EventName::Paused, "other");
    journal.append(&other).await.unwrap();
    for (events, stored) in [(&events[1..], 1), (&events[2..], 0)] {
        let failed = journal.append_all(events, None).await.unwrap_err();
        assert_eq!(failed.stored, stored);
        assert!(matches!(failed.source, AppendError::Conflict { .. }));
    }
    assert_eq!(journal.last_sequence(stream).await.unwrap(), before + 3);
}

pub async fn only_the_first_event_is_sent_after_the_deadline(world: &World) {
    let journal = world.journal().await;
    let events = history(&execution(), 3);
    let over = Some(Instant::now());
    assert_eq!(journal.append_all(&events, over).await.unwrap(), 1);
    let in_time = Some(Instant::now() + Duration::from_mins(1));
    assert_eq!(journal.append_all(&events, in_time).await.unwrap(), 3);
}

pub async fn an_aggregate_of_2000_events_loads(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let written = append_each(&*journal, &history(&aggregate, 2000)).await;
    for read in [ReadConsistency::Nearest, ReadConsistency::Confirmed] {
        let positions = positions_of(&journal.load(&aggregate, read).await.unwrap());
        if read == ReadConsistency::Nearest && matches!(world, World::Three { .. }) {
            // A replica may lag by any number of events.
            assert!(written.starts_with(&positions));
        } else {
            assert_eq!(positions, written);
        }
    }
    let (position, head) = journal.head(&aggregate).await.unwrap().unwrap();
    assert_eq!((position, head.version), (written[1999], 2000));
}

pub async fn an_unknown_aggregate_has_an_empty_history(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    for read in [ReadConsistency::Nearest, ReadConsistency::Confirmed] {
        assert!(journal.load(&aggregate, read).await.unwrap().is_empty());
    }
    assert!(journal.head(&aggregate).await.unwrap().is_none());
}

pub async fn a_confirmed_read_has_the_last_event(world: &World) {
    let (writer, reader) = (world.journal().await, world.journal().await);
    let aggregate = execution();
    if let World::Memory(memory) = world {
        memory.lag(1);
    }
    for (index, envelope) in history(&aggregate, 20).iter().enumerate() {
        writer.append(envelope).await.unwrap();
        let stored = load(&*reader, &aggregate).await;
        assert_eq!(stored.len(), index + 1);
        let (_, head) = reader.head(&aggregate).await.unwrap().unwrap();
        assert_eq!(head, stored[index].1.head());
    }
    if let World::Memory(memory) = world {
        let nearest = reader.load(&aggregate, ReadConsistency::Nearest).await;
        assert_eq!(nearest.unwrap().len(), 19);
        memory.lag(0);
    }
}

pub async fn before_returns_a_prefix_of_the_preceding_events(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    append_each(&*journal, &history(&aggregate, 40)).await;
    let all = load(&*journal, &aggregate).await;
    for version in [1, 2, 3, 16, 17, 40] {
        let before = journal.load_before(&aggregate, version).await.unwrap();
        assert!(before.len() < usize::try_from(version).unwrap());
        assert_eq!(before, all[..before.len()]);
        // A replica may be missing the latest events, and `before` may return nothing for a long history.
        if version <= 16 && !matches!(world, World::Three { .. }) {
            assert_eq!(before.len() + 1, usize::try_from(version).unwrap());
        }
    }
    let unknown = journal.load_before(&execution(), 3).await.unwrap();
    assert!(unknown.is_empty());

    let broken = broken_chain(&*journal).await;
    if !matches!(world, World::Three { .. }) {
        let error = corruption(journal.load_before(&broken, 3).await);
        assert_eq!(error, HistoryError::BrokenChain { version: 2 });
    }
}

pub async fn a_gap_and_a_broken_chain_are_reported_as_corruption(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let events = history(&aggregate, 4);
    append_each(&*journal, &events[..2]).await;
    journal.append(&events[3]).await.unwrap();
    // A confirmed read is required, because a replica may be missing the last event.
    let gap = journal.load(&aggregate, ReadConsistency::Confirmed).await;
    let (expected, found) = (3, 4);
    assert_eq!(
        corruption(gap),
        HistoryError::VersionGap { expected, found }
    );

    let aggregate = broken_chain(&*journal).await;
    let broken = journal.load(&aggregate, ReadConsistency::Confirmed).await;
    assert_eq!(corruption(broken), HistoryError::BrokenChain { version: 2 });
}

/// Stores an execution whose second event belongs to a different hash chain.
async fn broken_chain(journal: &dyn Journal) -> AggregateId {
    let aggregate = execution();
    let (first, other) = (history(&aggregate, 1), history(&aggregate, 2));
    journal.append(&first[0]).await.unwrap();
    journal.append(&other[1]).await.unwrap();
    aggregate
}

pub async fn history_pages_are_limited_in_events_and_bytes(world: &World) {
    let journal = world.journal().await;
    let unknown = journal.page(&execution(), None).await.unwrap();
    assert!(unknown.events.is_empty() && unknown.is_last);

    let (many, count) = (execution(), 3 * PAGE_EVENTS_MAX);
    append_each(&*journal, &history(&many, count)).await;
    let whole = load(&*journal, &many).await;
    let (all, lengths) = load_pages(&*journal, &many).await;
    assert_eq!(all, whole);
    assert!(lengths.iter().all(|length| *length <= PAGE_EVENTS_MAX));

    // Some payloads are stored inline and some in the object store. A page exceeds its size limit by at most one
    // event.
    let large = execution();
    let sizes = [150_000, 150_000, 150_000, 150_000, 150_000, 400_000].repeat(4);
    append_each(&*journal, &sized_history(&large, &sizes)).await;
    let whole = load(&*journal, &large).await;
    let (all, lengths) = load_pages(&*journal, &large).await;
    assert_eq!(all, whole);
    let largest = lengths.iter().max().unwrap();
    assert!(*largest <= PAGE_BYTES / 150_000 + 1, "{lengths:?}");

    // It is an error if the events do not follow the given head.
    let other = all[3].1.head();
    let wrong = Head {
        hash: other.hash,
        ..all[4].1.head()
    };
    corruption(journal.page(&large, Some(&wrong)).await);

    // The last event must also match the given head.
    let head = all.last().unwrap().1.head();
    let end = journal.page(&large, Some(&head)).await.unwrap();
    assert!(end.events.is_empty() && end.is_last);
    let wrong = Head {
        hash: other.hash,
        ..head
    };
    let error = corruption(journal.page(&large, Some(&wrong)).await);
    let version = head.version;
    assert_eq!(error, HistoryError::Forked { version });
}

/// The broker closes a connection that has more than 64 MiB pending. A verifier that reads the histories for all
/// steps of one plan could reach this limit.
pub async fn many_large_histories_can_be_read_concurrently(world: &World) {
    let journal = world.journal().await;
    let large = execution();
    let envelopes = sized_history(&large, &[200_000; 40]);
    append_each(&*journal, &envelopes).await;
    let epoch = journal.epoch();
    let reads = (0..24).map(|_| journal.load(&large, ReadConsistency::Confirmed));
    for read in join_all(reads).await {
        assert_eq!(read.unwrap().len(), envelopes.len());
    }
    assert_eq!(journal.epoch(), epoch, "the connection was lost");
}

pub async fn an_event_of_a_newer_version_is_not_poison(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let envelope = &history(&aggregate, 1)[0];
    journal.append(envelope).await.unwrap();
    let raw = Raw {
        subject: format!("{}.2.plan.dreamed", aggregate.prefix()),
        ..Raw::from(envelope)
    };
    store_raw(world, &aggregate, raw).await;
    let newer = journal.load(&aggregate, ReadConsistency::Confirmed).await;
    assert!(matches!(newer, Err(LoadError::Newer { .. })));
}

pub async fn a_large_payload_round_trips_through_the_object_store(world: &World) {
    let journal = world.journal().await;
    let aggregate = execution();
    let text = "x".repeat(1_300_000);
    let (first, one) = sealed(&aggregate, None, EventName::Paused, &text);
    let (second, two) = sealed(
        &aggregate,
        Some(&one.head()),
        EventName::CancelRequested,
        "small",
    );
    assert!(one.attributes.data_ref.is_some());
    let positions = append_each(&*journal, &[first.clone(), second]).await;
    assert_eq!(journal.append(&first).await.unwrap(), positions[0]);
    let stored = load(&*journal, &aggregate).await;
    assert_eq!(stored[0].1, one);
    assert_eq!(stored[1].1, two);
    let at = positions[0];
    let entries = journal.read(at.stream, at.sequence - 1, 1).await.unwrap();
    assert_eq!(entries[0].raw.payload, first.payload);
    assert_eq!(entries[0].recorded.as_ref().unwrap(), &one);

    // Appending a large payload without a `ce-dataref` is an error.
    let mut attributes = one.attributes;
    attributes.data_ref = None;
    let unsealed = Envelope {
        headers: attributes.to_headers(),
        ..first
    };
    let refused = journal.append(&unsealed).await;
    assert!(matches!(refused, Err(AppendError::NotClaimChecked { .. })));
}

pub async fn objects_are_stored_under_their_digest(world: &World) {
    let journal = world.journal().await;
    let seed = Uuid::new_v4().into_bytes();
    let bytes: Bytes = seed.iter().copied().cycle().take(3_000_001).collect();
    let digest = journal.put_object(bytes.clone()).await.unwrap();
    assert_eq!(digest, Digest::of(&bytes));
    assert_eq!(journal.put_object(bytes.clone()).await.unwrap(), digest);
    assert_eq!(journal.get_object(&digest).await.unwrap(), bytes);
    let nowhere = Digest::of(b"nowhere");
    let missing = journal.get_object(&nowhere).await;
    assert!(matches!(missing, Err(ObjectError::Missing(digest)) if digest == nowhere));
    let empty = journal.put_object(Bytes::new()).await.unwrap();
    assert!(journal.get_object(&empty).await.unwrap().is_empty());
}

/// Stores a message that no writer of this version would produce.
pub async fn store_raw(world: &World, aggregate: &AggregateId, raw: Raw) {
    let Some(client) = world.raw_client().await else {
        let World::Memory(memory) = world else {
            panic!("only the in-memory log has no client");
        };
        let stream = world.journal().await.stream_count().stream_of(aggregate);
        memory.store_raw(stream, raw);
        return;
    };
    let mut headers = async_nats::HeaderMap::new();
    let checked = Headers::from_wire(raw.headers.iter().map(|(name, value)| (name, value)));
    for (name, value) in checked.unwrap().iter() {
        headers.insert(name, value);
    }
    let stored = client
        .request_with_headers(raw.subject, headers, raw.payload)
        .await
        .unwrap();
    assert!(!String::from_utf8_lossy(&stored.payload).contains("error"));
}

pub async fn a_reader_of_a_long_task_gets_every_event_that_it_lacks(world: &World) {
    let journal = world.journal().await;
    let task = AggregateId::task(workspace("acme"), TaskId::of(Uuid::new_v4()));
    let events = std::iter::repeat_n((EventName::TaskValuesAttempted, String::new()), 560);
    append_each(&*journal, &chain(&task, events)).await;
    let all = load(&*journal, &task).await;
    for known in 510..=560 {
        let page = journal
            .page(&task, Some(&all[known - 1].1.head()))
            .await
            .unwrap();
        assert_eq!((&page.events[..], page.is_last), (&all[known..], true));
    }
    let forked = Head {
        version: 560,
        ..all[0].1.head()
    };
    assert_eq!(
        corruption(journal.page(&task, Some(&forked)).await),
        HistoryError::Forked { version: 560 }
    );
}
