//! Tests for steps with an unknown outcome. They are not repeated without an authorized confirmation, and the
//! outcome is shown as unknown until it is resolved.

use compiler::rules::Rules;
use contracts::{
    event::Event,
    events::executor::{EffectOutcome, Unavailable},
    operations::execution::StepStatus,
    plan::Status,
};
use domain::execution::{
    StepState,
    attempt_outcome::{Failure, Outcome},
    intake,
};
use serde_json::{Value, json};

use super::kit::{
    HOUR, Input, MINUTE, SECOND, World, actor, after, assist, at, attempt_result, failure,
    given_bank, given_running, report_for, reported_failure, step, timed_out, with_fields,
};

fn bank_step(id: &str, action: &str) -> Value {
    json!({ "id": id, "uses": format!("bank/{action}") })
}

fn paying() -> World {
    given_bank(&[bank_step("pay", "pay")]).started()
}

fn no_worker(step: &str, attempt: u32) -> Input {
    let failure = Failure {
        message: Some("no worker serves `bank`".to_owned()),
        unsent: true,
        ..failure("NO_WORKER")
    };
    attempt_result(step, attempt, Outcome::Failed(failure))
}

fn retried(mut world: World, confirm: &[&str]) -> World {
    world.store_all(world.retry(confirm).unwrap());
    world
}

#[test]
fn a_plan_records_max_attempts_and_whether_repeats_need_confirmation() {
    for (action, attempts, confirms) in [
        ("look", 3, false),
        ("look-forgetful", 3, false),
        ("note", 3, false),
        ("note-forgetful", 3, true),
        ("mail", 1, true),
        ("pay", 1, true),
        ("erase", 1, true),
        ("pay-often", 3, false),
        ("pay-often-forgetful", 3, true),
        ("pay-by-key", 1, false),
    ] {
        let world = given_bank(&[bank_step("a", action)]).planned();
        let planned = &world.plan().steps[0];
        let actual = (planned.retry.max_attempts, planned.ask_before_repeat);
        assert_eq!(actual, (attempts, confirms), "{action}");
    }
}

/// The author of a draft does not know how the worker behaves, so a draft cannot allow a second payment.
#[test]
fn a_draft_can_request_retries_but_not_a_second_payment() {
    let mut pay = bank_step("pay", "pay");
    pay["retry"] = json!({ "maxAttempts": 5 });
    let world = given_bank(&[pay]).started();
    world
        .clone()
        .when_failed("pay")
        .then(["pay failed #1: BROKEN, again"]);
    world
        .when(timed_out("pay", 1))
        .then(["pay failed #1: TIMEOUT"])
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
}

#[test]
fn a_payment_started_by_another_process_is_not_repeated() {
    paying()
        .at(SECOND)
        .when_delivered(2, "pay")
        .then(["pay failed #1: CALL_LOST", "failed: STEP_FAILED"])
        .then_idempotent();
    given_bank(&[bank_step("pay", "pay-by-key")])
        .started()
        .at(SECOND)
        .when_delivered(2, "pay")
        .then(["pay taken over #2"]);
}

#[test]
fn retrying_a_step_with_an_unknown_outcome_requires_confirmation() {
    let failed = given_bank(&[bank_step("pay", "pay")])
        .with_verdict("pay", assist())
        .started()
        .then(["run 1 started", "pay blocked"])
        .after_approval("pay", "ann")
        .after_timeout("pay", 1)
        .then(["failed: STEP_FAILED"]);
    let error = failed.retry(&[]).unwrap_err();
    assert_eq!(error.code(), "MAY_HAVE_BEEN_DONE");
    assert!(error.to_string().contains("`pay`"), "{error}");
    let unknown = failed.retry(&["pay", "sell"]).unwrap_err();
    assert_eq!(unknown.code(), "STEP_NOT_FOUND");
    // The approval covered only one payment.
    let again = retried(failed, &["pay"])
        .when_woken(1)
        .then(["run 2 started", "pay proposed: InputsKnown"])
        .after_evaluation()
        .then(["pay blocked"]);
    let block = again.step("pay").block.as_ref().unwrap();
    let reason = &block.opened.reason;
    assert!(
        reason.starts_with("may already have taken effect"),
        "{reason}"
    );
    again.after_approval("pay", "ann").then(["pay started #2"]);
}

#[test]
fn a_step_that_is_safe_to_repeat_needs_no_confirmation() {
    let failed = given_running(&[step("a")]).after_timeout("a", 1);
    assert_eq!(failed.record().may_have_been_done.unwrap().len(), 1);
    retried(failed, &[])
        .when_woken(1)
        .then(["run 2 started", "a started #2"]);
}

#[test]
fn a_later_failure_does_not_hide_an_earlier_unknown_outcome() {
    let world = given_bank(&[bank_step("a", "note")])
        .started()
        .when(timed_out("a", 1))
        .when_timer_at(1, MINUTE)
        .then(["a started #2"])
        .when_failed("a")
        .when_timer_at(1, 2 * MINUTE)
        .after_failure("a")
        .then(["failed: STEP_FAILED"]);
    let summary = world.summary("a");
    assert_eq!(summary.error_code.as_deref(), Some("BROKEN"));
    let unknown = summary.may_have_been_done.unwrap();
    assert_eq!(unknown.attempts, [1]);
    for text in [
        summary.error_message.unwrap(),
        unknown.message,
        world.failure_message(),
    ] {
        let first = text.split(';').next().unwrap();
        assert!(first.contains("may already have taken effect"), "{text}");
        assert!(first.contains("`TIMEOUT`"), "{text}");
    }
}

#[test]
fn a_success_clears_the_unknown_outcome() {
    let world = given_bank(&[bank_step("a", "note")])
        .started()
        .when(timed_out("a", 1))
        .when_timer_at(1, MINUTE);
    assert!(world.summary("a").may_have_been_done.is_some());
    let world = world.after_success("a").then(["completed"]);
    assert_eq!(world.record().may_have_been_done, None);
}

#[test]
fn waiting_for_a_worker_does_not_consume_attempts() {
    let mut world = paying();
    let mut checks = 0;
    loop {
        let attempt = world.step("pay").attempts;
        world = world.when(no_worker("pay", attempt));
        let StepState::RetryWait { at: next } = world.step("pay").state else {
            break;
        };
        let summary = world.summary("pay");
        assert_eq!(summary.status, StepStatus::RetryWait);
        assert_eq!(summary.error_code.as_deref(), Some("NO_WORKER"));
        assert_eq!(summary.may_have_been_done, None);
        assert!(next.since_ms(world.time()) <= 10_000);
        checks += 1;
        let due = i64::try_from(next.since_ms(at(0))).unwrap();
        world = world.when_timer_at(1, due);
        if checks == 20 {
            // Whenever the worker returns, all attempts are still available.
            let back = world.clone().after_success("pay");
            back.then(["completed"]);
        }
    }
    assert!(world.now >= 15 * MINUTE, "{}", world.now);
    assert!((20..200).contains(&checks), "{checks}");
    let world = world.when_woken(1).then(["failed: STEP_FAILED"]);
    // Nothing was sent, so there is nothing to confirm.
    retried(world, &[])
        .when_woken(1)
        .then(["run 2 started", &format!("pay started #{}", checks + 2)]);
}

fn cancelled() -> World {
    let accepted = Outcome::Accepted { within_ms: 600_000 };
    let next = with_fields(bank_step("next", "note"), &json!({ "needs": ["pay"] }));
    given_bank(&[bank_step("pay", "pay"), next])
        .started()
        .when(attempt_result("pay", 1, accepted))
        .after_cancellation()
        .then(["pay failed #1: CANCELLED", "failed: CANCELLED"])
}

#[test]
fn a_success_reported_after_the_execution_finished_is_recorded() {
    let ended = cancelled();
    assert!(ended.summary("pay").may_have_been_done.is_some());
    let done = ended
        .at(HOUR)
        .reported("pay", 1, Ok(json!(7)))
        .when_woken(2)
        .then(["pay completed #1"])
        .then_idempotent()
        .has_status(Status::Failed);
    assert_eq!(done.summary("pay").status, StepStatus::Completed);
    assert_eq!(done.summary("next").status, StepStatus::Skipped);
    assert_eq!(done.record().may_have_been_done, None);
    assert_eq!(done.record().failure.unwrap().code, "CANCELLED");
}

#[test]
fn a_failure_reported_after_the_execution_finished_clears_the_unknown_outcome() {
    let world = cancelled()
        .at(HOUR)
        .reported("pay", 1, Err(reported_failure()))
        .when_woken(2)
        .then_nothing()
        .has_status(Status::Failed);
    assert_eq!(world.record().may_have_been_done, None);
    let other = intake::report(
        world.execution(),
        &report_for("pay", 1, Ok(json!(7))),
        world.time(),
    );
    assert_eq!(other.unwrap_err().code(), "ALREADY_REPORTED");
}

/// The run continues after the step that was reported as done, and does not repeat it.
#[test]
fn a_retry_keeps_a_result_reported_after_the_execution_finished() {
    let failed = given_bank(&[bank_step("pay", "pay"), after("b", &["pay"])])
        .started()
        .after_timeout("pay", 1);
    let done = failed
        .reported("pay", 1, Ok(json!(7)))
        .when_woken(1)
        .then(["pay completed #1"]);
    retried(done, &[])
        .when_woken(1)
        .then(["run 2 started", "b started #1"]);
}

#[test]
fn a_rejected_step_is_shown_as_failed_and_its_dependents_as_skipped() {
    let world = given_bank(&[bank_step("pay", "pay"), after("b", &["pay"])])
        .with_verdict("pay", assist())
        .started()
        .after_rejection("pay", "ann")
        .then(["failed: APPROVAL_REJECTED"]);
    let rejected = world.summary("pay");
    assert_eq!(rejected.status, StepStatus::Failed);
    assert_eq!(rejected.error_code.as_deref(), Some("APPROVAL_REJECTED"));
    assert!(rejected.error_message.unwrap().contains("`ann`"));
    assert_eq!(world.summary("b").status, StepStatus::Skipped);
}

fn tool_unavailable(attempt: u32, retry_after_ms: u64) -> Input {
    let failure = Failure {
        unsent: true,
        unavailable: Some(Unavailable {
            retry_after_ms: Some(retry_after_ms),
            wait_ms: Some(60_000),
        }),
        ..Failure::permanent("API_BUSY", "slow down", EffectOutcome::NotDone)
    };
    attempt_result("pay", attempt, Outcome::Failed(failure))
}

#[test]
fn a_step_waits_for_its_tool_as_long_as_the_worker_requests() {
    let world = paying()
        .when(tool_unavailable(1, 40_000))
        .then(["pay failed #1: API_BUSY, again"]);
    let waiting = world.summary("pay");
    assert_eq!(
        (waiting.awaits_tool, waiting.next_attempt_at),
        (Some(true), Some(world.time().plus_ms(40_000)))
    );
    // A second delay would exceed the one-minute limit.
    let later = world.now + 40_000;
    let world = world
        .when_timer_at(1, later)
        .when(tool_unavailable(2, 40_000))
        .then(["pay failed #2: API_BUSY"]);
    assert_eq!(world.summary("pay").may_have_been_done, None);
}

/// Replay must derive the same decisions that an earlier release made.
#[test]
fn rules_version_1_makes_its_original_decisions() {
    let first = Rules::of(1).unwrap();
    let mut world = given_bank(&[bank_step("pay", "pay")]);
    world.state.set_rules(first);
    let world = world.planned().after_evaluation();
    let Some(Event::PlanCompiled(compiled)) = world.log.get(1).map(|it| &it.event) else {
        panic!("{:?}", world.log);
    };
    assert_eq!(compiled.compiler_version, 1);
    let planned = &compiled.plan.steps[0];
    assert_eq!(
        (planned.retry.max_attempts, planned.ask_before_repeat),
        (3, false)
    );
    let world = world
        .when(timed_out("pay", 1))
        .then(["pay failed #1: TIMEOUT, again"])
        .when_timer_at(1, MINUTE)
        .when(no_worker("pay", 2))
        .then(["pay failed #2: NO_WORKER, again"])
        .when_timer_at(1, 2 * MINUTE)
        .when(no_worker("pay", 3))
        .then(["pay failed #3: NO_WORKER"])
        .when_woken(1);
    assert!(world.retry(&[]).is_ok());
    // The newest rules require confirmation even if the plan does not.
    let mut world = world;
    world.state.set_rules(Rules::NEWEST);
    assert_eq!(world.retry(&[]).unwrap_err().code(), "MAY_HAVE_BEEN_DONE");
}

#[test]
fn a_full_history_still_allows_the_execution_to_finish() {
    let mut world = given_running(&[step("a"), step("b")]);
    while world.execution().head.version < 10_000 {
        world = if world.execution().run().unwrap().paused {
            super::kit::resumed(world)
        } else {
            super::kit::paused(world)
        };
    }
    let run = world.execution().run_id().unwrap();
    let paused = intake::pause(world.execution(), run, &actor("ann"), None, world.time());
    assert_eq!(paused.unwrap_err().code(), "EXECUTION_ENDED");
    // The cancellation arrives before an executor processes the execution.
    world
        .clone()
        .when_cancelled()
        .when_succeeded("a")
        .after_success("b")
        .then(["failed: CANCELLED"]);
    let ended = world
        .when_woken(1)
        .then(["stopping: HISTORY_FULL"])
        .when_succeeded("a")
        .after_success("b")
        .then(["failed: HISTORY_FULL"]);
    assert_eq!(ended.retry(&[]).unwrap_err().code(), "RETRY_NOT_PERMITTED");
}

#[test]
fn the_record_shows_that_a_step_completed_after_an_unknown_outcome() {
    let started = given_bank(&[bank_step("pay", "pay-by-key")]).started();
    let repeated = |world: World, attempt| {
        let completed = world.when(super::kit::succeeded("pay", attempt));
        let completed = completed.then([&format!("pay completed #{attempt}")]);
        completed.summary("pay").repeated_after_unknown
    };
    assert_eq!(repeated(started.clone(), 1), None);
    let taken_over = started.at(SECOND).when_delivered(2, "pay");
    assert_eq!(
        repeated(taken_over.then(["pay taken over #2"]), 2),
        Some(true)
    );
}
