//! Reading from both tiers, with the boundary between them at different positions.

use std::collections::BTreeMap;

use contracts::{
    event::EventName,
    position::{Position, Positions, StreamId},
    record::Head,
    subject::AggregateId,
};
use journal::{
    Journal,
    history::{HistoryError, ReadConsistency},
    stored::Raw,
    tail::Scope,
};

use crate::{
    backends::{World, soon},
    samples::{append_each, execution, history, sealed, sized_history},
    stored::{corruption, load, load_pages, load_positions, next_positions, positions_of},
};

/// Returns an execution whose events are stored in the given stream.
pub fn execution_in(journal: &dyn Journal, stream: StreamId) -> AggregateId {
    loop {
        let aggregate = execution();
        if journal.stream_count().stream_of(&aggregate) == stream {
            return aggregate;
        }
    }
}

/// Writes events of another execution, so that all earlier events can be archived.
pub async fn append_filler(journal: &dyn Journal, stream: StreamId, events: usize) {
    let filler = execution_in(journal, stream);
    append_each(journal, &history(&filler, events)).await;
}

/// Writes an execution with `events` events, of which the first `archived` are archived and purged.
async fn split(world: &World, events: usize, archived: usize) -> (AggregateId, Vec<Position>) {
    let journal = world.journal().await;
    let aggregate = execution();
    let stream = journal.stream_count().stream_of(&aggregate);
    let envelopes = history(&aggregate, events);
    let mut positions = append_each(&*journal, &envelopes[..archived]).await;
    let window = usize::try_from(World::window()).unwrap();
    append_filler(&*journal, stream, window).await;
    let purged = world.archive(stream).await;
    assert!(purged >= positions.last().unwrap().sequence);
    let rest = append_each(&*journal, &envelopes[archived..]).await;
    positions.extend(rest);
    (aggregate, positions)
}

async fn is_live(world: &World, position: Position) -> bool {
    position.sequence > world.purged(position.stream).await
}

pub async fn an_aggregate_loads_completely_wherever_the_tier_boundary_is(world: &World) {
    let journal = world.journal().await;
    for archived in [1, 3, 5] {
        let (aggregate, positions) = split(world, 5, archived).await;
        assert!(!is_live(world, positions[archived - 1]).await);
        assert!(archived == 5 || is_live(world, positions[archived]).await);
        assert_eq!(load_positions(&*journal, &aggregate).await, positions);
        // A replica may lag, but its events are always in order.
        let near = journal.load(&aggregate, ReadConsistency::Nearest).await;
        let near = positions_of(&near.unwrap());
        assert!(positions.starts_with(&near));
        assert!(near == positions || matches!(world, World::Three { .. }));
        let (position, head) = journal.head(&aggregate).await.unwrap().unwrap();
        assert_eq!((position, head.version), (positions[4], 5));
        assert!(journal.exists(&aggregate).await.unwrap());
        let confirmed = load(&*journal, &aggregate).await;
        assert_eq!(confirmed[4].1.head(), head);
    }
}

pub async fn an_unknown_aggregate_is_found_in_neither_tier(world: &World) {
    let journal = world.journal().await;
    let (_, positions) = split(world, 2, 1).await;
    let unknown = execution_in(&*journal, positions[0].stream);
    for read in [ReadConsistency::Nearest, ReadConsistency::Confirmed] {
        assert!(journal.load(&unknown, read).await.unwrap().is_empty());
    }
    assert!(journal.head(&unknown).await.unwrap().is_none());
    assert!(!journal.exists(&unknown).await.unwrap());
    let page = journal.page(&unknown, None).await.unwrap();
    assert!(page.events.is_empty() && page.is_last);
    // The aggregate now exists, and none of its events is archived.
    let (first, _) = sealed(&unknown, None, EventName::Paused, "1");
    journal.append(&first).await.unwrap();
    assert!(journal.exists(&unknown).await.unwrap());
}

pub async fn paging_crosses_the_tier_boundary(world: &World) {
    let journal = world.journal().await;
    for (events, archived) in [(150, 100), (70, 70), (3, 2)] {
        let (aggregate, positions) = split(world, events, archived).await;
        let (paged, _) = load_pages(&*journal, &aggregate).await;
        assert_eq!(positions_of(&paged), positions);
        let (_, head) = journal.head(&aggregate).await.unwrap().unwrap();
        let again = journal.page(&aggregate, Some(&head)).await.unwrap();
        assert!(again.events.is_empty() && again.is_last);
        let other = Head {
            hash: contracts::canonical::Digest::of(b"another event"),
            ..head
        };
        corruption(journal.page(&aggregate, Some(&other)).await);
    }
}

pub async fn fetching_finds_any_sequences_in_both_tiers(world: &World) {
    let journal = world.journal().await;
    let stream = journal.stream_count().stream_of(&execution());
    let sizes = [1, 200_000, 200_000, 1, 2_000_000, 1];
    let mut stored = BTreeMap::new();
    for is_archived in [true, false] {
        let histories = [(); 3].map(|()| sized_history(&execution_in(&*journal, stream), &sizes));
        // Interleave the executions, so that their parts overlap.
        for version in 0..sizes.len() {
            for envelope in histories.iter().map(|it| &it[version]) {
                let position = journal.append(envelope).await.unwrap();
                let raw = Raw::from(envelope);
                stored.insert(position.sequence, (raw.subject, raw.payload));
            }
        }
        if is_archived {
            append_filler(&*journal, stream, usize::try_from(World::window()).unwrap()).await;
            assert!(world.archive(stream).await >= *stored.keys().last().unwrap());
        }
    }
    for step in [1, 2, 3, 7, 40] {
        let wanted = stored.keys().copied().skip(4).step_by(step);
        let with_missing = wanted.clone().chain([u64::from(u32::MAX)]);
        let found = journal.fetch(stream, with_missing.collect()).await.unwrap();
        assert!(
            found.keys().copied().eq(wanted),
            "{step}: {:?}",
            found.keys()
        );
        assert!(
            found
                .into_iter()
                .all(|(sequence, it)| stored[&sequence] == (it.subject, it.payload))
        );
    }
}

pub async fn reading_covers_both_tiers_without_gaps(world: &World) {
    let journal = world.journal().await;
    let (_, positions) = split(world, 6, 4).await;
    let stream = positions[0].stream;
    let purged = world.purged(stream).await;
    let end = journal.last_sequence(stream).await.unwrap();
    assert!(purged > 0 && purged < end);
    for batch in [1, 7, 1_000] {
        let (mut after, mut seen) = (0, Vec::new());
        while after < end {
            let entries = journal.read(stream, after, batch).await.unwrap();
            assert!((1..=batch).contains(&entries.len()));
            for entry in entries {
                assert!(entry.stored_at.is_some());
                after = entry.position.sequence;
                seen.push(after);
            }
        }
        assert_eq!(seen, (1..=end).collect::<Vec<_>>());
        assert!(journal.read(stream, end, batch).await.unwrap().is_empty());
    }
}

pub async fn a_tail_starts_in_the_archive_and_continues_live(world: &World) {
    let journal = world.journal().await;
    let (aggregate, positions) = split(world, 6, 4).await;
    let stream = positions[0].stream;
    let end = journal.last_sequence(stream).await.unwrap();
    let mut from = Positions::start();
    for other in journal.streams().into_iter().filter(|it| *it != stream) {
        let sequence = journal.last_sequence(other).await.unwrap();
        from.advance(Position {
            stream: other,
            sequence,
        });
    }
    let mut everything = journal.tail(&from, Scope::Everything).await.unwrap();
    let seen = next_positions(&mut *everything, usize::try_from(end).unwrap()).await;
    let sequences: Vec<_> = seen.iter().map(|position| position.sequence).collect();
    assert_eq!(sequences, (1..=end).collect::<Vec<_>>());

    let scope = Scope::Aggregate(aggregate.clone());
    for after in 0..positions.len() {
        let from = after.checked_sub(1).map(|index| positions[index].into());
        let from = from.unwrap_or_else(Positions::start);
        let mut tail = journal.tail(&from, scope.clone()).await.unwrap();
        assert_eq!(
            next_positions(&mut *tail, 6 - after).await,
            positions[after..]
        );
    }
    let mut tail = journal.tail(&positions[5].into(), scope).await.unwrap();
    let head = journal.head(&aggregate).await.unwrap().unwrap().1;
    let (envelope, _) = sealed(&aggregate, Some(&head), EventName::Paused, "");
    let position = journal.append(&envelope).await.unwrap();
    assert_eq!(next_positions(&mut *tail, 1).await, [position]);
    assert_eq!(next_positions(&mut *everything, 1).await, [position]);
}

/// The optimistic concurrency check passes again once a version has been purged (`shared/docs/internals/event-log.md`, "Appending"). This is why writers never append on a stale fold.
pub async fn an_append_on_a_purged_version_is_stored_and_detected_as_a_fork(world: &World) {
    let journal = world.journal().await;
    let (aggregate, positions) = split(world, 4, 3).await;
    let events = load(&*journal, &aggregate).await;
    let head = events[0].1.head();
    let (second, _) = sealed(&aggregate, Some(&head), EventName::Paused, "2'");
    let forged = journal.append(&second).await.unwrap();
    assert!(forged > positions[3]);
    for read in [ReadConsistency::Nearest, ReadConsistency::Confirmed] {
        let loaded = async {
            loop {
                // A replica may lag.
                match journal.load(&aggregate, read).await {
                    Ok(_) => tokio::task::yield_now().await,
                    failed => return failed,
                }
            }
        };
        let error = corruption(soon(loaded).await);
        assert_eq!(error, HistoryError::Forked { version: 2 });
    }
    // The error persists after the second event has been archived too.
    let window = usize::try_from(World::window()).unwrap();
    append_filler(&*journal, forged.stream, window).await;
    assert!(world.archive(forged.stream).await >= forged.sequence);
    let archived = journal.load(&aggregate, ReadConsistency::Confirmed).await;
    assert_eq!(corruption(archived), HistoryError::Forked { version: 2 });
    // If an aggregate has no live events, the concurrency check for its first version passes too. A writer that
    // has not loaded the aggregate must therefore call `exists`.
    let (aggregate, _) = split(world, 2, 2).await;
    let (first, _) = sealed(&aggregate, None, EventName::Paused, "1'");
    assert!(journal.exists(&aggregate).await.unwrap());
    journal.append(&first).await.unwrap();
}
