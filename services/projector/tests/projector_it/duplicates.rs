//! Approvers see what a step would do, and whether an identical step ran recently or is also pending.

use contracts::{ids::ExecutionId, plan::Mode};
use serde_json::{Value, json};

use super::{
    in_process::{AUDITOR, Caller, REQUESTER, VOTER, World},
    queries::text,
    skills::{install, signed, trusting},
};

fn refunds() -> Value {
    let object = json!({ "type": "object" });
    json!({ "refund": {
        "input": object, "output": object, "effect": "money", "risk": "medium",
        "amount": { "minor": "/minor", "currency": "/currency" },
    }})
}

fn refund(minor: u64) -> Value {
    let inputs = json!({ "minor": minor, "currency": "EUR", "why": "x".repeat(300) });
    json!([{ "id": "pay", "uses": "acme.refunds/refund", "with": inputs }])
}

async fn waiting(caller: &Caller, world: &World, id: ExecutionId) -> Value {
    let end = world.story.end().await;
    let path = format!("/v1/approvals?all=true&executionId={id}&atLeast={end}");
    caller.ok(&path).await["items"][0].clone()
}

fn alike(item: &Value) -> Vec<(String, String)> {
    let steps = item["alike"].as_array().into_iter().flatten();
    steps
        .map(|step| (text(step, "executionId"), text(step, "status")))
        .collect()
}

#[tokio::test]
async fn approver_sees_the_requested_action_and_identical_steps() {
    let world = World::new();
    world.story.use_system_time();
    world.story.activate(&trusting()).await;
    let manifest = signed("acme.refunds", "1.0.0", &refunds());
    world.story.install(&install(manifest)).await;
    let story = &world.story;
    let submit = async |minor| story.submitted(Mode::Autonomous, &refund(minor)).await;
    let done = submit(2450).await;
    world.story.approve(done, "pay").await;
    world.story.finish(done).await;
    let (one, other, more) = (submit(2450).await, submit(2450).await, submit(2451).await);
    let cancelled = submit(2450).await;
    world.story.cancel(cancelled).await;

    let projector = world.projector().await;
    let [voter, requester, auditor] =
        [VOTER, REQUESTER, AUDITOR].map(|name| projector.caller(name));
    let item = waiting(&auditor, &world, one).await;
    let uses = item["uses"].as_str().unwrap();
    assert!(uses.starts_with("acme.refunds@1.0.0#"), "{uses}");
    assert_eq!(item["action"], "refund");
    assert_eq!(item["amount"], json!({ "minor": 2450, "currency": "EUR" }));
    assert_eq!(item["inputs"]["minor"], 2450);
    assert_eq!(item["inputs"]["why"].as_str().unwrap().chars().count(), 201);
    assert_eq!(item["inputsAreCut"], true);
    let named = |id: ExecutionId, status: &str| (id.to_string(), status.to_owned());
    assert_eq!(
        alike(&item),
        [named(other, "waiting"), named(done, "completed")]
    );
    assert_eq!(alike(&waiting(&voter, &world, more).await), []);
    // Inputs follow the rule for all payloads: the requester sees them, and so does a caller with the grants.
    assert_eq!(
        waiting(&requester, &world, one).await["inputs"]["minor"],
        2450
    );
    let masked = waiting(&voter, &world, one).await;
    assert!(masked.get("inputs").is_none(), "{masked:#}");
    assert_eq!(masked["amount"], item["amount"]);
    assert_eq!(masked["alike"], item["alike"]);

    // A rebuilt read model returns the same results, including after further events.
    projector.stop().await;
    let projector = world
        .projector_at(&world.directory.path().join("again.db"))
        .await;
    let projector = projector.unwrap();
    let auditor = projector.caller(AUDITOR);
    assert_eq!(waiting(&auditor, &world, one).await, item);
    world.story.approve(other, "pay").await;
    world.story.finish(other).await;
    let item = waiting(&auditor, &world, one).await;
    assert_eq!(
        alike(&item),
        [named(other, "completed"), named(done, "completed")]
    );
    projector.stop().await;
}
