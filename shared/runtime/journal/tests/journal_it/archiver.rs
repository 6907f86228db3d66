//! Sealing, verifying and purging. Each stage is repeated, run by several archivers at once, and interrupted.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use contracts::{
    event::EventName,
    position::{Position, StreamId},
    subject::AggregateId,
};
use futures::future::join_all;
use journal::{
    Journal,
    archive::{
        ArchiveError, EARLY_PURGE_EVENTS, InvalidLiveWindow, LIVE_AGE_MIN, LiveWindow,
        PurgeOutcome, SealDue, WindowSize,
    },
    delivery::{ConsumerSpec, Message, execution_consumers},
    history::ReadConsistency,
    jetstream::{Archiver, ConnectOptions},
    stored::Entry,
};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::{
    archiving::{append_filler, execution_in},
    backends::{WINDOW, World, archiver, live, soon},
    samples::{KINDS, append_each, execution, history, sized_history},
    servers::{request, stream_info},
    stored::load_positions,
};

pub const STREAM: StreamId = StreamId::Log(0);

pub fn url(world: &World) -> String {
    match world {
        World::Memory(_) => panic!("this test requires a broker"),
        World::One { server, .. } => server.url(),
        World::Three { cluster, .. } => cluster.url(),
    }
}

pub async fn archiver_of(world: &World) -> Archiver {
    archiver(&url(world), world.journal().await.stream_count()).await
}

/// Sends a request to the broker's API directly, without going through a service.
pub async fn api(world: &World, operation: &str, body: Value) -> Value {
    let client = world.raw_client().await.unwrap();
    request(&client, &format!("$JS.API.{operation}"), body.to_string()).await
}

/// Returns the common prefix of the subjects of an aggregate's archived parts.
fn part_prefix(aggregate: &AggregateId) -> String {
    let prefix = aggregate.prefix();
    prefix.replacen("controlPlane.", "cp.archive.", 1)
}

async fn seal(archiver: &Archiver, index: u64) {
    let sealing = archiver.open(STREAM, index).await.unwrap();
    sealing.seal().await.unwrap();
}

async fn verify_and_purge(archiver: &Archiver, index: u64) -> Result<PurgeOutcome, ArchiveError> {
    let verified = archiver.verify(STREAM, index).await.unwrap();
    archiver.purge(verified).await
}

async fn archived_messages(world: &World) -> u64 {
    let client = world.raw_client().await.unwrap();
    let info = stream_info(&client, "CONTROL_PLANE_ARCHIVE").await;
    info["state"]["messages"].as_u64().unwrap()
}

/// Writes executions of five events each until they exceed the given number of windows by at least one event.
pub async fn written(world: &World, windows: u64) -> Vec<(AggregateId, Vec<Position>)> {
    let journal = world.journal().await;
    let mut all = Vec::new();
    while journal.last_sequence(STREAM).await.unwrap() <= windows * WINDOW.get() {
        let aggregate = execution_in(&*journal, STREAM);
        let positions = append_each(&*journal, &history(&aggregate, 5)).await;
        all.push((aggregate, positions));
    }
    all
}

pub async fn assert_complete(journal: &dyn Journal, all: &[(AggregateId, Vec<Position>)]) {
    for (aggregate, positions) in all {
        assert_eq!(load_positions(journal, aggregate).await, *positions);
    }
}

/// Runs all stages for all windows that are due. Returns the last purged sequence.
pub async fn run(archiver: &Archiver) -> u64 {
    let mut progress = archiver.progress(STREAM).await.unwrap();
    let due = async |index| archiver.due(STREAM, index, progress.last).await.unwrap();
    while due(progress.sealed).await == SealDue::Now {
        seal(archiver, progress.sealed).await;
        progress.sealed += 1;
    }
    for index in archiver.first_live(&progress)..progress.sealed {
        let purged = verify_and_purge(archiver, index).await.unwrap();
        assert_eq!(purged, PurgeOutcome::UpTo((index + 1) * WINDOW.get()));
    }
    archiver.progress(STREAM).await.unwrap().first - 1
}

#[tokio::test]
async fn only_consecutive_windows_are_purged_together() {
    let world = World::one_server(1).await;
    written(&world, 3).await;
    let archiver = archiver_of(&world).await;
    let mut verified = Vec::new();
    for index in 0..3 {
        seal(&archiver, index).await;
        verified.push(archiver.verify(STREAM, index).await.unwrap());
    }
    let [first, second, third] = verified.try_into().unwrap();
    let again = archiver.verify(STREAM, 2).await.unwrap();
    let purged = archiver.purge(first.extended_by(&again)).await.unwrap();
    assert_eq!(purged, PurgeOutcome::UpTo(WINDOW.get()));
    let purged = archiver.purge(second.extended_by(&third)).await.unwrap();
    assert_eq!(purged, PurgeOutcome::UpTo(3 * WINDOW.get()));
    let progress = archiver.progress(STREAM).await.unwrap();
    assert_eq!(progress.first, 3 * WINDOW.get() + 1);
    assert_eq!(archiver.complete_windows(3 * WINDOW.get()), 3);
    assert_eq!(archiver.complete_windows(3 * WINDOW.get() - 1), 2);
}

#[tokio::test]
async fn sealing_a_window_is_idempotent() {
    let world = World::one_server(1).await;
    written(&world, 2).await;
    let first = archiver_of(&world).await;
    for index in [0, 0, 1, 0] {
        seal(&first, index).await;
    }
    let messages = archived_messages(&world).await;
    let second = archiver_of(&world).await;
    for index in [0, 1] {
        seal(&second, index).await;
        assert!(second.verify(STREAM, index).await.is_ok());
    }
    assert_eq!(archived_messages(&world).await, messages);
    let progress = second.progress(STREAM).await.unwrap();
    assert_eq!(progress.sealed, 2);
    let Err(early) = second.open(STREAM, 3).await else {
        panic!("a window that is not full was opened");
    };
    assert!(matches!(early, ArchiveError::OutOfOrder { index: 3, .. }));
}

async fn archive_concurrently(world: &World) {
    let all = written(world, 4).await;
    let archivers = join_all((0..3).map(|_| archiver_of(world))).await;
    let running = archivers.iter().map(|archiver| async {
        for index in 0..4 {
            seal(archiver, index).await;
        }
    });
    join_all(running).await;
    let progress = archivers[0].progress(STREAM).await.unwrap();
    assert_eq!((progress.first, progress.sealed), (1, 4));
    for index in 0..4 {
        let verified = join_all(archivers.iter().map(|it| it.verify(STREAM, index))).await;
        let verified = verified.into_iter().map(Result::unwrap);
        let purging = verified
            .zip(&archivers)
            .map(|(it, archiver)| archiver.purge(it));
        for purged in join_all(purging).await {
            assert_eq!(
                purged.unwrap(),
                PurgeOutcome::UpTo((index + 1) * WINDOW.get())
            );
        }
    }
    assert_complete(&*world.journal().await, &all).await;
}

#[tokio::test]
async fn concurrent_archivers_seal_and_purge_consistently_on_one_server() {
    archive_concurrently(&World::one_server(1).await).await;
}

#[tokio::test]
async fn concurrent_archivers_seal_and_purge_consistently_on_three_servers() {
    archive_concurrently(&World::three_servers(1).await).await;
}

/// The next archiver resumes the work of one that was killed.
#[tokio::test]
async fn archiving_resumes_after_an_interruption_at_any_point() {
    let world = World::one_server(1).await;
    let all = written(&world, 3).await;
    let journal = world.journal().await;
    // Interrupt the first window after each part, and finally after all parts but before the seal.
    for parts in 0..6 {
        let archiver = archiver_of(&world).await;
        let mut sealing = archiver.open(STREAM, 0).await.unwrap();
        let (stored, is_cut) = (AtomicUsize::new(0), Notify::new());
        let on_part_stored = || {
            if stored.fetch_add(1, Ordering::Relaxed) + 1 == parts {
                is_cut.notify_one();
            }
        };
        if parts > 0 {
            tokio::select! {
                biased;
                () = is_cut.notified() => {}
                written = sealing.write_next(on_part_stored) => assert!(written.unwrap()),
            }
        }
        drop(sealing);
        assert_eq!(archiver.progress(STREAM).await.unwrap().sealed, 0);
        assert_complete(&*journal, &all).await;
    }
    // Now the window is sealed but not verified, and then verified but not purged.
    let archiver = archiver_of(&world).await;
    seal(&archiver, 0).await;
    drop(archiver);
    let archiver = archiver_of(&world).await;
    archiver.verify(STREAM, 0).await.unwrap();
    assert_complete(&*journal, &all).await;
    // Purge up to the middle of a window, as if the broker had been killed during the purge.
    seal(&archiver, 1).await;
    let response = api(&world, "STREAM.PURGE.CONTROL_PLANE_00", json!({ "seq": 6 })).await;
    assert_eq!(response["success"], json!(true));
    assert_complete(&*journal, &all).await;
    drop(archiver);
    let archiver = archiver_of(&world).await;
    assert_eq!(run(&archiver).await, 3 * WINDOW.get());
    assert_complete(&*journal, &all).await;
    let again = archived_messages(&world).await;
    assert_eq!(run(&archiver).await, 3 * WINDOW.get());
    assert_eq!(archived_messages(&world).await, again);
}

#[tokio::test]
async fn conflicting_archive_content_is_detected_and_nothing_is_purged() {
    let world = World::one_server(1).await;
    let all = written(&world, 2).await;
    let client = world.raw_client().await.unwrap();
    let prefix = part_prefix(&all[0].0);
    request(&client, &format!("{prefix}.1"), "something else").await;
    let archiver = archiver_of(&world).await;
    let forked = archiver.open(STREAM, 0).await.unwrap().seal().await;
    let Err(ArchiveError::Forked { subject }) = forked else {
        panic!("{forked:?}");
    };
    assert_eq!(subject, format!("{prefix}.1"));
    assert_eq!(archiver.progress(STREAM).await.unwrap().sealed, 0);
    assert!(archiver.verify(STREAM, 0).await.is_err());

    // A seal with the wrong content is detected too.
    let world = World::one_server(1).await;
    written(&world, 2).await;
    let archiver = archiver_of(&world).await;
    seal(&archiver, 0).await;
    let subject = "cp.sealed.CONTROL_PLANE_00";
    let query = json!({ "last_by_subj": format!("{subject}.0") });
    let first = api(&world, "STREAM.MSG.GET.CONTROL_PLANE_ARCHIVE", query).await;
    let content = first["message"]["data"].as_str().unwrap().to_owned();
    let client = world.raw_client().await.unwrap();
    request(&client, &format!("{subject}.1"), content).await;
    assert!(archiver.verify(STREAM, 1).await.is_err());
    let forked = archiver.open(STREAM, 1).await.unwrap().seal().await;
    assert!(matches!(forked, Err(ArchiveError::Forked { .. })));
    assert_eq!(archiver.progress(STREAM).await.unwrap().first, 1);
}

/// Encodes a part in the older, uncompressed format.
fn plain_part(events: &[Entry]) -> Vec<u8> {
    #[derive(Serialize)]
    struct Part<'a> {
        format: u32,
        events: Vec<Event<'a>>,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Event<'a> {
        sequence: u64,
        stored_at: i64,
        subject: &'a str,
        headers: &'a [(String, String)],
        payload: &'a Bytes,
    }
    let events = events.iter().map(|event| Event {
        sequence: event.position.sequence,
        stored_at: event.stored_at.unwrap().as_millis(),
        subject: &event.raw.subject,
        headers: &event.raw.headers,
        payload: &event.raw.payload,
    });
    let events = events.collect();
    rmp_serde::to_vec_named(&Part { format: 1, events }).unwrap()
}

/// An archiver was killed before it sealed a window, and an archiver of the next version resumes.
#[tokio::test]
async fn parts_in_an_older_format_are_left_unchanged() {
    let world = World::one_server(1).await;
    let all = written(&world, 2).await;
    let journal = world.journal().await;
    let (aggregate, positions) = &all[0];
    let events = journal.read(STREAM, 0, positions.len()).await.unwrap();
    let subject = part_prefix(aggregate) + ".1";
    let part = plain_part(&events);
    let client = world.raw_client().await.unwrap();
    let stored = request(&client, &subject, part.clone()).await;
    assert_eq!(stored["seq"], json!(1), "{stored}");

    let archiver = archiver_of(&world).await;
    assert_eq!(run(&archiver).await, 2 * WINDOW.get());
    let query = json!({ "last_by_subj": subject });
    let found = api(&world, "STREAM.MSG.GET.CONTROL_PLANE_ARCHIVE", query).await;
    let found = STANDARD.decode(found["message"]["data"].as_str().unwrap());
    assert_eq!(found.unwrap(), part);
    // An archiver that did not write the part can read it too.
    let again = archiver_of(&world).await.verify(STREAM, 0).await;
    assert!(again.is_ok(), "{again:?}");
    assert_complete(&*journal, &all).await;
}

/// No event is purged before every service has consumed it.
#[tokio::test]
async fn a_lagging_or_missing_consumer_blocks_the_purge() {
    let world = World::one_server(1).await;
    written(&world, 2).await;
    let journal = world.journal().await;
    let options = ConnectOptions::new(url(&world), "archiver");
    // This is how a projector connects its archiver.
    let archiver = Archiver::connect(&options, live(1)).await.unwrap();
    seal(&archiver, 0).await;
    let purge = async || verify_and_purge(&archiver, 0).await.unwrap();
    let client = world.raw_client().await.unwrap();
    let mut seen = BTreeSet::new();
    let mut outcome = purge().await;
    for (service, purpose, event) in execution_consumers() {
        let spec = ConsumerSpec::events(service, purpose, [event]);
        let name = spec.name_for(event);
        let consumer = name.clone();
        let missing = PurgeOutcome::AwaitingConsumer {
            consumer,
            floor: None,
        };
        assert_eq!(outcome, missing);
        let mut deliveries = journal.consume(spec).await.unwrap();
        outcome = purge().await;
        while let PurgeOutcome::AwaitingConsumer {
            consumer,
            floor: Some(floor),
        } = &outcome
        {
            assert_eq!(*consumer, name);
            assert!(*floor < WINDOW.get());
            let delivery = soon(deliveries.next()).await;
            let Message::Event { position, .. } = &*delivery.message else {
                panic!("the message is not an event");
            };
            delivery.handle.ack().await.unwrap();
            seen.insert(position.sequence);
            // Acknowledgements are not confirmed, so the test waits until the broker has processed this one.
            soon(async {
                loop {
                    let subject = format!("$JS.API.CONSUMER.INFO.CONTROL_PLANE_00.{name}");
                    let info = request(&client, &subject, "");
                    let floor = info.await["ack_floor"]["stream_seq"].as_u64();
                    if floor.unwrap() >= position.sequence {
                        return;
                    }
                }
            })
            .await;
            outcome = purge().await;
        }
    }
    assert_eq!(outcome, PurgeOutcome::UpTo(WINDOW.get()));
    let wanted: Vec<_> = execution_consumers().map(|(_, _, event)| event).collect();
    for (sequence, kind) in (1..).zip(window_kinds()) {
        assert_eq!(seen.contains(&sequence), wanted.contains(&kind), "{kind}");
    }
}

/// Returns the event types in the first window that [`written`] produces.
fn window_kinds() -> impl Iterator<Item = EventName> {
    let histories = std::iter::repeat_with(|| KINDS.into_iter().take(5)).flatten();
    histories.take(usize::try_from(WINDOW.get()).unwrap())
}

#[tokio::test]
async fn events_within_the_age_or_count_limit_stay_live() {
    let world = World::one_server(1).await;
    written(&world, 1).await;
    let options = ConnectOptions::new(url(&world), "archiver");
    let keeping = async |events, age| {
        let live = LiveWindow::try_new(events, age).unwrap();
        Archiver::connect_with_consumers(&options, live, Vec::new())
            .await
            .unwrap()
    };
    let last = world.journal().await.last_sequence(STREAM).await.unwrap();
    let over = last - WINDOW.get();
    let many = keeping(over + 3, Duration::ZERO).await;
    let due = many.due(STREAM, 0, last).await.unwrap();
    assert_eq!(due, SealDue::AfterEvents(3));
    let old = keeping(1, Duration::from_hours(1)).await;
    let SealDue::AfterTime(left) = old.due(STREAM, 0, last).await.unwrap() else {
        panic!("expected the window to be too recent to archive");
    };
    let hour = Duration::from_hours(1);
    assert!(left <= hour && left > Duration::from_mins(59), "{left:?}");
    seal(&old, 0).await;
    let purged = verify_and_purge(&old, 0).await.unwrap();
    assert!(matches!(
        purged,
        PurgeOutcome::StillLive(SealDue::AfterTime(_))
    ));
    // Windows must be purged in order.
    written(&world, 2).await;
    let any = keeping(1, Duration::ZERO).await;
    seal(&any, 1).await;
    let purged = verify_and_purge(&any, 1).await;
    assert!(matches!(
        purged,
        Err(ArchiveError::OutOfOrder { index: 1, .. })
    ));
    let nothing = LiveWindow::try_new(0, hour);
    assert_eq!(nothing, Err(InvalidLiveWindow::Events));
    // In a crowded stream, events stay live only for the minimum age.
    let usual = LiveWindow::DEFAULT;
    assert_eq!(usual.retention_age(EARLY_PURGE_EVENTS - 1), hour);
    assert_eq!(usual.retention_age(EARLY_PURGE_EVENTS), LIVE_AGE_MIN);
    for size in [0, 8_193] {
        assert!(WindowSize::try_new(size).is_none());
    }
}

/// Messages that are unreadable, or readable only by a newer version, are archived unchanged.
#[tokio::test]
async fn messages_are_archived_unchanged_regardless_of_their_content() {
    let world = World::one_server(1).await;
    let journal = world.journal().await;
    let client = world.raw_client().await.unwrap();
    let store = async |subject: &str, body: &'static str| request(&client, subject, body).await;
    let (newer, holed) = (execution(), execution());
    let large = execution();
    store("controlPlane.acme.execution.x", "no aggregate").await;
    store("controlPlane.acme.execution.zz.some-id.01.x", "no version").await;
    store(&format!("{}.1.invented", newer.prefix()), "newer").await;
    store(&format!("{}.3.execution.paused", holed.prefix()), "a hole").await;
    // The events are too large for one part, and one payload is stored separately.
    let events = sized_history(&large, &[200_000, 200_000, 200_000, 400_000, 1]);
    let sent = append_each(&*journal, &events).await;
    append_filler(&*journal, STREAM, 16).await;
    let end = journal.last_sequence(STREAM).await.unwrap();
    let before = journal.read(STREAM, 0, 9).await.unwrap();
    let archiver = archiver_of(&world).await;
    let mut sealing = archiver.open(STREAM, 0).await.unwrap();
    while sealing.write_next(|| {}).await.unwrap() {}
    let aside = sealing.detached().to_vec();
    // Only the message after the gap is set aside. The message from a newer version is the first of its aggregate,
    // so it starts a history.
    assert_eq!(aside.len(), 1, "{aside:?}");
    assert!(aside[0].starts_with(holed.prefix()));
    drop(sealing);
    assert_eq!(run(&archiver).await, WINDOW.get());
    assert!(end > WINDOW.get());
    let mut after = 0;
    for known in &before {
        let entry = journal.read(STREAM, after, 1).await.unwrap().remove(0);
        assert_eq!(entry.position, known.position);
        assert_eq!((&entry.raw, entry.stored_at), (&known.raw, known.stored_at));
        assert_eq!(entry.recorded.is_ok(), known.recorded.is_ok());
        after = entry.position.sequence;
    }
    assert_eq!(load_positions(&*journal, &large).await, sent);
    let filter = json!({ "subjects_filter": ">" });
    let subjects = api(&world, "STREAM.INFO.CONTROL_PLANE_ARCHIVE", filter).await;
    let subjects = subjects["state"]["subjects"].as_object().unwrap();
    let parts = part_prefix(&large);
    let parts = subjects.keys().filter(|it| it.starts_with(&parts));
    assert_eq!(parts.count(), 2);
    for aggregate in [newer, holed] {
        let loaded = journal.load(&aggregate, ReadConsistency::Confirmed).await;
        assert!(loaded.is_err());
    }
}
