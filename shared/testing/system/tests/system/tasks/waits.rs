//! Calls whose task changes while they wait.

use serde_json::{Value, json};

use super::{Task, office, recipients};
use crate::{cli::edit_json, support::agent::eventually};

/// Submits a plan that sends one message, and returns its execution.
fn submit(task: &Task<'_>, inputs: &Value) -> String {
    task.submit(std::slice::from_ref(inputs), &[])
}

#[tokio::test]
async fn a_pending_or_rejected_call_is_not_covered_in_another_form() {
    let office = office().await;
    let (world, task) = (
        &office.world,
        Task::open(&office, &["--step", "office/send=9"]).await,
    );
    let first = task.send("bob@example.com", "one").await.asked("");
    task.read("", "bob@example.com").await;
    task.send("Bob@example.com", "one").await.asked(&first);
    world.ask(&["execution", "reject", &first, "--reason", "no", "--yes"]);
    let plan = submit(&task, &json!({ "body": "one", "to": "bob@example.com" }));
    world.wait_until(&plan, "execution.step.blocked").await;
    assert!(recipients(&office).is_empty());

    task.send("bob@example.com", "two").await.ran();
    world.ask(&["execution", "approve", &plan, "--yes"]);
    world.wait_until(&plan, "execution.completed").await;
    // That approval covers only its own call.
    task.send("BOB@example.com", "one").await.asked(&first);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_call_that_waits_for_a_worker_loses_its_declared_step() {
    let office = office().await;
    office.bridge.kill9().await;
    let (world, task) = (
        &office.world,
        Task::open(&office, &["--step", "office/send"]).await,
    );
    let id = submit(&task, &json!({ "to": "ada@example.com" }));
    let attempts =
        || world.ask(&["execution", "get", &id])["execution"]["steps"][0]["attempts"].as_u64();
    eventually(|| (attempts() >= Some(2)).then_some(())).await;
    world.ask(&["task", "close", &task.id]);
    world.wait_until(&id, "execution.step.blocked").await;
    assert_eq!(
        world
            .type_in(&["report", "decisions"])
            .out
            .matches(&id)
            .count(),
        1
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn a_queued_call_runs_only_if_its_task_still_covers_it() {
    let office = office().await;
    let (world, bundle) = (&office.world, office.world.scratch("bundle"));
    edit_json(format!("{bundle}/bundle.json"), |it| {
        it["concurrency"] = json!({ "office": 1 });
    });
    world.ask(&["policy", "activate", &bundle]);
    let open = Task::open(&office, &["--step", "office/send=2"]).await;
    let closed = Task::open(&office, &["--step", "office/send"]).await;
    submit(&open, &json!({ "to": "ada@example.com", "slow": true }));
    office.slow_call.wait();
    let [stopped, covered] =
        [&closed, &open].map(|it| submit(it, &json!({ "to": "ada@example.com" })));
    for id in [&stopped, &covered] {
        world.wait_until(id, "execution.step.queued").await;
    }
    world.ask(&["task", "close", &closed.id]);
    // A verdict is reused for as long as any other revocation may take to reach the executor.
    let since = tokio::time::Instant::now();
    eventually(|| (since.elapsed() > contracts::hold::PROPAGATION_DELAY_MAX).then_some(())).await;
    office.slow_call.wait();
    world.wait_until(&stopped, "execution.step.blocked").await;
    world.wait_until(&covered, "execution.completed").await;
    assert_eq!(recipients(&office).len(), 2);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_held_call_loses_its_declared_step_when_its_task_ends() {
    let office = office().await;
    let (world, task) = (
        &office.world,
        Task::open(&office, &["--step", "office/send"]).await,
    );
    world.ask(&["hold", "place", "--skill", "office", "--reason", "a check"]);
    let id = submit(&task, &json!({ "to": "ada@example.com" }));
    world.wait_until(&id, "execution.held").await;
    world.ask(&["task", "close", &task.id]);
    world.ask(&["hold", "lift", "--skill", "office"]);
    world.wait_until(&id, "execution.step.blocked").await;
    assert!(recipients(&office).is_empty());
}

#[tokio::test]
async fn the_first_mcp_request_after_a_task_has_ended_is_challenged() {
    let office = office().await;
    for (method, tool) in [
        ("tools/call", "office__get"),
        ("tools/call", "wait_for_result"),
        ("ping", ""),
    ] {
        let task = Task::open(&office, &[]).await;
        task.read("", "").await;
        office.world.ask(&["task", "close", &task.id]);
        let request =
            json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": { "name": tool } });
        let response = task.agent.try_send(reqwest::Method::POST, &request).await;
        assert_eq!(response.status(), 401, "{request}");
        assert!(response.headers().contains_key("www-authenticate"));
    }
    assert_eq!(office.calls().len(), 3);
}
