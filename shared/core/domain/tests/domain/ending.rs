//! Tests for attempt results: which result counts, when a step is retried, and after what delay.

use contracts::{
    event::Service,
    events::{
        RULES_VERSION,
        executor::{EffectOutcome, StepAccepted, StepCompleted},
    },
    facts::facts_digest,
    plan::Status,
};
use domain::execution::{
    StepState,
    attempt_outcome::{Failure, Outcome},
};
use serde_json::json;

use super::kit::{
    HOUR, Input, MINUTE, SECOND, World, after, at, attempt_result, bound, failed, failure, given,
    given_running, retrying, step, succeeded,
};

fn failed_with(change: impl FnOnce(&mut Failure)) -> Input {
    let mut failure = failure("BROKEN");
    change(&mut failure);
    attempt_result("a", 1, Outcome::Failed(failure))
}

fn unknown_outcome() -> Input {
    failed_with(|failure| failure.outcome = EffectOutcome::Unknown)
}

#[test]
fn a_duplicate_result_is_rejected() {
    given_running(&[step("a"), step("b")])
        .when_succeeded("a")
        .then(["a completed #1"])
        .again()
        .then_rejected("AlreadyFinished")
        .when_failed("b")
        .then(["b failed #1: BROKEN"])
        .again()
        .then_rejected("AlreadyFinished");
}

#[test]
fn the_first_of_two_results_for_an_attempt_counts() {
    given_running(&[step("a"), step("b")])
        .when(succeeded("a", 1))
        .then(["a completed #1"])
        .when(failed("a", 1))
        .then_rejected("AlreadyFinished")
        .when(failed("b", 1))
        .then(["b failed #1: BROKEN"])
        .when(succeeded("b", 1))
        .then_rejected("AlreadyFinished");
}

#[test]
fn a_result_after_the_execution_finished_is_rejected() {
    given_running(&[step("a")])
        .after_success("a")
        .then(["completed"])
        .when(succeeded("a", 1))
        .then_rejected("AlreadyFinished");
    given_running(&[step("a")])
        .after_failure("a")
        .then(["failed: STEP_FAILED"])
        .when(succeeded("a", 1))
        .then_rejected("AlreadyFinished");
}

#[test]
fn a_result_for_a_step_that_never_started_is_rejected() {
    given_running(&[step("a"), after("b", &["a"])])
        .when(succeeded("b", 1))
        .then_rejected("NeverStarted")
        .when(succeeded("a", 2))
        .then_rejected("NeverStarted")
        .when(succeeded("a", 0))
        .then_rejected("NeverStarted")
        .when(succeeded("z", 1))
        .then_rejected("NeverStarted");
    given(&[step("a")])
        .evaluated()
        .when(succeeded("a", 1))
        .then_rejected("NeverStarted");
    World::empty()
        .when(succeeded("a", 1))
        .then_rejected("NeverStarted");
}

#[test]
fn a_retryable_failure_is_retried() {
    given_running(&[retrying("a", 2)])
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .has_status(Status::Running)
        .when_woken(1)
        .then_nothing()
        .when_timer_at(1, MINUTE)
        .then(["a started #2"])
        .then_idempotent();
}

#[test]
fn the_run_fails_when_attempts_are_exhausted() {
    given_running(&[retrying("a", 2)])
        .when_failed("a")
        .when_timer_at(1, MINUTE)
        .then(["a started #2"])
        .when_failed("a")
        .then(["a failed #2: BROKEN"])
        .when_woken(1)
        .then(["failed: STEP_FAILED"])
        .then_idempotent();
}

#[test]
fn a_non_retryable_failure_fails_the_run_immediately() {
    given_running(&[retrying("a", 5)])
        .when(failed_with(|failure| failure.retryable = false))
        .then(["a failed #1: BROKEN"])
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
}

#[test]
fn a_failed_step_lets_running_steps_finish_and_starts_no_new_ones() {
    given_running(&[step("a"), step("b"), after("c", &["b"]), bound("d", "b")])
        .then(["run 1 started", "a started #1", "b started #1"])
        .when_failed("a")
        .then(["a failed #1: BROKEN"])
        .when_woken(1)
        .then_nothing()
        .has_status(Status::Stopping)
        .when_succeeded("b")
        .then(["b completed #1"])
        .when_woken(1)
        .then(["failed: STEP_FAILED"])
        .has_status(Status::Failed);
}

#[test]
fn the_first_failure_is_recorded_as_the_cause() {
    let world = given_running(&[step("a"), step("b")])
        .when_failed("b")
        .after_failure("a")
        .then(["failed: STEP_FAILED"]);
    let stop = world
        .execution()
        .stop_with_code(contracts::events::executor::FailureCode::StepFailed);
    assert_eq!(stop.unwrap().step, Some("b".parse().unwrap()));
}

#[test]
fn steps_are_not_retried_while_stopping() {
    given_running(&[step("a"), retrying("b", 5)])
        .when_failed("a")
        .when_failed("b")
        .then(["b failed #1: BROKEN"])
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
}

#[test]
fn a_failure_of_a_superseded_attempt_is_ignored() {
    taken_over()
        .when(failed("a", 1))
        .then_rejected("Superseded")
        .when(failed("a", 2))
        .then(["a failed #2: BROKEN"]);
}

#[test]
fn a_success_of_an_earlier_attempt_completes_the_step() {
    taken_over()
        .when(succeeded("a", 1))
        .then(["a completed #1"])
        .when(succeeded("a", 2))
        .then_rejected("AlreadyFinished")
        .when_woken(2)
        .then(["completed"]);
}

#[test]
fn a_success_counts_while_the_next_attempt_is_being_evaluated() {
    given_running(&[retrying("a", 2)])
        .when(unknown_outcome())
        .then(["a failed #1: BROKEN, again"])
        .catalogue(|registry| registry.activate("other"))
        .when_timer_at(1, MINUTE)
        .then(["a proposed: PolicyChanged"])
        .when(succeeded("a", 1))
        .then(["a completed #1"])
        .when(Input::Verifier)
        .then_nothing()
        .when_woken(1)
        .then(["completed"]);
}

#[test]
fn an_accepted_step_completes_later_or_times_out() {
    let accepted = || accepted(given_running(&[retrying("a", 2)]));
    assert_eq!(accepted().waits()[0].kind.key(), "accepted-a");
    accepted()
        .when_timer_at(2, HOUR - 1)
        .then_nothing()
        .when(succeeded("a", 1))
        .then(["a completed #1"])
        .when_woken(2)
        .then(["completed"]);
    accepted()
        .when_timer_at(2, HOUR)
        .then(["a failed #1: TIMEOUT, again"])
        .then_idempotent();
    // No process owns the attempt, because it is completed externally.
    accepted().when_delivered(2, "a").then_nothing();
}

#[test]
fn an_accepted_step_fails_immediately_when_the_run_is_cancelled() {
    accepted(given_running(&[step("a")]))
        .when_cancelled()
        .when_woken(2)
        .then(["a failed #1: CANCELLED", "failed: CANCELLED"])
        .then_idempotent();
}

#[test]
fn an_unknown_outcome_stays_unknown() {
    let world = given_running(&[step("a")]).when(unknown_outcome());
    let StepState::Failed { outcome, code, .. } = &world.step("a").state else {
        panic!("{:?}", world.step("a"));
    };
    assert_eq!(
        (*outcome, code.as_str()),
        (EffectOutcome::Unknown, "BROKEN")
    );
}

#[test]
fn backoff_doubles_up_to_its_cap_and_jitter_keeps_at_least_half() {
    let full = [1000, 2000, 4000, 8000, 8000];
    for (wait, full) in backoffs(5).into_iter().zip(full) {
        assert!((full / 2..=full).contains(&wait), "{wait} of {full}");
    }
}

#[test]
fn backoff_is_deterministic() {
    assert_eq!(backoffs(5), backoffs(5));
    expect_test::expect!["[907, 1770, 3476, 4368, 6344]"].assert_eq(&format!("{:?}", backoffs(5)));
}

#[test]
fn an_output_is_recorded_with_its_digest() {
    let world = given_running(&[step("a")]).when_succeeded("a");
    let completed: StepCompleted = world.last();
    assert_eq!(completed.output, json!({ "value": "a" }));
    assert_eq!(completed.output_digest, facts_digest(&completed.output));
}

#[test]
fn results_of_parallel_steps_are_accepted_in_any_order() {
    given_running(&[step("a"), step("b"), step("c")])
        .when_succeeded("c")
        .when_succeeded("a")
        .after_success("b")
        .then(["completed"]);
}

/// Accepts the first attempt of `a` for asynchronous completion within one hour.
fn accepted(mut world: World) -> World {
    let accepted = StepAccepted {
        execution_id: world.execution().id,
        run_id: world.execution().run_id().unwrap(),
        step_id: "a".parse().unwrap(),
        attempt: 1,
        accepted_at: at(0),
        expires_at: at(HOUR),
        rules: RULES_VERSION,
    };
    let wake = world.wake_of("a");
    world.store(accepted.into(), Service::Executor, Some(wake));
    world
}

/// An attempt of `a` that a second process has taken over.
fn taken_over() -> World {
    given_running(&[step("a")])
        .at(SECOND)
        .when_delivered(2, "a")
        .then(["a taken over #2"])
}

/// Returns the delay before each retry of a step that always fails.
fn backoffs(retries: u32) -> Vec<i64> {
    let mut world = given_running(&[retrying("a", retries + 1)]);
    let mut waits = Vec::new();
    for _ in 0..retries {
        world = world.when_failed("a");
        let StepState::RetryWait { at: due } = world.step("a").state else {
            panic!("{:?}", world.step("a"));
        };
        waits.push(due.as_millis() - world.time().as_millis());
        let later = world.now + HOUR;
        world = world.when_timer_at(1, later);
    }
    waits
}
