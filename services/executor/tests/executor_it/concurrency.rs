//! Concurrency limits across executions and executors.

use contracts::{
    bundle::Bundle,
    event::{Event, EventName, Service},
};
use serde_json::{Value, json};
use testkit::process::WAIT_TIMEOUT;

use super::pipeline::{World, one_step, trusting};

fn limited(of: &str, max: u32) -> Bundle {
    Bundle {
        concurrency: [(of.to_owned(), max)].into(),
        ..trusting()
    }
}

fn parallel(count: usize) -> Value {
    let step =
        |n| json!({ "id": format!("s{n}"), "uses": "test.shop/look", "with": { "order": n } });
    (0..count).map(step).collect()
}

#[tokio::test]
async fn a_limit_holds_across_executions_and_executors() {
    let (world, _services) = World::running(2).await;
    let _another = world.spawn(Service::Executor, "executor-2");
    world.activate(&limited("test.shop", 3)).await;
    let worker = world.worker(100).await;
    let mut ids = vec![world.submit(&parallel(12)).await];
    for _ in 0..8 {
        ids.push(world.submit(&parallel(2)).await);
    }
    let mut queued = 0;
    for id in ids {
        let history = world.completed(id).await;
        queued += history
            .iter()
            .filter(|it| it.event.name() == EventName::StepQueued)
            .count();
    }
    assert_eq!(worker.counts(), [1; 28]);
    assert!(
        worker.widest() <= 3 && queued > 0,
        "{} at once, {queued} queued",
        worker.widest()
    );
}

#[tokio::test]
async fn queued_executions_start_in_order_and_skip_a_cancelled_one() {
    let (world, _services) = World::running(1).await;
    world.activate(&limited("test.shop/look", 1)).await;
    let mut calls = super::worker::shop_calls(&world.journal).await;
    let look = one_step("look", "test.shop/look");
    let first = world.submit(&look).await;
    let mut call = calls.next().await.unwrap();
    let mut queue = Vec::new();
    for _ in 0..4 {
        let id = world.submit(&look).await;
        let workspace = super::pipeline::workspace();
        let timers = || {
            world
                .journal
                .armed(Service::Executor, &workspace, "slot:test.shop/look")
        };
        while timers().await.unwrap().len() <= queue.len() {}
        queue.push(id);
    }
    let cancelled = queue.remove(1);
    world.cancel(cancelled).await;
    world.finished(cancelled).await;
    let done = super::worker::reply(&json!({ "output": {} }));
    for id in queue {
        call.respond(done.clone()).await.unwrap();
        call = calls.next().await.unwrap();
        let body: Value = serde_json::from_slice(&call.payload).unwrap();
        assert_eq!(body["executionId"], json!(id));
    }
    world.completed(first).await;
}

#[tokio::test]
async fn a_slot_survives_the_crash_of_the_executor_that_claimed_it() {
    let (world, services) = World::running(1).await;
    world.activate(&limited("test.shop", 1)).await;
    let worker = world.worker(20).await;
    services.executor.kill9().await;
    let failpoint = world.sandbox.failpoint("after-slots-stored");
    let dies = world.spawn_with(Service::Executor, "executor-2", &failpoint.kill());
    let first = world.submit(&parallel(2)).await;
    dies.wait(WAIT_TIMEOUT).await;
    let _another = world.spawn(Service::Executor, "executor-3");
    let second = world.submit(&parallel(2)).await;
    world.completed(first).await;
    world.completed(second).await;
    assert_eq!((worker.counts(), worker.widest()), (vec![1; 4], 1));
    let is_released =
        |event: &Event| matches!(event, Event::SlotsUpdated(it) if it.holders.is_empty());
    world.until_anywhere(is_released).await;
}

#[tokio::test]
async fn a_call_that_timed_out_keeps_its_slot() {
    let (world, _services) = World::running(1).await;
    world.activate(&limited("test.shop", 1)).await;
    let _unanswered = super::worker::shop_calls(&world.journal).await;
    let step =
        json!({ "id": "a", "uses": "test.shop/look", "with": { "order": 1 }, "timeoutMs": 50 });
    let first = world.submit(&json!([step])).await;
    let is_kept = |event: &Event| matches!(event, Event::SlotsUpdated(it) if it.holders.iter().any(|it| it.until.is_some()));
    world.until_anywhere(is_kept).await;
    // Neither the retry nor another execution gets the slot.
    for id in [first, world.submit(&parallel(1)).await] {
        let is_queued =
            |event: &Event| matches!(event, Event::StepQueued(it) if it.execution_id == id);
        world.until_anywhere(is_queued).await;
    }
}

#[tokio::test]
async fn a_limited_call_is_not_repeated_when_its_executor_dies() {
    let (world, services) = World::running(1).await;
    world.activate(&limited("test.shop", 1)).await;
    let mut calls = super::worker::shop_calls(&world.journal).await;
    let id = world.submit(&parallel(1)).await;
    let _unanswered = calls.next().await.unwrap();
    services.executor.kill9().await;
    let _another = world.spawn(Service::Executor, "executor-2");
    let is_lost =
        |event: &Event| matches!(event, Event::StepFailed(it) if it.error_code == "CALL_LOST");
    world.until_anywhere(is_lost).await;
    let is_queued = |event: &Event| matches!(event, Event::StepQueued(it) if it.execution_id == id);
    world.until_anywhere(is_queued).await;
    assert!(futures::FutureExt::now_or_never(calls.next()).is_none());
}
