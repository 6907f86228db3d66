//! Individual and shared limits on feed readers: memory, read model time, and turns to read stored events.

use std::{sync::Arc, time::Duration};

use contracts::{
    event::{EventName, Service},
    plan::Mode,
    position::{Positions, StreamId},
    record::RecordedEvent,
    subject::AggregateId,
    time::Timestamp,
};
use journal::{Aggregates as _, Streams as _, history::ReadConsistency};
use projector::{
    database::{
        Database,
        read::{
            Reader,
            events::{EventFilter, SCAN_LIMIT},
        },
    },
    feed::{
        Feeds,
        page::Page,
        slots::FeedSlots,
        watch::{FellBehind, NewEvent, Watches},
    },
};
use sqlx::AssertSqlSafe;
use telemetry::metrics::Metrics;
use tokio::{io::AsyncReadExt as _, net::TcpStream};

use super::{
    engines::principal,
    feeds::{slow_reader, slow_reader_as},
    in_process::{AUDITOR, Caller, Projector, READER, STRANGER, VOTER, World},
    queries::connect,
    story::{Story, echo, workspace},
};

const MIB: usize = 1024 * 1024;

/// Creates executions that have one event each.
async fn received(story: &Story, executions: usize) -> Vec<(AggregateId, RecordedEvent)> {
    let mut received = Vec::new();
    for _ in 0..executions {
        let (id, _) = story.received(Mode::Autonomous, &echo()).await;
        let aggregate = story.aggregate(id);
        let history = story.history(&aggregate).await;
        received.push((aggregate, history[0].clone()));
    }
    received
}

fn send(watches: &Watches, recorded: &RecordedEvent, bytes: usize) {
    watches.send(&Arc::new(NewEvent {
        position: contracts::position::Position {
            stream: StreamId::Log(0),
            sequence: 1,
        },
        recorded: recorded.clone(),
        standing: None,
        before: Arc::new(Positions::start()),
        reservation: watches.reserve(bytes),
    }));
}

#[tokio::test]
async fn slow_reader_is_dropped_when_its_buffer_exceeds_the_limit() {
    let world = World::new();
    let (aggregate, recorded) = received(&world.story, 1).await.remove(0);
    let watches = Watches::default();
    let mut reads = watches.watch_execution(&aggregate);
    let mut does_not = watches.watch_execution(&aggregate);
    for _ in 0..9 {
        send(&watches, &recorded, MIB);
        assert!(reads.next().await.is_ok());
    }
    assert_eq!(does_not.next().await.err(), Some(FellBehind));
    // A single event that exceeds the limit is still delivered.
    send(&watches, &recorded, 30 * MIB);
    assert!(reads.next().await.is_ok());
    // These events are small, but there are too many.
    for _ in 0..2_000 {
        send(&watches, &recorded, 1);
    }
    assert_eq!(reads.next().await.err(), Some(FellBehind));
}

#[tokio::test]
async fn total_buffer_is_bounded_and_the_reader_furthest_behind_is_dropped_first() {
    let world = World::new();
    let executions = received(&world.story, 13).await;
    let watches = Watches::default();
    let mut readers: Vec<_> = executions
        .iter()
        .map(|(aggregate, _)| watches.watch_execution(aggregate))
        .collect();
    // All executions are in one workspace. An event buffered for two readers counts once.
    for (index, (_, recorded)) in executions.iter().enumerate() {
        for _ in 0..(if index == 5 { 6 } else { 5 }) {
            send(&watches, recorded, MIB);
        }
    }
    let mut behind = Vec::new();
    for (index, reader) in readers.iter_mut().enumerate() {
        if reader.next().await.is_err() {
            behind.push(index);
        }
    }
    assert_eq!(behind, [5]);
}

#[tokio::test]
async fn event_buffered_for_several_readers_counts_once() {
    let world = World::new();
    let (aggregate, recorded) = received(&world.story, 1).await.remove(0);
    let watches = Watches::default();
    let mut readers: Vec<_> = (0..100)
        .map(|_| watches.watch_workspace(&workspace(), &[].into()))
        .collect();
    readers.push(watches.watch_execution(&aggregate));
    for _ in 0..5 {
        send(&watches, &recorded, MIB);
    }
    for reader in &mut readers {
        assert!(reader.next().await.is_ok());
    }
}

#[tokio::test]
async fn event_without_readers_does_not_count_toward_the_limit() {
    let world = World::new();
    let executions = received(&world.story, 2).await;
    let (read, unread) = (&executions[0], &executions[1]);
    let watches = Watches::default();
    let mut reader = watches.watch_execution(&read.0);
    send(&watches, &read.1, MIB);
    send(&watches, &unread.1, 100 * MIB);
    assert!(reader.next().await.is_ok());
}

/// All events are in one batch, and their reader keeps reading.
#[tokio::test]
async fn large_event_after_a_small_one_does_not_drop_an_active_reader() {
    let world = World::new();
    let (aggregate, recorded) = received(&world.story, 1).await.remove(0);
    let feeds = Feeds::default();
    let mut reader = feeds.watches.watch_execution(&aggregate);
    let reading = tokio::spawn(async move {
        for _ in 0..3 {
            reader.next().await?;
        }
        Ok::<_, FellBehind>(())
    });
    // The reader must be waiting before the events are published.
    tokio::task::yield_now().await;
    let stream = world.journal.stream_count().stream_of(&aggregate);
    let mut entries = Vec::new();
    for _ in 0..3 {
        entries.extend(world.journal.read(stream, 0, 1).await.unwrap());
    }
    assert_eq!(entries[0].recorded.as_ref().unwrap().id(), recorded.id());
    entries[1].raw.payload = vec![0; 9 * MIB].into();
    feeds
        .publish(entries, vec![None; 3], Positions::start())
        .await;
    assert_eq!(reading.await.unwrap(), Ok(()));
}

async fn open_reader(world: &World) -> Reader {
    let url = format!("sqlite://{}", world.database().display());
    let readers = Database::open(&url).await.unwrap().readers;
    Reader::new(readers, Arc::new(world.journal.clone()))
}

/// Runs a projector until it has stored the whole log.
async fn project(world: &World) {
    let (projector, caller) = world.projector_for(READER).await;
    caller.list(&world.story).await;
    projector.stop().await;
}

/// Appends filler rows to the workspace's events.
async fn padded(world: &World, stream: StreamId, rows: u32) {
    // The projector has to store the real events first, so that the new rows follow them.
    project(world).await;
    let mut database = connect(&world.database()).await;
    let insert = format!(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) \
         INSERT INTO events (ordinal, stream, sequence, subject, workspace, kind, aggregate, \
         version, event, headers, payload, status, hash, bytes) \
         SELECT (SELECT MAX(ordinal) FROM events) + i, '{}', 1000000 + i, '', 'acme', \
         'execution', 'none', i, 'execution.step.started', '[]', x'00', 'running', zeroblob(32), 1 FROM n",
        stream.name()
    );
    sqlx::query(AssertSqlSafe(insert))
        .execute(&mut database)
        .await
        .unwrap();
}

#[tokio::test]
async fn page_scans_a_bounded_number_of_events_and_reports_its_progress() {
    let world = World::with_policy().await;
    world.story.submitted(Mode::Autonomous, &echo()).await;
    padded(&world, StreamId::Log(0), 2 * SCAN_LIMIT + 5).await;

    let reader = open_reader(&world).await;
    for aggregate in [None, Some("none".to_owned())] {
        let wanted = EventFilter {
            workspace: workspace(),
            events: [EventName::HoldPlaced].into(),
            aggregate,
            statuses: None,
        };
        let mut place = reader.cursor_after(&Positions::start()).await.unwrap();
        let mut scanned = Vec::new();
        let pages = loop {
            let page = reader.events(&wanted, place).await.unwrap();
            assert!(page.events.is_empty());
            assert!(page.cursor > place);
            place = page.cursor;
            if page.end.is_some() {
                assert_eq!(page.scanned_to, None);
                break scanned.len() + 1;
            }
            scanned.push(page.scanned_to.unwrap().sequence);
        };
        assert_eq!(pages, 3, "{scanned:?}");
        assert!(scanned[0] < scanned[1], "{scanned:?}");
    }
}

/// The pages are full. If the end of the scan range were not kept, each page would recompute it from its own start.
#[tokio::test]
async fn scan_range_is_kept_across_pages_until_it_is_exhausted() {
    let world = World::with_policy().await;
    padded(&world, StreamId::Log(0), 2 * SCAN_LIMIT + 5).await;
    let reader = open_reader(&world).await;
    let wanted = EventFilter {
        workspace: workspace(),
        events: [EventName::StepStarted].into(),
        aggregate: Some("none".to_owned()),
        statuses: None,
    };
    let mut place = reader.cursor_after(&Positions::start()).await.unwrap();
    let mut scanned = Vec::new();
    loop {
        let page = reader.events(&wanted, place).await.unwrap();
        place = page.cursor;
        scanned.extend(page.scanned_to.map(|position| position.sequence));
        if page.end.is_some() {
            break;
        }
    }
    let portion = u64::from(SCAN_LIMIT);
    assert_eq!(scanned, [1_000_000 + portion, 1_000_000 + 2 * portion]);
}

#[tokio::test]
async fn feed_with_a_selective_filter_reports_its_progress() {
    let world = World::with_policy().await;
    let before = world.story.end().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let own = world
        .journal
        .stream_count()
        .stream_of(&world.story.aggregate(id));
    let other = u8::from(own == StreamId::Log(0));
    padded(&world, StreamId::Log(other), 2 * SCAN_LIMIT + 5).await;
    let projector = world.projector().await;
    let path = format!("/v1/events?after={before}&type=execution.cancel.requested");
    let mut stream = slow_reader(&projector, &path).await;
    let (mut output, mut piece) = (String::new(), [0; 4096]);
    while output.matches(": heartbeat").count() < 2 {
        let read = stream.read(&mut piece).await.unwrap();
        assert!(read > 0, "the feed has ended: {output}");
        output.push_str(std::str::from_utf8(&piece[..read]).unwrap());
    }
    let mut ids = output.lines().filter_map(|line| line.strip_prefix("id: "));
    let first: Positions = ids.next().unwrap().parse().unwrap();
    let last: Positions = ids.next_back().unwrap().parse().unwrap();
    assert!(last.covers(&first) && last != first, "{output}");
    // The matching event is sent as soon as it is stored.
    world.story.cancel(id).await;
    while !output.contains("execution.cancel.requested") {
        let read = stream.read(&mut piece).await.unwrap();
        assert!(read > 0, "the feed has ended: {output}");
        output.push_str(std::str::from_utf8(&piece[..read]).unwrap());
    }
    projector.stop().await;
}

/// Opens a feed, checks that it was accepted, and stops reading after `bytes` bytes.
async fn stalled_reader(projector: &Projector, name: &str, path: &str, bytes: usize) -> TcpStream {
    let mut stream = slow_reader_as(projector, name, path).await;
    let mut head = vec![0; bytes];
    stream.read_exact(&mut head).await.unwrap();
    assert!(head.starts_with(b"HTTP/1.1 200"), "{name} {path}");
    stream
}

/// The readers consume nothing, so they stall partway through the stored events.
#[tokio::test]
async fn catch_up_feeds_are_limited_per_principal() {
    let world = World::with_policy().await;
    let long = world.story.long(600).await;
    let of_one = format!("/v1/executions/{}/events", long.id);
    let (projector, caller) = world.projector_for(READER).await;
    caller.list(&world.story).await;
    let mut readers = Vec::new();
    for number in 0..16 {
        let path = if number % 2 == 0 {
            "/v1/events?after=v1"
        } else {
            of_one.as_str()
        };
        readers.push(stalled_reader(&projector, READER, path, 64).await);
    }
    for path in ["/v1/events?after=v1", of_one.as_str()] {
        let response = caller.open(path, None).await.response;
        assert_eq!(response.status(), 429, "{path}");
        assert!(response.headers().contains_key("retry-after"));
        let problem: serde_json::Value = response.json().await.unwrap();
        let problem = (429, problem);
        Caller::refused(&problem, 429, "RATE_LIMITED");
        let detail = problem.1["detail"].as_str().unwrap();
        assert!(
            detail.contains("reading past events (the limit is 16 ")
                && detail.contains("per principal"),
            "{detail}"
        );
    }
    let mut other = projector.caller(AUDITOR).open(&of_one, None).await;
    assert!(other.next().await.is_some());
    // Disconnecting readers frees their turns.
    drop(readers);
    let limit = Duration::from_secs(20);
    let opens = async {
        loop {
            let mut feed = caller.open(&of_one, None).await;
            if feed.response.status() == 200 {
                return feed.next().await;
            }
        }
    };
    let opened = tokio::time::timeout(limit, opens).await;
    assert!(opened.expect("a turn should become free").is_some());
    projector.stop().await;
}

/// The limit holds however slow the readers are. Live events do not need a turn.
#[tokio::test]
async fn stalled_readers_in_one_workspace_leave_turns_for_others() {
    let world = World::with_policy().await;
    let ours = world.story.long(600).await;
    let other = world.other_workspace_with_policy().await;
    let theirs = other.long(1).await;
    let end = other.end().await;
    let (projector, caller) = world.projector_for(READER).await;
    caller.list_at(&end).await;
    let path = format!("/v1/executions/{}/events", ours.id);
    let mut readers = Vec::new();
    for name in [READER, AUDITOR] {
        for _ in 0..12 {
            readers.push(stalled_reader(&projector, name, &path, 12).await);
        }
    }
    let response = projector.caller(VOTER).open(&path, None).await.response;
    assert_eq!(response.status(), 429);
    let problem: serde_json::Value = response.json().await.unwrap();
    let detail = problem["detail"].as_str().unwrap();
    assert!(
        detail.contains("reading past events (the limit is 24 ")
            && detail.contains("per workspace"),
        "{detail}"
    );
    let path = format!("/v1/executions/{}/events", theirs.id);
    let mut stranger = projector.caller(STRANGER).open(&path, None).await;
    assert!(stranger.next().await.is_some());
    for path in ["/v1/events".to_owned(), format!("/v1/events?after={end}")] {
        let live = projector.caller(VOTER).open(&path, None).await;
        assert_eq!(live.response.status(), 200, "{path}");
    }
    drop(readers);
    projector.stop().await;
}

#[tokio::test]
async fn read_model_returns_the_head_before_each_event() {
    let world = World::with_policy().await;
    let long = world.story.long(1).await;
    let other = world.story.submitted(Mode::Assist, &echo()).await;
    let aggregate = world.story.aggregate(long.id);
    let other = world.story.aggregate(other);
    project(&world).await;
    let reader = open_reader(&world).await;
    let history = world.journal.load(&aggregate, ReadConsistency::Confirmed);
    let (mut before, history) = (None, history.await.unwrap());
    assert!(history.len() > 2);
    for (position, recorded) in history {
        let found = reader.head_before(&aggregate, position).await.unwrap();
        assert_eq!(found, before);
        before = Some(recorded.head());
        // The position yields nothing for another execution.
        let found = reader.head_before(&other, position).await.unwrap();
        assert_eq!(found, None);
    }
}

#[tokio::test(start_paused = true)]
async fn unconsumed_page_expires_and_releases_its_turn() {
    let places = Arc::new(FeedSlots::default());
    let metrics = Metrics::new(Service::Projector, Timestamp::from_millis(0));
    let Ok(place) = places.acquire(&principal("ann"), &metrics) else {
        panic!("a slot should be free");
    };
    let mut pages = Vec::new();
    for _ in 0..16 {
        let turn = place.acquire_first_permit().await.ok().unwrap();
        pages.push(Page::new([1, 2].into(), turn));
    }
    assert!(place.acquire_first_permit().await.is_err());
    // A turn is released once the whole page is consumed.
    let mut consumed = pages.remove(0);
    for next in [Some(1), Some(2)] {
        assert_eq!(consumed.pop(), Ok(next));
        assert!(place.acquire_first_permit().await.is_err());
    }
    assert_eq!(consumed.pop(), Ok(None));
    drop(place.acquire_first_permit().await.ok().unwrap());
    // The other turns are released when their readers time out.
    let half = pages[0].pop();
    assert_eq!(half, Ok(Some(1)));
    tokio::time::sleep(Duration::from_secs(30)).await;
    let mut turns = Vec::new();
    for _ in 0..16 {
        turns.push(place.acquire_first_permit().await.ok().unwrap());
    }
    for page in &mut pages {
        assert_eq!(page.pop(), Err(FellBehind));
    }
    assert_eq!(consumed.pop(), Ok(None));
}

/// A reader can resume at any point in a history that spans many pages, without missing or repeating an event.
#[tokio::test]
async fn long_history_can_be_resumed_from_any_position() {
    let world = World::with_policy().await;
    let mut long = world.story.long(300).await;
    let id = long.id.to_string();
    let history = world.story.events(long.id).await;
    let ids: Vec<_> = history.iter().map(|it| it.id().to_string()).collect();
    let (projector, caller) = world.projector_for(READER).await;
    let mut feed = caller.watch(&id, None).await;
    let events = feed.some(ids.len()).await;
    let mut feeds = vec![feed];
    for (index, (_, event)) in events.iter().enumerate() {
        assert_eq!(event["id"], ids[index].as_str());
    }
    for from in [0, 62, 63, 64, 127, 128, 200, ids.len() - 2, ids.len() - 1] {
        let mut feed = caller.watch(&id, Some(&events[from].0)).await;
        let rest = feed.some(ids.len() - from - 1).await;
        assert_eq!(rest, events[from + 1..], "from {from}");
        feeds.push(feed);
    }
    // The feeds are live now, and only new events are left to send.
    long.goes_on().await;
    let history = world.story.events(long.id).await;
    let new = &history[ids.len()..];
    assert!(!new.is_empty());
    for feed in &mut feeds {
        let live = feed.some(new.len()).await;
        for ((_, event), recorded) in live.iter().zip(new) {
            assert_eq!(event["id"], recorded.id().to_string());
        }
    }
    projector.stop().await;
}
