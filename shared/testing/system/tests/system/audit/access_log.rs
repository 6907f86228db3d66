//! The access log: what is recorded on each transport, who can read it, and what a backup preserves.

mod limits;

use std::{collections::BTreeSet, fs};

use contracts::registry::{OperationName as Op, cloud_events};
use journal::{inbox::inbox_subject, layout::ACCESS};
use serde_json::{Value, json};

use crate::{
    cli::{HELLO, assert_contains, edit_json, read_json},
    people::users::{as_user, token_of},
    support::{
        agent::eventually,
        transports::{Newcomer, Plane, Transport, WORKSPACE},
    },
    world::{World, data_in, directory, type_in},
};

/// Free text in requests, which must not reach the access log.
const MARKER: &str = "m4rk3r";

fn items(page: &Value) -> Vec<Value> {
    page["items"].as_array().unwrap().clone()
}

/// Describes a record on one line.
fn summary(record: &Value) -> String {
    let fields = "kind principalId transport operation executionId scheduleId ownerId code";
    let values = fields.split(' ').filter_map(|name| record[name].as_str());
    let line = values.collect::<Vec<_>>().join(" ");
    line.replace("controlPlane.", "")
}

fn summaries(page: &Value) -> Vec<String> {
    items(page).iter().map(summary).collect()
}

/// Waits until the access log has all the expected records, and checks that it has no others.
async fn assert_recorded(world: &World, filter: &[&str], expected: &[String]) {
    let expected: BTreeSet<String> = expected.iter().cloned().collect();
    let found = eventually(|| {
        let page = world.ask(&[&["access-log"], filter].concat());
        let found: BTreeSet<String> = summaries(&page).into_iter().collect();
        (found.len() >= expected.len()).then_some(found)
    });
    assert_eq!(found.await, expected);
}

/// Sends denied requests over every transport, and returns the records that they must produce.
async fn deny(plane: &Plane, id: &str) -> Vec<String> {
    let mut expected = Vec::new();
    let execution = json!({ "executionId": id });
    let vote = json!({ "executionId": id, "stepId": "hello", "reason": MARKER });
    let payloads = json!({ "executionId": id, "includePayloads": true });
    for (transport, via) in [(Transport::Http, "http"), (Transport::Nats, "nats")] {
        for (who, operation, input, status, ending) in [
            ("vic", Op::ExecutionApprove, &vote, 403, "FORBIDDEN"),
            ("vic", Op::TraceGet, &payloads, 403, "FORBIDDEN"),
            ("bot", Op::ExecutionGet, &execution, 404, "submitter"),
            ("bot", Op::ExecutionCancel, &execution, 404, "submitter"),
        ] {
            let reply = plane.through(transport, WORKSPACE, who, operation, input, None);
            assert_eq!(reply.await.status, status, "{operation:?}");
            let name = operation.short_name();
            expected.push(format!("denied {who} {via} {name} {id} {ending}"));
        }
    }
    let missing = json!({ "executionId": "019b76da-a800-7000-8000-000000000000" });
    assert_eq!(plane.ask("bot", Op::TraceGet, &missing).await.status, 404);
    let yearly = json!({ "scheduleId": "yearly" });
    let disable = plane.ask("bot", Op::ScheduleDisable, &yearly).await;
    assert_eq!(disable.status, 404);
    let feed = format!("/v1/executions/{id}/events");
    assert_eq!(plane.feed(WORKSPACE, "bot", &feed).await.status(), 404);

    let event = json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "id": MARKER, "source": "/desk",
        "data": { "workspaceId": WORKSPACE, "text": MARKER },
    });
    let batch = json!([event]).to_string().into_bytes();
    let reply = plane.post("vic", cloud_events::PATH, cloud_events::BATCH, batch);
    assert_eq!(reply.await.status, 422);
    let vic = plane.person(WORKSPACE, "vic");
    let (inbox, event) = (inbox_subject(&vic.workspace, &vic.id), event.to_string());
    vic.guest.publish(&inbox, event.as_bytes()).await;
    let list = plane.ask("vic", Op::AccessList, &json!({})).await;
    assert_eq!(list.status, 403);
    expected.extend([
        "denied bot http schedule.disable yearly submitter".to_owned(),
        format!("denied bot http execution.feed {id} submitter"),
        "denied vic http intent.submit FORBIDDEN".to_owned(),
        "denied vic inbox intent.submit FORBIDDEN".to_owned(),
        "denied vic http access.list FORBIDDEN".to_owned(),
    ]);
    expected
}

/// Reads payloads in every possible way, and returns the records that this must produce.
async fn read_payloads(plane: &Plane, id: &str) -> Vec<String> {
    let payloads = json!({ "executionId": id, "includePayloads": true });
    let page = json!({ "executionId": id, "includePayloads": true, "limit": 1 });
    let schedules = json!({ "includePayloads": true });
    let feed = format!("/v1/executions/{id}/events");
    // Only the approver's reads are recorded: the submitter owns the work, and the viewer gets no payloads.
    for who in ["submitter", "vic", "approver"] {
        if who != "vic" {
            plane.ask(who, Op::ExecutionGet, &payloads).await.ok();
            plane.ask(who, Op::TraceGet, &payloads).await.ok();
            let nats = plane.through(Transport::Nats, WORKSPACE, who, Op::TraceGet, &page, None);
            nats.await.ok();
            plane.ask(who, Op::ScheduleList, &schedules).await.ok();
        }
        let all = json!({ "all": true });
        plane.ask(who, Op::ApprovalList, &all).await.ok();
        for path in [feed.as_str(), "/v1/events?back=100"] {
            let (mut feed, mut text) = (plane.feed(WORKSPACE, who, path).await, String::new());
            while !text.contains("execution.step.blocked") {
                text += &String::from_utf8_lossy(&feed.chunk().await.unwrap().unwrap());
            }
        }
    }
    let reads = [
        format!("http execution.get {id}"),
        format!("http trace.get {id}"),
        format!("nats trace.get {id}"),
        "http schedule.list yearly".to_owned(),
        "http approval.list".to_owned(),
        format!("http execution.feed {id}"),
        "http events.feed".to_owned(),
        "http events.feed yearly".to_owned(),
    ];
    reads
        .map(|read| format!("payload_read approver {read} submitter"))
        .into()
}

/// Exports events, and returns the records that this must produce.
async fn export(plane: &Plane, id: &str) -> Vec<String> {
    let first = json!({ "limit": 1 });
    let page = plane.ask("admin", Op::EventList, &first).await;
    let next = json!({ "cursor": page.text("cursor") });
    plane.ask("audrey", Op::EventList, &next).await.ok();
    let execution = json!({ "executionId": id });
    plane.ask("audrey", Op::EvidenceGet, &execution).await.ok();
    let show = plane.world.type_in(&["events", "show"]);
    assert_eq!(show.exits(0).err, "");
    vec![
        "export admin http event.list".to_owned(),
        "export audrey http event.list".to_owned(),
        format!("export audrey http evidence.get {id}"),
        "export broker events show".to_owned(),
    ]
}

/// Fails to sign in, and returns the records that this must produce.
async fn fail_to_sign_in(plane: &Plane) -> Vec<String> {
    let (http, url) = (client::api::client().unwrap(), &plane.context.url);
    let token = MARKER.repeat(10);
    let list = |token: &str| {
        let request = http.get(format!("{url}/v1/executions"));
        request.bearer_auth(token).send()
    };
    assert_eq!(list(&token).await.unwrap().status(), 401);
    let session = http.post(format!("{url}/session"));
    let session = session.json(&json!({ "token": token })).send();
    assert_eq!(session.await.unwrap().status(), 401);
    let callback = format!("{url}/session/oidc/callback?error={MARKER}");
    http.get(callback).send().await.unwrap();
    let mut file = read_json(plane.world.path("principals.json"));
    let mut principals = file["principals"].as_array_mut().unwrap().iter_mut();
    let vic = principals.find(|it| it["id"] == "vic").unwrap();
    vic["notAfter"] = json!("2020-01-01T00:00:00Z");
    let changed = plane.world.write("principals.json", &file);
    fs::rename(changed, plane.world.path("principals.json")).unwrap();
    while list(&plane.person(WORKSPACE, "vic").token)
        .await
        .unwrap()
        .status()
        != 401
    {}
    let input = json!({});
    let nats = plane.through(
        Transport::Nats,
        WORKSPACE,
        "vic",
        Op::SkillList,
        &input,
        None,
    );
    assert_eq!(nats.await.status, 401);
    let failures = [
        "http execution.list UNAUTHENTICATED",
        "http /session UNAUTHENTICATED",
        "http /session/oidc/callback",
        "vic http execution.list UNAUTHENTICATED",
        "vic nats skill.list UNAUTHENTICATED",
    ];
    failures.map(|it| format!("sign_in_failed {it}")).into()
}

#[tokio::test]
async fn accesses_on_every_transport_are_recorded_for_their_workspace() {
    let newcomer = |workspace: &str, id: &str, may| Newcomer {
        workspace: workspace.to_owned(),
        id: id.to_owned(),
        may,
    };
    let newcomers = [
        newcomer(WORKSPACE, "vic", &["--role", "viewer"]),
        newcomer(WORKSPACE, "bot", &["--role", "agent"]),
        newcomer(WORKSPACE, "audrey", &["--role", "auditor"]),
        newcomer("other", "olga", &["--role", "auditor"]),
    ];
    let plane = Plane::open(&[], &newcomers).await;
    let world = &plane.world;
    let id = world.submit_blocked(MARKER, HELLO).await;
    let yearly = ["schedule", "create", "yearly", MARKER];
    world.ask(&[yearly, ["--cron", "@yearly", "--draft", HELLO]].concat());

    assert_recorded(world, &["--kind", "denied"], &deny(&plane, &id).await).await;
    let mut reads = read_payloads(&plane, &id).await;
    assert_recorded(world, &["--principal", "approver"], &reads).await;
    // `submit_blocked` watched the execution as `admin`.
    reads.push(format!(
        "payload_read admin http execution.feed {id} submitter"
    ));
    assert_recorded(world, &["--kind", "payload_read"], &reads).await;
    assert_recorded(world, &["--kind", "export"], &export(&plane, &id).await).await;
    let failures = fail_to_sign_in(&plane).await;
    assert_recorded(world, &["--kind", "sign_in_failed"], &failures).await;

    let all = world.ask(&["access-log"]);
    let logs = world.file("logs/intake.log") + &world.file("logs/projector.log");
    assert_contains(&logs, "missing grant `execution.approve`");
    assert!(!format!("{all}{logs}").contains(MARKER));
    let table = world.type_in(&["access-log", "--principal", "vic", "--since", "1h"]);
    table.stdout_has_all(&["denied", "execution.approve", &id]);
    assert!(items(&world.ask(&["access-log", "--until", "1h"])).is_empty());
    let matching = |filter: &[&str]| summaries(&world.ask(&[&["access-log"], filter].concat()));
    let about_call = matching(&["--execution", &id, "--owner", "submitter"]);
    for read in &reads {
        assert_eq!(
            about_call.contains(read),
            !read.contains("yearly"),
            "{read}"
        );
    }
    let about_others = matching(&["--owner", "vic"]);
    assert!(about_others.iter().any(|it| it.starts_with("export")));
    assert!(!about_others.iter().any(|it| it.ends_with("submitter")));

    // Pages cover the same records, with and without a time filter.
    let all = items(&all);
    for mut input in [json!({}), json!({ "since": all[0]["at"] })] {
        input["limit"] = json!(7);
        let mut paged = Vec::new();
        loop {
            let page = plane.ask("audrey", Op::AccessList, &input).await;
            paged.extend(items(page.ok()));
            input["cursor"] = page.ok()["nextCursor"].clone();
            if input["cursor"].is_null() {
                break;
            }
        }
        // Repeats may have been stored in the meantime.
        assert!(paged.starts_with(&all), "{paged:#?}");
    }

    // Another workspace sees only the records that belong to no workspace.
    let foreign = plane.get("other", "olga", "/v1/access.list").await;
    let shared = all.iter().filter(|it| it["workspaceId"].is_null());
    assert_eq!(items(foreign.ok()), shared.cloned().collect::<Vec<_>>());
}

#[tokio::test]
async fn a_restore_keeps_the_access_log_and_is_recorded_in_it() {
    let mut world = World::up().await;
    let token = token_of(&world.ask(&["user", "add", "vic", "--role", "viewer"]));
    let denied = || as_user(&world, "vic", &token, &["access-log"]);
    eventually(|| denied().err.contains("access.read").then_some(())).await;
    denied().exits(1);
    denied().exits(1);
    // Stopping stores the repeats that were only counted.
    world.stop().await;
    world.again().await;
    let records = items(&world.ask(&["access-log", "--kind", "denied"]));
    let counts = records.iter().map(|it| it["count"].as_u64().unwrap());
    assert_eq!(counts.sum::<u64>(), 3);

    let backup = directory();
    let backup = backup.path().to_str().unwrap();
    assert_eq!(world.type_in(&["backup", backup]).exits(0).err, "");
    let mut expected = summaries(&world.ask(&["access-log"]));
    assert_eq!(expected.last().unwrap(), "backup broker backup");
    world.stop().await;
    let restore = async || {
        let place = directory();
        let data = data_in(place.path());
        type_in(&["restore", backup, "--data", data.to_str().unwrap()]).exits(0);
        summaries(&World::up_in(place).await.ask(&["access-log"]))
    };
    expected.push("restore broker restore".to_owned());
    assert_eq!(restore().await, expected);

    // A backup from an earlier release has no access log.
    edit_json(format!("{backup}/backup.json"), |manifest| {
        let files = manifest["files"].as_array_mut().unwrap();
        files.retain(|file| file["stream"] != ACCESS);
    });
    fs::remove_file(format!("{backup}/{ACCESS}.snapshot")).unwrap();
    assert_eq!(restore().await, ["restore broker restore"]);
}
