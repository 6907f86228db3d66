//! Guarantees that must hold when the broker crashes under load.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use contracts::{
    envelope::Envelope,
    event::{EventName, Service},
    position::{Position, Positions},
    subject::AggregateId,
};
use futures::future::join_all;
use journal::{
    Aggregates as _, Connection as _, Journal, Streams as _,
    append::AppendError,
    delivery::{ConsumerSpec, Message, Purpose},
    jetstream::{ConnectOptions, JetStreamJournal},
};
use tokio::{sync::mpsc, task::JoinHandle};

use crate::{
    backends::{World, now, soon},
    durable_timers::{assert_fires, timer, timers},
    grouping::{batches, while_unresponsive},
    samples::{KINDS, execution, history},
    servers::stream_info,
    stored::{load_positions, tail_all},
};

/// The total number of events across all writers.
const EVENTS: usize = 960;

/// Concurrent writers, each with its own aggregate.
struct Load {
    acknowledged: mpsc::UnboundedReceiver<()>,
    writers: Vec<JoinHandle<(AggregateId, Vec<Position>)>>,
}

impl Load {
    fn start(journal: &Arc<dyn Journal>, writers: usize) -> Self {
        let (notify, acknowledged) = mpsc::unbounded_channel();
        let writers = (0..writers).map(|_| {
            let (journal, notify) = (Arc::clone(journal), notify.clone());
            tokio::spawn(async move {
                let aggregate = execution();
                let mut positions = Vec::new();
                for envelope in history(&aggregate, EVENTS / writers) {
                    positions.push(append(&*journal, &envelope).await);
                    let _ = notify.send(());
                }
                (aggregate, positions)
            })
        });
        Self {
            writers: writers.collect(),
            acknowledged,
        }
    }

    async fn acknowledged(&mut self, appends: usize) {
        for _ in 0..appends {
            soon(self.acknowledged.recv()).await.unwrap();
        }
    }

    async fn finish(self) -> BTreeMap<AggregateId, Vec<Position>> {
        let written = soon(join_all(self.writers)).await;
        written.into_iter().map(Result::unwrap).collect()
    }
}

/// Appends as a service does, retrying while the outcome is unknown. A leader election with a split vote outlasts
/// the deadline of a single append.
async fn append(journal: &dyn Journal, envelope: &Envelope) -> Position {
    loop {
        match journal.append(envelope).await {
            Ok(position) => return position,
            Err(AppendError::Unavailable { .. }) => {}
            Err(error) => panic!("{error:?}"),
        }
    }
}

/// Checks that every acknowledged event is stored exactly once, and that all readers received it.
async fn check(
    journal: &dyn Journal,
    written: &BTreeMap<AggregateId, Vec<Position>>,
    followed: BTreeSet<Position>,
    delivered: BTreeSet<Position>,
) {
    for (aggregate, positions) in written {
        assert_eq!(load_positions(journal, aggregate).await, *positions);
    }
    let all: BTreeSet<_> = written.values().flatten().copied().collect();
    assert_eq!(all.len(), EVENTS);
    assert_eq!(followed, all);
    assert_eq!(delivered, all);
    let mut stored = 0;
    for stream in journal.streams() {
        stored += journal.last_sequence(stream).await.unwrap();
    }
    assert_eq!(stored, all.len() as u64);
}

/// Follows the log until `count` events have arrived. Fails if an event is repeated or out of order.
async fn follow(journal: Arc<dyn Journal>, count: usize) -> BTreeSet<Position> {
    let mut tail = tail_all(&*journal).await;
    let mut reached = Positions::start();
    let mut seen = BTreeSet::new();
    while seen.len() < count {
        let position = tail.next().await.position;
        assert!(
            position.sequence > reached.get(position.stream),
            "twice: {position:?}"
        );
        reached.advance(position);
        seen.insert(position);
    }
    seen
}

/// Consumes until each of `count` events has been delivered at least once.
async fn consume(journal: Arc<dyn Journal>, count: usize) -> BTreeSet<Position> {
    let spec = ConsumerSpec::events(Service::Executor, Purpose::Drive, KINDS)
        .ack_wait(Duration::from_secs(2));
    let mut deliveries = journal.consume(spec).await.unwrap();
    let mut seen = BTreeSet::new();
    while seen.len() < count {
        let delivery = deliveries.next().await;
        if let Message::Event { position, .. } = &*delivery.message {
            seen.insert(*position);
        }
        // If the acknowledgement fails because the server was just killed, the message is redelivered.
        let _ = delivery.handle.ack().await;
    }
    // Returning undelivered messages can time out for the same reason.
    let _ = deliveries.stop().await;
    seen
}

#[tokio::test]
async fn killing_the_server_during_appends_loses_and_duplicates_nothing() {
    killed_under_load(World::one_server(4).await, 8).await;
}

#[tokio::test]
async fn killing_the_server_during_group_commits_loses_and_duplicates_nothing() {
    let world = killed_under_load(World::one_server_that_fsyncs(1).await, 48).await;
    let sizes = batches(&world).await;
    assert!(sizes.iter().sum::<usize>() >= EVENTS / 4, "{sizes:?}");
}

async fn killed_under_load(mut world: World, writers: usize) -> World {
    let journal = world.journal().await;
    let epoch = journal.epoch();
    let following = tokio::spawn(follow(world.journal().await, EVENTS));
    let consuming = tokio::spawn(consume(world.journal().await, EVENTS));
    let mut load = Load::start(&journal, writers);
    let server = world.server_mut();
    for _ in 0..3 {
        load.acknowledged(EVENTS / 5).await;
        server.kill9().await;
        server.restart().await;
    }
    let written = load.finish().await;
    let followed = soon(following).await.unwrap();
    let delivered = soon(consuming).await.unwrap();
    assert!(journal.epoch() >= epoch + 3);
    check(&*journal, &written, followed, delivered).await;
    world
}

#[tokio::test]
async fn killing_the_leader_during_appends_loses_and_duplicates_nothing() {
    leader_killed_under_load(World::three_servers(1).await, 8).await;
}

#[tokio::test]
async fn killing_the_leader_during_group_commits_loses_and_duplicates_nothing() {
    let world = leader_killed_under_load(World::three_servers_that_fsync(1).await, 48).await;
    let sizes = batches(&world).await;
    assert!(sizes.iter().sum::<usize>() >= EVENTS / 4, "{sizes:?}");
}

async fn leader_killed_under_load(mut world: World, writers: usize) -> World {
    let journal = world.journal().await;
    let following = tokio::spawn(follow(world.journal().await, EVENTS));
    let consuming = tokio::spawn(consume(world.journal().await, EVENTS));
    let mut load = Load::start(&journal, writers);
    let client = world.raw_client().await.unwrap();
    let info = stream_info(&client, "CONTROL_PLANE_00").await;
    let leader = info["cluster"]["leader"].as_str().unwrap().to_owned();
    load.acknowledged(EVENTS / 4).await;
    let World::Three { cluster, .. } = &mut world else {
        panic!("this test requires three servers");
    };
    cluster.server(&leader).kill9().await;
    let written = load.finish().await;
    cluster.server(&leader).restart().await;
    let followed = soon(following).await.unwrap();
    let delivered = soon(consuming).await.unwrap();
    check(&*journal, &written, followed, delivered).await;
    world
}

/// The response to the first attempt is late, and the second attempt finds the event that the first one stored.
#[tokio::test]
async fn an_append_whose_response_was_lost_recognizes_its_own_event() {
    let world = World::one_server(1).await;
    let journal = world.journal().await;
    let aggregate = execution();
    let envelope = history(&aggregate, 1).remove(0);
    let position = while_unresponsive(world.server(), journal.append(&envelope))
        .await
        .unwrap();
    assert_eq!(load_positions(&*journal, &aggregate).await, [position]);
    assert_eq!(journal.last_sequence(position.stream).await.unwrap(), 1);
}

/// The client buffers messages while it is disconnected, and would otherwise send them long after the append has
/// timed out.
#[tokio::test]
async fn an_append_that_timed_out_while_disconnected_is_not_stored_later() {
    let mut world = World::one_server(1).await;
    let server = world.server_mut();
    let options = ConnectOptions {
        append_deadline: Duration::from_secs(1),
        ..ConnectOptions::new(server.url(), "hasty")
    };
    let journal = JetStreamJournal::connect(&options).await.unwrap();
    let epoch = journal.epoch();
    server.kill9().await;
    // Until the client notices the disconnect, it may still buffer outgoing messages.
    soon(async {
        while journal.is_connected() {
            tokio::task::yield_now().await;
        }
    })
    .await;
    let event = &history(&execution(), 1)[0];
    let given_up = journal.append(event).await;
    assert!(
        matches!(given_up, Err(AppendError::Unavailable { .. })),
        "{given_up:?}"
    );
    server.restart().await;
    soon(journal.reconnected(epoch)).await;
    assert_eq!(
        journal.last_sequence(journal.streams()[0]).await.unwrap(),
        0
    );
}

/// Simulates a power failure in which the broker loses its last few seconds of writes.
#[tokio::test]
async fn no_event_is_stored_after_a_predecessor_that_the_broker_lost() {
    let mut world = World::one_server(1).await;
    let journal = world.journal().await;
    let events = history(&execution(), 3);
    journal.append(&events[0]).await.unwrap();
    let server = world.server_mut();
    server.pause();
    // The second event represents one that was acknowledged and then lost.
    let appending = tokio::spawn({
        let (journal, third) = (Arc::clone(&journal), events[2].clone());
        async move { journal.append(&third).await }
    });
    tokio::task::yield_now().await;
    server.kill9().await;
    server.restart().await;
    let refused = soon(appending).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::Conflict { .. })),
        "{refused:?}"
    );
    assert_eq!(
        journal.last_sequence(journal.streams()[0]).await.unwrap(),
        1
    );
    journal.append(&events[1]).await.unwrap();
    journal.append(&events[2]).await.unwrap();
}

#[tokio::test]
async fn timers_survive_a_server_crash() {
    let mut world = World::one_server(1).await;
    let journal = world.journal().await;
    let aggregate = execution();
    let meanwhile = timer(&aggregate, "due while down", 1, now(), 500);
    let later = timer(&aggregate, "due later", 1, now(), 3_000);
    for armed in [&meanwhile, &later] {
        journal.arm(armed).await.unwrap();
    }
    let mut deliveries = timers(&*journal, Service::Executor).await;
    let server = world.server_mut();
    server.kill9().await;
    let down = now().plus_ms(1_000).since_ms(now());
    tokio::time::sleep(Duration::from_millis(down)).await;
    server.restart().await;
    for expected in [meanwhile, later] {
        assert_fires(&mut deliveries, &expected).await;
    }
}

/// A takeover within two seconds depends on this.
#[tokio::test]
async fn consumption_resumes_soon_after_a_restart() {
    let mut world = World::one_server(1).await;
    let journal = world.journal().await;
    let spec = ConsumerSpec::events(
        Service::Planner,
        Purpose::Drive,
        [EventName::CancelRequested],
    );
    let mut deliveries = journal.consume(spec).await.unwrap();
    let server = world.server_mut();
    for _ in 0..3 {
        server.kill9().await;
        server.restart().await;
        let aggregate = execution();
        journal.append(&history(&aggregate, 1)[0]).await.unwrap();
        let next = async {
            loop {
                let delivery = deliveries.next().await;
                let Message::Event { recorded, .. } = &*delivery.message else {
                    panic!("not an event: {delivery:?}");
                };
                delivery.handle.ack().await.unwrap();
                // An earlier event is redelivered if its acknowledgement was lost in the crash.
                if recorded.subject.aggregate == aggregate {
                    return;
                }
            }
        };
        let next = tokio::time::timeout(Duration::from_secs(4), next).await;
        next.unwrap();
    }
}
