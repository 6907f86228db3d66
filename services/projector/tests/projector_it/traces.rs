//! `trace.get`: the full history, except for data that the reader is not allowed to see.

use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    in_process::{AUDITOR, Caller, READER, World},
    story::{TEXT, chained, echo},
};

#[tokio::test]
async fn trace_reports_the_stage_status_and_actor_of_each_event() {
    let world = World::with_policy().await;
    let id = world.story.approved(&echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let trace = caller.ok(&format!("/v1/executions/{id}/trace")).await;
    let entries = trace["entries"].as_array().unwrap();
    let fields = ["event", "stage", "status", "actorId", "service"];
    let summary = |entry: &Value| fields.map(|it| entry[it].as_str().unwrap_or("-")).join(" ");
    let summaries: Vec<String> = entries.iter().map(summary).collect();
    assert_eq!(
        summaries,
        [
            "intent.received intent received sam intake",
            "plan.compiled plan compiled - planner",
            "plan.verified policy verified - verifier",
            "execution.started execution running - executor",
            "execution.step.blocked approval blocked - executor",
            "execution.approved approval running ann intake",
            "execution.step.started step running - executor",
            "execution.step.completed step running - executor",
            "execution.completed execution completed - executor",
        ]
    );
    assert_eq!(entries[4]["stepId"], "say");
    assert_eq!(entries[2]["metadata"]["verdict"], "assist");
    assert!(entries[2]["metadata"]["catalogue"].is_u64());
    for (index, entry) in entries.iter().enumerate() {
        assert_eq!(entry["version"], index + 1);
        assert_eq!(entry["hash"].as_str().unwrap().len(), 64);
    }
    projector.stop().await;
}

#[tokio::test]
async fn filtered_or_paginated_trace_matches_the_full_trace() {
    let world = World::with_policy().await;
    let id = world.story.approved(&chained()).await;
    let (projector, caller) = world.projector_for(AUDITOR).await;
    let path = format!("/v1/executions/{id}/trace?includePayloads=true");
    let whole = caller.ok(&path).await;
    let whole = whole["entries"].as_array().unwrap();
    let is_of_step = |entry: &&Value| entry["stepId"] == "say";
    let of_step: Vec<&Value> = whole.iter().filter(is_of_step).collect();
    assert_eq!(of_step.len(), 4, "{of_step:#?}");

    let found = caller.ok(&format!("{path}&stepId=say")).await;
    assert_eq!(found["entries"], json!(of_step));
    let found = caller.ok(&format!("{path}&after=3")).await;
    assert_eq!(found["entries"], json!(whole[3..]));
    assert_eq!(found.get("nextAfter"), None);

    let (mut after, mut read) = (0, Vec::new());
    loop {
        let page = caller
            .ok(&format!("{path}&stepId=say&limit=3&after={after}"))
            .await;
        read.extend(page["entries"].as_array().unwrap().clone());
        let Some(next) = page["nextAfter"].as_u64() else {
            break;
        };
        after = next;
    }
    assert_eq!(json!(read), json!(of_step));

    let found = caller.ok(&format!("{path}&stepId=none")).await;
    assert_eq!(found["entries"], json!([]));
    let target = format!("{path}&limit=0");
    caller.get_fails(&target, 400, "INVALID_INPUT").await;
    let unknown = format!("/v1/executions/{}/trace?limit=5", Uuid::nil());
    caller.get_fails(&unknown, 404, "EXECUTION_NOT_FOUND").await;
    let reader = projector.caller(READER);
    reader
        .get_fails(&format!("{path}&limit=5"), 403, "FORBIDDEN")
        .await;
    projector.stop().await;
}

#[tokio::test]
async fn payloads_are_returned_only_on_request_and_with_the_grant() {
    let world = World::with_policy().await;
    let id = world.story.approved(&echo()).await;
    let projector = world.projector().await;
    let (reader, auditor) = (projector.caller(READER), projector.caller(AUDITOR));
    let plain = format!("/v1/trace.get?executionId={id}");
    let full = format!("{plain}&includePayloads=true");

    for trace in [reader.ok(&plain).await, auditor.ok(&plain).await] {
        let text = trace.to_string();
        for personal in [TEXT, "alice", "hello", "Bob"] {
            assert!(!text.contains(personal), "`{personal}` in {text}");
        }
    }
    reader.get_fails(&full, 403, "FORBIDDEN").await;
    let input = json!({ "executionId": id, "includePayloads": true });
    Caller::refused(&reader.post("trace.get", &input).await, 403, "FORBIDDEN");
    let trace = auditor.post_ok("trace.get", &input).await;
    assert_eq!(trace["entries"][0]["payload"]["text"], TEXT);
    assert_eq!(trace["entries"][5]["payload"]["note"], "looks fine to Bob");
    projector.stop().await;
}
