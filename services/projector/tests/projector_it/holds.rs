//! Queries for holds and for the executions that they block.

use contracts::{hold::HoldScope, plan::Mode};
use policy::defaults::default_bundle;
use serde_json::json;

use super::{
    in_process::{READER, World},
    story::echo,
};

#[tokio::test]
async fn held_execution_is_listed_with_who_placed_the_hold_and_why() {
    let world = World::new();
    let scope = HoldScope::Skill("core.echo".parse().unwrap());
    world.story.activate(&default_bundle()).await;
    world.story.toggle_hold(&scope).await;
    let id = world.story.submitted(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let holds = caller.ok("/v1/hold.list").await;
    let hold = &holds["holds"][0];
    assert_eq!(hold["scope"], "skill:core.echo");
    assert_eq!(
        (&hold["placedBy"], &hold["reason"]),
        (&json!("root"), &json!("a bad day"))
    );

    let end = world.story.end().await;
    let waiting = format!("/v1/executions?waitingFor=hold&atLeast={end}");
    let listed = caller.ok(&waiting).await;
    assert_eq!(listed["items"][0]["executionId"], id.to_string());
    assert_eq!(listed["items"][0]["waitingFor"], json!(["hold"]));
    let found = caller.ok(&format!("/v1/executions/{id}")).await;
    assert_eq!(
        found["execution"]["held"],
        json!([{ "hold": hold, "steps": ["say"] }])
    );
    let explanation = &found["explanation"][0];
    let at = hold["placedAt"].as_str().unwrap();
    let text =
        format!("Skill `core.echo` has been on hold since {at}, placed by `root`: a bad day.");
    assert_eq!(explanation["text"], text);
    assert_eq!(explanation["operations"], json!(["controlPlane.hold.lift"]));

    world.story.toggle_hold(&scope).await;
    world.story.finish(id).await;
    let end = world.story.end().await;
    let waiting = format!("/v1/executions?waitingFor=hold&atLeast={end}");
    assert_eq!(caller.ok(&waiting).await["total"], 0);
    assert_eq!(caller.ok("/v1/hold.list").await["holds"], json!([]));
    let found = caller.ok(&format!("/v1/executions/{id}")).await;
    assert_eq!(found["execution"]["status"], "completed");
    projector.stop().await;
}
