//! Tests for the timers that each state needs, and for timers that fire early, late or twice.

use contracts::plan::Mode;
use domain::execution::waits::{self, RemoteAttempt};

use super::kit::{
    DAY, HOUR, Input, MINUTE, SECOND, World, after, assist, at, draft, elapsed_ms, given,
    given_awaiting_start, given_blocked, given_running, paused, process, retrying, step,
    submission, submitted, wait,
};

/// Checks the timers' due times, in milliseconds since the start of the test.
#[track_caller]
fn assert_timers<const N: usize>(world: &World, expected: [(&str, i64); N]) {
    let waits: Vec<(String, i64)> = world
        .waits()
        .into_iter()
        .map(|wait| (wait.kind.key(), elapsed_ms(wait.due)))
        .collect();
    let expected = expected.map(|(key, due)| (key.to_owned(), due));
    assert_eq!(waits, expected);
}

#[test]
fn a_running_step_needs_no_timer_in_its_own_process() {
    assert_timers(&given_running(&[step("a")]), []);
}

/// Checks the attempts that a process leaves to other processes, and the timers that it sets for them.
#[track_caller]
fn assert_remote_attempts<const N: usize>(
    world: &World,
    number: u128,
    expected: [(&str, i64, u64); N],
) {
    let left = waits::remote_attempts(&world.state, process(number));
    let left: Vec<(String, i64, u64)> = left
        .into_iter()
        .map(|left| {
            let key = RemoteAttempt::key(&left.step, left.attempt);
            (key, elapsed_ms(left.due), left.after_ms)
        })
        .collect();
    let expected = expected.map(|(key, due, after_ms)| (key.to_owned(), due, after_ms));
    assert_eq!(left, expected);
}

#[test]
fn an_attempt_of_another_process_gets_a_timer_for_its_full_timeout() {
    let world = given(&[step("a"), wait("b", HOUR), after("c", &["a"])])
        .at(SECOND)
        .started();
    assert_remote_attempts(&world, 1, []);
    assert_remote_attempts(&world, 2, [("left-a-1", 51 * SECOND, 50_000)]);
    let world = world.at(2 * SECOND).when_delivered(2, "a");
    assert_remote_attempts(&world, 2, []);
    assert_remote_attempts(&world, 1, [("left-a-2", 52 * SECOND, 50_000)]);
    let world = world.when_cancelled();
    assert_remote_attempts(&world, 1, [("left-a-2", 52 * SECOND, 50_000)]);
    assert_remote_attempts(&world.when_failed("a"), 1, []);
}

#[test]
fn the_start_timer_lasts_until_the_manual_start() {
    let world = given_awaiting_start(Mode::Autonomous);
    assert_timers(&world, [("start", 7 * DAY)]);
    assert_timers(&world.when(Input::Start(None)), []);
}

#[test]
fn every_open_block_has_a_timer() {
    let world = given(&[step("a"), step("b"), step("c")])
        .with_verdict("a", assist())
        .started()
        .with_verdict("b", assist());
    assert_timers(&world, [("approval-a", HOUR)]);
    assert_timers(&world.when_approved("a", "ann"), []);
}

#[test]
fn the_deadline_timer_lasts_until_the_execution_finishes() {
    let mut submission = submission(Some(draft(&[step("a")])));
    submission.deadline_at = Some(at(MINUTE));
    let world = submitted(submission);
    assert_eq!(waits::deadline(&world.state).unwrap().due, at(MINUTE));
    let world = world.started();
    assert_timers(&world, [("deadline", MINUTE)]);
    let world = world.after_success("a").then(["completed"]);
    assert_timers(&world, []);
    assert_eq!(waits::deadline(&world.state), None);
}

#[test]
fn a_timer_that_fires_early_has_no_effect_and_is_set_again() {
    let world = given_running(&[wait("a", HOUR)]);
    assert_timers(&world, [("elapsed-a", HOUR)]);
    let world = world.when_timer_at(1, HOUR - 1).then_nothing();
    assert_timers(&world, [("elapsed-a", HOUR)]);
    world
        .when_timer_at(1, HOUR)
        .then(["a completed #1", "completed"]);
}

#[test]
fn a_redelivered_timer_has_no_effect() {
    given_running(&[wait("a", HOUR), step("b")])
        .when_timer_at(1, HOUR)
        .then(["a completed #1"])
        .then_idempotent();
}

#[test]
fn a_stale_timer_has_no_effect() {
    // The expiry timer of a block that has already been approved.
    given_blocked(assist())
        .after_approval("a", "ann")
        .when_timer_at(1, HOUR)
        .then_nothing();
}

#[test]
fn a_retry_has_a_timer_except_during_a_pause() {
    let world = given_running(&[retrying("a", 2)]).when_failed("a");
    let [due] = world.waits().try_into().unwrap();
    assert_eq!(due.kind.key(), "retry-a");
    assert!(due.due > at(0) && due.due <= at(SECOND));
    // Resuming records an event, which itself wakes the executor.
    assert_timers(&paused(world), []);
}

#[test]
fn timers_are_sorted_by_due_time() {
    let mut submission = submission(Some(draft(&[
        step("a"),
        wait("b", 30 * MINUTE),
        wait("c", 10 * MINUTE),
    ])));
    submission.deadline_at = Some(at(2 * HOUR));
    let world = submitted(submission).with_verdict("a", assist()).started();
    assert_timers(
        &world,
        [
            ("elapsed-c", 10 * MINUTE),
            ("elapsed-b", 30 * MINUTE),
            ("approval-a", HOUR),
            ("deadline", 2 * HOUR),
        ],
    );
}

#[test]
fn a_stopping_execution_has_no_timers() {
    let world = given(&[step("a"), step("b")])
        .with_verdict("a", assist())
        .started()
        .when_cancelled();
    assert_timers(&world, []);
    assert_timers(&World::empty(), []);
}
