//! Tests for the ownership of attempts: which process may dispatch one, and when another takes over.

use contracts::{event::Event, events::executor::StepFailed};
use domain::execution::StepState;

use super::kit::{
    HOUR, MINUTE, SECOND, World, after, describe, elapsed_ms, given_running, process, retrying,
    step, succeeded, wait,
};

#[test]
fn a_redelivery_to_the_owning_process_changes_nothing() {
    given_running(&[step("a"), step("b")])
        .when_delivered(1, "a")
        .then_nothing()
        .then_idempotent();
}

#[test]
fn a_wake_up_takes_over_the_attempts_that_another_process_started_for_it() {
    let world = given_running(&[step("a"), step("b")])
        .at(SECOND)
        .when_delivered(2, "a")
        .then(["a taken over #2", "b taken over #2"])
        .then_idempotent();
    let StepState::Started(attempt) = &world.step("a").state else {
        panic!("{:?}", world.step("a"));
    };
    assert_eq!(attempt.owner, process(2));
    world
        .when_succeeded("a")
        .when_succeeded("b")
        .when_woken(2)
        .then(["completed"]);
}

#[test]
fn a_process_takes_over_its_own_lost_attempts_on_any_wake_up() {
    let world = given_running(&[step("a"), step("b")]).with_lost_attempts();
    let events = world.drive(process(1), world.last_event());
    let events: Vec<String> = events.iter().map(describe).collect();
    assert_eq!(events, ["a taken over #2", "b taken over #2"]);
}

#[test]
fn an_unrelated_wake_up_does_not_allow_a_takeover() {
    given_running(&[step("a"), after("b", &["a"])])
        .when_timer(2)
        .then_nothing()
        .when_woken(2)
        .then_nothing();
}

#[test]
fn only_attempts_started_by_the_same_wake_up_are_taken_over() {
    let world = given_running(&[step("a"), step("b"), after("c", &["a"])])
        .after_success("a")
        .then(["c started #1"]);
    world
        .when_delivered(2, "b")
        .then(["b taken over #2"])
        .when_delivered(2, "c")
        .then(["c taken over #2"]);
}

#[test]
fn a_takeover_reuses_the_idempotency_key_and_is_not_a_retry() {
    let world = given_running(&[retrying("a", 1)])
        .when_delivered(2, "a")
        .then(["a taken over #2"])
        .when_delivered(3, "a")
        .then(["a taken over #3"]);
    assert_eq!((world.step("a").attempts, world.step("a").tries), (3, 1));
    let mut keys: Vec<_> = started(&world).map(|event| event.idempotency_key).collect();
    keys.dedup();
    assert_eq!(keys.len(), 1);
}

#[test]
fn a_step_can_still_be_retried_after_a_takeover() {
    given_running(&[retrying("a", 2)])
        .when_delivered(2, "a")
        .then(["a taken over #2"])
        .when_failed("a")
        .then(["a failed #2: BROKEN, again"])
        .when_timer_at(2, MINUTE)
        .then(["a started #3"])
        .when_failed("a")
        .then(["a failed #3: BROKEN"]);
}

#[test]
fn a_takeover_after_the_timeout_first_records_an_unknown_outcome() {
    let world = given_running(&[retrying("a", 2)])
        .at(30 * SECOND)
        .when_delivered(2, "a")
        .then(["a failed #1: TIMEOUT, again"])
        .then_idempotent();
    let failed: StepFailed = world.last();
    assert_eq!(
        failed.outcome,
        contracts::events::executor::EffectOutcome::Unknown
    );
    world.when_timer_at(2, HOUR).then(["a started #2"]);
}

#[test]
fn a_takeover_after_the_timeout_fails_the_run_if_no_attempts_remain() {
    given_running(&[step("a")])
        .at(30 * SECOND)
        .when_delivered(2, "a")
        .then(["a failed #1: TIMEOUT", "failed: STEP_FAILED"])
        .then_idempotent();
}

#[test]
fn any_process_fails_an_attempt_once_its_timer_fires() {
    given_running(&[retrying("a", 2)])
        .when_timer_at(2, HOUR)
        .then_nothing()
        .overdue()
        .when_timer(2)
        .then(["a failed #1: TIMEOUT, again"])
        .then_idempotent();
}

#[test]
fn an_attempt_timer_never_allows_a_takeover() {
    given_running(&[retrying("a", 2)])
        .overdue()
        .when_timer_at(2, 30 * SECOND - 1)
        .then_nothing()
        .when_timer_at(2, 30 * SECOND)
        .then(["a failed #1: TIMEOUT, again"]);
}

#[test]
fn an_attempt_timer_also_fails_the_attempt_while_stopping() {
    given_running(&[step("a"), step("b")])
        .when_failed("b")
        .when_timer_at(2, HOUR)
        .then_nothing()
        .overdue()
        .when_timer(2)
        .then(["a failed #1: ABANDONED", "failed: STEP_FAILED"]);
}

#[test]
fn a_timeout_that_fails_the_run_starts_no_other_steps() {
    given_running(&[step("a"), step("b"), after("c", &["b"])])
        .when_succeeded("b")
        .at(30 * SECOND)
        .when_delivered(2, "a")
        .then(["a failed #1: TIMEOUT", "failed: STEP_FAILED"]);
}

#[test]
fn a_takeover_gets_a_new_timeout() {
    let world = given_running(&[step("a")])
        .at(20 * SECOND)
        .when_delivered(2, "a")
        .then(["a taken over #2"])
        .at(40 * SECOND)
        .when_delivered(3, "a")
        .then(["a taken over #3"]);
    let timeouts: Vec<i64> = started(&world)
        .map(|event| elapsed_ms(event.timeout_at))
        .collect();
    assert_eq!(timeouts, [30 * SECOND, 50 * SECOND, 70 * SECOND]);
}

#[test]
fn the_previous_owner_can_still_report_a_success() {
    given_running(&[step("a"), after("b", &["a"])])
        .when_delivered(2, "a")
        .then(["a taken over #2"])
        .when(succeeded("a", 1))
        .then(["a completed #1"])
        .when_woken(2)
        .then(["b started #1"]);
}

#[test]
fn a_wait_has_no_owner_and_is_not_taken_over() {
    given_running(&[wait("a", HOUR)])
        .when_delivered(2, "a")
        .then_nothing();
}

#[test]
fn a_step_that_could_no_longer_start_can_still_be_taken_over() {
    // The step may have taken effect, and only finishing the attempt can reveal that.
    given_running(&[step("a")])
        .catalogue(|registry| {
            registry.disable("ops", None);
            registry.activate("other");
        })
        .when_delivered(2, "a")
        .then(["a taken over #2"]);
}

fn started(world: &World) -> impl Iterator<Item = &contracts::events::executor::StepStarted> {
    world.events().filter_map(|event| match event {
        Event::StepStarted(event) => Some(event.as_ref()),
        _ => None,
    })
}
