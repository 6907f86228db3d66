//! Live feeds.

use std::time::Duration;

use contracts::plan::Mode;
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};
use testkit::issuer::{SigningKey, key_set};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
};

use super::{
    in_process::{AUDITOR, Caller, ODD, Projector, READER, STRANGER, World, token_of},
    queries::text,
    story::{Long, TEXT, echo},
};

/// Returns the type of each event, without the common prefix.
pub fn types(events: &[(String, Value)]) -> Vec<String> {
    let kind = |event| {
        text(event, "type")
            .strip_prefix("controlPlane.")
            .unwrap()
            .to_owned()
    };
    events.iter().map(|(_, event)| kind(event)).collect()
}

#[tokio::test]
async fn feed_sends_past_and_live_events_and_ends_with_the_execution() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let (projector, caller) = world.projector_for(AUDITOR).await;
    let mut feed = caller.events(id).await;
    assert_eq!(feed.response.headers()["content-type"], "text/event-stream");
    let mut events = feed.some(5).await;
    assert_eq!(types(&events).last().unwrap(), "execution.step.blocked");
    world.story.approve(id, "say").await;
    world.story.finish(id).await;
    events.extend(feed.all().await);
    assert_eq!(types(&events).last().unwrap(), "execution.completed");
    assert_eq!(events.len(), 9);
    let statuses = events
        .iter()
        .map(|(_, event)| event["status"].as_str().unwrap());
    assert_eq!(
        statuses.collect::<Vec<_>>(),
        [
            "received",
            "compiled",
            "verified",
            "running",
            "blocked",
            "running",
            "running",
            "running",
            "completed",
        ]
    );

    let history = world.story.events(id).await;
    for ((_, event), recorded) in events.iter().zip(&history) {
        assert_eq!(event["specversion"], "1.0");
        assert_eq!(event["id"], recorded.id().to_string());
        assert_eq!(event["subject"], recorded.subject.to_string());
        assert_eq!(event["workspace"], "acme");
        assert_eq!(event["correlationid"], id.to_string());
        assert_eq!(event["data"], recorded.event.to_json().unwrap());
    }

    // A reader can resume after any event without missing or repeating one.
    for (index, (last, _)) in events.iter().enumerate() {
        let mut feed = caller.watch(&id.to_string(), Some(last)).await;
        if index + 1 == events.len() {
            assert_eq!(feed.response.status(), 204);
        } else {
            assert_eq!(feed.all().await, events[index + 1..]);
        }
    }
    let feed = caller.watch(&id.to_string(), Some("last")).await;
    assert_eq!(feed.response.status(), 400);
    projector.stop().await;
}

#[tokio::test]
async fn a_feed_masks_what_its_reader_may_not_see() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let events = caller.events(id).await.all().await;
    assert_eq!(types(&events).last().unwrap(), "execution.completed");
    for (_, event) in &events {
        let text = event.to_string();
        assert!(!text.contains(TEXT) && !text.contains("hello"), "{text}");
        assert_eq!(event["masked"], true);
        assert_eq!(event["data"]["executionId"], id.to_string());
    }
    projector.stop().await;
}

/// The reader has to open a new feed with a new token.
#[tokio::test]
async fn feed_ends_when_its_signed_token_expires() {
    let world = World::new();
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let directory = world.directory.path();
    let key = SigningKey::ed25519("k", 1);
    std::fs::write(directory.join("keys.json"), key_set([&key]).to_string()).unwrap();
    let providers = json!({ "providers": [{
        "name": "kc", "issuer": "https://id.example.com", "audiences": ["control-plane"],
        "keys": { "file": directory.join("keys.json") }, "algorithms": ["EdDSA"],
        "clockSkewSeconds": 0, "principal": "/sub", "workspace": { "constant": "acme" },
        "type": { "constant": "user" },
        "roles": { "claim": "/roles", "values": { "look": ["viewer"] } },
    }] });
    std::fs::write(directory.join("providers.json"), providers.to_string()).unwrap();
    let projector = world.projector().await;
    let end = System.now().as_millis() / 1000 + 3;
    let token = key.token(&json!({
        "iss": "https://id.example.com", "aud": "control-plane", "sub": "maria", "exp": end,
        "roles": ["look"],
    }));
    let caller = Caller::with_token(projector.address, token);
    let mut feed = caller.events(id).await;
    assert!(feed.next().await.is_some());
    assert_eq!(feed.next().await, None);
    assert!(
        System.now().as_millis() >= end * 1000,
        "the feed ended too early"
    );
    assert_eq!(caller.get("/v1/execution.list").await.0, 401);
    projector.stop().await;
}

#[tokio::test]
async fn a_feed_ends_when_the_projector_stops() {
    let world = World::new();
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let mut feed = caller.events(id).await;
    assert!(feed.next().await.is_some());
    projector.stop().await;
    assert_eq!(feed.next().await, None);
}

/// A feed hides the same payloads as a trace.
#[tokio::test]
async fn payloads_in_feeds_also_require_the_trace_grant() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(ODD).await;
    let events = caller.events(id).await.all().await;
    assert!(!events.is_empty());
    assert!(events.iter().all(|(_, event)| event["masked"] == true));
    projector.stop().await;
}

/// Opens a feed on a connection that reads in small pieces or not at all.
pub async fn slow_reader(projector: &Projector, path: &str) -> TcpStream {
    slow_reader_as(projector, READER, path).await
}

pub async fn slow_reader_as(projector: &Projector, name: &str, path: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    let mut stream = socket.connect(projector.address).await.unwrap();
    let head = format!(
        "GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\nauthorization: Bearer {}\r\n\r\n",
        token_of(name)
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

/// Appends 1,802 events while a reader is stalled. Checks that it is disconnected, and returns what it received.
pub async fn overflow(projector: &Projector, path: &str, long: &mut Long<'_>) -> String {
    let mut stream = slow_reader(projector, path).await;
    let mut output = vec![0; 64];
    stream.read_exact(&mut output).await.unwrap();
    // These events overflow the reader's queue and all buffers in between.
    let mut end = long.goes_on().await;
    for _ in 0..900 {
        end = long.goes_on().await;
    }
    projector.caller(READER).list_at(&end).await;
    let reading = stream.read_to_end(&mut output);
    tokio::time::timeout(Duration::from_secs(20), reading)
        .await
        .expect("the feed should end")
        .unwrap();
    let output = String::from_utf8(output).unwrap();
    let notice = ": too slow: reconnect with `Last-Event-ID`";
    assert!(output.contains(notice), "{}", output.len());
    output
}

pub fn event_ids(output: &str) -> Vec<&str> {
    let lines = output.lines();
    lines.filter_map(|line| line.strip_prefix("id: ")).collect()
}

/// The reader resumes with the last ID it received, like a browser.
#[tokio::test]
async fn slow_reader_is_disconnected_and_resumes_where_it_stopped() {
    let world = World::with_policy().await;
    let mut long = world.story.long(1).await;
    let projector = world.projector().await;
    let path = format!("/v1/executions/{}/events", long.id);
    let output = overflow(&projector, &path, &mut long).await;
    let ids = event_ids(&output);

    let history = world.story.events(long.id).await;
    assert!((10..history.len()).contains(&ids.len()), "{}", ids.len());
    let caller = projector.caller(READER);
    let mut feed = caller
        .watch(&long.id.to_string(), ids.last().copied())
        .await;
    for recorded in &history[ids.len()..] {
        let (_, event) = feed.next().await.unwrap();
        assert_eq!(event["id"], recorded.id().to_string());
    }
    projector.stop().await;
}

#[tokio::test]
async fn history_of_two_thousand_events_is_served_by_every_endpoint() {
    let world = World::with_policy().await;
    let mut long = world.story.long(2000).await;
    let end = long.goes_on().await;
    let id = long.id;
    let length = world.story.events(id).await.len();
    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.list_at(&end).await;
    assert_eq!(list["items"][0]["status"], "verified");
    let record = caller
        .ok(&format!("/v1/executions/{id}?atLeast={end}"))
        .await;
    assert_eq!(record["execution"]["version"], length);
    let trace = caller.ok(&format!("/v1/executions/{id}/trace")).await;
    assert_eq!(trace["entries"].as_array().unwrap().len(), length);
    let mut feed = caller.events(id).await;
    for version in 1..=length {
        let (_, event) = feed.next().await.unwrap();
        assert_eq!(event["aggregateversion"], version.to_string());
    }
    projector.stop().await;
}

/// A revoked credential ends the feed.
#[tokio::test]
async fn feed_ends_when_its_credential_is_revoked() {
    let world = World::with_policy().await;
    let mut long = world.story.long(1).await;
    let (projector, caller) = world.projector_for(READER).await;
    let mut feed = caller.events(long.id).await;
    let (_, first) = feed.next().await.unwrap();
    assert_eq!(first["type"], "controlPlane.intent.received");
    let history = world.story.events(long.id).await;
    feed.some(history.len() - 1).await;
    std::fs::write(world.directory.path().join("principals.json"), "").unwrap();
    // It can take this long to detect a file change.
    tokio::time::sleep(Duration::from_millis(1100)).await;
    long.goes_on().await;
    assert_eq!(feed.next().await, None);
    projector.stop().await;
}

#[tokio::test]
async fn one_reader_cannot_take_all_feed_slots() {
    let world = World::with_policy().await;
    let ours = world.story.long(1).await;
    let other = world.other_workspace_with_policy().await;
    let theirs = other.long(1).await;
    let projector = world.projector().await;
    let path = format!("/v1/executions/{}/events", ours.id);
    let mut open = Vec::new();
    for _ in 0..600 {
        let mut stream = slow_reader(&projector, &path).await;
        let mut head = [0; 12];
        stream.read_exact(&mut head).await.unwrap();
        if &head == b"HTTP/1.1 429" {
            break;
        }
        assert_eq!(&head, b"HTTP/1.1 200");
        open.push(stream);
    }
    assert!(open.len() < 600);
    let stranger = projector.caller(STRANGER);
    let feed = stranger.events(theirs.id).await;
    assert_eq!(feed.response.status(), 200);
    // A caller who closes a feed may open another one.
    drop(open);
    let caller = projector.caller(READER);
    let patience = tokio::time::Instant::now() + Duration::from_secs(20);
    while caller.events(ours.id).await.response.status() == 429 {
        assert!(tokio::time::Instant::now() < patience);
    }
    drop(feed);
    projector.stop().await;
}
