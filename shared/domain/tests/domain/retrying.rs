//! Tests for retrying a failed run: when a retry is allowed, and what it preserves.

use contracts::{
    events::executor::{EffectOutcome, FailureCode},
    plan::Status,
};
use domain::execution::{
    attempt_outcome::{FACTS_CHANGED, Failure, Outcome},
    intake::{self, Decision},
};

use super::kit::{
    DAY, DEADLINE, HOUR, Input, MINUTE, World, after, assist, at, given, retried, step, succeeded,
    tried, who, with_deadline,
};

#[test]
fn a_retry_resumes_from_the_failed_step_without_repeating_effects() {
    let world = given(&[step("a"), after("b", &["a"]), after("c", &["b"])])
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .when_failed("b")
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    retried(world)
        .is(Status::Verified)
        .when_woken(1)
        .then(["run 2 started", "b started #2"])
        .again()
        .then_nothing()
        .when_succeeded("b")
        .when_woken(1)
        .then(["c started #1"]);
}

#[test]
fn an_unsent_attempt_does_not_count_toward_max_attempts() {
    let outdated = |attempt: u32| {
        let failure = Failure {
            code: FACTS_CHANGED.to_owned(),
            message: None,
            retryable: true,
            outcome: EffectOutcome::NotDone,
            unsent: false,
            unavailable: None,
            native: None,
        };
        Input::Result("a".parse().unwrap(), attempt, Outcome::Failed(failure))
    };
    given(&[step("a")])
        .driven()
        .when(outdated(1))
        .at(MINUTE)
        .when_timer(1)
        .then(["a started #2"])
        .when(outdated(2))
        .at(2 * MINUTE)
        .when_timer(1)
        .then(["a started #3"])
        .when_failed("a")
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
}

#[test]
fn a_retry_is_allowed_after_failures_that_are_not_decisions() {
    let failed = given(&[step("a")]).driven().when_failed("a").when_woken(1);
    let gone = given(&[step("a")])
        .judged()
        .catalogue(|shop| shop.disable("ops", None))
        .when_woken(1);
    let late = with_deadline(&[step("a")])
        .says("a", assist())
        .driven()
        .at(DEADLINE)
        .when_timer(1);
    let unheard = given(&[step("a")])
        .says("a", assist())
        .driven()
        .at(HOUR)
        .when_timer(1);
    for (world, code) in [
        (failed, FailureCode::StepFailed),
        (gone, FailureCode::SkillUnavailable),
        (late, FailureCode::DeadlineExceeded),
        (unheard, FailureCode::ApprovalExpired),
    ] {
        assert!(code.may_retry());
        assert!(
            world.known().stop_with_code(code).is_some(),
            "{:?}",
            world.known().stage
        );
        retried(world).is(Status::Verified);
    }
}

#[test]
fn a_retry_never_bypasses_a_decision() {
    let cancelled = given(&[step("a")])
        .driven()
        .when(Input::Cancel("sam"))
        .when_succeeded("a");
    let rejected = given(&[step("a")])
        .says("a", assist())
        .driven()
        .when_rejected("a", "ann");
    let blocked = given(&[step("a")])
        .policy_says("other", "a", super::kit::blocked())
        .judged()
        .catalogue(|shop| shop.activate("other"))
        .when_woken(1)
        .when(Input::Verifier);
    for (world, code) in [
        (cancelled, FailureCode::Cancelled),
        (rejected, FailureCode::ApprovalRejected),
        (blocked, FailureCode::PolicyBlocked),
    ] {
        let world = world.when_woken(1);
        assert!(!code.may_retry());
        assert!(
            world.known().stop_with_code(code).is_some(),
            "{:?}",
            world.known().stage
        );
        retried(world).is(Status::Corrupt);
    }
}

#[test]
fn a_retry_of_an_execution_that_never_ran_is_illegal() {
    let world = with_deadline(&[step("a")]).at(DEADLINE).when_timer(1);
    retried(world).is(Status::Corrupt);
}

#[test]
fn a_retry_after_the_deadline_removes_the_deadline() {
    let world = with_deadline(&[step("a")])
        .says("a", assist())
        .driven()
        .at(DEADLINE)
        .when_timer(1);
    retried(world.at(DAY))
        .when_woken(1)
        .then(["run 2 started", "a blocked"])
        .when_approved("a", "ann")
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_retry_before_the_deadline_keeps_it() {
    let world = with_deadline(&[step("a")])
        .driven()
        .when_failed("a")
        .when_woken(1);
    retried(world)
        .when_woken(1)
        .then(["run 2 started", "a started #2"])
        .at(DEADLINE)
        .when_timer(1)
        .then(["stopping: DEADLINE_EXCEEDED"]);
}

#[test]
fn a_retry_that_could_not_start_can_be_requested_again() {
    let world = with_deadline(&[step("a"), after("b", &["a"])])
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .when_failed("b")
        .when_woken(1);
    let world = retried(world)
        .at(DEADLINE)
        .when_timer(1)
        .then(["failed: DEADLINE_EXCEEDED"]);
    assert!(world.known().steps().is_some());
    retried(world)
        .when_woken(1)
        .then(["run 2 started", "b started #2"]);
}

#[test]
fn a_retry_requests_an_expired_approval_again() {
    let world = given(&[step("a")])
        .says("a", assist())
        .driven()
        .at(HOUR)
        .when_timer(1);
    let first = world.step("a").block.as_ref().unwrap().opened.block_id;
    let world = retried(world)
        .when_woken(1)
        .then(["run 2 started", "a blocked"]);
    assert_ne!(
        world.step("a").block.as_ref().unwrap().opened.block_id,
        first
    );
}

#[test]
fn an_earlier_approval_covers_the_retry() {
    let world = given(&[step("a")])
        .says("a", assist())
        .driven()
        .when_approved("a", "ann")
        .when_woken(1)
        .when_failed("a")
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    retried(world)
        .when_woken(1)
        .then(["run 2 started", "a started #2"]);
}

#[test]
fn a_retry_resets_tries_but_attempt_numbers_keep_increasing() {
    let world = given(&[tried("a", 1)])
        .driven()
        .when_failed("a")
        .when_woken(1);
    let world = retried(world)
        .when_woken(1)
        .then(["run 2 started", "a started #2"]);
    assert_eq!((world.step("a").attempts, world.step("a").tries), (2, 1));
    world
        .when(succeeded("a", 1))
        .then(["a completed #1"])
        .when_woken(1)
        .then(["completed"]);
}

/// A repeated cancellation gets the same response, even with the ID of a run that never started.
#[test]
fn cancelling_a_run_before_it_starts_is_idempotent() {
    let to_come = retried(
        given(&[step("a")])
            .driven()
            .when_failed("a")
            .when_woken(1)
            .then(["failed: STEP_FAILED"]),
    );
    let mut run = to_come.known().run_id().unwrap();
    assert_eq!(run.number, 2);
    let abort = |world: &World| {
        let now = at(world.now);
        intake::cancel_run(world.known(), run, &who("ann"), None, now)
    };
    assert_eq!(abort(&to_come).unwrap().len(), 1);
    let called_off = to_come.when(Input::Cancel("ann"));
    assert_eq!(abort(&called_off), Ok(Vec::new()));
    let ended = called_off.when_woken(1).then(["failed: CANCELLED"]);
    assert_eq!(abort(&ended), Ok(Vec::new()));
    let refused = |decision: Decision| decision.unwrap_err().code();
    let paused = intake::pause(ended.known(), run, &who("ann"), None, at(ended.now));
    assert_eq!(refused(paused), "RUN_ENDED");
    run.number += 1;
    let none = intake::cancel_run(ended.known(), run, &who("ann"), None, at(ended.now));
    assert_eq!(refused(none), "RUN_NOT_FOUND");
}
