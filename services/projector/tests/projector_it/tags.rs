//! `ETag`: a response that the caller already has is not sent again.

use contracts::plan::Mode;
use serde_json::json;

use super::{
    in_process::{READER, World, token_of},
    story::echo,
};

fn etag(response: &reqwest::Response) -> String {
    response.headers()["etag"].to_str().unwrap().to_owned()
}

#[tokio::test]
async fn matching_etag_returns_304_until_the_response_changes() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    caller.list(&world.story).await;
    for path in [
        "/v1/executions".to_owned(),
        "/v1/execution.list?status=blocked".to_owned(),
        format!("/v1/executions/{id}"),
        format!("/v1/executions/{id}/trace"),
        format!("/v1/executions/{id}/policy"),
        "/v1/skills".to_owned(),
        "/v1/approvals".to_owned(),
    ] {
        let response = caller.revalidate(&path, "\"none\"").await;
        assert_eq!(response.status(), 200, "{path}");
        let header = |name| response.headers()[name].to_str().unwrap().to_owned();
        assert_eq!(header("cache-control"), "private, no-cache");
        assert_eq!(
            header("vary"),
            "authorization, cookie, x-control-plane-workspace"
        );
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
    let tag = etag(&caller.revalidate(&path, "\"none\"").await);
    world.story.submitted(Mode::Autonomous, &echo()).await;
    caller.list(&world.story).await;
    assert_eq!(caller.revalidate(&path, &tag).await.status(), 304);
    let path = format!("/v1/executions/{id}");
    let tag = etag(&caller.revalidate(&path, "\"none\"").await);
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
    let (projector, caller) = world.projector_for(READER).await;
    let got = caller.revalidate("/v1/skills", "\"none\"").await;
    let tag = etag(&got);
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
