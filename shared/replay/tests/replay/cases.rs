//! Histories produced by the real deciders.

use contracts::{
    ids::ExecutionId,
    plan::{Mode, Start, Status},
};
use domain::execution::intake::{self, Ballot, Submission};
use serde_json::{Value, json};

use crate::{
    documents::bundle,
    schedules,
    worker::Worker,
    world::{World, ada, grace, step, submission},
};

fn refund_metadata() -> Value {
    json!({ "playbook": "refund", "params": { "orderId": "A-1009" } })
}

pub fn found() -> Value {
    json!({ "orderId": "A-1009", "paid": { "minor": 4250, "currency": "EUR" } })
}

fn refund_worker() -> Worker {
    Worker::idle()
        .answers("lookup", found())
        .answers("refund", json!({ "refundId": "R-1" }))
}

/// Runs a refund playbook that includes a step with inputs from another step, a second verdict and a vote.
pub async fn refund(world: &mut World, key: &str) -> ExecutionId {
    let Value::Object(metadata) = refund_metadata() else {
        unreachable!()
    };
    let submission = Submission {
        metadata: Some(metadata),
        ..submission("please refund order A-1009")
    };
    let id = world.submit_keyed(key, submission).await;
    world.rest(id, refund_worker()).await;
    assert_eq!(world.execution(id).await.status(), Some(Status::Blocked));
    world.approve(id, "refund", grace()).await;
    world.rest(id, refund_worker()).await;
    assert_eq!(world.execution(id).await.status(), Some(Status::Completed));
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
    world.rest(id, Worker::idle()).await;
    world.wait(id).await;
    world.rest(id, Worker::idle()).await;
    assert_eq!(world.execution(id).await.status(), Some(Status::Completed));
    id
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
    let faulty = json!({ "steps": [{ "id": "x", "uses": "nothing/such", "with": {} }] });
    let id = world.submit(2, "faulty", Some(faulty.clone())).await;
    rests_as(world, id, Worker::idle(), Status::Rejected).await;
    let id = world.submit(3, "something new", None).await;
    rests_as(world, id, Worker::idle(), Status::AwaitingDraft).await;
    world
        .ask(id, |known, now| {
            intake::submit_draft(known, &faulty, Some("model-1"), &ada(), now)
        })
        .await;
    rests_as(world, id, Worker::idle(), Status::AwaitingDraft).await;
    world
        .ask(id, |known, now| {
            intake::submit_draft(known, &lookups_draft(3), None, &ada(), now)
        })
        .await;
    let worker = (Worker::idle().answers("l0", found()))
        .answers("l1", found())
        .answers("l2", found());
    rests_as(world, id, worker, Status::Completed).await;
    // No draft is offered before the timeout.
    let id = world.submit(4, "something else", None).await;
    rests_as(world, id, Worker::idle(), Status::AwaitingDraft).await;
    world.wait(id).await;
    rests_as(world, id, Worker::idle(), Status::Rejected).await;

    // Policy blocks the intent, because its text has invisible characters.
    let id = world
        .submit(
            5,
            "refund this\u{e0061}\u{e006c}\u{e006c}\u{e0021}",
            Some(refund_draft(1)),
        )
        .await;
    rests_as(world, id, Worker::idle(), Status::Rejected).await;

    // One step is skipped by its condition, and another because it depends on the skipped step.
    let echo = |id: &str, more: Value| {
        let mut step = json!({ "id": id, "uses": "core.echo/echo", "with": {} });
        if let (Value::Object(step), Value::Object(more)) = (&mut step, more) {
            step.extend(more);
        }
        step
    };
    let steps = [
        echo(
            "a",
            json!({ "with": { "filter": { "$literal": { "$gte": 21 } } } }),
        ),
        echo("b", json!({ "when": "size(steps.a.output) > 99" })),
        echo("c", json!({ "needs": ["b"] })),
        echo(
            "d",
            json!({ "after": ["c"], "with": { "text": { "$text": "b: {{/steps/b/output/x|skipped}}" } } }),
        ),
    ];
    let id = world
        .submit(6, "only what is needed", Some(json!({ "steps": steps })))
        .await;
    rests_as(world, id, Worker::idle(), Status::Completed).await;

    // A hold temporarily stops all steps.
    world.hold().await;
    let hello = json!({ "steps": [{ "id": "hello", "uses": "core.echo/echo", "with": {} }] });
    let id = world.submit(7, "say hello later", Some(hello)).await;
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world.lift().await;
    rests_as(world, id, Worker::idle(), Status::Completed).await;

    schedules::all(world).await;

    by_people(world).await;
    by_failures(world).await;

    // The log ends while this execution is in flight.
    let id = world.submit(30, "refund this", Some(refund_draft(1))).await;
    rests_as(world, id, Worker::idle(), Status::Blocked).await;
}

async fn rests_as(world: &mut World, id: ExecutionId, worker: Worker, status: Status) {
    world.rest(id, worker).await;
    let state = world.execution(id).await;
    assert_eq!(state.status(), Some(status), "{:?}", world.names(id).await);
}

async fn by_people(world: &mut World) {
    let blocked = async |world: &mut World, number| {
        let id = world
            .submit(number, "refund this", Some(refund_draft(1)))
            .await;
        rests_as(world, id, Worker::idle(), Status::Blocked).await;
        id
    };
    let id = blocked(world, 10).await;
    world
        .ask(id, |known, now| {
            let ballot = Ballot {
                step: step("refund"),
                block: None,
                by: grace(),
                plan_hash: None,
                inputs_digest: None,
            };
            intake::reject(known, &ballot, "not this one", now)
        })
        .await;
    rests_as(world, id, Worker::idle(), Status::Failed).await;

    let id = blocked(world, 11).await;
    world.wait(id).await;
    rests_as(world, id, Worker::idle(), Status::Failed).await;

    // Cancelled during a wait.
    let wait =
        json!({ "steps": [{ "id": "w", "uses": "core.wait/wait", "with": { "ms": 60_000 } }] });
    let id = world.submit(12, "wait", Some(wait)).await;
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world
        .ask(id, |known, now| intake::cancel(known, &ada(), None, now))
        .await;
    rests_as(world, id, Worker::idle(), Status::Failed).await;

    // Cancelled during a call. The call's result is still recorded.
    let id = world.submit(13, "look up", Some(lookups_draft(1))).await;
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world
        .ask(id, |known, now| {
            intake::cancel(known, &ada(), Some("enough"), now)
        })
        .await;
    world.restart_executor();
    rests_as(world, id, Worker::idle(), Status::Failed).await;

    // Verified again, then started manually.
    let manual = Submission {
        draft: Some(lookups_draft(1)),
        start: Start::Manual,
        ..submission("look up by hand")
    };
    let id = world.submit_keyed("manual", manual.clone()).await;
    rests_as(world, id, Worker::idle(), Status::Verified).await;
    let plan = world
        .execution(id)
        .await
        .valid_state()
        .unwrap()
        .compiled()
        .unwrap()
        .plan_id;
    world
        .ask(id, |known, now| intake::verify(known, plan, &ada(), now))
        .await;
    rests_as(world, id, Worker::idle(), Status::Verified).await;
    world
        .ask(id, |known, now| {
            intake::start(known, plan, Some(Mode::Assist), &ada(), now)
        })
        .await;
    rests_as(world, id, Worker::idle(), Status::Blocked).await;
    world.approve(id, "l0", grace()).await;
    rests_as(
        world,
        id,
        Worker::idle().answers("l0", found()),
        Status::Completed,
    )
    .await;

    // This execution is not started before the timeout.
    let id = world
        .submit_keyed(
            "never",
            Submission {
                text: "never".to_owned(),
                ..manual
            },
        )
        .await;
    rests_as(world, id, Worker::idle(), Status::Verified).await;
    world.wait(id).await;
    rests_as(world, id, Worker::idle(), Status::Failed).await;

    let observed = Submission {
        draft: Some(lookups_draft(1)),
        mode: Mode::Observe,
        ..submission("only look at it")
    };
    let id = world.submit_keyed("observe", observed).await;
    rests_as(world, id, Worker::idle(), Status::Completed).await;
}

async fn by_failures(world: &mut World) {
    // Retried until no attempts remain.
    let id = world.submit(20, "refund this", Some(refund_draft(2))).await;
    rests_as(world, id, Worker::idle(), Status::Blocked).await;
    world.approve(id, "refund", grace()).await;
    rests_as(
        world,
        id,
        Worker::idle().fails("refund", "BUSY", true),
        Status::Running,
    )
    .await;
    world.wait(id).await;
    rests_as(
        world,
        id,
        Worker::idle().fails("refund", "BUSY", true),
        Status::Failed,
    )
    .await;

    // The executor crashes twice with calls in flight. It restarts before the first calls time out, and after the
    // remaining calls have timed out.
    let id = world.submit(21, "look up", Some(lookups_draft(3))).await;
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world.restart_executor();
    rests_as(
        world,
        id,
        Worker::idle().answers("l1", found()),
        Status::Running,
    )
    .await;
    world.restart_executor();
    world.pass(60_000);
    rests_as(world, id, Worker::idle(), Status::Running).await;
    for status in [Status::Running, Status::Completed] {
        world.wait(id).await;
        let worker = Worker::idle().answers("l0", found()).answers("l2", found());
        rests_as(world, id, worker, status).await;
    }

    // The executor loses track of its own calls twice: once before they time out, and once after.
    let id = world.submit(24, "look up", Some(lookups_draft(2))).await;
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world.lose_sight();
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world.lose_sight();
    world.pass(60_000);
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world
        .ask(id, |known, now| intake::cancel(known, &ada(), None, now))
        .await;
    rests_as(world, id, Worker::idle(), Status::Failed).await;

    // The policy changes while an approval is pending, and then the skill is disabled.
    let id = world.submit(22, "refund this", Some(refund_draft(1))).await;
    rests_as(world, id, Worker::idle(), Status::Blocked).await;
    let mut other = bundle();
    other.thresholds.insert("large_amount_minor".to_owned(), 10);
    world.activate(other).await;
    world.approve(id, "refund", grace()).await;
    rests_as(world, id, Worker::idle(), Status::Blocked).await;
    world.approve(id, "refund", grace()).await;
    world.disable_skill().await;
    rests_as(world, id, Worker::idle(), Status::Failed).await;
    world.activate(bundle()).await;
    world.install("1.0.1").await;

    // The deadline passes while the execution is running.
    let late = Submission {
        draft: Some(lookups_draft(2)),
        deadline_at: Some(world.in_ms(1_000)),
        ..submission("in time")
    };
    let id = world.submit_keyed("late", late).await;
    rests_as(world, id, Worker::idle(), Status::Running).await;
    world.wait(id).await;
    rests_as(
        world,
        id,
        Worker::idle().answers("l0", found()),
        Status::Stopping,
    )
    .await;
    world.restart_executor();
    rests_as(world, id, Worker::idle(), Status::Failed).await;

    // A worker returns an output that does not match the action's schema. The executor records a failure.
    let id = world.submit(23, "look up", Some(lookups_draft(1))).await;
    rests_as(
        world,
        id,
        Worker::idle().fails("l0", "OUTPUT_INVALID", false),
        Status::Failed,
    )
    .await;
}
