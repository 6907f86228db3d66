use contracts::{plan::Status, problem::Code, record::RecordedEvent};
use serde_json::{Value, json};

use super::{
    cases::{UNKNOWN_ID, deletion, echo, intent, refund},
    in_process::{World, memory},
};

fn approval(execution: &str, step: &str, by: &str) -> Value {
    json!({ "executionId": execution, "stepId": step, "approvedBy": by })
}

fn rejection(execution: &str, step: &str, by: &str) -> Value {
    json!({ "executionId": execution, "stepId": step, "rejectedBy": by, "reason": "no" })
}

fn cancellation(execution: &str, by: &str) -> Value {
    json!({ "executionId": execution, "cancelledBy": by })
}

fn stored_approval(history: &[RecordedEvent]) -> Value {
    let mut events = history.iter().map(|recorded| &recorded.event);
    let vote = events.find(|event| event.name().as_str() == "execution.approved");
    vote.unwrap().to_json().unwrap()
}

#[tokio::test]
async fn start_waits_for_the_run() {
    let world = World::ready().await;
    let input = world.manual(refund(), "autonomous").await;
    let response = world.start(&input).await;
    let execution = input["executionId"].as_str().unwrap();
    assert_eq!(response.text("runId"), format!("{execution}:1"));
    assert_eq!(response.text("planHash").len(), 64);
    assert!(
        ["running", "blocked"].contains(&response.text("status").as_str()),
        "{response:#?}"
    );
}

#[tokio::test]
async fn starting_twice_returns_the_same_run() {
    let world = World::ready().await;
    let mut input = world.manual(refund(), "autonomous").await;
    let first = world.start(&input).await;
    let again = world.start(&input).await;
    for field in ["runId", "startedAt", "planHash"] {
        assert_eq!(first.text(field), again.text(field));
    }
    input["mode"] = json!("assist");
    world.start(&input).await.is(Code::AlreadyStarted);
}

#[tokio::test]
async fn start_returns_a_run_that_started_automatically() {
    let world = World::ready().await;
    let submitted = world.submit(&intent(refund())).await;
    let input = world.evaluated(&submitted).await;
    let execution = submitted.text("executionId");
    let response = world.start(&input).await;
    assert_eq!(response.text("runId"), format!("{execution}:1"));
    let requests = world.count(&execution, "execution.start.requested").await;
    assert_eq!(requests, 0);
}

#[tokio::test]
async fn start_can_tighten_the_mode_but_not_loosen_it() {
    let world = World::ready().await;
    let mut input = world.manual(echo(), "assist").await;
    input["mode"] = json!("autonomous");
    world.start(&input).await.is(Code::ModeNotPermitted);
    input["mode"] = json!("observe");
    let response = world.start(&input).await;
    assert_eq!(
        response.ok()["status"],
        "completed",
        "a run in observe mode completes immediately: {response:#?}"
    );
    let again = world.start(&input).await;
    assert_eq!(again.body, response.body);
}

/// A caller that lost the response retries, possibly after the run has finished.
#[tokio::test]
async fn repeated_start_returns_the_same_run_after_it_has_finished() {
    let world = World::ready().await;
    let mut input = world.manual(refund(), "autonomous").await;
    let first = world.start(&input).await;
    let execution = input["executionId"].as_str().unwrap();
    let cancel = cancellation(execution, "sam");
    world.cancel("sam", &cancel).await.ok();
    world.until_finished(execution).await;
    let again = world.start(&input).await;
    for field in ["runId", "startedAt", "planHash"] {
        assert_eq!(first.text(field), again.text(field));
    }
    assert_eq!(again.body["status"], "failed");
    input["mode"] = json!("assist");
    world.start(&input).await.is(Code::AlreadyStarted);
}

#[tokio::test]
async fn execution_cancelled_before_it_ran_cannot_be_started() {
    let world = World::ready().await;
    let input = world.manual(refund(), "autonomous").await;
    let execution = input["executionId"].as_str().unwrap();
    let cancel = cancellation(execution, "sam");
    world.cancel("sam", &cancel).await.ok();
    world.until_finished(execution).await;
    world.start(&input).await.is(Code::ExecutionEnded);
}

#[tokio::test]
async fn approval_unblocks_the_step() {
    let world = World::ready().await;
    let (execution, block) = world.blocked(refund(), "refund").await;
    let mut vote = approval(&execution, "refund", "ada");
    vote["note"] = json!("checked with the customer");
    vote["planHash"] = block["planHash"].clone();
    vote["inputsDigest"] = block["inputsDigest"].clone();
    vote["blockId"] = block["blockId"].clone();
    let response = world.approve("ada", &vote).await;
    assert_eq!(response.ok()["blockId"], block["blockId"]);
    assert_eq!(response.body["planHash"], block["planHash"]);
    assert_eq!(response.body["status"], "running");
    // Repeating a vote records nothing new and returns the original vote.
    let again = world.approve("ada", &vote).await;
    assert_eq!(response.text("approvedAt"), again.text("approvedAt"));
    assert_eq!(world.count(&execution, "execution.approved").await, 1);
}

/// A vote contains only what the approver saw. Intake never fills in omitted fields.
#[tokio::test]
async fn a_vote_is_stored_as_it_was_sent() {
    let world = World::ready().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let vote = approval(&execution, "refund", "ada");
    world.approve("ada", &vote).await.ok();
    let history = world.history(&execution).await;
    let stored = stored_approval(&history);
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
    let world = World::ready().await;
    let (execution, block) = world.blocked(refund(), "refund").await;
    let (other, other_block) = world.blocked(deletion(), "delete").await;
    let wrong = json!("0".repeat(64));
    let with = |field: &str, value: &Value| {
        let mut vote = approval(&execution, "refund", "ada");
        vote[field] = value.clone();
        vote
    };
    let table = [
        (
            with("executionId", &json!(UNKNOWN_ID)),
            Code::ExecutionNotFound,
        ),
        (with("stepId", &json!("nothing")), Code::StepNotFound),
        (with("approvedBy", &json!("bob")), Code::ActorMismatch),
        (with("blockId", &json!(UNKNOWN_ID)), Code::NoOpenBlock),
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
        world.approve("ada", &vote).await.is(code);
    }
    // Rejections are validated like approvals, except that only a high-risk approval requires the plan hash.
    for (field, value, code) in [
        ("executionId", json!(UNKNOWN_ID), Code::ExecutionNotFound),
        ("stepId", json!("nothing"), Code::StepNotFound),
        ("rejectedBy", json!("bob"), Code::ActorMismatch),
        ("blockId", json!(UNKNOWN_ID), Code::NoOpenBlock),
        ("planHash", wrong.clone(), Code::PlanHashMismatch),
        ("inputsDigest", wrong.clone(), Code::InputsDigestMismatch),
    ] {
        let mut vote = rejection(&execution, "refund", "ada");
        vote[field] = value;
        world.reject("ada", &vote).await.is(code);
    }
    let vote = approval(&execution, "refund", "eve");
    world
        .approve("eve", &vote)
        .await
        .is(Code::ExecutionNotFound);
    let names = world.names(&execution).await;
    assert_eq!(names.last().unwrap(), "execution.step.blocked", "{names:?}");
    // A valid vote still succeeds after the invalid ones.
    let mut vote = approval(&execution, "refund", "ada");
    vote["blockId"] = block["blockId"].clone();
    world.approve("ada", &vote).await.ok();
}

#[tokio::test]
async fn high_risk_step_is_approved_with_the_plan_hash() {
    let world = World::ready().await;
    let (execution, block) = world.blocked(deletion(), "delete").await;
    let mut vote = approval(&execution, "delete", "ada");
    vote["planHash"] = block["planHash"].clone();
    world.approve("ada", &vote).await.ok();
}

#[tokio::test]
async fn requester_cannot_vote() {
    let world = World::ready().await;
    let mut input = intent(refund());
    input["actorId"] = json!("ada");
    let response = world.submit_as("proxy", &input).await;
    let execution = response.text("executionId");
    world.until_status(&execution, Status::Blocked).await;
    let vote = approval(&execution, "refund", "ada");
    world
        .approve("ada", &vote)
        .await
        .is(Code::RequesterCannotApprove);
    let vote = rejection(&execution, "refund", "ada");
    world
        .reject("ada", &vote)
        .await
        .is(Code::RequesterCannotApprove);
    let vote = approval(&execution, "refund", "bob");
    world.approve("bob", &vote).await.ok();
}

#[tokio::test]
async fn acting_as_another_principal_confers_no_grants() {
    let world = World::ready().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    // The first principal is the requester, and the others are not eligible to vote.
    for (named, code) in [
        ("sam", Code::RequesterCannotApprove),
        ("stranger", Code::NotEligible),
        ("guest", Code::NotEligible),
        ("bot", Code::NotEligible),
    ] {
        let vote = approval(&execution, "refund", named);
        world.approve("proxy", &vote).await.is(code);
    }
    let vote = approval(&execution, "refund", "ada");
    world.approve("proxy", &vote).await.ok();
    let history = world.history(&execution).await;
    let by = &stored_approval(&history)["by"];
    let expected = json!({
        "type": "user", "id": "ada", "grants": ["execution.approve"], "via": "proxy",
    });
    assert_eq!(*by, expected);
}

#[tokio::test]
async fn one_rejection_ends_the_run() {
    let world = World::ready().await;
    let (execution, block) = world.blocked(refund(), "refund").await;
    let vote = rejection(&execution, "refund", "ada");
    let response = world.reject("ada", &vote).await;
    assert_eq!(response.ok()["status"], "stopping");
    assert_eq!(response.body["blockId"], block["blockId"]);
    assert_eq!(response.body["planHash"], block["planHash"]);
    let state = world.until_finished(&execution).await;
    assert_eq!(state.status(), Some(Status::Failed));
    let vote = approval(&execution, "refund", "bob");
    world.approve("bob", &vote).await.is(Code::ExecutionEnded);
    let cancel = cancellation(&execution, "sam");
    world.cancel("sam", &cancel).await.is(Code::ExecutionEnded);
}

#[tokio::test]
async fn cancel_ends_a_blocked_execution() {
    let world = World::ready().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let mut input = cancellation(&execution, "sam");
    input["reason"] = json!("the customer called");
    let response = world.cancel("sam", &input).await;
    assert_eq!(response.ok()["status"], "stopping");
    let state = world.until_finished(&execution).await;
    assert_eq!(state.status(), Some(Status::Failed));
    let again = world.cancel("sam", &input).await;
    assert_eq!(again.text("cancelledAt"), response.text("cancelledAt"));
    assert_eq!(again.body["status"], "failed");
    let vote = approval(&execution, "refund", "ada");
    world.approve("ada", &vote).await.is(Code::ExecutionEnded);
}

#[tokio::test]
async fn cancel_checks_the_actor_and_the_execution() {
    let world = World::ready().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let other = cancellation(&execution, "ada");
    world.cancel("sam", &other).await.is(Code::ActorMismatch);
    let unknown = cancellation(UNKNOWN_ID, "sam");
    world
        .cancel("sam", &unknown)
        .await
        .is(Code::ExecutionNotFound);
    let elsewhere = cancellation(&execution, "eve");
    world
        .cancel("eve", &elsewhere)
        .await
        .is(Code::ExecutionNotFound);
    let stranger = cancellation(&execution, "stranger");
    world.cancel("proxy", &stranger).await.ok();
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
    world.reject("ada", &vote).await.ok();
    let cancel = cancellation(&execution, "sam");
    world.cancel("sam", &cancel).await.is(Code::ExecutionEnded);
    assert_eq!(
        world.names(&execution).await.last().unwrap(),
        "execution.rejected"
    );
}

/// Acting as another principal does not bypass the rule that a second person must review the step.
#[tokio::test]
async fn requester_cannot_vote_as_another_principal() {
    let world = World::ready().await;
    let submitted = world.submit_as("proxy", &intent(refund())).await;
    let execution = submitted.text("executionId");
    world.until_status(&execution, Status::Blocked).await;
    let votes = [
        ("execution.approve", approval(&execution, "refund", "ada")),
        ("execution.reject", rejection(&execution, "refund", "ada")),
    ];
    for (operation, vote) in votes {
        world
            .call("proxy", operation, &vote)
            .await
            .is(Code::RequesterCannotApprove);
    }
    let vote = approval(&execution, "refund", "ada");
    world.approve("ada", &vote).await.ok();
}

/// One person has one vote, regardless of whom they act as. A second vote returns the first.
#[tokio::test]
async fn voting_as_two_principals_counts_as_one_vote() {
    let world = World::ready().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let vote = approval(&execution, "refund", "ada");
    let first = world.approve("proxy", &vote).await;
    let again = world.approve("ada", &vote).await;
    assert_eq!(again.text("approvedAt"), first.text("approvedAt"));
    // The first vote reached the quorum. Another approver's vote is not reported as recorded.
    let vote = approval(&execution, "refund", "bob");
    world.approve("proxy", &vote).await.is(Code::NoOpenBlock);
}

/// The request that is stored first wins, and the response to the other reflects that.
#[tokio::test]
async fn concurrent_vote_and_cancel_produce_a_consistent_history() {
    let world = World::ready().await;
    for _ in 0..10 {
        let (execution, _) = world.blocked(refund(), "refund").await;
        let vote = approval(&execution, "refund", "ada");
        let cancel = cancellation(&execution, "sam");
        let (voted, cancelled) =
            tokio::join!(world.approve("ada", &vote), world.cancel("sam", &cancel),);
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
    let input = world.manual(refund(), "autonomous").await;
    let verdict = world.verify(&input).await;
    assert_eq!(verdict.ok()["verdict"], "assist");
    world.start(&input).await.ok();
    let execution = input["executionId"].as_str().unwrap();
    world.until_status(execution, Status::Blocked).await;
    let vote = approval(execution, "refund", "ada");
    let (one, two) = tokio::join!(world.approve("ada", &vote), world.approve("ada", &vote),);
    assert_eq!(one.text("approvedAt"), two.text("approvedAt"));
    let cancel = cancellation(execution, "sam");
    world.cancel("sam", &cancel).await.ok();

    let key = "once";
    let input = intent(refund());
    let requests = (0..16).map(|_| world.submit_once(key, &input));
    let responses = futures::future::join_all(requests).await;
    let first = responses[0].text("executionId");
    assert!(responses.iter().all(|it| it.text("executionId") == first));
    let mut other = input.clone();
    other["text"] = json!("another");
    let conflict = world.submit_once(key, &other).await;
    conflict.is(Code::IdempotencyConflict);
}
