//! Many concurrent readers, with the projector killed while they read.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use contracts::{ids::ExecutionId, plan::Mode, position::StreamId};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, timeout, timeout_at},
};

use super::{
    broker::{Broker, address},
    in_process::{CROWD, Caller, client},
    queries::text,
    story::{Story, chained, echo},
};

/// The number of readers of the whole workspace, and of readers of a single execution.
const OF_WORKSPACE: usize = 24;
const OF_EXECUTIONS: usize = 176;

const EXECUTIONS: usize = 8;

/// How many times the projector is killed, and how many messages the readers receive before each kill. Most readers
/// are then partway through the stored events.
const KILLS: usize = 3;
const KILL_AFTER: usize = 300;

const PATIENCE: Duration = Duration::from_mins(3);

/// The sequences and IDs of the events that a reader has received, by stream and in order of arrival.
type Read = BTreeMap<String, Vec<(u64, String)>>;

/// Reads until `count` events have arrived, reconnecting as often as needed.
async fn read_all(
    client: reqwest::Client,
    number: usize,
    path: String,
    mut address: watch::Receiver<Option<SocketAddr>>,
    mut count: watch::Receiver<Option<usize>>,
    total: Arc<watch::Sender<usize>>,
) -> (Read, usize) {
    let (mut read, mut events, mut connections) = (Read::new(), 0, 0);
    let mut after: Option<String> = None;
    loop {
        let up = *address.wait_for(Option::is_some).await.unwrap();
        let caller = Caller::of(client.clone(), up.unwrap(), CROWD[number % CROWD.len()]);
        let Some(mut feed) = caller.try_open(&path, after.as_deref()).await else {
            tokio::task::yield_now().await;
            continue;
        };
        match feed.response.status().as_u16() {
            200 => connections += 1,
            // Everything was read.
            204 => return (read, connections),
            // There are too many readers, or the projector is lagging. The response specifies how long to wait.
            429 | 503 => {
                let wait = feed.response.headers()["retry-after"].to_str().unwrap();
                tokio::time::sleep(Duration::from_secs(wait.parse().unwrap())).await;
                continue;
            }
            status => panic!("{path} returned {status}"),
        }
        loop {
            if count.borrow().is_some_and(|count| events >= count) {
                return (read, connections);
            }
            let next = tokio::select! {
                next = feed.next() => next,
                _ = count.changed() => continue,
            };
            let Some((_, event)) = next else { break };
            events += 1;
            total.send_modify(|total| *total += 1);
            let sequence = text(&event, "sequence").parse().unwrap();
            let of_stream = read.entry(text(&event, "stream")).or_default();
            of_stream.push((sequence, text(&event, "id")));
        }
        // The projector may have been killed before it sent a position.
        after = feed.at.or(after);
    }
}

/// Runs the executions to completion while submitting others.
async fn run(story: Arc<Story>, ids: Vec<ExecutionId>) {
    for round in 0.. {
        let mut advanced = false;
        for id in &ids {
            advanced |= story.advance(*id).await;
        }
        if !advanced {
            break;
        }
        if round % 4 == 0 {
            story.submitted(Mode::Autonomous, &echo()).await;
        }
    }
}

/// Returns the events that a workspace reader must receive, and their count. These readers are not allowed to see
/// skill and policy events.
async fn in_the_log(story: &Story) -> (Read, usize) {
    let (mut expected, mut count) = (Read::new(), 0);
    for stream in story.journal.streams() {
        if stream == StreamId::Catalogue {
            continue;
        }
        for entry in story.journal.read(stream, 0, 2_000).await.unwrap() {
            let id = entry.recorded.unwrap().id().to_string();
            let events = expected.entry(stream.name()).or_default();
            events.push((entry.position.sequence, id));
            count += 1;
        }
    }
    (expected, count)
}

#[tokio::test]
async fn two_hundred_readers_get_every_event_once_across_projector_kills() {
    let broker = Broker::start().await;
    let story = Arc::new(broker.story().await);
    let mut ids = Vec::new();
    for _ in 0..EXECUTIONS {
        ids.push(story.received(Mode::Autonomous, &chained()).await.0);
    }
    let mut process = broker.projector("crowd-0");
    let (set_address, up) = watch::channel(Some(address(&process).await));
    let (set_count, count) = watch::channel(None);
    let (_of_one, never) = watch::channel(None);
    let total = Arc::new(watch::Sender::new(0));
    let client = client();
    let mut of_workspace = Vec::new();
    for number in 0..OF_WORKSPACE {
        let path = "/v1/events?after=v1".to_owned();
        let (up, count, total) = (up.clone(), count.clone(), Arc::clone(&total));
        let reading = read_all(client.clone(), number, path, up, count, total);
        of_workspace.push(tokio::spawn(reading));
    }
    let mut of_executions = Vec::new();
    for number in 0..OF_EXECUTIONS {
        let id = ids[number % ids.len()];
        let path = format!("/v1/executions/{id}/events");
        let (up, never, total) = (up.clone(), never.clone(), Arc::clone(&total));
        let reading = tokio::spawn(read_all(client.clone(), number, path, up, never, total));
        of_executions.push((id, reading));
    }

    // Executions run while the projector is killed and restarted.
    let running = tokio::spawn(run(Arc::clone(&story), ids.clone()));
    for kill in 1..=KILLS {
        let before = *total.borrow();
        let mut total = total.subscribe();
        let enough = total.wait_for(|total| *total >= before + KILL_AFTER);
        timeout(PATIENCE, enough)
            .await
            .expect("the readers should make progress")
            .unwrap();
        set_address.send_replace(None);
        process.kill9().await;
        process = broker.projector(&format!("crowd-{kill}"));
        set_address.send_replace(Some(address(&process).await));
    }
    running.await.unwrap();
    // The readers may have buffered everything before the first kill. Only a new connection delivers these events.
    story.submitted(Mode::Autonomous, &echo()).await;

    let (expected, all) = in_the_log(&story).await;
    set_count.send_replace(Some(all));
    let end = Instant::now() + PATIENCE;
    let finished = async |reading: JoinHandle<(Read, usize)>| {
        let read = timeout_at(end, reading).await;
        read.expect("the reader should receive every event")
            .unwrap()
    };
    let mut connections = 0;
    for reading in of_workspace {
        let (read, opened) = finished(reading).await;
        assert_eq!(read, expected);
        connections += opened;
    }
    for (id, reading) in of_executions {
        let (read, opened) = finished(reading).await;
        let history = story.events(id).await;
        let history: Vec<_> = history.iter().map(|it| it.id().to_string()).collect();
        let read: Vec<_> = read.into_values().flatten().map(|(_, id)| id).collect();
        assert_eq!(read, history);
        connections += opened;
    }
    // Readers were disconnected, and resumed.
    assert!(connections > OF_WORKSPACE + OF_EXECUTIONS, "{connections}");
}
