//! The workspace event feed.

use contracts::{plan::Mode, position::Positions};
use policy::defaults::default_bundle;
use serde_json::Value;

use super::{
    feeds::{event_ids, overflow, types},
    in_process::{AUDITOR, NOBODY, ODD, READER, STRANGER, World},
    queries::{finding_paths, text},
    story::{TEXT, chained, echo, faulty},
};

const ALL: &str = "/v1/events?after=v1";

/// Returns every event of the workspace from the log, stream by stream.
async fn in_the_log(world: &World) -> Vec<(String, u64, String)> {
    let mut events = Vec::new();
    for stream in world.story.journal.streams() {
        let entries = world.story.journal.read(stream, 0, 10_000).await.unwrap();
        for entry in entries {
            let recorded = entry.recorded.unwrap();
            if recorded.subject.aggregate.workspace() == &world.story.workspace {
                let id = recorded.id().to_string();
                events.push((stream.name(), entry.position.sequence, id));
            }
        }
    }
    events.sort();
    events
}

fn keys(events: &[(String, Value)]) -> Vec<(String, u64, String)> {
    let mut found: Vec<_> = events
        .iter()
        .map(|(_, event)| {
            let sequence = text(event, "sequence").parse().unwrap();
            (text(event, "stream"), sequence, text(event, "id"))
        })
        .collect();
    // The events of each stream must be in order.
    let in_order = found.clone();
    found.sort_by(|one, other| one.0.cmp(&other.0));
    assert!(found.is_sorted(), "{in_order:?}");
    found
}

async fn world_with_history() -> World {
    let world = World::with_policy().await;
    let story = &world.story;
    let other = world.other_workspace_with_policy().await;
    for _ in 0..9 {
        story.submitted(Mode::Autonomous, &chained()).await;
        other.submitted(Mode::Autonomous, &echo()).await;
        story.submitted(Mode::Autonomous, &faulty()).await;
    }
    world
}

#[tokio::test]
async fn feed_from_the_beginning_sends_every_workspace_event_once() {
    let world = world_with_history().await;
    let log = in_the_log(&world).await;
    // The log must be longer than a page.
    assert!(log.len() > 100, "{}", log.len());
    let (projector, caller) = world.projector_for(AUDITOR).await;
    caller.list(&world.story).await;
    let mut feed = caller.open(ALL, None).await;
    assert_eq!(feed.response.headers()["content-type"], "text/event-stream");
    let mut events = feed.some(log.len()).await;
    assert_eq!(keys(&events), log);
    // New events follow the stored ones.
    world.story.submitted(Mode::Autonomous, &echo()).await;
    let more = in_the_log(&world).await.len() - log.len();
    events.extend(feed.some(more).await);
    assert_eq!(keys(&events), in_the_log(&world).await);
    // A reader that resumes after any event gets the rest, using either the header or the query parameter.
    for index in [0, 1, 63, 64, 65, events.len() - 2] {
        let rest = &events[index + 1..];
        let mut resumed = caller.open("/v1/events", Some(&events[index].0)).await;
        assert_eq!(keys(&resumed.some(rest.len()).await), keys(rest));
        let path = format!("/v1/events?after={}", events[index].0);
        let mut resumed = caller.open(&path, None).await;
        assert_eq!(keys(&resumed.some(rest.len()).await), keys(rest));
    }
    projector.stop().await;
}

#[tokio::test]
async fn feed_can_start_a_number_of_events_before_a_position() {
    let world = world_with_history().await;
    let (projector, caller) = world.projector_for(AUDITOR).await;
    let end = world.story.end().await;
    caller.list_at(&end).await;
    let log = in_the_log(&world).await;
    let begins = |events: u64, (stream, sequence, _): &(String, u64, String)| {
        let mut streams = end.iter();
        let last = streams.find(|last| last.stream.name() == *stream).unwrap();
        *sequence > last.sequence.saturating_sub(events)
    };
    for (query, events) in [
        ("back=5".to_owned(), 5),
        (format!("back=7&after={end}"), 7),
        ("back=4000000000".to_owned(), 4_000_000_000),
    ] {
        let wanted = log.iter().filter(|event| begins(events, event));
        let wanted: Vec<_> = wanted.cloned().collect();
        let mut feed = caller.open(&format!("/v1/events?{query}"), None).await;
        assert_eq!(keys(&feed.some(wanted.len()).await), wanted, "{query}");
    }
    let target = "/v1/events?back=some";
    caller.get_fails(target, 400, "INVALID_INPUT").await;
    projector.stop().await;
}

#[tokio::test]
async fn feed_without_a_position_sends_only_new_events() {
    let world = world_with_history().await;
    let (projector, caller) = world.projector_for(READER).await;
    let end = world.story.end().await;
    caller.list_at(&end).await;
    let mut feed = caller.open("/v1/events", None).await;
    let begun: Positions = feed.begun().await.parse().unwrap();
    assert_eq!(begun, end);
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let (_, first) = feed.next().await.unwrap();
    assert_eq!(first["type"], "controlPlane.intent.received");
    assert_eq!(first["correlationid"], id.to_string());
    // The next position covers both the start of the feed and the new event.
    let other = world.other_workspace();
    other.submitted(Mode::Autonomous, &echo()).await;
    let (_, at) = world.story.received(Mode::Autonomous, &echo()).await;
    let (last, _) = feed.next().await.unwrap();
    let last: Positions = last.parse().unwrap();
    assert!(last.covers(&at) && last.covers(&begun));
    projector.stop().await;
}

#[tokio::test]
async fn feed_omits_events_that_do_not_match_the_filters() {
    let world = world_with_history().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let (projector, caller) = world.projector_for(AUDITOR).await;
    caller.list(&world.story).await;
    let one = format!("{ALL}&executionId={id}");
    let mut feed = caller.open(&one, None).await;
    let path = format!("{ALL}&status=completed,failed");
    let mut by_status = caller.open(&path, None).await;
    let path =
        format!("{ALL}&type=execution.step.*&type=controlPlane.plan.rejected&executionId={id}");
    let mut by_type = caller.open(&path, None).await;
    let history = world.story.events(id).await;
    let names: Vec<String> = history
        .iter()
        .map(|it| it.event.name().to_string())
        .collect();
    assert_eq!(types(&feed.some(history.len()).await), names);
    assert_eq!(types(&by_type.some(1).await), ["execution.step.blocked"]);
    assert_eq!(types(&by_status.some(9).await), ["execution.completed"; 9]);
    // The same filters apply to new events.
    world.story.submitted(Mode::Autonomous, &echo()).await;
    world.story.cancel(id).await;
    assert_eq!(
        types(&by_status.some(2).await),
        ["execution.completed", "execution.failed"]
    );
    assert_eq!(
        types(&feed.some(2).await),
        ["execution.cancel.requested", "execution.failed"]
    );
    projector.stop().await;
}

#[tokio::test]
async fn feed_shows_only_what_its_reader_is_allowed_to_see() {
    let world = world_with_history().await;
    let projector = world.projector().await;
    let end = world.story.end().await;
    let [auditor, reader, odd, stranger, nobody] =
        [AUDITOR, READER, ODD, STRANGER, NOBODY].map(|name| projector.caller(name));
    reader.list_at(&end).await;
    let log = in_the_log(&world).await;
    let events = reader.open(ALL, None).await.some(log.len()).await;
    for (_, event) in &events {
        let text = event.to_string();
        assert!(!text.contains(TEXT) && !text.contains("hello"), "{text}");
        assert_eq!(event["masked"], true);
        assert_eq!(event["workspace"], "acme");
    }
    let whole = auditor.open(ALL, None).await.some(log.len()).await;
    assert!(whole.iter().any(|(_, event)| event["data"]["text"] == TEXT));
    // A caller without the grants for policies and skills gets only the events of executions.
    let of_executions = events
        .iter()
        .filter(|(_, event)| !event["type"].as_str().unwrap().contains(".policy."))
        .count();
    assert!(of_executions < events.len());
    let mut feed = odd.open(ALL, None).await;
    let shown = feed.some(of_executions).await;
    assert!(
        shown
            .iter()
            .all(|(_, event)| event["stream"] != "CONTROL_PLANE_CATALOGUE")
    );
    let (_, theirs) = stranger.open(ALL, None).await.next().await.unwrap();
    assert_eq!(theirs["workspace"], "other");
    let status = nobody.open(ALL, None).await.response.status();
    assert_eq!(status, 403);
    projector.stop().await;
}

#[tokio::test]
async fn invalid_feed_request_is_rejected_with_all_findings() {
    let world = World::new();
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let path =
        "/v1/events?type=plan.eaten&type=x.*&status=asleep&executionId=7&after=v0&colour=red";
    let problem = caller.get_fails(path, 400, "INVALID_INPUT").await;
    assert_eq!(
        finding_paths(&problem),
        [
            "/after",
            "/colour",
            "/executionId",
            "/status",
            "/type",
            "/type"
        ]
    );
    let of_one = format!("/v1/executions/{id}/events");
    for path in ["/v1/events", "/v1/approvals/events", &of_one] {
        for (token, status, code) in [
            ("garbage", 400, "INVALID_INPUT"),
            ("v1.09-1", 400, "INVALID_INPUT"),
            ("v1.00-ffff", 503, "POSITION_NOT_REACHED"),
        ] {
            let target = format!("{path}?after={token}");
            caller.get_fails(&target, status, code).await;
            let feed = caller.open(path, Some(token)).await;
            assert_eq!(feed.response.status(), status, "{path} {token}");
        }
        let (status, _) = caller
            .post(path.trim_start_matches("/v1/"), &Value::Null)
            .await;
        assert_eq!(status, 405, "{path}");
    }
    projector.stop().await;
}

#[tokio::test]
async fn slow_reader_is_disconnected_and_resumes_where_it_stopped() {
    let world = World::with_policy().await;
    let mut long = world.story.long(1).await;
    let (projector, caller) = world.projector_for(READER).await;
    let before = world.story.end().await;
    caller.list_at(&before).await;
    let path = format!("/v1/events?after={before}");
    let output = overflow(&projector, &path, &mut long).await;
    let ids = event_ids(&output);
    let events = output.matches("\ndata: ").count();
    assert!((10..1800).contains(&events), "{events}");
    let mut rest = caller.open("/v1/events", ids.last().copied()).await;
    let rest = rest.some(1802 - events).await;
    let history = world.story.events(long.id).await;
    let last = history.last().unwrap().id().to_string();
    assert_eq!(rest.last().unwrap().1["id"], last);
    let first = history[history.len() - rest.len()].id().to_string();
    assert_eq!(rest[0].1["id"], first);
    projector.stop().await;
}

/// The projector serves every path that the OpenAPI document assigns to it, including feeds and health checks.
#[tokio::test]
async fn every_documented_path_is_served() {
    let world = World::new();
    let bundle = world.story.activate(&default_bundle()).await;
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let at = world.story.end().await;
    let (projector, caller) = world.projector_for(AUDITOR).await;
    let document = caller.ok("/openapi.json").await;
    caller.ok(&format!("/v1/policies?atLeast={at}")).await;
    let mut requested = 0;
    for (path, methods) in document["paths"].as_object().unwrap() {
        let Some(described) = methods.get("get") else {
            continue;
        };
        let path = path.replace("{executionId}", &id.to_string());
        let path = path.replace("{hash}", &bundle.to_string());
        let response = caller.open(&path, None).await.response;
        let status = response.status().as_u16();
        let responses = described["responses"].as_object().unwrap();
        assert!(
            responses.contains_key(&status.to_string()),
            "{path}: {status}"
        );
        assert_ne!(status, 404, "{path}");
        let kind = response.headers()["content-type"].to_str().unwrap();
        let content = &responses[&status.to_string()]["content"];
        assert!(content.get(kind).is_some(), "{path}: {kind}");
        requested += 1;
    }
    assert!(requested > 15, "{requested}");
    projector.stop().await;
}
