//! Runs that are paused, resumed and retried.

use std::time::Duration;

use contracts::{
    event::{EventName, Service},
    ids::ExecutionId,
    plan::Status,
    problem::Code,
};
use domain::execution::Execution;
use serde_json::json;
use testkit::http::Response;

use super::{
    api_client::Api,
    pipeline::{World, assert_last, names, two_steps},
    worker::Worker,
};

async fn control(api: &Api, operation: &str, id: ExecutionId, by: &str) -> Response {
    let body = json!({ "runId": format!("{id}:1"), by: "ann" });
    api.call(operation, &body).await
}

#[tokio::test]
async fn paused_run_starts_nothing_until_resumed_even_after_an_executor_crash() {
    let (world, services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    let worker = world.worker(700).await;
    let id = world.submit(&two_steps()).await;
    world.until(id, EventName::StepStarted).await;
    let paused = control(&api, "execution.pause", id, "pausedBy").await;
    assert_eq!(paused.has_status(200)["status"], "paused");
    let again = control(&api, "execution.pause", id, "pausedBy").await;
    assert_eq!(again.body["pausedAt"], paused.body["pausedAt"]);
    // The running step still finishes.
    world.until(id, EventName::StepCompleted).await;
    services.executor.kill9().await;
    let _another = world.spawn(Service::Executor, "executor-2");
    // The new executor leaves the paused run alone. A second execution shows that the executor is working.
    world.run(&two_steps()).await;
    let state = Execution::fold(&world.history(id).await);
    assert_eq!(state.status(), Some(Status::Paused));
    assert_eq!(worker.counts().len(), 3);

    let resumed = control(&api, "execution.resume", id, "resumedBy").await;
    assert_eq!(resumed.has_status(200)["status"], "running");
    let events = names(&world.completed(id).await);
    let index = |name: &str| events.iter().position(|it| it == name).unwrap();
    assert!(
        index("execution.resumed") < index("execution.step.started then #1"),
        "{events:#?}"
    );
    let rejected = control(&api, "execution.pause", id, "pausedBy").await;
    rejected.is(Code::RunEnded).has_status(409);
}

#[tokio::test]
async fn retry_continues_a_failed_run_without_repeating_completed_steps() {
    let (world, _services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    // The worker is still busy with the first call when the step times out.
    let worker = Worker::serve(&world.journal, Duration::ZERO, 1).await;
    let steps = json!([
        { "id": "say", "uses": "core.echo/echo", "with": { "message": "hello" } },
        { "id": "look", "uses": "test.shop/look", "needs": ["say"], "with": { "order": "7" },
          "timeoutMs": 400, "retry": { "maxAttempts": 1 } },
    ]);
    let id = world.submit(&steps).await;
    let history = world.finished(id).await;
    assert_last(&history, "execution.failed STEP_FAILED");
    let response = control(&api, "execution.retry", id, "retriedBy").await;
    let retried = response.has_status(200);
    assert_eq!(retried["runId"], format!("{id}:2"));
    assert_eq!(retried["phase"], "execution");
    let again = control(&api, "execution.retry", id, "retriedBy").await;
    assert_eq!(again.body["retriedAt"], retried["retriedAt"]);
    world.until(id, EventName::ExecutionCompleted).await;
    let events = names(&world.history(id).await);
    let started = |step: &str| {
        let begin = format!("execution.step.started {step} ");
        events.iter().filter(|it| it.starts_with(&begin)).count()
    };
    assert_eq!(started("say"), 1, "{events:#?}");
    assert_eq!(worker.counts(), [2]);
}

#[tokio::test]
async fn executor_finishes_non_repeatable_calls_before_shutting_down() {
    let (world, services) = World::running(1).await;
    let worker = world.worker(1500).await;
    let steps = json!([{ "id": "post", "uses": "test.shop/post", "with": {} }]);
    let id = world.submit(&steps).await;
    world.approve(id, "post").await;
    world.until(id, EventName::StepStarted).await;
    services.executor.term();
    let _another = world.spawn(Service::Executor, "executor-2");
    world.completed(id).await;
    assert_eq!(worker.counts(), [1]);
}
