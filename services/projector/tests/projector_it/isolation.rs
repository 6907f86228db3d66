//! Workspace isolation and authorization of queries.

use contracts::plan::Mode;
use serde_json::json;

use super::{
    in_process::{Caller, NOBODY, READER, STRANGER, World},
    story::echo,
};

/// Returns the paths of the queries about one execution.
fn execution_paths(id: &str) -> Vec<String> {
    let resources = ["", "/trace", "/events", "/policy"];
    let mut paths = resources
        .map(|it| format!("/v1/executions/{id}{it}"))
        .to_vec();
    paths.push(format!("/v1/policy.explain?executionId={id}"));
    paths
}

#[tokio::test]
async fn another_workspaces_execution_is_not_found() {
    let world = World::with_policy().await;
    let (ours, theirs) = (&world.story, world.other_workspace_with_policy().await);
    let mine = ours.submitted(Mode::Autonomous, &echo()).await;
    let other = theirs.submitted(Mode::Autonomous, &echo()).await;
    let projector = world.projector().await;
    let (caller, stranger) = (projector.caller(READER), projector.caller(STRANGER));
    for id in [
        mine.to_string(),
        "018f0000-0000-7000-8000-000000000000".to_owned(),
    ] {
        for path in execution_paths(&id) {
            stranger.get_fails(&path, 404, "EXECUTION_NOT_FOUND").await;
        }
    }
    let position = stranger.ok(&format!("/v1/executions/{other}")).await["position"].clone();
    let position = position.as_str().unwrap().parse().unwrap();
    let found = stranger.list_at(&position).await;
    assert_eq!(found["total"], 1);
    assert_eq!(found["items"][0]["executionId"], other.to_string());
    let found = caller.list_at(&position).await;
    assert_eq!(found["items"][0]["executionId"], mine.to_string());
    projector.stop().await;
}

#[tokio::test]
async fn each_query_needs_its_grant() {
    let world = World::new();
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    let projector = world.projector().await;
    let nobody = projector.caller(NOBODY);
    let mut paths = execution_paths(&id.to_string());
    paths.extend(
        ["executions", "skills", "skill.list", "skill.verify"].map(|it| format!("/v1/{it}")),
    );
    for path in paths {
        nobody.get_fails(&path, 403, "FORBIDDEN").await;
    }
    let unknown = Caller::new(projector.address, "nobody-knows");
    let target = "/v1/executions";
    unknown.get_fails(target, 401, "UNAUTHENTICATED").await;
    projector.stop().await;
}

#[tokio::test]
async fn unknown_paths_and_methods_are_rejected() {
    let world = World::new();
    let (projector, caller) = world.projector_for(READER).await;
    caller.get_fails("/v1/weather.get", 404, "NOT_FOUND").await;
    let response = caller.post("intent.submit", &json!({})).await;
    Caller::refused(&response, 404, "NOT_FOUND");
    caller.get_fails("/v2/executions", 404, "NOT_FOUND").await;
    let target = "/v1/executions/7";
    caller.get_fails(target, 400, "INVALID_INPUT").await;
    let response = caller.post("executions", &json!({})).await;
    Caller::refused(&response, 405, "METHOD_NOT_ALLOWED");
    projector.stop().await;
}
