//! Histories produced by the real deciders.

use contracts::{
    ids::ExecutionId,
    plan::{
        Mode, Start,
        Status::{
            self, AwaitingDraft, Blocked, Completed, Failed, Rejected, Running, Stopping, Verified,
        },
    },
};
use domain::execution::intake::{self, Submission};
use serde_json::{Value, json};

use crate::{
    copies::Copy,
    deciders::{World, ada, submission},
    documents::{bundle, with_large_amount},
    schedules,
    worker::Worker,
};

fn found() -> Value {
    json!({ "orderId": "A-1009", "paid": { "minor": 4250, "currency": "EUR" } })
}

fn refund_worker() -> Worker {
    finding(&["lookup"]).answers("refund", json!({ "refundId": "R-1" }))
}

/// Runs a refund playbook that includes a step with inputs from another step, a second verdict and a vote.
pub async fn refund(world: &mut World, key: &str) -> ExecutionId {
    let metadata = json!({ "playbook": "refund", "params": { "orderId": "A-1009" } });
    let submission = Submission {
        metadata: metadata.as_object().cloned(),
        ..submission("please refund order A-1009")
    };
    let id = world.submit_keyed(key, submission).await;
    world.run_to(id, refund_worker(), Blocked).await;
    world.approve(id, "refund").await;
    world.run_to(id, refund_worker(), Completed).await;
    id
}

pub fn echo_draft() -> Value {
    json!({ "steps": [
        { "id": "hello", "uses": "core.echo/echo", "with": { "text": "hello" } },
        { "id": "again", "uses": "core.echo/echo", "with": { "of": { "$from": "/steps/hello/output" } } },
        { "id": "pause", "uses": "core.wait/wait", "with": { "ms": 50 } },
    ] })
}

pub async fn echo(world: &mut World, number: u128) -> ExecutionId {
    let id = world.submit(number, "say hello", Some(echo_draft())).await;
    world.run(id, Worker::idle()).await;
    world.wait(id).await;
    world.run_to(id, Worker::idle(), Completed).await;
    id
}

/// Returns the export of a log with a refund and an echo, and the refund's ID.
pub async fn exported_refund() -> (Copy, ExecutionId) {
    let mut world = World::new(1).await;
    let id = refund(&mut world, "a").await;
    echo(&mut world, 1).await;
    (world.export().await, id)
}

fn refund_draft(retry: u32) -> Value {
    json!({ "steps": [{
        "id": "refund",
        "uses": "orders/refund",
        "retry": { "maxAttempts": retry, "backoffMs": 100 },
        "with": { "orderId": "A-1", "amount": { "minor": 100, "currency": "EUR" } },
    }] })
}

pub fn lookups_draft(count: usize) -> Value {
    let steps: Vec<Value> = (0..count)
        .map(|index| json!({ "id": format!("l{index}"), "uses": "orders/lookup", "with": { "orderId": "A-1" } }))
        .collect();
    json!({ "steps": steps })
}

/// Runs every path that an execution can take under these rules.
pub async fn all(world: &mut World) {
    refund(world, "first").await;
    echo(world, 1).await;

    // An intent with an invalid draft, and one for which an external planner offers an invalid draft and then a
    // valid one.
    let invalid = json!({ "steps": [{ "id": "x", "uses": "nothing/such", "with": {} }] });
    submit(world, 2, "faulty", Some(invalid.clone()), Rejected).await;
    let id = submit(world, 3, "something new", None, AwaitingDraft).await;
    world
        .request(id, |known, now| {
            intake::submit_draft(
                known,
                intake::Proposal::new(&invalid, Some("model-1")),
                &ada(),
                now,
            )
        })
        .await;
    world.run_to(id, Worker::idle(), AwaitingDraft).await;
    world
        .request(id, |known, now| {
            intake::submit_draft(
                known,
                intake::Proposal::new(&lookups_draft(3), None),
                &ada(),
                now,
            )
        })
        .await;
    let worker = finding(&["l0", "l1", "l2"]);
    world.run_to(id, worker, Completed).await;
    // No draft is offered before the timeout.
    let id = submit(world, 4, "something else", None, AwaitingDraft).await;
    world.wait(id).await;
    world.run_to(id, Worker::idle(), Rejected).await;

    // Policy blocks the intent, because its text has invisible characters.
    let text = "refund this\u{e0061}\u{e006c}\u{e006c}\u{e0021}";
    submit(world, 5, text, Some(refund_draft(1)), Rejected).await;

    // One step is skipped by its condition, and another because it depends on the skipped step.
    let echo = "core.echo/echo";
    let draft = json!({ "steps": [
        { "id": "a", "uses": echo, "with": { "filter": { "$literal": { "$gte": 21 } } } },
        { "id": "b", "uses": echo, "with": {}, "when": "size(steps.a.output) > 99" },
        { "id": "c", "uses": echo, "with": {}, "needs": ["b"] },
        { "id": "d", "uses": echo, "with": { "text": { "$text": "b: {{/steps/b/output/x|skipped}}" } }, "after": ["c"] },
    ] });
    let text = "only what is needed";
    submit(world, 6, text, Some(draft), Completed).await;

    // A hold temporarily stops all steps.
    world.hold().await;
    let hello = json!({ "steps": [{ "id": "hello", "uses": "core.echo/echo", "with": {} }] });
    let id = submit(world, 7, "say hello later", Some(hello), Running).await;
    world.lift().await;
    world.run_to(id, Worker::idle(), Completed).await;

    schedules::all(world).await;

    with_user_requests(world).await;
    with_failures(world).await;

    // The log ends while this execution is in flight.
    blocked_refund(world, 30, 1).await;
}

/// Submits an intent, runs it while no worker responds, and checks its status.
async fn submit(
    world: &mut World,
    number: u128,
    text: &str,
    draft: Option<Value>,
    status: Status,
) -> ExecutionId {
    let id = world.submit(number, text, draft).await;
    world.run_to(id, Worker::idle(), status).await;
    id
}

async fn blocked_refund(world: &mut World, number: u128, attempts: u32) -> ExecutionId {
    let draft = Some(refund_draft(attempts));
    submit(world, number, "refund this", draft, Blocked).await
}

pub async fn running_lookups(world: &mut World, number: u128, count: usize) -> ExecutionId {
    let draft = Some(lookups_draft(count));
    submit(world, number, "look up", draft, Running).await
}

/// Returns a worker that completes these lookup steps.
pub fn finding(steps: &[&str]) -> Worker {
    let answers = |worker: Worker, step: &&str| worker.answers(step, found());
    steps.iter().fold(Worker::idle(), answers)
}

async fn with_user_requests(world: &mut World) {
    let id = blocked_refund(world, 10, 1).await;
    world.reject(id, "refund", "not this one").await;
    world.run_to(id, Worker::idle(), Failed).await;

    let id = blocked_refund(world, 11, 1).await;
    world.wait(id).await;
    world.run_to(id, Worker::idle(), Failed).await;

    // Cancelled during a wait.
    let wait =
        json!({ "steps": [{ "id": "w", "uses": "core.wait/wait", "with": { "ms": 60_000 } }] });
    let id = submit(world, 12, "wait", Some(wait), Running).await;
    world.cancel(id, None).await;
    world.run_to(id, Worker::idle(), Failed).await;

    // Cancelled during a call. The call's result is still recorded.
    let id = running_lookups(world, 13, 1).await;
    world.cancel(id, Some("enough")).await;
    world.restart_executor();
    world.run_to(id, Worker::idle(), Failed).await;

    // Verified again, then started manually.
    let manual = Submission {
        draft: Some(lookups_draft(1)),
        start: Start::Manual,
        ..submission("look up by hand")
    };
    let id = world.submit_keyed("manual", manual.clone()).await;
    world.run_to(id, Worker::idle(), Verified).await;
    let state = world.execution(id).await;
    let plan = state.valid_state().unwrap().compiled().unwrap().plan_id;
    world
        .request(id, |known, now| intake::verify(known, plan, &ada(), now))
        .await;
    world.run_to(id, Worker::idle(), Verified).await;
    world
        .request(id, |known, now| {
            intake::start(known, plan, Some(Mode::Assist), &ada(), now)
        })
        .await;
    world.run_to(id, Worker::idle(), Blocked).await;
    world.approve(id, "l0").await;
    world.run_to(id, finding(&["l0"]), Completed).await;

    // This execution is not started before the timeout.
    let text = "never".to_owned();
    let never = Submission { text, ..manual };
    let id = world.submit_keyed("never", never).await;
    world.run_to(id, Worker::idle(), Verified).await;
    world.wait(id).await;
    world.run_to(id, Worker::idle(), Failed).await;

    let observed = Submission {
        draft: Some(lookups_draft(1)),
        mode: Mode::Observe,
        ..submission("only look at it")
    };
    let id = world.submit_keyed("observe", observed).await;
    world.run_to(id, Worker::idle(), Completed).await;
}

async fn with_failures(world: &mut World) {
    // Retried until no attempts remain.
    let busy = || Worker::idle().fails("refund", "BUSY", true);
    let id = blocked_refund(world, 20, 2).await;
    world.approve(id, "refund").await;
    world.run_to(id, busy(), Running).await;
    world.wait(id).await;
    world.run_to(id, busy(), Failed).await;

    // The executor crashes twice with calls in flight. It restarts before the first calls time out, and after the
    // remaining calls have timed out.
    let id = running_lookups(world, 21, 3).await;
    world.restart_executor();
    world.run_to(id, finding(&["l1"]), Running).await;
    world.restart_executor();
    world.pass(60_000);
    world.run_to(id, Worker::idle(), Running).await;
    for status in [Running, Completed] {
        world.wait(id).await;
        world.run_to(id, finding(&["l0", "l2"]), status).await;
    }

    // The executor loses track of its own calls twice: once before they time out, and once after.
    let id = running_lookups(world, 24, 2).await;
    world.forget_calls();
    world.run_to(id, Worker::idle(), Running).await;
    world.forget_calls();
    world.pass(60_000);
    world.run_to(id, Worker::idle(), Running).await;
    world.cancel(id, None).await;
    world.run_to(id, Worker::idle(), Failed).await;

    // The policy changes while an approval is pending, and then the skill is disabled.
    let id = blocked_refund(world, 22, 1).await;
    world.activate(with_large_amount(10)).await;
    world.approve(id, "refund").await;
    world.run_to(id, Worker::idle(), Blocked).await;
    world.approve(id, "refund").await;
    world.disable_skill().await;
    world.run_to(id, Worker::idle(), Failed).await;
    world.activate(bundle()).await;
    world.install("1.0.1").await;

    // The deadline passes while the execution is running.
    let late = Submission {
        draft: Some(lookups_draft(2)),
        deadline_at: Some(world.in_ms(1_000)),
        ..submission("in time")
    };
    let id = world.submit_keyed("late", late).await;
    world.run_to(id, Worker::idle(), Running).await;
    world.wait(id).await;
    world.run_to(id, finding(&["l0"]), Stopping).await;
    world.restart_executor();
    world.run_to(id, Worker::idle(), Failed).await;

    // A worker returns an output that does not match the action's schema. The executor records a failure.
    let id = world.submit(23, "look up", Some(lookups_draft(1))).await;
    let worker = Worker::idle().fails("l0", "OUTPUT_INVALID", false);
    world.run_to(id, worker, Failed).await;
}
