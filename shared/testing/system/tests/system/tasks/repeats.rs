//! Calls that repeat a step of another execution in another form.

use serde_json::{Value, json};

use super::{Task, office, recipients};
use crate::cli::{correction, resolution};

const ADA: &str = "ada@example.com";
const DECLARED: &[&str] = &["--step", "office/send=20"];

fn mail(body: &str) -> Value {
    json!({ "to": ADA, "body": body })
}

#[tokio::test]
async fn a_failed_plan_leaves_only_its_steps_without_effect_covered() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    let crash = json!({ "to": ADA, "reply": "crash" });
    let plan = task.submit(&[mail("sent"), crash.clone(), mail("never reached")], &[]);
    world.wait_until(&plan, "execution.failed").await;
    task.send(ADA, "sent")
        .await
        .asked(&format!("already took effect, in execution {plan}"));
    let repeated = task
        .call("office__send", crash.clone())
        .await
        .asked(&format!("unknown outcome, in execution {plan}"));
    task.send(ADA, "never reached").await.ran();
    assert_eq!(recipients(&office).len(), 3);

    task.agent.cancel_execution(&repeated).await;
    world.ask(&resolution(
        &plan,
        "mail1",
        &["--not-done", "--no-resume"],
        "it is not there",
    ));
    world
        .wait_until(&task.submit(&[crash], &[]), "execution.failed")
        .await;
    assert_eq!(recipients(&office).len(), 4);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_held_call_stays_cancelled_unless_its_agent_cancelled_it() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    world.ask(&["hold", "place", "--skill", "office", "--reason", "a check"]);
    let stopped = task.submit(&[mail("first"), mail("second")], &[]);
    let withdrawn = task.submit(&[mail("third")], &[]);
    for id in [&stopped, &withdrawn] {
        world.wait_until(id, "execution.held").await;
    }
    world.ask(&["execution", "cancel", &stopped]);
    task.agent.cancel_execution(&withdrawn).await;
    world.ask(&["hold", "lift", "--skill", "office"]);
    for body in ["first", "second"] {
        let arguments =
            json!({ "to": "Ada@example.com", "body": body, "dryRun": false, "_callId": body });
        task.call("office__send", arguments)
            .await
            .asked(&format!("was cancelled, in execution {stopped}"));
    }
    task.send(ADA, "third").await.ran();
    assert_eq!(recipients(&office), [ADA]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_running_or_corrected_call_is_not_covered_again() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    let corrected = task.send("bob@example.com", "wrong").await.asked("");
    let inputs = json!({ "to": "bob@example.com", "body": "right" }).to_string();
    world.ask(&correction(&corrected, "call", &inputs, "a mistake"));
    task.agent.wait_until_blocked(&corrected).await;
    office.wait_until_listed(&corrected);
    world.type_in(&["task", "show", &task.id]).stdout_has(
        "corrected by `approver`; in the original call, the recipient in `to` is neither",
    );
    task.read("", "bob@example.com").await;
    task.send("Bob@example.com", "wrong")
        .await
        .asked("had its inputs changed");

    let slow = json!({ "to": ADA, "slow": true });
    let running = task.submit(std::slice::from_ref(&slow), &[]);
    office.slow_call.wait();
    task.call("office__send", slow)
        .await
        .asked("had not finished");
    office.slow_call.wait();
    world.wait_until(&running, "execution.completed").await;
    assert_eq!(recipients(&office), [ADA]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_preview_counts_the_uses_of_its_steps_and_consumes_none() {
    let office = office().await;
    let (world, task) = (
        &office.world,
        Task::open(&office, &["--step", "office/send=2"]).await,
    );
    let verdicts = async |bodies: [&str; 3]| {
        let id = task.submit(&bodies.map(mail), &["--mode", "observe"]);
        world.wait_until(&id, "plan.verified").await;
        let steps = world.ask(&["execution", "get", &id])["execution"]["steps"].take();
        [0, 1, 2].map(|index| steps[index]["verdict"].clone())
    };
    assert_eq!(
        verdicts(["a", "b", "c"]).await,
        ["autonomous", "autonomous", "assist"]
    );
    task.send(ADA, "a").await.ran();
    task.send(ADA, "b").await.ran();
    let id = task.send(ADA, "c").await.asked("no declared step");
    world.ask(&[
        "execution",
        "approve",
        &id,
        "--uses",
        "1",
        "--vary",
        "body",
        "--yes",
    ]);
    world.wait_until(&id, "execution.completed").await;
    assert_eq!(
        verdicts(["d", "e", "f"]).await,
        ["autonomous", "assist", "assist"]
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn a_duplicate_that_waits_is_not_covered_once_the_first_call_has_completed() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    let slow = json!({ "to": ADA, "slow": true });
    let first = task.submit(std::slice::from_ref(&slow), &[]);
    office.slow_call.wait();
    world.ask(&["hold", "place", "--skill", "office", "--reason", "a check"]);
    let second = task.submit(&[slow], &[]);
    world.wait_until(&second, "execution.held").await;
    office.slow_call.wait();
    world.wait_until(&first, "execution.completed").await;
    world.ask(&["hold", "lift", "--skill", "office"]);
    world.wait_until(&second, "execution.step.blocked").await;
    world.replays_without_differences();
}

#[tokio::test]
async fn a_retry_is_not_covered_after_an_identical_call_was_rejected_or_allowed() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    let not_done = |id: &str, step| {
        world.ask(&resolution(
            id,
            step,
            &["--not-done", "--no-resume"],
            "it is not there",
        ))
    };
    for (vote, reason) in [("reject", "was rejected"), ("approve", "was allowed after")] {
        let crash = json!({ "to": ADA, "body": vote, "reply": "crash" });
        let first = task.submit(std::slice::from_ref(&crash), &[]);
        world.wait_until(&first, "execution.failed").await;
        let second = task
            .call("office__send", crash)
            .await
            .asked("unknown outcome");
        world.ask(&["execution", vote, &second, "--note", "checked", "--yes"]);
        world.wait_until(&second, "execution.failed").await;
        if vote == "approve" {
            not_done(&second, "call");
        }
        not_done(&first, "mail0");
        world.ask(&["execution", "retry", &first]);
        world.wait_until(&first, "execution.step.blocked").await;
        world
            .type_in(&["execution", "explain", &first])
            .stdout_has(reason);
    }
    assert_eq!(recipients(&office).len(), 3);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_plan_is_rolled_back_automatically_each_time_it_is_cancelled() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    for body in ["first", "second"] {
        let plan = json!({ "steps": [
            { "id": "invite", "uses": "office/send", "with": mail("come"), "compensate": { "uses": "office/send", "with": mail("stay") } },
            { "id": "ask", "uses": "office/send", "needs": ["invite"], "with": { "to": "bob@example.com", "body": body } },
        ] });
        let id = crate::support::agent::pending(&task.agent.submit_plan("Invite", &plan).await);
        world.wait_until(&id, "execution.step.blocked").await;
        task.agent.cancel_execution(&id).await;
        world.wait_until(&id, "execution.failed").await;
    }
    assert_eq!(recipients(&office), [ADA; 4]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_retry_after_an_unknown_outcome_is_not_covered_even_if_the_action_is_idempotent() {
    let mut office = office().await;
    office.edit("send", "remembersKeys", true);
    office.edit("send", "retry", json!({ "maxAttempts": 1 }));
    office.upgrade();
    office.restart_bridge().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    let old = task.submit(
        &[json!({ "to": ADA, "body": "old", "reply": "crash" })],
        &[],
    );
    world.wait_until(&old, "execution.failed").await;
    task.send(ADA, "new").await.ran();
    world.ask(&["execution", "retry", &old]);
    world.wait_until(&old, "execution.step.blocked").await;
    world
        .type_in(&["execution", "explain", &old])
        .stdout_has("before an operator repeated it");
    assert_eq!(recipients(&office).len(), 2);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_preview_counts_the_uses_of_compensations() {
    let office = office().await;
    let plan = json!({ "steps": [
        { "id": "invite", "uses": "office/send", "with": mail("come"), "compensate": { "uses": "office/send", "with": mail("stay") } },
    ] });
    for (declared, verdict) in [("office/send=1", "assist"), ("office/send=2", "autonomous")] {
        let task = Task::open(&office, &["--step", declared]).await;
        let id = task.submit_draft(&plan, &["--mode", "observe"]);
        office.world.wait_until(&id, "plan.verified").await;
        let steps = office.world.ask(&["execution", "get", &id])["execution"]["steps"].take();
        assert_eq!(
            [&steps[0]["verdict"], &steps[1]["verdict"]],
            ["autonomous", verdict]
        );
    }
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_standing_approval_treats_an_omitted_input_as_its_default() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, &[]).await);
    let id = task.send("bob@example.com", "a").await.asked("");
    world.ask(&["execution", "approve", &id, "--vary", "body", "--yes"]);
    world.wait_until(&id, "execution.completed").await;
    let send = |dry_run| {
        task.call(
            "office__send",
            json!({ "to": "bob@example.com", "body": "b", "dryRun": dry_run }),
        )
    };
    send(false).await.ran();
    send(true).await.asked("");
    world.replays_without_differences();
}

#[tokio::test]
async fn closing_a_task_reports_a_rollback_in_progress() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, DECLARED).await);
    let plan = json!({ "steps": [
        { "id": "invite", "uses": "office/send", "with": mail("come"), "compensate": { "uses": "office/send", "with": { "to": ADA, "slow": true } } },
        { "id": "ask", "uses": "office/send", "needs": ["invite"], "with": { "to": "bob@example.com" } },
    ] });
    let id = task.submit_draft(&plan, &[]);
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&["execution", "cancel", &id]);
    office.slow_call.wait();
    let closed = world.type_in(&["task", "close", &task.id]);
    office.slow_call.wait();
    closed.stdout_has("1 stopping execution, whose compensations may now need approval");
}
