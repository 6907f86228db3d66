//! Each idempotency key produces one effect, however often it is sent.

use contracts::{ids::ExecutionId, problem::Code};
use serde_json::{Value, json};
use testkit::{http, principals::token};

use super::{
    api_client::{Api, SAM, submission},
    pipeline::{World, names, trusting},
};

fn refund(order: &str) -> Value {
    submission(&json!([{ "id": "pay", "uses": "test.shop/refund", "with": { "order": order } }]))
}

#[tokio::test]
async fn each_key_has_one_effect_and_a_different_body_is_a_conflict() {
    let (world, _services) = World::running(1).await;
    let worker = world.worker(0).await;
    let api = Api::open(&world, "intake").await;
    let submit = async |key: &str, order: &str| {
        api.submit(&[("Idempotency-Key", key)], &refund(order))
            .await
    };

    let one = submit("key-1", "7").await;
    let id = &one.has_status(201)["executionId"];
    let again = submit("key-1", "7").await;
    assert_eq!(*id, again.has_status(200)["executionId"]);
    let two = submit("key-2", "7").await;
    assert_ne!(*id, two.body["executionId"]);
    let conflict = submit("key-1", "8").await;
    conflict.is(Code::IdempotencyConflict).has_status(409);
    conflict.mentions("key");

    for response in [one, two] {
        let id: ExecutionId = response.text("executionId").parse().unwrap();
        world.approve(id, "pay").await;
        world.completed(id).await;
    }
    assert_eq!(worker.counts(), [1, 1]);
}

/// Intake crashes after its append. The caller gets no response and retries with the same key.
#[tokio::test]
async fn retry_after_intake_crashes_returns_the_same_execution() {
    let world = World::new(1).await;
    let _services = world.services();
    world.activate(&trusting()).await;
    let armed = world.sandbox.failpoint("intake.appended");
    let body = submission(&json!([{ "id": "say", "uses": "core.echo/echo", "with": {} }]));
    let key = [("Idempotency-Key", "key-1")];
    let doomed = Api::open_with(&world, "doomed", &armed.kill()).await;
    let text = body.to_string();
    let head = http::json_head("/v1/intent.submit", &token(SAM), &key, text.len());
    let received = http::exchange(doomed.address, &head, text.as_bytes()).await;
    assert!(received.is_empty(), "unexpected response: {received:?}");
    assert!(armed.was_reached());

    let api = Api::open(&world, "intake").await;
    let response = api.submit(&key, &body).await;
    // The execution is not created again, because it was stored before the process died.
    response.has_status(200);
    let id: ExecutionId = response.text("executionId").parse().unwrap();
    let names = names(&world.completed(id).await);
    let received = names.iter().filter(|name| *name == "intent.received");
    assert_eq!(received.count(), 1);
}
