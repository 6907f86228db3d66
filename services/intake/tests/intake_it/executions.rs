use contracts::{problem::Code, record::RecordedEvent};
use domain::execution::ExecutionState;
use serde_json::{Value, json};

use crate::{
    cases::{deletion, echo, intent, refund},
    world::{World, memory},
};

const NOBODY: &str = "0198f3b1-0000-7000-8000-000000000000";

fn approval(execution: &str, step: &str, by: &str) -> Value {
    json!({ "executionId": execution, "stepId": step, "approvedBy": by })
}

fn rejection(execution: &str, step: &str, by: &str) -> Value {
    json!({ "executionId": execution, "stepId": step, "rejectedBy": by, "reason": "no" })
}

fn cancellation(execution: &str, by: &str) -> Value {
    json!({ "executionId": execution, "cancelledBy": by })
}

/// Submits an intent with manual start, and returns its IDs once the plan has a verdict.
async fn manual(world: &World, draft: Value, mode: &str) -> Value {
    let mut input = intent(draft);
    input["start"] = json!("manual");
    input["mode"] = json!(mode);
    let submitted = world.submit(&input).await;
    let execution = submitted.text("executionId");
    let ids = json!({ "executionId": execution, "intentId": submitted.text("intentId") });
    let plan = world.ask("sam", "plan.compile", &ids).await.text("planId");
    world
        .until(&execution, |state| {
            state
                .valid_state()
                .is_some_and(|known| known.evaluated_plan().is_some())
        })
        .await;
    json!({ "executionId": execution, "planId": plan })
}

#[tokio::test]
async fn start_waits_for_the_run() {
    let world = World::new().await.equipped().await;
    let input = manual(&world, refund(), "autonomous").await;
    let answer = world.ask("sam", "execution.start", &input).await;
    let execution = input["executionId"].as_str().unwrap();
    assert_eq!(answer.text("runId"), format!("{execution}:1"));
    assert_eq!(answer.text("planHash").len(), 64);
    assert!(
        ["running", "blocked"].contains(&answer.text("status").as_str()),
        "{answer:#?}"
    );
}

#[tokio::test]
async fn starting_twice_returns_the_same_run() {
    let world = World::new().await.equipped().await;
    let mut input = manual(&world, refund(), "autonomous").await;
    let first = world.ask("sam", "execution.start", &input).await;
    let again = world.ask("sam", "execution.start", &input).await;
    for member in ["runId", "startedAt", "planHash"] {
        assert_eq!(first.text(member), again.text(member));
    }
    input["mode"] = json!("assist");
    world
        .ask("sam", "execution.start", &input)
        .await
        .is(Code::AlreadyStarted);
}

#[tokio::test]
async fn start_returns_a_run_that_started_automatically() {
    let world = World::new().await.equipped().await;
    let submitted = world.submit(&intent(refund())).await;
    let ids = json!({
        "executionId": submitted.text("executionId"), "intentId": submitted.text("intentId"),
    });
    let plan = world.ask("sam", "plan.compile", &ids).await.text("planId");
    world
        .until(&submitted.text("executionId"), |state| {
            state
                .valid_state()
                .is_some_and(|known| known.evaluated_plan().is_some())
        })
        .await;
    let input = json!({ "executionId": ids["executionId"], "planId": plan });
    let answer = world.ask("sam", "execution.start", &input).await;
    assert_eq!(
        answer.text("runId"),
        format!("{}:1", submitted.text("executionId"))
    );
    let names = world.names(&submitted.text("executionId")).await;
    assert!(
        !names.iter().any(|name| name == "execution.start.requested"),
        "{names:?}"
    );
}

#[tokio::test]
async fn start_can_tighten_the_mode_but_not_loosen_it() {
    let world = World::new().await.equipped().await;
    let mut input = manual(&world, echo(), "assist").await;
    input["mode"] = json!("autonomous");
    world
        .ask("sam", "execution.start", &input)
        .await
        .is(Code::ModeNotPermitted);
    input["mode"] = json!("observe");
    let answer = world.ask("sam", "execution.start", &input).await;
    assert_eq!(
        answer.ok()["status"],
        "completed",
        "a run in observe mode completes immediately: {answer:#?}"
    );
    let again = world.ask("sam", "execution.start", &input).await;
    assert_eq!(again.body, answer.body);
}

/// A caller that lost the response retries, possibly after the run has finished.
#[tokio::test]
async fn repeated_start_returns_the_same_run_after_it_has_finished() {
    let world = World::new().await.equipped().await;
    let mut input = manual(&world, refund(), "autonomous").await;
    let first = world.ask("sam", "execution.start", &input).await;
    let execution = input["executionId"].as_str().unwrap();
    let cancel = cancellation(execution, "sam");
    world.ask("sam", "execution.cancel", &cancel).await.ok();
    world
        .until(execution, |state| {
            state.valid_state().is_some_and(ExecutionState::is_finished)
        })
        .await;
    let again = world.ask("sam", "execution.start", &input).await;
    for member in ["runId", "startedAt", "planHash"] {
        assert_eq!(first.text(member), again.text(member));
    }
    assert_eq!(again.body["status"], "failed");
    input["mode"] = json!("assist");
    world
        .ask("sam", "execution.start", &input)
        .await
        .is(Code::AlreadyStarted);
}

#[tokio::test]
async fn execution_cancelled_before_it_ran_cannot_be_started() {
    let world = World::new().await.equipped().await;
    let input = manual(&world, refund(), "autonomous").await;
    let execution = input["executionId"].as_str().unwrap();
    let cancel = cancellation(execution, "sam");
    world.ask("sam", "execution.cancel", &cancel).await.ok();
    world
        .until(execution, |state| {
            state.valid_state().is_some_and(ExecutionState::is_finished)
        })
        .await;
    world
        .ask("sam", "execution.start", &input)
        .await
        .is(Code::ExecutionEnded);
}

#[tokio::test]
async fn approval_unblocks_the_step() {
    let world = World::new().await.equipped().await;
    let (execution, block) = world.blocked(refund(), "refund").await;
    let mut vote = approval(&execution, "refund", "ada");
    vote["note"] = json!("checked with the customer");
    vote["planHash"] = block["planHash"].clone();
    vote["inputsDigest"] = block["inputsDigest"].clone();
    vote["blockId"] = block["blockId"].clone();
    let answer = world.ask("ada", "execution.approve", &vote).await;
    assert_eq!(answer.ok()["blockId"], block["blockId"]);
    assert_eq!(answer.body["planHash"], block["planHash"]);
    assert_eq!(answer.body["status"], "running");
    // Repeating a vote records nothing new and returns the original vote.
    let again = world.ask("ada", "execution.approve", &vote).await;
    assert_eq!(answer.text("approvedAt"), again.text("approvedAt"));
    let names = world.names(&execution).await;
    let votes = names
        .iter()
        .filter(|name| *name == "execution.approved")
        .count();
    assert_eq!(votes, 1, "{names:?}");
}

/// A vote contains only what the approver saw. Intake never fills in omitted fields.
#[tokio::test]
async fn a_vote_is_stored_as_it_was_sent() {
    let world = World::new().await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let vote = approval(&execution, "refund", "ada");
    world.ask("ada", "execution.approve", &vote).await.ok();
    let history = world.history(&execution).await;
    let stored = history
        .iter()
        .find(|recorded| recorded.event.name().as_str() == "execution.approved")
        .unwrap();
    let stored = stored.event.to_json().unwrap();
    assert_eq!(stored.get("planHash"), None, "{stored}");
    assert_eq!(stored.get("inputsDigest"), None);
    assert_eq!(stored["by"]["grants"], json!(["execution.approve"]));
    // All events share one trace, and each event has its own span.
    let part = |recorded: &RecordedEvent, index: usize| {
        let traceparent = recorded.attributes.traceparent.as_ref().unwrap();
        traceparent.split('-').nth(index).unwrap().to_owned()
    };
    for recorded in &history {
        assert_eq!(part(recorded, 1), part(&history[0], 1));
        let id = recorded.id().uuid().simple().to_string();
        assert_eq!(part(recorded, 2), id[..16]);
    }
}

#[tokio::test]
async fn invalid_votes_are_rejected() {
    let world = World::new().await.equipped().await;
    let (execution, block) = world.blocked(refund(), "refund").await;
    let (other, other_block) = world.blocked(deletion(), "delete").await;
    let wrong = json!("0".repeat(64));
    let with = |member: &str, value: &Value| {
        let mut vote = approval(&execution, "refund", "ada");
        vote[member] = value.clone();
        vote
    };
    let table = [
        (with("executionId", &json!(NOBODY)), Code::ExecutionNotFound),
        (with("stepId", &json!("nothing")), Code::StepNotFound),
        (with("approvedBy", &json!("bob")), Code::ActorMismatch),
        (with("blockId", &json!(NOBODY)), Code::NoOpenBlock),
        (with("blockId", &other_block["blockId"]), Code::NoOpenBlock),
        (with("planHash", &wrong), Code::PlanHashMismatch),
        (
            with("planHash", &other_block["planHash"]),
            Code::PlanHashMismatch,
        ),
        (with("inputsDigest", &wrong), Code::InputsDigestMismatch),
        (approval(&other, "delete", "ada"), Code::PlanHashRequired),
    ];
    for (vote, code) in table {
        world.ask("ada", "execution.approve", &vote).await.is(code);
    }
    // Rejections are validated like approvals, except that only a high-risk approval requires the plan hash.
    for (member, value, code) in [
        ("executionId", json!(NOBODY), Code::ExecutionNotFound),
        ("stepId", json!("nothing"), Code::StepNotFound),
        ("rejectedBy", json!("bob"), Code::ActorMismatch),
        ("blockId", json!(NOBODY), Code::NoOpenBlock),
        ("planHash", wrong.clone(), Code::PlanHashMismatch),
        ("inputsDigest", wrong.clone(), Code::InputsDigestMismatch),
    ] {
        let mut vote = rejection(&execution, "refund", "ada");
        vote[member] = value;
        world.ask("ada", "execution.reject", &vote).await.is(code);
    }
    world
        .ask(
            "eve",
            "execution.approve",
            &approval(&execution, "refund", "eve"),
        )
        .await
        .is(Code::ExecutionNotFound);
    let names = world.names(&execution).await;
    assert_eq!(names.last().unwrap(), "execution.step.blocked", "{names:?}");
    // A valid vote still succeeds after the invalid ones.
    let mut vote = approval(&execution, "refund", "ada");
    vote["blockId"] = block["blockId"].clone();
    world.ask("ada", "execution.approve", &vote).await.ok();
}

#[tokio::test]
async fn high_risk_step_is_approved_with_the_plan_hash() {
    let world = World::new().await.equipped().await;
    let (execution, block) = world.blocked(deletion(), "delete").await;
    let mut vote = approval(&execution, "delete", "ada");
    vote["planHash"] = block["planHash"].clone();
    world.ask("ada", "execution.approve", &vote).await.ok();
}

#[tokio::test]
async fn requester_cannot_vote() {
    let world = World::new().await.equipped().await;
    let mut input = intent(refund());
    input["actorId"] = json!("ada");
    let answer = world.ask("proxy", "intent.submit", &input).await;
    let execution = answer.text("executionId");
    world
        .until(&execution, |state| {
            state.status() == Some(contracts::plan::Status::Blocked)
        })
        .await;
    let vote = approval(&execution, "refund", "ada");
    world
        .ask("ada", "execution.approve", &vote)
        .await
        .is(Code::RequesterCannotApprove);
    let vote = rejection(&execution, "refund", "ada");
    world
        .ask("ada", "execution.reject", &vote)
        .await
        .is(Code::RequesterCannotApprove);
    let vote = approval(&execution, "refund", "bob");
    world.ask("bob", "execution.approve", &vote).await.ok();
}

#[tokio::test]
async fn acting_as_another_principal_confers_no_grants() {
    let world = World::new().await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    // The first principal is the requester, and the others are not eligible to vote.
    for (named, code) in [
        ("sam", Code::RequesterCannotApprove),
        ("stranger", Code::NotEligible),
        ("guest", Code::NotEligible),
        ("bot", Code::NotEligible),
    ] {
        let vote = approval(&execution, "refund", named);
        world
            .ask("proxy", "execution.approve", &vote)
            .await
            .is(code);
    }
    let vote = approval(&execution, "refund", "ada");
    world.ask("proxy", "execution.approve", &vote).await.ok();
    let history = world.history(&execution).await;
    let vote = history
        .iter()
        .find(|recorded| recorded.event.name().as_str() == "execution.approved")
        .unwrap();
    let by = &vote.event.to_json().unwrap()["by"];
    let expected = json!({
        "type": "user", "id": "ada", "grants": ["execution.approve"], "via": "proxy",
    });
    assert_eq!(*by, expected);
}

#[tokio::test]
async fn one_rejection_ends_the_run() {
    let world = World::new().await.equipped().await;
    let (execution, block) = world.blocked(refund(), "refund").await;
    let vote = rejection(&execution, "refund", "ada");
    let answer = world.ask("ada", "execution.reject", &vote).await;
    assert_eq!(answer.ok()["status"], "stopping");
    assert_eq!(answer.body["blockId"], block["blockId"]);
    assert_eq!(answer.body["planHash"], block["planHash"]);
    let state = world
        .until(&execution, |state| {
            state.valid_state().is_some_and(ExecutionState::is_finished)
        })
        .await;
    assert_eq!(state.status(), Some(contracts::plan::Status::Failed));
    let vote = approval(&execution, "refund", "bob");
    world
        .ask("bob", "execution.approve", &vote)
        .await
        .is(Code::ExecutionEnded);
    let cancel = cancellation(&execution, "sam");
    world
        .ask("sam", "execution.cancel", &cancel)
        .await
        .is(Code::ExecutionEnded);
}

#[tokio::test]
async fn cancel_ends_a_blocked_execution() {
    let world = World::new().await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let mut input = cancellation(&execution, "sam");
    input["reason"] = json!("the customer called");
    let answer = world.ask("sam", "execution.cancel", &input).await;
    assert_eq!(answer.ok()["status"], "stopping");
    let state = world
        .until(&execution, |state| {
            state.valid_state().is_some_and(ExecutionState::is_finished)
        })
        .await;
    assert_eq!(state.status(), Some(contracts::plan::Status::Failed));
    let again = world.ask("sam", "execution.cancel", &input).await;
    assert_eq!(again.text("cancelledAt"), answer.text("cancelledAt"));
    assert_eq!(again.body["status"], "failed");
    let vote = approval(&execution, "refund", "ada");
    world
        .ask("ada", "execution.approve", &vote)
        .await
        .is(Code::ExecutionEnded);
}

#[tokio::test]
async fn cancel_checks_the_actor_and_the_execution() {
    let world = World::new().await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let other = cancellation(&execution, "ada");
    world
        .ask("sam", "execution.cancel", &other)
        .await
        .is(Code::ActorMismatch);
    let unknown = cancellation(NOBODY, "sam");
    world
        .ask("sam", "execution.cancel", &unknown)
        .await
        .is(Code::ExecutionNotFound);
    let elsewhere = cancellation(&execution, "eve");
    world
        .ask("eve", "execution.cancel", &elsewhere)
        .await
        .is(Code::ExecutionNotFound);
    let stranger = cancellation(&execution, "stranger");
    world.ask("proxy", "execution.cancel", &stranger).await.ok();
}

/// Unlike a cancelled run, this one can be retried, so the response must not report it as cancelled.
#[tokio::test]
async fn execution_stopping_for_another_reason_is_not_reported_as_cancelled() {
    let log = memory();
    let world = World::on(&log).await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    // Remove the executor so that the execution stays in the stopping state.
    drop(world);
    let world = World::alone_on(&log).await;
    let vote = rejection(&execution, "refund", "ada");
    world.ask("ada", "execution.reject", &vote).await.ok();
    let cancel = cancellation(&execution, "sam");
    world
        .ask("sam", "execution.cancel", &cancel)
        .await
        .is(Code::ExecutionEnded);
    assert_eq!(
        world.names(&execution).await.last().unwrap(),
        "execution.rejected"
    );
}

/// Acting as another principal does not bypass the rule that a second person must review the step.
#[tokio::test]
async fn requester_cannot_vote_as_another_principal() {
    let world = World::new().await.equipped().await;
    let submitted = world.ask("proxy", "intent.submit", &intent(refund())).await;
    let execution = submitted.text("executionId");
    world
        .until(&execution, |state| {
            state.status() == Some(contracts::plan::Status::Blocked)
        })
        .await;
    let votes = [
        ("execution.approve", approval(&execution, "refund", "ada")),
        ("execution.reject", rejection(&execution, "refund", "ada")),
    ];
    for (operation, vote) in votes {
        world
            .ask("proxy", operation, &vote)
            .await
            .is(Code::RequesterCannotApprove);
    }
    let vote = approval(&execution, "refund", "ada");
    world.ask("ada", "execution.approve", &vote).await.ok();
}

/// One person has one vote, regardless of whom they act as. A second vote returns the first.
#[tokio::test]
async fn voting_as_two_principals_counts_as_one_vote() {
    let world = World::new().await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let vote = approval(&execution, "refund", "ada");
    let first = world.ask("proxy", "execution.approve", &vote).await;
    let vote = approval(&execution, "refund", "bob");
    let again = world.ask("proxy", "execution.approve", &vote).await;
    assert_eq!(again.text("approvedAt"), first.text("approvedAt"));
}

/// The request that is stored first wins, and the response to the other reflects that.
#[tokio::test]
async fn concurrent_vote_and_cancel_produce_a_consistent_history() {
    let world = World::new().await.equipped().await;
    for _ in 0..10 {
        let (execution, _) = world.blocked(refund(), "refund").await;
        let vote = approval(&execution, "refund", "ada");
        let cancel = cancellation(&execution, "sam");
        let (voted, cancelled) = tokio::join!(
            world.ask("ada", "execution.approve", &vote),
            world.ask("sam", "execution.cancel", &cancel),
        );
        cancelled.ok();
        let names = world.names(&execution).await;
        let at = |wanted: &str| names.iter().position(|name| name == wanted);
        match at("execution.approved") {
            Some(vote) => {
                voted.ok();
                assert!(Some(vote) < at("execution.cancel.requested"), "{names:?}");
            }
            None => {
                voted.is(Code::ExecutionEnded);
            }
        }
    }
}

#[tokio::test]
async fn commands_work_end_to_end_on_a_real_broker() {
    let world = World::on_broker().await.equipped().await;
    let input = manual(&world, refund(), "autonomous").await;
    let verdict = world.ask("sam", "plan.verify", &input).await;
    assert_eq!(verdict.ok()["verdict"], "assist");
    world.ask("sam", "execution.start", &input).await.ok();
    let execution = input["executionId"].as_str().unwrap();
    world
        .until(execution, |state| {
            state.status() == Some(contracts::plan::Status::Blocked)
        })
        .await;
    let vote = approval(execution, "refund", "ada");
    let (one, two) = tokio::join!(
        world.ask("ada", "execution.approve", &vote),
        world.ask("ada", "execution.approve", &vote),
    );
    assert_eq!(one.text("approvedAt"), two.text("approvedAt"));
    let cancel = cancellation(execution, "sam");
    world.ask("sam", "execution.cancel", &cancel).await.ok();

    let key = [("idempotency-key", "once")];
    let input = intent(refund());
    let asked = (0..16).map(|_| world.ask_with("sam", "intent.submit", &input, &key));
    let answers = futures::future::join_all(asked).await;
    let first = answers[0].text("executionId");
    assert!(
        answers
            .iter()
            .all(|answer| answer.text("executionId") == first)
    );
    let mut other = input.clone();
    other["text"] = json!("another");
    let conflict = world.ask_with("sam", "intent.submit", &other, &key).await;
    conflict.is(Code::IdempotencyConflict);
}
