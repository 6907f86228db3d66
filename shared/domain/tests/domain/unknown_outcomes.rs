//! Tests for steps with an unknown outcome. They are not repeated without an authorized confirmation, and the
//! outcome is shown as unknown until it is resolved.

use compiler::rules::Rules;
use contracts::{
    event::{Event, Service},
    events::executor::{EffectOutcome, Unavailable},
    operations::execution::{ExecutionRecord, StepStatus, StepSummary},
    plan::Status,
};
use domain::{
    execution::{
        StepState,
        attempt_outcome::{Failure, Outcome},
        intake::{self, Decision, Report, ReportedFailure},
    },
    record,
};
use serde_json::{Value, json};

use super::kit::{
    HOUR, Input, MINUTE, SECOND, World, after, assist, at, draft, given, shop::bank, silent, step,
    submission, submitted, who,
};

fn with_bank(steps: &[Value]) -> World {
    submitted(submission(Some(draft(steps))))
        .catalogue(|shop| shop.install("bank", "1.0.0", &bank()))
}

fn does(id: &str, action: &str) -> Value {
    json!({ "id": id, "uses": format!("bank/{action}") })
}

fn paying() -> World {
    with_bank(&[does("pay", "pay")]).driven()
}

fn no_worker(step: &str, attempt: u32) -> Input {
    let failure = Failure {
        code: "NO_WORKER".to_owned(),
        message: Some("no worker serves `bank`".to_owned()),
        retryable: true,
        outcome: EffectOutcome::NotDone,
        unsent: true,
        unavailable: None,
        native: None,
    };
    Input::Result(step.parse().unwrap(), attempt, Outcome::Failed(failure))
}

fn retry(world: &World, confirm: &[&str]) -> Decision {
    let confirm: Vec<_> = confirm.iter().map(|step| step.parse().unwrap()).collect();
    let known = world.known();
    let run = known.run_id().unwrap();
    intake::retry(known, run, &confirm, &who("ann"), None, at(world.now))
}

fn retried(mut world: World, confirm: &[&str]) -> World {
    for event in retry(&world, confirm).unwrap() {
        world.store(event, Service::Intake, None);
    }
    world
}

fn shown(world: &World) -> ExecutionRecord {
    record::record(world.known())
}

fn summary(world: &World, step: &str) -> StepSummary {
    let steps = shown(world).steps.unwrap();
    steps.into_iter().find(|it| it.id.as_str() == step).unwrap()
}

#[test]
fn a_plan_records_max_attempts_and_whether_repeats_need_confirmation() {
    for (action, attempts, asks) in [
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
        let world = with_bank(&[does("a", action)]).planned();
        let planned = &world.known().compiled().unwrap().plan.steps[0];
        let said = (planned.retry.max_attempts, planned.ask_before_repeat);
        assert_eq!(said, (attempts, asks), "{action}");
    }
}

/// The author of a draft does not know how the worker behaves, so a draft cannot allow a second payment.
#[test]
fn a_draft_can_request_retries_but_not_a_second_payment() {
    let mut pay = does("pay", "pay");
    pay["retry"] = json!({ "maxAttempts": 5 });
    let world = with_bank(&[pay]).driven();
    world
        .clone()
        .when_failed("pay")
        .then(["pay failed #1: BROKEN, again"]);
    world
        .when(silent("pay", 1))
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
        .again()
        .then_nothing();
    with_bank(&[does("pay", "pay-by-key")])
        .driven()
        .at(SECOND)
        .when_delivered(2, "pay")
        .then(["pay taken over #2"]);
}

#[test]
fn retrying_a_step_with_an_unknown_outcome_requires_confirmation() {
    let failed = with_bank(&[does("pay", "pay")])
        .says("pay", assist())
        .driven()
        .then(["run 1 started", "pay blocked"])
        .when_approved("pay", "ann")
        .when_woken(1)
        .when(silent("pay", 1))
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    let refused = retry(&failed, &[]).unwrap_err();
    assert_eq!(refused.code(), "MAY_HAVE_BEEN_DONE");
    assert!(refused.to_string().contains("`pay`"), "{refused}");
    let unknown = retry(&failed, &["pay", "sell"]).unwrap_err();
    assert_eq!(unknown.code(), "STEP_NOT_FOUND");
    // The approval covered only one payment.
    let again = retried(failed, &["pay"])
        .when_woken(1)
        .then(["run 2 started", "pay proposed: InputsKnown"])
        .when(Input::Verifier)
        .when_woken(1)
        .then(["pay blocked"]);
    let block = again.step("pay").block.as_ref().unwrap();
    let reason = &block.opened.reason;
    assert!(
        reason.starts_with("may already have taken effect"),
        "{reason}"
    );
    again
        .when_approved("pay", "ann")
        .when_woken(1)
        .then(["pay started #2"]);
}

#[test]
fn a_step_that_is_safe_to_repeat_needs_no_confirmation() {
    let failed = given(&[step("a")])
        .driven()
        .when(silent("a", 1))
        .when_woken(1);
    assert_eq!(shown(&failed).may_have_been_done.unwrap().len(), 1);
    retried(failed, &[])
        .when_woken(1)
        .then(["run 2 started", "a started #2"]);
}

#[test]
fn a_later_failure_does_not_hide_an_earlier_unknown_outcome() {
    let world = with_bank(&[does("a", "note")])
        .driven()
        .when(silent("a", 1))
        .at(MINUTE)
        .when_timer(1)
        .then(["a started #2"])
        .when_failed("a")
        .at(2 * MINUTE)
        .when_timer(1)
        .when_failed("a")
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    let told = summary(&world, "a");
    assert_eq!(told.error_code.as_deref(), Some("BROKEN"));
    let doubt = told.may_have_been_done.unwrap();
    assert_eq!(doubt.attempts, [1]);
    for text in [
        told.error_message.unwrap(),
        doubt.message,
        shown(&world).failure.unwrap().message.unwrap(),
    ] {
        let first = text.split(';').next().unwrap();
        assert!(first.contains("may already have taken effect"), "{text}");
        assert!(first.contains("`TIMEOUT`"), "{text}");
    }
}

#[test]
fn a_success_clears_the_unknown_outcome() {
    let world = with_bank(&[does("a", "note")])
        .driven()
        .when(silent("a", 1))
        .at(MINUTE)
        .when_timer(1);
    assert!(summary(&world, "a").may_have_been_done.is_some());
    let world = world.when_succeeded("a").when_woken(1).then(["completed"]);
    assert_eq!(shown(&world).may_have_been_done, None);
}

#[test]
fn waiting_for_a_worker_does_not_consume_attempts() {
    let mut world = paying();
    let mut looks = 0;
    loop {
        let attempt = world.step("pay").attempts;
        world = world.when(no_worker("pay", attempt));
        let StepState::RetryWait { at: next } = world.step("pay").state else {
            break;
        };
        let told = summary(&world, "pay");
        assert_eq!(told.status, StepStatus::RetryWait);
        assert_eq!(told.error_code.as_deref(), Some("NO_WORKER"));
        assert_eq!(told.may_have_been_done, None);
        assert!(next.since_ms(at(world.now)) <= 10_000);
        looks += 1;
        let due = i64::try_from(next.since_ms(at(0))).unwrap();
        world = world.at(due).when_timer(1);
        if looks == 20 {
            // Whenever the worker returns, all attempts are still available.
            let back = world.clone().when_succeeded("pay").when_woken(1);
            back.then(["completed"]);
        }
    }
    assert!(world.now >= 15 * MINUTE, "{}", world.now);
    assert!((20..200).contains(&looks), "{looks}");
    let world = world.when_woken(1).then(["failed: STEP_FAILED"]);
    // Nothing was sent, so there is nothing to confirm.
    retried(world, &[])
        .when_woken(1)
        .then(["run 2 started", &format!("pay started #{}", looks + 2)]);
}

fn a_report(attempt: u32, result: Result<Value, ReportedFailure>) -> Report {
    Report {
        step: "pay".parse().unwrap(),
        token_hash: contracts::canonical::Digest::of(format!("pay {attempt}").as_bytes()),
        by: who("desk"),
        result,
    }
}

fn reported(mut world: World, attempt: u32, result: Result<Value, ReportedFailure>) -> World {
    let report = a_report(attempt, result);
    let now = at(world.now);
    for event in intake::report(world.known(), &report, now).unwrap() {
        world.store(event, Service::Intake, None);
    }
    // Repeating the report succeeds and appends nothing.
    assert_eq!(intake::report(world.known(), &report, now), Ok(Vec::new()));
    world
}

fn undone() -> ReportedFailure {
    ReportedFailure {
        code: None,
        message: None,
        retryable: true,
    }
}

fn cancelled() -> World {
    let accepted = Outcome::Accepted { within_ms: 600_000 };
    with_bank(&[does("pay", "pay"), {
        let mut next = does("next", "note");
        next["needs"] = json!(["pay"]);
        next
    }])
    .driven()
    .when(Input::Result("pay".parse().unwrap(), 1, accepted))
    .when(Input::Cancel("sam"))
    .when_woken(1)
    .then(["pay failed #1: CANCELLED", "failed: CANCELLED"])
}

#[test]
fn a_success_reported_after_the_execution_finished_is_recorded() {
    let ended = cancelled();
    assert!(summary(&ended, "pay").may_have_been_done.is_some());
    let done = reported(ended.at(HOUR), 1, Ok(json!(7)))
        .when_woken(2)
        .then(["pay completed #1"])
        .again()
        .then_nothing()
        .is(Status::Failed);
    assert_eq!(summary(&done, "pay").status, StepStatus::Completed);
    assert_eq!(summary(&done, "next").status, StepStatus::Skipped);
    assert_eq!(shown(&done).may_have_been_done, None);
    assert_eq!(shown(&done).failure.unwrap().code, "CANCELLED");
}

#[test]
fn a_failure_reported_after_the_execution_finished_clears_the_unknown_outcome() {
    let told = reported(cancelled().at(HOUR), 1, Err(undone()))
        .when_woken(2)
        .then_nothing()
        .is(Status::Failed);
    assert_eq!(shown(&told).may_have_been_done, None);
    let other = intake::report(told.known(), &a_report(1, Ok(json!(7))), at(told.now));
    assert_eq!(other.unwrap_err().code(), "ALREADY_REPORTED");
}

/// The run continues after the step that was reported as done, and does not repeat it.
#[test]
fn a_retry_keeps_a_result_reported_after_the_execution_finished() {
    let failed = with_bank(&[does("pay", "pay"), after("b", &["pay"])])
        .driven()
        .when(silent("pay", 1))
        .when_woken(1);
    let done = reported(failed, 1, Ok(json!(7)))
        .when_woken(1)
        .then(["pay completed #1"]);
    retried(done, &[])
        .when_woken(1)
        .then(["run 2 started", "b started #1"]);
}

#[test]
fn a_rejected_step_is_shown_as_failed_and_its_dependents_as_skipped() {
    let world = with_bank(&[does("pay", "pay"), after("b", &["pay"])])
        .says("pay", assist())
        .driven()
        .when_rejected("pay", "ann")
        .when_woken(1)
        .then(["failed: APPROVAL_REJECTED"]);
    let rejected = summary(&world, "pay");
    assert_eq!(rejected.status, StepStatus::Failed);
    assert_eq!(rejected.error_code.as_deref(), Some("APPROVAL_REJECTED"));
    assert!(rejected.error_message.unwrap().contains("`ann`"));
    assert_eq!(summary(&world, "b").status, StepStatus::Skipped);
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
    Input::Result("pay".parse().unwrap(), attempt, Outcome::Failed(failure))
}

#[test]
fn a_step_waits_for_its_tool_as_long_as_the_worker_requests() {
    let world = paying()
        .when(tool_unavailable(1, 40_000))
        .then(["pay failed #1: API_BUSY, again"]);
    let waiting = summary(&world, "pay");
    assert_eq!(
        (waiting.awaits_tool, waiting.next_attempt_at),
        (Some(true), Some(at(world.now).plus_ms(40_000)))
    );
    // A second delay would exceed the one-minute limit.
    let later = world.now + 40_000;
    let world = world
        .at(later)
        .when_timer(1)
        .when(tool_unavailable(2, 40_000))
        .then(["pay failed #2: API_BUSY"]);
    assert_eq!(summary(&world, "pay").may_have_been_done, None);
}

/// Replay must derive the same decisions that an earlier release made.
#[test]
fn rules_version_1_makes_its_original_decisions() {
    let first = Rules::of(1).unwrap();
    let mut world = submitted(submission(Some(draft(&[does("pay", "pay")]))))
        .catalogue(|shop| shop.install("bank", "1.0.0", &bank()));
    world.state.set_rules(first);
    let world = world.planned().when(Input::Verifier).when_woken(1);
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
        .when(silent("pay", 1))
        .then(["pay failed #1: TIMEOUT, again"])
        .at(MINUTE)
        .when_timer(1)
        .when(no_worker("pay", 2))
        .then(["pay failed #2: NO_WORKER, again"])
        .at(2 * MINUTE)
        .when_timer(1)
        .when(no_worker("pay", 3))
        .then(["pay failed #3: NO_WORKER"])
        .when_woken(1);
    assert!(retry(&world, &[]).is_ok());
    // The newest rules require confirmation even if the plan does not.
    let mut world = world;
    world.state.set_rules(Rules::NEWEST);
    assert_eq!(retry(&world, &[]).unwrap_err().code(), "MAY_HAVE_BEEN_DONE");
}

#[test]
fn a_full_history_still_allows_the_execution_to_finish() {
    let mut world = given(&[step("a"), step("b")]).driven();
    while world.known().head.version < 10_000 {
        world = if world.known().run().unwrap().paused {
            super::kit::resumed(world)
        } else {
            super::kit::paused(world)
        };
    }
    let run = world.known().run_id().unwrap();
    let paused = intake::pause(world.known(), run, &who("ann"), None, at(world.now));
    assert_eq!(paused.unwrap_err().code(), "EXECUTION_ENDED");
    // The cancellation arrives before an executor processes the execution.
    world
        .clone()
        .when(Input::Cancel("sam"))
        .when_succeeded("a")
        .when_succeeded("b")
        .when_woken(1)
        .then(["failed: CANCELLED"]);
    let ended = world
        .when_woken(1)
        .then(["stopping: HISTORY_FULL"])
        .when_succeeded("a")
        .when_succeeded("b")
        .when_woken(1)
        .then(["failed: HISTORY_FULL"]);
    assert_eq!(
        retry(&ended, &[]).unwrap_err().code(),
        "RETRY_NOT_PERMITTED"
    );
}
