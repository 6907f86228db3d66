//! Group commit: concurrent appends are committed together on a broker that fsyncs every commit.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use contracts::{
    envelope::Envelope,
    event::EventName,
    position::{Position, StreamId},
};
use futures::{StreamExt as _, future::join_all};
use journal::{
    Aggregates as _, Journal,
    append::AppendError,
    broker::Durability,
    jetstream::{CommitOutcome, ConnectOptions, JetStreamJournal},
};
use serde_json::{Value, json};
use testkit::nats::NatsServer;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::{
    backends::{World, connect, count, soon},
    samples::{execution, history, sealed},
    stored::{load, load_positions},
};

/// Enough writers for a group, but few enough that a join polls all of them before the group is formed.
const WRITERS: usize = 20;

/// Returns the sizes of all batches in a single-stream log, in order. Also checks that each batch is complete, is
/// in order, and has a unique ID.
pub async fn batches(world: &World) -> Vec<usize> {
    let client = world.raw_client().await.unwrap();
    let stream = async_nats::jetstream::new(client)
        .get_stream("CONTROL_PLANE_00")
        .await
        .unwrap();
    let mut batches = BTreeMap::<String, Vec<(u64, u64)>>::new();
    for sequence in 1..=stream.cached_info().state.last_sequence {
        let message = stream.get_raw_message(sequence).await.unwrap();
        let header = |name| message.headers.get(name).map(ToString::to_string);
        if let Some(batch) = header("Nats-Batch-Id") {
            let number = header("Nats-Batch-Sequence").unwrap().parse().unwrap();
            batches.entry(batch).or_default().push((sequence, number));
        }
    }
    let mut sizes = Vec::new();
    for (name, members) in batches {
        let first = members[0].0;
        let whole = (first..).zip(1..).take(members.len()).collect::<Vec<_>>();
        assert_eq!(members, whole, "{name}");
        sizes.push((first, members.len()));
    }
    sizes.sort_unstable();
    sizes.into_iter().map(|(_, size)| size).collect()
}

/// Returns the first events of `count` new executions.
fn firsts(count: usize) -> Vec<Envelope> {
    (0..count).flat_map(|_| history(&execution(), 1)).collect()
}

/// Appends all events concurrently and returns each result.
async fn append_at_once(journal: &dyn Journal, events: &[Envelope]) -> Vec<AppendResult> {
    let appends = events.iter().map(|event| journal.append(event));
    soon(join_all(appends)).await
}

async fn append_successfully(journal: &dyn Journal, events: &[Envelope]) {
    let results = append_at_once(journal, events).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

/// Checks that an event is stored at the given position, and that its aggregate has no other event.
async fn stored(journal: &dyn Journal, event: &Envelope, position: Position) {
    let aggregate = &event.subject.aggregate;
    assert_eq!(load_positions(journal, aggregate).await, [position]);
}

async fn all_stored(journal: &dyn Journal, events: &[Envelope], results: Vec<AppendResult>) {
    for (event, result) in events.iter().zip(results) {
        stored(journal, event, result.unwrap()).await;
    }
}

/// Yields often enough for all spawned tasks to reach the point where they wait.
async fn settle() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}

/// Starts an append for each event. While the broker is busy with an earlier event, these form a group.
async fn start_appends(
    journal: &Arc<dyn Journal>,
    events: &[Envelope],
) -> Vec<JoinHandle<AppendResult>> {
    let spawn = |event: &Envelope| {
        let (journal, event) = (Arc::clone(journal), event.clone());
        tokio::spawn(async move { journal.append(&event).await })
    };
    let appends = events.iter().map(spawn).collect();
    settle().await;
    appends
}

type AppendResult = Result<Position, AppendError>;

#[tokio::test]
async fn concurrent_appends_form_one_group_and_each_gets_its_own_position() {
    let world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    let events = firsts(WRITERS);
    let results = append_at_once(&*journal, &events).await;
    all_stored(&*journal, &events, results).await;
    assert_eq!(batches(&world).await, [WRITERS]);
}

/// Any server in a cluster may lead the stream, so each batch specifies the API level that it requires.
#[tokio::test]
async fn concurrent_appends_form_one_group_in_a_cluster() {
    let world = World::three_servers_that_fsync(1).await;
    // While a new cluster settles, a batch may fail, and its events are then stored one by one.
    for _ in 0..10 {
        let journal = world.journal().await;
        append_successfully(&*journal, &firsts(WRITERS)).await;
        if !batches(&world).await.is_empty() {
            break;
        }
    }
    assert_eq!(batches(&world).await, [WRITERS]);
}

#[tokio::test]
async fn a_group_is_limited_in_events_and_bytes_and_overflows_into_the_next() {
    let world = World::one_server_that_fsyncs(1).await;
    let server = world.server();
    let journal = world.journal().await;
    // Ten of these events total slightly less than 1 MiB.
    let text = "x".repeat(100_000);
    let large = |_| sealed(&execution(), None, EventName::Paused, &text).0;
    let large: Vec<_> = (0..WRITERS).map(large).collect();
    // More events than the queue can hold.
    let many = firsts(1_200);
    for (events, sizes) in [(large, &[10, 10][..]), (many, &[512, 512, 176])] {
        let before = batches(&world).await.len();
        server.pause();
        let held_up = start_appends(&journal, &firsts(1)).await;
        let appends = start_appends(&journal, &events).await;
        server.resume();
        let results = soon(join_all(held_up.into_iter().chain(appends))).await;
        assert!(results.into_iter().all(|it| it.unwrap().is_ok()));
        assert_eq!(batches(&world).await[before..], *sizes);
    }
}

#[tokio::test]
async fn processes_never_reuse_a_batch_id() {
    let world = World::one_server_that_fsyncs(1).await;
    let journals = [world.journal().await, world.journal().await];
    for _ in 0..3 {
        let (one, other) = (firsts(WRITERS), firsts(WRITERS));
        tokio::join!(
            append_successfully(&*journals[0], &one),
            append_successfully(&*journals[1], &other)
        );
    }
    assert_eq!(batches(&world).await, [WRITERS; 6]);
}

#[tokio::test]
async fn only_the_conflicting_event_of_a_rejected_group_fails() {
    let world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    let mut events = firsts(WRITERS);
    let aggregate = &events[7].subject.aggregate;
    let (foreign, _) = sealed(aggregate, None, EventName::Paused, "another's");
    let before = world.journal().await.append(&foreign).await.unwrap();
    // The broker rejects the whole group because this event is already stored. Its own append still succeeds.
    let own = journal.append(&events[3]).await.unwrap();

    let mut results = append_at_once(&*journal, &events).await;
    let conflicting = results.remove(7);
    assert!(matches!(conflicting, Err(AppendError::Conflict { .. })));
    stored(&*journal, &events.remove(7), before).await;
    assert_eq!(*results[3].as_ref().unwrap(), own);
    all_stored(&*journal, &events, results).await;
    assert!(batches(&world).await.is_empty());

    // The rejection does not affect the next group.
    append_successfully(&*journal, &firsts(WRITERS)).await;
    assert_eq!(batches(&world).await, [WRITERS]);
}

/// Some broker versions compare an event's concurrency check with that of an earlier event in the same batch, if
/// both happen to be at the same offset in their headers.
#[tokio::test]
async fn no_version_is_written_twice_in_a_group() {
    const ROUNDS: usize = 100;
    const AT_ONCE: usize = 10;
    const CONFLICTING: usize = 6;
    let world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    for round in 0..ROUNDS {
        let mut events = firsts(AT_ONCE);
        let aggregate = &events[CONFLICTING].subject.aggregate;
        let (foreign, _) = sealed(aggregate, None, EventName::Paused, "another's");
        let before = journal.append(&foreign).await.unwrap();
        let mut results = append_at_once(&*journal, &events).await;
        let conflicting = results.remove(CONFLICTING);
        assert!(
            matches!(conflicting, Err(AppendError::Conflict { .. })),
            "round {round}: {conflicting:?}"
        );
        stored(&*journal, &events.remove(CONFLICTING), before).await;
        assert!(results.iter().all(Result::is_ok), "round {round}");
    }
}

/// The same test for decisions whose events are pipelined.
#[tokio::test]
async fn no_version_is_written_twice_in_a_pipeline() {
    const ROUNDS: usize = 50;
    const AT_ONCE: usize = 10;
    let world = World::one_server(1).await;
    let journal = world.journal().await;
    for round in 0..ROUNDS {
        let decisions: Vec<_> = (0..AT_ONCE).map(|_| history(&execution(), 3)).collect();
        for events in &decisions {
            // Another writer's event, with the same version and concurrency check as the last one.
            let mut third = events[2].clone();
            third.payload = Bytes::from_static(b"another's");
            for event in [&events[0], &third] {
                journal.append(event).await.unwrap();
            }
        }
        let appends = decisions.iter();
        let appends = appends.map(|events| journal.append_all(&events[1..], None));
        for result in soon(join_all(appends)).await {
            assert_eq!(result.unwrap_err().stored, 1, "round {round}");
        }
        let end = journal.last_sequence(StreamId::Log(0)).await.unwrap();
        assert_eq!(end, (AT_ONCE * 3 * (round + 1)) as u64);
    }
}

/// The events of a decision are stored in one commit. If another writer was faster, only the events before
/// the conflict are stored.
#[tokio::test]
async fn the_events_of_one_decision_are_committed_in_one_group() {
    let world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    assert!(journal.supports_batches());
    let append_all = async |decisions: &[Vec<Envelope>]| {
        let appends = decisions.iter();
        let appends = appends.map(|events| journal.append_all(events, None));
        soon(join_all(appends)).await
    };
    let decisions: Vec<_> = (0..WRITERS).map(|_| history(&execution(), 2)).collect();
    for (events, result) in decisions.iter().zip(append_all(&decisions).await) {
        let aggregate = &events[0].subject.aggregate;
        let found = load(&*journal, aggregate).await;
        assert_eq!((found.len(), result.unwrap()), (2, 2));
    }
    assert_eq!(batches(&world).await, [2 * WRITERS]);

    let mut decisions: Vec<_> = (0..WRITERS).map(|_| history(&execution(), 3)).collect();
    // Another writer stores the second version of one aggregate.
    let torn = execution();
    let (first, recorded) = sealed(&torn, None, EventName::Paused, "first");
    let second = |text| sealed(&torn, Some(&recorded.head()), EventName::Paused, text).0;
    for event in [&first, &second("other")] {
        journal.append(event).await.unwrap();
    }
    decisions[7] = vec![first.clone(), second("second")];
    let mut results = append_all(&decisions).await;
    let failed = results.remove(7).unwrap_err();
    assert_eq!(failed.stored, 1);
    assert!(matches!(failed.source, AppendError::Conflict { .. }));
    assert!(results.iter().all(|it| *it.as_ref().unwrap() == 3));
}

/// The broker sends a single response for all events of the decision.
#[tokio::test]
async fn without_group_commit_the_events_of_one_decision_are_pipelined() {
    let world = World::one_server(1).await;
    let journal = world.journal().await;
    assert!(journal.supports_batches());
    let client = world.raw_client().await.unwrap();
    let mut results = client.subscribe("*.*.*.*.fail.*.2.$FI").await.unwrap();
    // The response to this request proves that the broker has registered the subscription.
    client.request("$JS.API.INFO", "".into()).await.unwrap();
    let events = history(&execution(), 3);
    assert_eq!(journal.append_all(&events, None).await.unwrap(), 3);
    let result = soon(results.next()).await.unwrap();
    let result: Value = serde_json::from_slice(&result.payload).unwrap();
    assert_eq!((&result["seq"], &result["count"]), (&json!(3), &json!(3)));
}

/// The broker allows 50 open batches per stream.
#[tokio::test]
async fn events_are_appended_individually_if_the_broker_has_too_many_open_batches() {
    let world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    let client = world.raw_client().await.unwrap();
    for (number, event) in firsts(50).iter().enumerate() {
        let mut headers = async_nats::HeaderMap::new();
        headers.insert("Nats-Batch-Id", format!("never-ended-{number}"));
        headers.insert("Nats-Batch-Sequence", "1");
        let subject = event.subject.to_string();
        let opened = client.request_with_headers(subject, headers, "".into());
        assert!(opened.await.unwrap().payload.is_empty());
    }
    let events = firsts(WRITERS);
    let results = append_at_once(&*journal, &events).await;
    all_stored(&*journal, &events, results).await;
    assert!(batches(&world).await.is_empty());
}

#[tokio::test]
async fn an_append_that_is_not_polled_does_not_block_the_others() {
    let world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    // Unlike a first event, a second one must wait for the list of erased histories.
    let histories = [history(&execution(), 2), history(&execution(), 2)];
    append_successfully(&*journal, &histories.each_ref().map(|it| it[0].clone())).await;
    let events = histories.map(|it| it[1].clone());
    let mut idle = journal.append(&events[0]);
    assert!(futures::poll!(&mut idle).is_pending());
    settle().await;
    soon(journal.append(&events[1])).await.unwrap();
    soon(idle).await.unwrap();
}

#[tokio::test]
async fn two_events_of_one_aggregate_never_share_a_group() {
    let world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    // Two writers of the same version, two consecutive events, and one event sent twice.
    let (torn, long, twice) = (execution(), execution(), execution());
    let (one, _) = sealed(&torn, None, EventName::Paused, "one");
    let (other, _) = sealed(&torn, None, EventName::Paused, "other");
    let twice = history(&twice, 1);
    let mut events = vec![one, other];
    events.extend(history(&long, 2));
    events.extend([twice[0].clone(), twice[0].clone()]);
    events.extend(firsts(WRITERS - 6));

    let results = append_at_once(&*journal, &events).await;
    assert!(results[0].is_ok());
    assert!(matches!(results[1], Err(AppendError::Conflict { .. })));
    assert!(results[2..].iter().all(Result::is_ok));
    assert_eq!(
        results[4].as_ref().unwrap(),
        results[5].as_ref().unwrap(),
        "a duplicate event must be stored only once"
    );
    let found = load(&*journal, &long).await;
    assert_eq!(found.len(), 2);
    // The batch contains the first event of each pair, and all the unpaired events.
    assert_eq!(batches(&world).await, [WRITERS - 3]);
}

#[tokio::test]
async fn an_acknowledged_group_survives_kill_9() {
    let mut world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    let mut written = Vec::new();
    for _ in 0..3 {
        let events = firsts(WRITERS);
        let results = append_at_once(&*journal, &events).await;
        let server = world.server_mut();
        let epoch = journal.epoch();
        server.kill9().await;
        server.restart().await;
        // Events appended while disconnected would be sent individually.
        soon(journal.reconnected(epoch)).await;
        written.extend(events.into_iter().zip(results));
    }
    for (event, result) in written {
        stored(&*journal, &event, result.unwrap()).await;
    }
    assert_eq!(batches(&world).await, [WRITERS; 3]);
}

/// Pauses the broker for longer than an attempt's timeout. The broker then processes everything that it was sent.
pub async fn while_unresponsive<T>(server: &NatsServer, appending: impl Future<Output = T>) -> T {
    server.pause();
    let resumed = async {
        sleep(Duration::from_millis(2_500)).await;
        server.resume();
    };
    soon(async { tokio::join!(appending, resumed).0 }).await
}

/// The group times out before its response arrives. Each append then finds its event already stored.
#[tokio::test]
async fn a_group_whose_response_was_lost_is_recognized_as_stored() {
    let world = World::one_server_that_fsyncs(1).await;
    let server = world.server();
    let journal = world.journal().await;
    let events = firsts(WRITERS);
    let results = while_unresponsive(server, append_at_once(&*journal, &events)).await;
    all_stored(&*journal, &events, results).await;
    assert_eq!(batches(&world).await, [WRITERS]);
}

/// The deadline for sending the second event has passed, but the event is already stored. A caller that mistook it
/// for another writer's event would start it again.
#[tokio::test]
async fn pipelined_events_are_recognized_as_stored_after_the_deadline() {
    let world = World::one_server(1).await;
    let server = world.server();
    let journal = world.journal().await;
    let events = history(&execution(), 2);
    let until = Instant::now() + Duration::from_secs(1);
    let appending = journal.append_all(&events, Some(until));
    let stored = while_unresponsive(server, appending).await;
    assert_eq!(stored.unwrap(), 2);
}

/// The broker is killed with a group in flight, so the outcome is unknown. Then it restarts.
#[tokio::test]
async fn a_group_lost_in_a_broker_crash_is_stored_after_the_restart() {
    let mut world = World::one_server_that_fsyncs(1).await;
    let journal = world.journal().await;
    let events = firsts(WRITERS);
    let server = world.server_mut();
    server.pause();
    let appending = tokio::spawn({
        let (journal, events) = (Arc::clone(&journal), events.clone());
        async move { append_at_once(&*journal, &events).await }
    });
    settle().await;
    server.kill9().await;
    server.restart().await;
    let results = soon(appending).await.unwrap();
    all_stored(&*journal, &events, results).await;
    let last = journal.last_sequence(journal.streams()[0]).await.unwrap();
    assert_eq!(last, WRITERS as u64);
}

#[tokio::test]
async fn a_lone_append_is_sent_immediately_without_a_group() {
    const APPENDS: usize = 200;
    let world = World::one_server_that_fsyncs(1).await;
    let plain = connect(&world.server().url(), count(1)).await;
    let grouping = world.journal().await;
    let mut took = [Duration::ZERO; 2];
    let histories = [(); 2].map(|()| history(&execution(), APPENDS));
    // The journals take turns, so that a change in the machine's load affects both.
    for (first, second) in histories[0].iter().zip(&histories[1]) {
        for (total, (journal, event)) in took.iter_mut().zip([(&plain, first), (&grouping, second)])
        {
            let began = Instant::now();
            journal.append(event).await.unwrap();
            *total += began.elapsed();
        }
    }
    assert!(batches(&world).await.is_empty());
    // The limit detects a delay of 20 ms per append but tolerates a busy machine.
    assert!(
        took[1] < took[0] * 3 + Duration::from_secs(2),
        "without group commit {:?}, with group commit {:?}",
        took[0],
        took[1]
    );
}

#[tokio::test]
async fn appends_queued_during_shutdown_are_stored_and_acknowledged() {
    let world = World::one_server_that_fsyncs(1).await;
    let server = world.server();
    let (journal, reader) = (world.journal().await, world.journal().await);
    server.pause();
    let first = start_appends(&journal, &firsts(1)).await;
    let events = firsts(WRITERS);
    let appends = start_appends(&journal, &events).await;
    let closing = tokio::spawn({
        let journal = Arc::clone(&journal);
        async move { journal.close().await }
    });
    settle().await;
    server.resume();
    soon(closing).await.unwrap();
    for result in soon(join_all(first)).await {
        result.unwrap().unwrap();
    }
    for (event, result) in events.iter().zip(soon(join_all(appends)).await) {
        stored(&*reader, event, result.unwrap().unwrap()).await;
    }
    assert_eq!(batches(&world).await, [WRITERS]);
    // An append after the journal is closed returns an error.
    soon(journal.append(&firsts(1)[0])).await.unwrap_err();
}

#[tokio::test]
async fn appends_queued_during_shutdown_fail_if_the_broker_is_unresponsive() {
    let world = World::one_server_that_fsyncs(1).await;
    let server = world.server();
    let journal = world.journal().await;
    server.pause();
    let first = start_appends(&journal, &firsts(1)).await;
    let appends = start_appends(&journal, &firsts(WRITERS)).await;
    soon(journal.close()).await;
    for result in soon(join_all(first.into_iter().chain(appends))).await {
        result.unwrap().unwrap_err();
    }
    server.resume();
}

#[tokio::test]
async fn the_metrics_callback_is_called_only_for_groups() {
    let world = World::one_server_that_fsyncs(1).await;
    let options = ConnectOptions::new(world.server().url(), "counted")
        .streams(count(1))
        .durability(Durability::Disk);
    let journal = JetStreamJournal::connect(&options).await.unwrap();
    let observed = Arc::new(Mutex::new(Vec::new()));
    journal.observe_group_commits({
        let observed = Arc::clone(&observed);
        move |events, outcome| observed.lock().unwrap().push((events, outcome))
    });
    let events = firsts(WRITERS);
    journal.append(&events[0]).await.unwrap();
    for events in [&events[..], &firsts(WRITERS), &firsts(2)] {
        append_successfully(&journal, events).await;
    }
    let writers = u32::try_from(WRITERS).unwrap();
    let expected = [
        (writers, CommitOutcome::Rejected),
        (writers, CommitOutcome::Stored),
    ];
    assert_eq!(*observed.lock().unwrap(), expected);
}
