//! Executions in which no process fails.

use std::time::Duration;

use contracts::{
    event::{Event, EventName},
    plan::Verdict,
};
use domain::execution::intake;
use serde_json::json;
use testkit::time::now;

use super::{
    pipeline::{World, actor, assert_last, names, one_step},
    worker::Worker,
};

#[tokio::test]
async fn echo_runs_without_approval() {
    let (world, _services) = World::running(1).await;
    let steps = json!([
        { "id": "say", "uses": "core.echo/echo", "with": { "message": "hello" } },
    ]);
    let history = world.run(&steps).await;
    assert_eq!(
        names(&history),
        [
            "intent.received",
            "plan.compiled",
            "plan.verified",
            "execution.started",
            "execution.step.started say #1",
            "execution.step.completed say #1",
            "execution.completed",
        ]
    );
}

#[tokio::test]
async fn refund_waits_for_approval_and_binds_an_output() {
    let (world, _services) = World::running(4).await;
    let worker = world.worker(0).await;
    let steps = json!([
        { "id": "look", "uses": "test.shop/look", "with": { "order": "7" } },
        { "id": "pay", "uses": "test.shop/refund",
          "with": { "order": { "$from": "/steps/look/output/with/order" } } },
    ]);
    let id = world.submit(&steps).await;
    let blocked = world.until(id, EventName::StepBlocked).await;
    let Event::StepBlocked(blocked) = blocked.event else {
        panic!("expected a `StepBlocked` event");
    };
    assert_eq!(blocked.step_id.as_str(), "pay");

    world.approve(id, "pay").await;
    let history = world.finished(id).await;
    assert_eq!(
        names(&history),
        [
            "intent.received",
            "plan.compiled",
            "plan.verified",
            "execution.started",
            "execution.step.started look #1",
            "execution.step.completed look #1",
            "execution.step.proposed",
            "execution.step.judged",
            "execution.step.blocked",
            "execution.approved",
            "execution.step.started pay #1",
            "execution.step.completed pay #1",
            "execution.completed",
        ]
    );
    let evaluation = history.iter().find_map(|recorded| match &recorded.event {
        Event::StepJudged(evaluation) => Some(evaluation),
        _ => None,
    });
    assert_eq!(evaluation.unwrap().verdict.verdict, Verdict::Assist);
    assert_eq!(worker.counts(), [1, 1]);
}

#[tokio::test]
async fn the_requester_cannot_approve_and_a_cancel_ends_a_blocked_run() {
    let (world, _services) = World::running(1).await;
    let _worker = world.worker(0).await;
    let id = world.submit(&one_step("pay", "test.shop/refund")).await;
    world.until(id, EventName::StepBlocked).await;
    let ballot = intake::Ballot {
        standing: None,
        step: "pay".parse().unwrap(),
        block: None,
        by: actor("sam", &["execution.approve"]),
        plan_hash: None,
        inputs_digest: None,
    };
    let rejected = world
        .decide(id, |state| {
            intake::approve(intake::require_existing(state, id)?, &ballot, None, now())
        })
        .await;
    assert_eq!(rejected, Err(intake::Rejection::RequesterCannotVote));

    world.cancel(id).await;
    let history = world.finished(id).await;
    assert_last(&history, "execution.failed CANCELLED");
}

#[tokio::test]
async fn eight_independent_steps_run_concurrently() {
    let (world, _services) = World::running(1).await;
    let worker = world.worker(1500).await;
    let steps: Vec<_> = (0..8)
        .map(|n| json!({ "id": format!("s{n}"), "uses": "test.shop/look", "with": { "n": n } }))
        .collect();
    world.run(&json!(steps)).await;
    assert_eq!(worker.widest(), 8);
    assert_eq!(worker.counts(), [1; 8]);
}

#[tokio::test]
async fn a_wait_ends_on_its_timer() {
    let (world, _services) = World::running(1).await;
    let steps = json!([
        { "id": "pause", "uses": "core.wait/wait", "with": { "ms": 2500 } },
        { "id": "say", "uses": "core.echo/echo", "needs": ["pause"], "with": {} },
    ]);
    let history = world.run(&steps).await;
    let time = |name: &str| {
        let index = names(&history).iter().position(|found| found == name);
        history[index.unwrap()].time()
    };
    let waited =
        time("execution.step.completed pause #1").since_ms(time("execution.step.started pause #1"));
    assert!(waited >= 2500, "{waited} ms");
}

#[tokio::test]
async fn waiting_for_a_worker_does_not_count_toward_max_attempts() {
    let (world, _services) = World::running(1).await;
    let steps = json!([
        { "id": "look", "uses": "test.shop/look", "with": {},
          "retry": { "maxAttempts": 1 } },
    ]);
    let id = world.submit(&steps).await;
    world.until(id, EventName::StepFailed).await;
    let worker = world.worker(0).await;
    let history = names(&world.finished(id).await);
    assert_eq!(
        history[4..6],
        [
            "execution.step.started look #1",
            "execution.step.failed look #1 NO_WORKER",
        ]
    );
    assert_eq!(history.last().unwrap(), "execution.completed");
    assert_eq!(worker.counts(), [1]);
}

#[tokio::test]
async fn polling_a_busy_worker_does_not_count_toward_max_attempts() {
    let (world, _services) = World::running(1).await;
    let worker = Worker::serve(&world.journal, Duration::ZERO, 2).await;
    let steps = json!([
        { "id": "look", "uses": "test.shop/look", "with": {},
          "retry": { "maxAttempts": 1, "backoffMs": 20, "backoffMsMax": 20 } },
    ]);
    let history = world.run(&steps).await;
    assert_eq!(
        names(&history)[4..],
        [
            "execution.step.started look #1",
            "execution.step.completed look #1",
            "execution.completed",
        ]
    );
    assert_eq!(worker.counts(), [3]);
}

#[tokio::test]
async fn inputs_that_exceed_the_message_size_fail_the_run_without_looping() {
    let (world, _services) = World::running(1).await;
    let text = "x".repeat(200 * 1024);
    let binding = json!({ "$from": "/steps/big/output/text" });
    let steps = json!([
        { "id": "big", "uses": "core.echo/echo", "with": { "text": text } },
        { "id": "many", "uses": "core.echo/echo", "with": { "texts": vec![binding; 1000] } },
    ]);
    let history = world.run(&steps).await;
    assert_last(&history, "execution.failed STEP_FAILED");
}
