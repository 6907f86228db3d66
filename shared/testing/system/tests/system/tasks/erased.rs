//! Erasure of tasks, and of the executions that standing approvals depend on.

use serde_json::json;

use super::{Task, office, with_task_policy};
use crate::{
    people::users::as_user,
    storage::erasure::{
        AT_ONCE, DELETES_SOON, erase, request, residue::contains, stop_when_idle,
        storage::up_with_small_windows, until_completed,
    },
    support::agent::{Office, assert_status, pending},
};

#[tokio::test]
async fn a_task_is_erased_whole_once_it_has_ended() {
    let mut office = with_task_policy(Office::open_in(up_with_small_windows(&[], &[]).await));
    let task = Task::open(&office, &[]).await;
    task.read("Unrelated", "bob@example.com").await;
    let call = task
        .call("office__get", json!({ "customer": "customer-4711" }))
        .await
        .ran();
    let (id, token) = (task.id, task.token);
    let world = &mut office.world;
    world
        .type_in(&["erasure", "search", "customer-4711"])
        .stdout_has_all(&[&id, "includes 2 executions", "still open"]);
    world
        .type_in(&["erasure", "request", "privacy-1", &call, "--dry-run"])
        .stderr_has(&format!("`task:{id}`"));
    stop_when_idle(world).await;
    erase(world, &[&call])
        .exits(2)
        .stderr_has(&format!("--task {id}"));
    erase(world, &["--task", &id])
        .exits(1)
        .stdout_has_all(&["still open", "nothing was erased"]);
    world.again_with_env(&AT_ONCE, &[DELETES_SOON]).await;
    world.ask(&request("privacy-1", &["--containing", "customer-4711"]));
    world.ask(&["task", "close", &id]);
    world.process().line("2 executions, 1 task").await;
    until_completed(world, "privacy-1").await;
    assert!(!contains(&world.data(), super::REQUEST));
    world
        .type_in(&["task", "show", &id])
        .exits(1)
        .stderr_has("was erased");
    as_user(world, "desktop-agent", &token, &["execution", "list"]).stderr_has("UNAUTHENTICATED");
    world.replays_without_differences();
}

#[tokio::test]
async fn the_source_of_a_standing_approval_is_kept_until_that_ends() {
    let mut office = office().await;
    let mail = |body: &str| json!({ "to": "bob@example.com", "body": body });
    let agent = office.agent(0).await;
    let first = pending(&agent.call("office__send", mail("one")).await);
    agent.wait_until_blocked(&first).await;
    office.world.ask(&[
        "execution",
        "approve",
        &first,
        "--uses",
        "1",
        "--vary",
        "body",
        "--yes",
    ]);
    office.world.watch(&first).exits(0);
    stop_when_idle(&office.world).await;
    erase(&office.world, &[&first])
        .exits(1)
        .stdout_has("still active");
    office.world.again().await;
    office.restart_bridge().await;
    assert_status(
        &office
            .patient_agent()
            .await
            .call("office__send", mail("two"))
            .await,
        "completed",
    );
    stop_when_idle(&office.world).await;
    erase(&office.world, &["--containing", "bob@example.com"]).exits(0);
    office.world.again().await;
    office
        .world
        .type_in(&["report", "erasures"])
        .stdout_has(r#"(autonomous)","approver""#);
    // The agent never collected the first result, so this is a retry.
    let retry = office
        .agent(0)
        .await
        .call("office__send", mail("one"))
        .await;
    assert!(retry.to_string().contains("do not repeat it"), "{retry}");
    assert_eq!(office.calls().len(), 2);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn an_erased_write_still_makes_an_earlier_result_stale() {
    let mut office = office().await;
    let (agent, mut last) = (office.agent(0).await, String::new());
    let mail = |body: &str| json!({ "body": body });
    for body in ["one", "two"] {
        last = pending(&agent.call("office__send", mail(body)).await);
        agent.wait_until_blocked(&last).await;
        office.approve(&last);
        office.world.watch(&last).exits(0);
    }
    // A later plan of the same requester would itself make the result stale.
    office
        .world
        .watch(&office.world.submit(&[
            "Idle",
            "--as",
            "desktop-agent",
            "--draft",
            crate::cli::HELLO,
        ]))
        .exits(0);
    office.world.stop().await;
    erase(&office.world, &[&last]).exits(0);
    office.world.again().await;
    let agent = office.agent(0).await;
    let later = office
        .world
        .ask(&["ask", "execution.list", r#"{"actorId": "submitter"}"#]);
    assert_eq!(later["omitsErased"], true);
    assert_status(&agent.call("office__send", mail("one")).await, "stale");
    let waited = agent
        .request(
            "tools/call",
            json!({ "name": "wait_for_result", "arguments": { "executionId": last } }),
        )
        .await;
    assert!(waited.to_string().contains("ERASED"), "{waited}");
}
