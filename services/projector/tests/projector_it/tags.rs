//! `ETag`: a response that the caller already has is not sent again.

use contracts::plan::Mode;
use policy::defaults::default_bundle;
use serde_json::json;

use super::{
    story::echo,
    world::{READER, World, token_of},
};

#[tokio::test]
async fn matching_etag_returns_304_until_the_response_changes() {
    let world = World::new();
    world.story.activate(&default_bundle()).await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let projector = world.projector().await;
    let caller = projector.caller(READER);
    let end = world.story.end().await;
    caller.ok(&format!("/v1/executions?atLeast={end}")).await;
    for path in [
        "/v1/executions".to_owned(),
        "/v1/execution.list?status=blocked".to_owned(),
        format!("/v1/executions/{id}"),
        format!("/v1/executions/{id}/trace"),
        format!("/v1/executions/{id}/policy"),
        "/v1/skills".to_owned(),
        "/v1/approvals".to_owned(),
    ] {
        let answer = caller.revalidate(&path, "\"none\"").await;
        assert_eq!(answer.status(), 200, "{path}");
        let header = |name| answer.headers()[name].to_str().unwrap().to_owned();
        assert_eq!(header("cache-control"), "private, no-cache");
        assert_eq!(header("vary"), "authorization, cookie");
        let tag = header("etag");
        let opaque = tag.strip_prefix("W/").unwrap();
        for named in [tag.clone(), format!("\"x\", {opaque}"), "*".to_owned()] {
            let again = caller.revalidate(&path, &named).await;
            assert_eq!(again.status(), 304, "{path} {named}");
            assert_eq!(again.headers()["etag"], tag.as_str());
            assert_eq!(again.headers()["cache-control"], "private, no-cache");
            assert!(again.bytes().await.unwrap().is_empty());
        }
    }
    // An unrelated event advances the position without changing the response for this execution.
    let path = format!("/v1/execution.list?executionId={id}");
    let before = caller.revalidate(&path, "\"none\"").await;
    let tag = before.headers()["etag"].to_str().unwrap().to_owned();
    world.story.submitted(Mode::Autonomous, &echo()).await;
    let end = world.story.end().await;
    caller.ok(&format!("/v1/executions?atLeast={end}")).await;
    assert_eq!(caller.revalidate(&path, &tag).await.status(), 304);
    let path = format!("/v1/executions/{id}");
    let before = caller.revalidate(&path, "\"none\"").await;
    let tag = before.headers()["etag"].to_str().unwrap().to_owned();
    world.story.approve(id, "say").await;
    let after = caller.revalidate(&path, &tag).await;
    assert_eq!(after.status(), 200);
    assert_ne!(after.headers()["etag"], tag.as_str());
    projector.stop().await;
}

/// The same response over `POST` has the same tag, but its body is always sent.
#[tokio::test]
async fn post_ignores_if_none_match() {
    let world = World::new();
    let projector = world.projector().await;
    let got = projector
        .caller(READER)
        .revalidate("/v1/skills", "\"none\"")
        .await;
    let tag = got.headers()["etag"].to_str().unwrap().to_owned();
    let url = format!("http://{}/v1/skill.list", projector.address);
    let posted = reqwest::Client::new()
        .post(url)
        .bearer_auth(token_of(READER))
        .header("If-None-Match", &tag)
        .json(&json!({}));
    let posted = posted.send().await.unwrap();
    assert_eq!(posted.status(), 200);
    assert_eq!(posted.headers()["etag"], tag.as_str());
    assert_eq!(posted.text().await.unwrap(), got.text().await.unwrap());
    projector.stop().await;
}
