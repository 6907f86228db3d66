//! Standing approvals, together with corrections, revocations and retries.

use serde_json::json;

use super::{ATTACKER, Task, office, recipients};
use crate::{
    cli::correction,
    people::{remote_users::add, users::as_user},
    storage::backups::{backup, restore},
    world::{World, data_in, directory},
};

const TO: &str = "bob@example.com";
const UNKNOWN: &str = "neither in the user's request";

#[tokio::test]
async fn a_standing_approval_covers_its_values_and_uses_in_its_task() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, &[]).await);
    let first = task.send(TO, "one").await.asked(UNKNOWN);
    for (name, error) in [
        ("to", "`to` is a sensitive input"),
        ("bdy", "no input `bdy`"),
    ] {
        let vote = world.type_in(&["execution", "approve", &first, "--vary", name, "--yes"]);
        vote.exits(1).stdout_has(super::REQUEST).stderr_has(error);
    }
    world.ask(&[
        "execution",
        "approve",
        &first,
        "--uses",
        "2",
        "--vary",
        "body",
        "--yes",
    ]);
    world.wait_until(&first, "execution.completed").await;

    // A sensitive value never varies.
    task.send(ATTACKER, "two").await.asked(UNKNOWN);
    task.send(TO, "see evil.example/login")
        .await
        .asked("the link in `body`");
    task.call(
        "office__send",
        json!({ "to": TO, "body": "two", "bcc": ATTACKER }),
    )
    .await
    .asked(UNKNOWN);
    Task::open(&office, &[])
        .await
        .send(TO, "two")
        .await
        .asked(UNKNOWN);

    let covered = task.send(TO, "two").await.ran();
    let citation = format!("the standing approval that `approver` gave in execution {first}");
    world
        .type_in(&["task", "show", &task.id])
        .stdout_has_all(&[&citation, "1 use left"]);
    world
        .type_in(&["events", "account", &covered])
        .stdout_has("the standing approval");
    world
        .type_in(&["report", "decisions"])
        .stdout_has(&citation);
    world
        .type_in(&["report", "approvals"])
        .stdout_has("up to 2 later calls in the task within 1 day");
    task.send(TO, "three").await.ran();
    task.send(TO, "four").await.asked("has no uses left");
    world
        .type_in(&["task", "show", &task.id])
        .stdout_has("0 uses left");
    assert_eq!(recipients(&office), [TO; 3]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_standing_approval_ends_with_a_revocation_and_covers_the_corrected_inputs() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, &[]).await);
    let grace = add(world, "grace", &["--role", "approver"]);
    let approve = async |id: &str| {
        let vote = as_user(
            world,
            "grace",
            &grace,
            &[
                "--json",
                "execution",
                "approve",
                id,
                "--vary",
                "body",
                "--yes",
            ],
        );
        world.wait_until(id, "execution.completed").await;
        vote.json()["blockId"].as_str().unwrap().to_owned()
    };

    let first = task.send(ATTACKER, "one").await.asked(UNKNOWN);
    let inputs = json!({ "to": TO, "body": "one" }).to_string();
    world
        .type_in(&correction(&first, "call", &inputs, "the right recipient"))
        .exits(0);
    task.agent.wait_until_blocked(&first).await;
    let approval = approve(&first).await;
    task.send(ATTACKER, "two").await.asked(UNKNOWN);
    task.send(TO, "two").await.ran();

    world.ask(&["task", "revoke", &task.id, &approval]);
    approve(&task.send(TO, "three").await.asked("was revoked")).await;
    task.send(TO, "four").await.ran();

    for role in ["viewer", "approver"] {
        world.ask(&["user", "change", "grace", "--role", role]);
    }
    approve(&task.send(TO, "after the demotion").await.asked(UNKNOWN)).await;

    world.ask(&["user", "revoke", "grace"]);
    task.send(TO, "five").await.asked(UNKNOWN);
    assert_eq!(
        world.ask(&["task", "show", &task.id])["task"]["standingApprovals"],
        json!([])
    );
    assert_eq!(recipients(&office), [TO; 5]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_rejected_or_cancelled_call_is_not_covered_when_it_is_repeated() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, &[]).await);
    let rejected = task.send(TO, "rejected").await.asked(UNKNOWN);
    let cancelled = task.send(TO, "cancelled").await.asked(UNKNOWN);
    let first = task.send(TO, "one").await.asked(UNKNOWN);
    world.ask(&["execution", "approve", &first, "--vary", "body", "--yes"]);
    world.wait_until(&first, "execution.completed").await;
    let warning = "a standing approval still covers other calls of `send`";
    world
        .type_in(&["execution", "reject", &rejected, "--reason", "no", "--yes"])
        .stdout_has(warning);
    world
        .type_in(&["execution", "cancel", &cancelled])
        .stdout_has(warning);

    let result = task
        .agent
        .call("office__send", json!({ "to": TO, "body": "rejected" }))
        .await;
    assert_eq!(result["isError"], true);
    let again = task
        .send(TO, "rejected")
        .await
        .asked(&format!("was rejected, in execution {rejected}"));
    // The agent cannot clear the rejection by cancelling its repetition.
    as_user(
        world,
        "desktop-agent",
        &task.token,
        &["execution", "cancel", &again],
    )
    .exits(0);
    task.send(TO, "rejected").await.asked("was rejected");
    task.send(TO, "cancelled")
        .await
        .asked(&format!("was cancelled, in execution {cancelled}"));
    task.send(TO, "two").await.ran();
    assert_eq!(recipients(&office), [TO; 2]);
    world
        .type_in(&["task", "show", &task.id])
        .stdout_has_all(&["approved by `approver`", "rejected by `approver`: no"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn the_narrowest_standing_approval_is_used_first() {
    let office = office().await;
    let (world, task) = (&office.world, Task::open(&office, &[]).await);
    for (body, terms) in [("same", &[][..]), ("other", &["--vary", "body"])] {
        let id = task.send(TO, body).await.asked(UNKNOWN);
        world.ask(
            &[
                &["execution", "approve", &id, "--yes", "--uses", "1"],
                terms,
            ]
            .concat(),
        );
        world.wait_until(&id, "execution.completed").await;
        // Collect the result, so that an identical call starts a new execution.
        task.send(TO, body).await.ran();
    }
    task.send(TO, "same").await.ran();
    task.send(TO, "different").await.ran();
    task.send(TO, "one too many").await.asked(UNKNOWN);
}

#[tokio::test]
async fn neither_a_repetition_nor_an_exceeded_budget_is_covered() {
    let office = office().await;
    let (world, task) = (
        &office.world,
        Task::open(&office, &["--step", "office/send=5"]).await,
    );
    for to in ["ada@example.com", TO] {
        let draft = json!({ "steps": [{ "id": "call", "uses": "office/send", "with": { "to": to, "reply": "crash" } }] });
        let words = [
            "--json",
            "intent",
            "submit",
            "Send it",
            "--draft",
            &draft.to_string(),
        ];
        let submitted = as_user(world, "desktop-agent", &task.token, &words).json();
        let id = submitted["executionId"].as_str().unwrap();
        if to == TO {
            task.agent.wait_until_blocked(id).await;
            world.ask(&["execution", "approve", id, "--standing", "--yes"]);
        }
        world.wait_until(id, "execution.failed").await;
        world.ask(&["execution", "retry", id, "--confirm", "call"]);
        task.agent.wait_until_blocked(id).await;
        world
            .type_in(&["execution", "explain", id])
            .stdout_has("an operator repeated it");
    }
    assert_eq!(recipients(&office).len(), 2);

    let directory = world.scratch("bundle");
    let budget = r#"@id("many") @reason("many mails") forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"office/send")
        unless { context has limits.mails && context.limits.mails.count < 1 };"#;
    std::fs::write(format!("{directory}/own.cedar"), budget).unwrap();
    crate::cli::edit_json(format!("{directory}/bundle.json"), |bundle| {
        bundle["limits"] = json!({ "mails": { "of": ["office/send"], "per": "month" } });
    });
    world.ask(&["policy", "activate", &directory]);
    let first = task.send(TO, "one").await.asked("many mails");
    let vote = world.type_in(&["execution", "approve", &first, "--vary", "body", "--yes"]);
    vote.exits(1).stderr_has("required by a budget");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_restore_closes_tasks_and_revokes_standing_approvals() {
    let office = office().await;
    let (world, opened) = (&office.world, Task::open(&office, &[]).await);
    let credential =
        json!({ "taskId": "", "token": world.context_field("/identities/desktop-agent/token") });
    let id = Task::of(&office, &credential)
        .await
        .send(TO, "one")
        .await
        .asked(UNKNOWN);
    world.ask(&["execution", "approve", &id, "--standing", "--yes"]);
    world.wait_until(&id, "execution.completed").await;
    let approvals = |world: &World| {
        world.ask(&["task", "show", "--of", "desktop-agent"])["task"]["standingApprovals"].take()
    };
    assert_eq!(approvals(world)[0]["executionId"], id);

    let place = directory();
    let kept = place.path().join("backup");
    backup(world, &kept).exits(0);
    restore(&kept, &data_in(place.path()), &[])
        .exits(0)
        .stdout_has("all tasks are closed");
    let restored = World::up_in(place).await;
    crate::storage::backups::finish_review(&restored);
    assert_eq!(approvals(&restored), json!([]));
    assert_eq!(
        restored.ask(&["task", "show", &opened.id])["task"]["status"],
        "closed"
    );
    restored.replays_without_differences();
}

#[tokio::test]
async fn a_standing_approval_outlasts_the_declared_step_of_its_call() {
    let office = office().await;
    let (world, task) = (
        &office.world,
        Task::open(&office, &["--step", "office/send"]).await,
    );
    let id = task.send(TO, "one").await.asked(UNKNOWN);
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
    task.send("ada@example.com", "two")
        .await
        .asked("no declared step");
    task.send(TO, "two").await.ran();
    task.send(TO, "three").await.asked("no declared step");
    world.replays_without_differences();
}
