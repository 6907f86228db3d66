//! Reading from a broker while events move from the live tier to the archive, and the number of requests that this
//! takes.

use std::sync::Arc;

use contracts::{event::EventName, position::Positions};
use futures::{StreamExt as _, future::join_all};
use journal::{history::ReadConsistency, tail::Scope};

use crate::{
    archiver::{STREAM, archiver_of, run, written},
    archiving::append_filler,
    backends::{WINDOW, World, soon},
    samples::{append_each, execution, history, sealed, sized_history},
    stored::{load_pages, load_positions, next_positions, positions_of, tail_all},
};

/// Returns the subjects of all API requests that the broker receives during `action`.
async fn api_requests(world: &World, action: impl Future<Output = ()>) -> Vec<String> {
    let client = world.raw_client().await.unwrap();
    let mut requests = client.subscribe("$JS.API.>").await.unwrap();
    let [begin, end] = ["THE_BEGINNING", "THE_END"].map(|it| format!("$JS.API.STREAM.INFO.{it}"));
    // The response to this request proves that the broker has registered the subscription.
    let _ = client.request(begin.clone(), "".into()).await.unwrap();
    action.await;
    let _ = client.request(end.clone(), "".into()).await.unwrap();
    let mut subjects = Vec::new();
    loop {
        let request = soon(requests.next()).await.unwrap();
        // This request is made once a second, however much is read.
        if String::from_utf8_lossy(&request.payload).contains("_index.erasures") {
            continue;
        }
        let subject = request.subject.to_string();
        if subject == end {
            assert_eq!(subjects.first(), Some(&begin));
            return subjects.split_off(1);
        }
        subjects.push(subject);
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
    let requests = api_requests(&world, async {
        for envelope in &events {
            journal.append(envelope).await.unwrap();
        }
        for read in [ReadConsistency::Nearest, ReadConsistency::Confirmed] {
            journal.load(&aggregate, read).await.unwrap();
        }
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
            leader,
            direct, // first page
            leader, // head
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
    let requests = api_requests(&world, async {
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
    let written = append_each(&*journal, &sized_history(&aggregate, &[200_000; 400])).await;
    append_filler(&*journal, STREAM, 17).await;
    let archiver = archiver_of(&world).await;
    assert!(run(&archiver).await >= written[399].sequence);
    for tail in &mut tails {
        assert_eq!(next_positions(&mut **tail, written.len()).await, written);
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
                    assert_eq!(load_positions(&*journal, aggregate).await, *positions);
                    let (paged, _) = load_pages(&*journal, aggregate).await;
                    assert_eq!(positions_of(&paged), *positions);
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
    let journal = world.journal().await;
    let mut tail = tail_all(&*journal).await;
    for sequence in 1..=purged {
        assert_eq!(soon(tail.next()).await.position.sequence, sequence);
    }
}
