//! How the projector handles corruption in the log or in the read model.

use std::os::unix::fs::PermissionsExt as _;

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        intake::{CancelRequested, Paused},
    },
    ids::{ExecutionId, RunId},
    plan::Mode,
    position::{Position, Positions, StreamId},
    record::{Cause, seal},
    subject::AggregateId,
    time::Timestamp,
};
use journal::{Aggregates as _, Streams as _, history::ReadConsistency, stored::Raw};
use serde_json::Value;

use super::{
    in_process::{READER, World},
    queries::{connect, items},
    story::{actor, echo},
};

async fn count(world: &World, sql: &'static str) -> i64 {
    let mut connection = connect(&world.database()).await;
    sqlx::query_scalar(sql)
        .fetch_one(&mut connection)
        .await
        .unwrap()
}

async fn incidents(world: &World, about: &str) -> Vec<(String, String)> {
    let aggregate = AggregateId::incident(world.story.workspace.clone(), about);
    let history = world.story.history(&aggregate).await;
    history
        .into_iter()
        .map(|recorded| {
            let Event::IncidentRaised(raised) = recorded.event else {
                panic!("{} is not an incident", recorded.subject);
            };
            (raised.code.clone(), raised.cause.clone())
        })
        .collect()
}

/// Returns a log entry in its raw stored form.
async fn stored(world: &World, aggregate: &AggregateId, version: u64) -> (StreamId, Raw) {
    let history = world.journal.load(aggregate, ReadConsistency::Confirmed);
    let mut history = history.await.unwrap().into_iter();
    let (at, _) = history.find(|(_, it)| it.version() == version).unwrap();
    let entries = world.journal.read(at.stream, at.sequence - 1, 1).await;
    (at.stream, entries.unwrap().remove(0).raw)
}

fn row(list: &Value, id: ExecutionId) -> Value {
    let mut rows = items(list).iter();
    let row = rows.find(|row| row["executionId"] == id.to_string());
    row.unwrap().clone()
}

fn paused(id: ExecutionId, at: Timestamp) -> Event {
    Paused {
        execution_id: id,
        run_id: RunId {
            execution: id,
            number: 1,
        },
        by: actor("ann", &[]),
        reason: None,
        paused_at: at,
        rules: RULES_VERSION,
    }
    .into()
}

#[tokio::test]
async fn unreadable_event_is_stored_reported_and_skipped() {
    let world = World::with_policy().await;
    let story = &world.story;
    let broken = story.submitted(Mode::Assist, &echo()).await;
    let aggregate = story.aggregate(broken);
    let (stream, mut raw) = stored(&world, &aggregate, 5).await;
    raw.subject = format!("{}.6.execution.approved", aggregate.prefix());
    raw.payload = vec![0xc1].into();
    world.journal.store_raw(stream, raw.clone());
    let sound = story.submitted(Mode::Autonomous, &echo()).await;

    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.list(story).await;
    assert_eq!(row(&list, broken)["status"], "corrupt");
    assert_eq!(row(&list, sound)["status"], "completed");
    let (status, ready) = caller.get("/readyz").await;
    assert_eq!(status, 200, "{ready}");
    projector.stop().await;
    let query = "SELECT COUNT(*) FROM events WHERE fault IS NOT NULL";
    assert_eq!(count(&world, query).await, 1);
    assert_eq!(count(&world, "SELECT COUNT(*) FROM approvals").await, 0);
    let about = contracts::canonical::Digest::of(raw.subject.as_bytes()).to_string();
    let raised = incidents(&world, &about).await;
    assert_eq!(raised.len(), 1);
    assert_eq!(raised[0].0, "POISON_MESSAGE");
}

/// Sending the ID of such an event would move the reader past the missing events.
#[tokio::test]
async fn feed_does_not_send_an_event_after_a_gap() {
    let world = World::with_policy().await;
    let story = &world.story;
    let id = story.submitted(Mode::Assist, &echo()).await;
    let aggregate = story.aggregate(id);
    let history = story.history(&aggregate).await;
    let (stream, _) = stored(&world, &aggregate, 1).await;
    let (projector, caller) = world.projector_for(READER).await;
    let mut feed = caller.events(id).await;
    assert_eq!(feed.some(history.len()).await.len(), history.len());
    let mut head = history.last().unwrap().head();
    let mut envelopes = Vec::new();
    for _ in 0..2 {
        let event = paused(id, head.time);
        let (writer, cause) = (event.name().writers()[0], Cause::default());
        let (envelope, recorded) =
            seal(&aggregate, Some(&head), event, writer, &cause, head.time).unwrap();
        head = recorded.head();
        envelopes.push(envelope);
    }
    world.journal.store_raw(stream, Raw::from(&envelopes[1]));
    assert_eq!(feed.all().await, []);
    projector.stop().await;
}

#[tokio::test]
async fn a_version_that_is_written_twice_is_an_incident() {
    let world = World::with_policy().await;
    let story = &world.story;
    let id = story.submitted(Mode::Assist, &echo()).await;
    let aggregate = story.aggregate(id);
    let (stream, mut raw) = stored(&world, &aggregate, 3).await;
    let (_, other) = stored(&world, &aggregate, 2).await;
    raw.subject = format!("{}.2.plan.compiled", aggregate.prefix());
    raw.payload = other.payload;
    raw.headers = other.headers;
    let at = world.journal.store_raw(stream, raw);
    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.list_at(&at.into()).await;
    assert_eq!(row(&list, id)["status"], "corrupt");
    assert_eq!(row(&list, id)["errorCode"], "AGGREGATE_CORRUPT");
    let raised = incidents(&world, &id.to_string()).await;
    assert_eq!(
        raised,
        [(
            "LOG_FORKED".to_owned(),
            "version 2 was written twice".to_owned()
        )]
    );
    projector.stop().await;

    // A rebuilt read model finds the same fork without raising a second incident.
    std::fs::remove_dir_all(world.database().parent().unwrap()).unwrap();
    let (projector, caller) = world.projector_for(READER).await;
    let again = caller.list_at(&at.into()).await;
    assert_eq!(row(&again, id), row(&list, id));
    assert_eq!(incidents(&world, &id.to_string()).await.len(), 1);
    projector.stop().await;
}

/// A new execution normally has no stored events, so none are looked up. This one has some.
#[tokio::test]
async fn first_version_written_again_after_completion_is_an_incident() {
    let world = World::with_policy().await;
    let story = &world.story;
    let id = story.submitted(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    assert_eq!(row(&caller.list(story).await, id)["status"], "completed");
    let (stream, raw) = stored(&world, &story.aggregate(id), 1).await;
    let at = world.journal.store_raw(stream, raw);
    let list = caller.list_at(&at.into()).await;
    assert_eq!(row(&list, id)["status"], "corrupt");
    let raised = incidents(&world, &id.to_string()).await;
    assert_eq!(raised.len(), 1);
    assert_eq!(raised[0].0, "LOG_FORKED");
    projector.stop().await;
}

#[tokio::test]
async fn headers_with_special_characters_are_stored_unchanged() {
    let world = World::with_policy().await;
    let story = &world.story;
    let id = story.submitted(Mode::Assist, &echo()).await;
    let (stream, mut raw) = stored(&world, &story.aggregate(id), 1).await;
    raw.subject = "controlPlane.odd".to_owned();
    for (name, value) in [
        ("x-quoted", "a \"word\" and a \\"),
        ("x-lines", "one\ttwo\u{1}\u{7f}"),
        ("x-wide", "süß, \u{1f980}"),
        ("x-\"", ""),
    ] {
        raw.headers.push((name.to_owned(), value.to_owned()));
    }
    let at = world.journal.store_raw(stream, raw.clone());
    let (projector, caller) = world.projector_for(READER).await;
    caller.list_at(&at.into()).await;
    projector.stop().await;
    let mut database = connect(&world.database()).await;
    let json: String = sqlx::query_scalar("SELECT headers FROM events WHERE fault IS NOT NULL")
        .fetch_one(&mut database)
        .await
        .unwrap();
    assert_eq!(json, serde_json::to_string(&raw.headers).unwrap());
}

#[tokio::test]
async fn an_event_that_is_illegal_in_its_state_is_an_incident() {
    let world = World::new();
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let at = world.story.decide(id, |_, now| vec![paused(id, now)]).await;
    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.list_at(&at).await;
    assert_eq!(row(&list, id)["status"], "corrupt");
    let got = caller.ok(&format!("/v1/executions/{id}")).await;
    assert_eq!(got["execution"]["status"], "corrupt");
    assert_eq!(got["execution"]["failure"]["code"], "AGGREGATE_CORRUPT");
    let raised = incidents(&world, &id.to_string()).await;
    assert_eq!(raised.len(), 1);
    assert_eq!(raised[0].0, "AGGREGATE_CORRUPT");
    projector.stop().await;
}

#[tokio::test]
async fn event_from_a_newer_version_pauses_the_read_model_and_fails_readiness() {
    let world = World::new();
    let story = &world.story;
    let (id, before) = story.received(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.list_at(&before).await;
    assert_eq!(list["total"], 1);

    let aggregate = story.aggregate(id);
    let (stream, mut raw) = stored(&world, &aggregate, 1).await;
    raw.subject = format!("{}.2.plan.dreamt", aggregate.prefix());
    let at = world.journal.store_raw(stream, raw);
    let target = format!("/v1/executions?atLeast={}", Positions::from(at));
    let problem = caller.get_fails(&target, 503, "POSITION_NOT_REACHED").await;
    let reached: Positions = problem["position"].as_str().unwrap().parse().unwrap();
    assert!(reached.get(stream) < at.sequence);
    let (status, ready) = caller.get("/readyz").await;
    assert_eq!(status, 503);
    // The endpoint is unauthenticated, so it reports the event's position and nothing about its owner.
    let why = ready["reasons"]["upgrade"].as_str().unwrap();
    let place = format!("at sequence {} of `{}`", at.sequence, stream.name());
    assert!(why.contains("upgrade") && why.contains(&place), "{ready}");
    for whose in [id.to_string(), "acme".to_owned(), "dreamt".to_owned()] {
        assert!(!ready.to_string().contains(&whose), "{ready}");
    }
    projector.stop().await;
}

#[tokio::test]
async fn read_model_ahead_of_its_log_or_from_another_log_is_rejected() {
    let first = World::new();
    let (_, position) = first.story.received(Mode::Autonomous, &echo()).await;
    let projector = first.projector().await;
    projector.caller(READER).list_at(&position).await;
    projector.stop().await;

    let empty = World::new();
    let error = empty.projector_at(&first.database()).await.err().unwrap();
    assert!(error.to_string().contains("ahead of the log"), "{error:#}");

    let other = World::new();
    for _ in 0..40 {
        other.story.received(Mode::Observe, &echo()).await;
    }
    let error = other.projector_at(&first.database()).await.err().unwrap();
    assert!(
        error.to_string().contains("built from a different log"),
        "{error:#}"
    );
    let projector = first.projector().await;
    projector.stop().await;
}

#[tokio::test]
async fn one_of_two_projectors_sharing_a_database_exits() {
    let world = World::new();
    let (mut first, mut second) = (world.projector().await, world.projector().await);
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let (ended, first_survives) = tokio::select! {
        ended = first.wait() => (ended, false),
        ended = second.wait() => (ended, true),
    };
    let other = if first_survives { first } else { second };
    let error = format!("{:#}", ended.unwrap_err());
    assert!(
        error.contains("run only one projector per database"),
        "{error}"
    );
    other.stop().await;
    assert_eq!(count(&world, "SELECT COUNT(*) FROM events").await, 1);
    assert_eq!(incidents(&world, &id.to_string()).await, []);
}

#[tokio::test]
async fn database_files_are_accessible_only_to_their_owner() {
    let world = World::new();
    let projector = world.projector().await;
    let mode =
        |path: &std::path::Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&world.database()), 0o600);
    assert_eq!(mode(&world.database().with_extension("db-wal")), 0o600);
    assert_eq!(mode(world.database().parent().unwrap()), 0o700);
    projector.stop().await;
}

#[tokio::test]
async fn query_waits_for_a_position_in_the_catalog_stream_alone() {
    let world = World::with_policy().await;
    let projector = world.projector().await;
    let end = Position {
        stream: StreamId::Catalogue,
        sequence: 2,
    };
    let path = format!("/v1/skill.list?atLeast={}", Positions::from(end));
    projector.caller(READER).ok(&path).await;
    projector.stop().await;
    let query = "SELECT COUNT(*) FROM policies WHERE status = 'active'";
    assert_eq!(count(&world, query).await, 1);
}

/// Older rules must not fold events decided under newer rules, regardless of the query.
#[tokio::test]
async fn execution_decided_under_newer_rules_is_not_served() {
    let world = World::new();
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let cancel = |now| CancelRequested {
        execution_id: id,
        by: actor("ann", &[]),
        reason: None,
        requested_at: now,
        rules: RULES_VERSION + 1,
    };
    let story = &world.story;
    story.decide(id, |_, now| vec![cancel(now).into()]).await;
    let (projector, caller) = world.projector_for(READER).await;
    for path in ["", "/trace", "/events"] {
        let target = format!("/v1/executions/{id}{path}");
        caller.get_fails(&target, 503, "LOG_UNAVAILABLE").await;
    }
    projector.stop().await;
}

/// A read model that is still being built lacks most of the data.
#[tokio::test]
async fn projector_is_ready_once_it_has_caught_up() {
    let world = World::with_policy().await;
    let (projector, caller) = world.projector_for(READER).await;
    caller.list(&world.story).await;
    projector.stop().await;
    world.story.submitted(Mode::Autonomous, &echo()).await;
    let end = world.story.end().await;
    // The trigger keeps the projector from storing anything for a while.
    let mut other = connect(&world.database()).await;
    let hold = "CREATE TRIGGER held BEFORE INSERT ON events BEGIN SELECT RAISE(ABORT, 'held'); END";
    sqlx::query(hold).execute(&mut other).await.unwrap();
    let (projector, caller) = world.projector_for(READER).await;
    let (status, ready) = caller.get("/readyz").await;
    assert_eq!(status, 503);
    assert!(ready["reasons"]["catching up"].is_string(), "{ready}");
    // The existing data is served, with the position it reflects.
    let list = caller.ok("/v1/executions").await;
    assert_eq!(list["total"], 0);
    sqlx::query("DROP TRIGGER held")
        .execute(&mut other)
        .await
        .unwrap();
    let list = caller.list_at(&end).await;
    assert_eq!(list["total"], 1);
    let (status, ready) = caller.get("/readyz").await;
    assert_eq!(status, 200, "{ready}");
    projector.stop().await;
}

#[tokio::test]
async fn a_list_is_not_served_from_an_unfinished_rebuild() {
    let world = World::with_policy().await;
    world.projector().await.stop().await;
    let mut database = connect(&world.database()).await;
    let stall = "DELETE FROM positions; CREATE TRIGGER held BEFORE INSERT ON events BEGIN SELECT RAISE(ABORT, 'held'); END";
    sqlx::query(stall).execute(&mut database).await.unwrap();
    let (projector, caller) = world.projector_for(READER).await;
    let (_, problem) = caller.get("/v1/executions").await;
    assert_eq!(problem["code"], "POSITION_NOT_REACHED");
    projector.stop().await;
}

#[tokio::test]
async fn an_event_that_differs_from_its_index_is_neither_served_nor_folded() {
    let world = World::with_policy().await;
    let mut long = world.story.long(20).await;
    let (projector, caller) = world.projector_for(READER).await;
    caller.list(&world.story).await;
    projector.stop().await;
    assert_eq!(
        count(
            &world,
            "SELECT COUNT(payload) FROM events WHERE kind = 'execution'"
        )
        .await,
        0
    );

    let mut database = connect(&world.database()).await;
    let change = "UPDATE events SET hash = ? WHERE kind = 'execution' AND version = 2";
    sqlx::query(change)
        .bind(vec![0_u8; 32])
        .execute(&mut database)
        .await
        .unwrap();
    let (projector, caller) = world.projector_for(READER).await;
    let (status, problem) = caller
        .get(&format!("/v1/executions/{}/trace?limit=3", long.id))
        .await;
    assert!(
        status == 500
            && problem
                .to_string()
                .contains("has changed since it was indexed"),
        "{problem}"
    );
    long.goes_on().await;
    let reported = async {
        while !caller
            .get("/readyz")
            .await
            .1
            .to_string()
            .contains("cannot load earlier events")
        {}
    };
    tokio::time::timeout(std::time::Duration::from_mins(1), reported)
        .await
        .unwrap();

    let (_, raw) = stored(&world, &world.story.aggregate(long.id), 2).await;
    sqlx::query(change)
        .bind(raw.hash().bytes().to_vec())
        .execute(&mut database)
        .await
        .unwrap();
    assert_eq!(
        row(&caller.list(&world.story).await, long.id)["status"],
        "verified"
    );
    projector.stop().await;
}
