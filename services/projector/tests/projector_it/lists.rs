//! `execution.list` and `execution.get`: rows match the fold, and lists match their filters.

use contracts::{
    operations::execution::ExecutionRecord,
    plan::{Mode, Status},
    position::Positions,
};
use domain::record::{self, progress::Progress};
use policy::defaults::default_bundle;
use serde_json::{Value, json};

use super::{
    in_process::{READER, World},
    queries::{execution_ids, items},
    story::{chained, echo, faulty},
};

/// Creates one execution for each way of finishing or waiting.
async fn several(world: &World) -> Vec<(String, Status)> {
    let story = &world.story;
    story.activate(&default_bundle()).await;
    let (received, _) = story.received(Mode::Autonomous, &echo()).await;
    let mut all = vec![(received, Status::Received)];
    for (mode, steps, status) in [
        (Mode::Autonomous, echo(), Status::Completed),
        (Mode::Autonomous, chained(), Status::Completed),
        (Mode::Autonomous, faulty(), Status::Rejected),
        (Mode::Observe, echo(), Status::Completed),
        (Mode::Assist, echo(), Status::Blocked),
    ] {
        all.push((story.submitted(mode, &steps).await, status));
    }
    all.push((story.approved(&echo()).await, Status::Completed));
    let cancelled = story.submitted(Mode::Assist, &echo()).await;
    story.cancel(cancelled).await;
    all.push((cancelled, Status::Failed));
    for (id, status) in &all {
        assert_eq!(story.status(*id).await, *status, "{id}");
    }
    all.into_iter()
        .map(|(id, status)| (id.to_string(), status))
        .collect()
}

fn row_of(record: &ExecutionRecord) -> Value {
    let record = serde_json::to_value(record).unwrap();
    let mut row = serde_json::Map::new();
    for field in [
        "executionId",
        "status",
        "updatedAt",
        "createdAt",
        "riskTier",
        "text",
        "requiresApproval",
        "verdict",
        "channelKey",
        "mode",
        "waitingFor",
    ] {
        if let Some(value) = record.get(field) {
            row.insert(field.to_owned(), value.clone());
        }
    }
    row.insert("actorId".to_owned(), record["actor"]["id"].clone());
    if let Some(failure) = record.get("failure") {
        row.insert("errorCode".to_owned(), failure["code"].clone());
    }
    Value::Object(row)
}

#[tokio::test]
async fn every_row_is_the_fold_of_its_events() {
    let world = World::new();
    let all = several(&world).await;
    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.list(&world.story).await;
    assert_eq!(list["total"], all.len());
    assert_eq!(list["position"], world.story.end().await.to_string());
    for (row, (id, status)) in items(&list).iter().zip(all.iter().rev()) {
        let history = world.story.events(id.parse().unwrap()).await;
        let mut record = record::from_events(&history).unwrap();
        Progress::of(&history).annotate(&mut record);
        assert_eq!(*row, row_of(&record));
        assert_eq!(record.status, *status);
        let got = caller.ok(&format!("/v1/executions/{id}")).await;
        assert_eq!(got["execution"], serde_json::to_value(&record).unwrap());
    }
    projector.stop().await;
}

#[tokio::test]
async fn blocked_execution_includes_the_details_an_approver_needs() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let get = |id| format!("/v1/execution.get?executionId={id}");
    let execution = &caller.ok(&get(id)).await["execution"];
    let step = &execution["steps"][0];
    assert_eq!(step["status"], "blocked");
    assert_eq!(step["approval"]["quorum"], 1);
    assert_eq!(step["approval"]["planHash"], execution["planHash"]);
    assert_eq!(step["approval"]["votes"], json!([]));

    let voted = world.story.approve(id, "say").await;
    let path = format!("{}&atLeast={voted}", get(id));
    let execution = &caller.ok(&path).await["execution"];
    assert_eq!(execution["status"], "running");
    assert_eq!(execution["steps"][0]["status"], "permitted");
    world.story.finish(id).await;
    let execution = &caller.ok(&get(id)).await["execution"];
    assert_eq!(execution["steps"][0]["status"], "completed");
    assert_eq!(execution["status"], "completed");
    projector.stop().await;
}

#[tokio::test]
async fn list_is_filtered_paginated_and_sorted_newest_first() {
    let world = World::new();
    let all = several(&world).await;
    let (projector, caller) = world.projector_for(READER).await;
    let at_least = world.story.end().await.to_string();
    let newest_first: Vec<String> = all.iter().rev().map(|(id, _)| id.clone()).collect();

    let input = json!({ "limit": 3, "offset": 2, "atLeast": at_least });
    let list = caller.post_ok("controlPlane.execution.list", &input).await;
    assert_eq!(execution_ids(&list), newest_first[2..5]);
    assert_eq!(list["total"], all.len());

    let list = caller.ok("/v1/executions?status=completed&limit=2").await;
    let completed: Vec<String> = all
        .iter()
        .rev()
        .filter(|(_, status)| *status == Status::Completed)
        .map(|(id, _)| id.clone())
        .collect();
    assert_eq!(execution_ids(&list), completed[..2]);
    assert_eq!(list["total"], completed.len());
    assert!(items(&caller.ok("/v1/executions?offset=100").await).is_empty());
    assert_eq!(
        caller.ok("/v1/executions?workspaceId=acme").await["total"],
        all.len()
    );

    for (query, code, http) in [
        ("workspaceId=other", "WORKSPACE_MISMATCH", 403),
        ("limit=0", "INVALID_INPUT", 400),
        ("limit=501", "INVALID_INPUT", 400),
        ("status=sleeping", "INVALID_INPUT", 400),
        ("colour=red", "INVALID_INPUT", 400),
        ("atLeast=yesterday", "INVALID_INPUT", 400),
        ("atLeast=v1.09-1", "INVALID_INPUT", 400),
    ] {
        let target = format!("/v1/executions?{query}");
        caller.get_fails(&target, http, code).await;
    }
    projector.stop().await;
}

#[tokio::test]
async fn list_waits_for_the_requested_position() {
    let world = World::with_policy().await;
    let (projector, caller) = world.projector_for(READER).await;
    for count in 1..=20 {
        let (_, position) = world.story.received(Mode::Autonomous, &echo()).await;
        let list = caller.list_at(&position).await;
        assert_eq!(list["total"], count);
        let reached: Positions = list["position"].as_str().unwrap().parse().unwrap();
        assert!(reached.covers(&position));
    }
    let target = "/v1/executions?atLeast=v1.00-ffff";
    let problem = caller.get_fails(target, 503, "POSITION_NOT_REACHED").await;
    assert_eq!(problem["position"], world.story.end().await.to_string());
    projector.stop().await;
}

#[tokio::test]
async fn two_read_models_of_the_same_log_are_identical() {
    let world = World::new();
    several(&world).await;
    let mut lists = Vec::new();
    for database in ["first.db", "second.db"] {
        let path = world.directory.path().join(database);
        let projector = world.projector_at(&path).await.unwrap();
        let caller = projector.caller(READER);
        lists.push(caller.list(&world.story).await);
        projector.stop().await;
    }
    assert_eq!(lists[0], lists[1]);
}

/// The log may have been restored from a backup, or the position may be invented. Stale data must never be returned
/// as current.
#[tokio::test]
async fn position_beyond_the_end_of_the_log_is_rejected() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let paths = [
        format!("/v1/executions/{id}?"),
        format!("/v1/executions/{id}/trace?"),
        format!("/v1/policy.explain?executionId={id}&"),
    ];
    for path in &paths {
        for beyond in ["v1.00-ffff", "v1.c-ffff"] {
            let target = format!("{path}atLeast={beyond}");
            let problem = caller.get_fails(&target, 503, "POSITION_NOT_REACHED").await;
            let reached: Positions = problem["position"].as_str().unwrap().parse().unwrap();
            assert!(world.story.end().await.covers(&reached));
        }
    }
    // A response that waited for a position reflects everything written up to it.
    world.story.submitted(Mode::Autonomous, &echo()).await;
    let end = world.story.end().await;
    for path in &paths {
        let response = caller.ok(&format!("{path}atLeast={end}")).await;
        let reflected: Positions = response["position"].as_str().unwrap().parse().unwrap();
        assert!(reflected.covers(&end), "{path}");
    }
    projector.stop().await;
}
