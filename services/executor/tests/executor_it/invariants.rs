//! A violated invariant stops one execution, but loses no outcome and blocks no other execution.

use contracts::{
    bundle::Bundle,
    event::{Event, EventName, Service},
};
use serde_json::{Value, json};

use super::{
    pipeline::{World, one_step, trusting},
    worker::{reply, shop_calls},
};

#[tokio::test]
async fn a_call_in_flight_is_recorded_and_its_slot_is_freed() {
    let (world, services) = World::running(1).await;
    let limited = Bundle {
        concurrency: [("test.shop".to_owned(), 1)].into(),
        ..trusting()
    };
    world.activate(&limited).await;
    services.executor.kill9().await;
    let affected = world.sandbox.write("affected", "none");
    let failpoint = [
        ("CONTROL_PLANE_FAILPOINT", "invariant.executor"),
        ("CONTROL_PLANE_FAILPOINT_FILE", affected.to_str().unwrap()),
    ];
    let _executor = world.spawn_with(Service::Executor, "executor-2", &failpoint);
    let mut calls = shop_calls(&world.journal).await;
    let look = one_step("look", "test.shop/look");
    let halted = world.submit(&look).await;
    let in_flight = calls.next().await.unwrap();

    // The cancellation makes the executor decide while the call is running.
    world.sandbox.write("affected", &halted);
    world.cancel(halted).await;
    let is_violation = |event: &Event| matches!(event, Event::IncidentRaised(it) if it.code == "INVARIANT_VIOLATED");
    world.until_anywhere(is_violation).await;
    let done = reply(&json!({ "output": {} }));
    in_flight.respond(done.clone()).await.unwrap();
    world.until(halted, EventName::StepCompleted).await;

    let other = world.submit(&look).await;
    let call = calls.next().await.unwrap();
    let body: Value = serde_json::from_slice(&call.payload).unwrap();
    assert_eq!(body["executionId"], json!(other));
    call.respond(done).await.unwrap();
    world.completed(other).await;
}
