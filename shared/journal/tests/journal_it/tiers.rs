//! Reading from a broker while events move from the live tier to the archive, and the number of requests that this
//! takes.

use std::sync::Arc;

use contracts::{event::EventName, position::Positions};
use futures::{StreamExt as _, future::join_all};
use journal::{history::ReadConsistency, tail::Scope};

use crate::{
    archiver::{STREAM, archiver_of, run, written},
    archiving::{paged, write_on},
    samples::{execution, history, sealed},
    world::{WINDOW, World, soon},
};

/// Returns the subjects of all API requests that the broker receives during `doing`.
async fn asked(world: &World, doing: impl Future<Output = ()>) -> Vec<String> {
    let client = world.raw_client().await.unwrap();
    let mut requests = client.subscribe("$JS.API.>").await.unwrap();
    let [begin, end] = ["THE_BEGINNING", "THE_END"].map(|it| format!("$JS.API.STREAM.INFO.{it}"));
    // The response to this request proves that the broker has registered the subscription.
    let _ = client.request(begin.clone(), "".into()).await.unwrap();
    doing.await;
    let _ = client.request(end.clone(), "".into()).await.unwrap();
    let mut asked = Vec::new();
    loop {
        let subject = soon(requests.next()).await.unwrap().subject.to_string();
        if subject == end {
            assert_eq!(asked.first(), Some(&begin));
            return asked.split_off(1);
        }
        asked.push(subject);
    }
}

/// If all events of an aggregate are live, reading it takes no more requests than without an archive.
#[tokio::test]
async fn live_events_are_read_without_querying_the_archive() {
    let world = World::one_server(1).await;
    let all = written(&world, 3).await;
    let archiver = archiver_of(&world).await;
    run(&archiver).await;
    let journal = world.journal().await;
    let aggregate = execution();
    let events = history(&aggregate, 3);
    let requests = asked(&world, async {
        for envelope in &events {
            journal.append(envelope).await.unwrap();
        }
        journal
            .load(&aggregate, ReadConsistency::Nearest)
            .await
            .unwrap();
        journal
            .load(&aggregate, ReadConsistency::Confirmed)
            .await
            .unwrap();
        journal.page(&aggregate, None).await.unwrap();
        let (position, head) = journal.head(&aggregate).await.unwrap().unwrap();
        journal.page(&aggregate, Some(&head)).await.unwrap();
        journal
            .read(STREAM, position.sequence - 3, 10)
            .await
            .unwrap();
        journal.read(STREAM, position.sequence, 10).await.unwrap();
        let scope = Scope::Aggregate(aggregate.clone());
        let mut tail = journal.tail(&position.into(), scope).await.unwrap();
        let (envelope, _) = sealed(&aggregate, Some(&head), EventName::Paused, "");
        journal.append(&envelope).await.unwrap();
        soon(tail.next()).await;
    });
    let mut requests = requests.await;
    // The consumer has a random name.
    let made = requests.pop().unwrap();
    assert!(
        made.starts_with("$JS.API.CONSUMER.CREATE.CONTROL_PLANE_00.test-"),
        "{made}"
    );
    let direct = "$JS.API.DIRECT.GET.CONTROL_PLANE_00";
    let leader = "$JS.API.STREAM.MSG.GET.CONTROL_PLANE_00";
    assert_eq!(
        requests,
        [
            direct, // nearest read
            direct,
            leader, // confirmed read
            direct,
            leader, // first page
            leader, // head
            direct,
            leader, // page after the head
            direct, // read by sequence
            direct,
            leader, // read at the end
            "$JS.API.STREAM.INFO.CONTROL_PLANE_00",
        ]
    );
    // Reading an archived aggregate takes only two more requests: one for the list of parts, and one for the
    // part.
    let old = all[0].0.clone();
    let requests = asked(&world, async {
        journal.load(&old, ReadConsistency::Nearest).await.unwrap();
    });
    let info = "$JS.API.STREAM.INFO.CONTROL_PLANE_ARCHIVE";
    let part = "$JS.API.DIRECT.GET.CONTROL_PLANE_ARCHIVE";
    assert_eq!(requests.await, [direct, info, part]);
}

/// A reader pauses while the events that it has not read yet are purged.
#[tokio::test]
async fn a_tail_that_falls_behind_a_purge_misses_nothing() {
    let world = World::one_server(1).await;
    let journal = world.journal().await;
    let aggregate = execution();
    let beginning = Positions::start();
    let everything = journal.tail(&beginning, Scope::Everything).await;
    let of_one = journal.tail(&beginning, Scope::Aggregate(aggregate.clone()));
    let mut tails = [everything.unwrap(), of_one.await.unwrap()];
    // More data than the tail and its connection can buffer for a reader that pauses.
    let text = "x".repeat(200_000);
    let (mut head, mut written) = (None, Vec::new());
    for _ in 0..400 {
        let (envelope, recorded) = sealed(&aggregate, head.as_ref(), EventName::Paused, &text);
        written.push(journal.append(&envelope).await.unwrap());
        head = Some(recorded.head());
    }
    write_on(&*journal, STREAM, 17).await;
    let archiver = archiver_of(&world).await;
    assert!(run(&archiver).await >= written[399].sequence);
    for tail in &mut tails {
        for position in &written {
            assert_eq!(soon(tail.next()).await.position, *position);
        }
    }
}

/// Readers run while windows are sealed and purged.
#[tokio::test]
async fn reading_during_a_purge_returns_complete_histories() {
    let world = World::one_server(1).await;
    let all = Arc::new(written(&world, 24).await);
    let readers = (0..3).map(|reader| {
        let all = Arc::clone(&all);
        let world = &world;
        async move {
            let journal = world.journal().await;
            for round in 0..4 {
                for (aggregate, positions) in all.iter().skip((reader + round) % 3) {
                    let loaded = journal
                        .load(aggregate, ReadConsistency::Confirmed)
                        .await
                        .unwrap();
                    let loaded: Vec<_> = loaded.into_iter().map(|(position, _)| position).collect();
                    assert_eq!(loaded, *positions);
                    assert_eq!(paged(&*journal, aggregate).await, *positions);
                }
            }
        }
    });
    let archiving = async {
        let archiver = archiver_of(&world).await;
        run(&archiver).await
    };
    let (purged, _) = tokio::join!(archiving, join_all(readers));
    assert_eq!(purged, 24 * WINDOW.get());
    let beginning = Positions::start();
    let journal = world.journal().await;
    let mut tail = journal.tail(&beginning, Scope::Everything).await.unwrap();
    for sequence in 1..=purged {
        assert_eq!(soon(tail.next()).await.position.sequence, sequence);
    }
}
