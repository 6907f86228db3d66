//! Tests for the timers that each state needs, and for timers that fire early, late or twice.

use contracts::plan::Start;
use domain::execution::waits::{self, RemoteAttempt};

use super::kit::{
    DAY, HOUR, Input, MINUTE, SECOND, World, after, assist, at, draft, given, paused, process,
    step, submission, submitted, tried, wait,
};

/// Checks the timers' due times, in milliseconds since the start of the test.
#[track_caller]
fn waits_for<const N: usize>(world: &World, expected: [(&str, i64); N]) {
    let waits: Vec<(String, i64)> = world
        .waits()
        .into_iter()
        .map(|wait| (wait.kind.key(), wait.due.as_millis() - at(0).as_millis()))
        .collect();
    let expected = expected.map(|(key, due)| (key.to_owned(), due));
    assert_eq!(waits, expected);
}

#[test]
fn a_running_step_needs_no_timer_in_its_own_process() {
    waits_for(&given(&[step("a")]).driven(), []);
}

/// Checks the attempts that a process leaves to other processes, and the timers that it sets for them.
#[track_caller]
fn leaves<const N: usize>(world: &World, number: u128, expected: [(&str, i64, u64); N]) {
    let left = waits::remote_attempts(&world.state, process(number));
    let left: Vec<(String, i64, u64)> = left
        .into_iter()
        .map(|left| {
            let key = RemoteAttempt::key(&left.step, left.attempt);
            let due = left.due.as_millis() - at(0).as_millis();
            (key, due, left.after_ms)
        })
        .collect();
    let expected = expected.map(|(key, due, after_ms)| (key.to_owned(), due, after_ms));
    assert_eq!(left, expected);
}

#[test]
fn an_attempt_of_another_process_gets_a_timer_for_its_full_timeout() {
    let world = given(&[step("a"), wait("b", HOUR), after("c", &["a"])])
        .at(SECOND)
        .driven();
    leaves(&world, 1, []);
    leaves(&world, 2, [("left-a-1", 51 * SECOND, 50_000)]);
    let world = world.at(2 * SECOND).when_delivered(2, "a");
    leaves(&world, 2, []);
    leaves(&world, 1, [("left-a-2", 52 * SECOND, 50_000)]);
    let world = world.when(Input::Cancel("sam"));
    leaves(&world, 1, [("left-a-2", 52 * SECOND, 50_000)]);
    leaves(&world.when_failed("a"), 1, []);
}

#[test]
fn the_start_timer_lasts_until_the_manual_start() {
    let mut submission = submission(Some(draft(&[step("a")])));
    submission.start = Start::Manual;
    let world = submitted(submission).judged();
    waits_for(&world, [("start", 7 * DAY)]);
    waits_for(&world.when(Input::Start(None)), []);
}

#[test]
fn every_open_block_has_a_timer() {
    let world = given(&[step("a"), step("b"), step("c")])
        .says("a", assist())
        .driven()
        .says("b", assist());
    waits_for(&world, [("approval-a", HOUR)]);
    waits_for(&world.when_approved("a", "ann"), []);
}

#[test]
fn the_deadline_timer_lasts_until_the_execution_finishes() {
    let mut submission = submission(Some(draft(&[step("a")])));
    submission.deadline_at = Some(at(MINUTE));
    let world = submitted(submission);
    assert_eq!(waits::deadline(&world.state).unwrap().due, at(MINUTE));
    let world = world.driven();
    waits_for(&world, [("deadline", MINUTE)]);
    let world = world.when_succeeded("a").when_woken(1).then(["completed"]);
    waits_for(&world, []);
    assert_eq!(waits::deadline(&world.state), None);
}

#[test]
fn a_timer_that_fires_early_has_no_effect_and_is_set_again() {
    let world = given(&[wait("a", HOUR)]).driven();
    waits_for(&world, [("elapsed-a", HOUR)]);
    let world = world.at(HOUR - 1).when_timer(1).then_nothing();
    waits_for(&world, [("elapsed-a", HOUR)]);
    world
        .at(HOUR)
        .when_timer(1)
        .then(["a completed #1", "completed"]);
}

#[test]
fn a_redelivered_timer_has_no_effect() {
    given(&[wait("a", HOUR), step("b")])
        .driven()
        .at(HOUR)
        .when_timer(1)
        .then(["a completed #1"])
        .again()
        .then_nothing();
}

#[test]
fn a_stale_timer_has_no_effect() {
    // The expiry timer of a block that has already been approved.
    given(&[step("a")])
        .says("a", assist())
        .driven()
        .when_approved("a", "ann")
        .when_woken(1)
        .at(HOUR)
        .when_timer(1)
        .then_nothing();
}

#[test]
fn a_retry_has_a_timer_except_during_a_pause() {
    let world = given(&[tried("a", 2)]).driven().when_failed("a");
    let [due] = world.waits().try_into().unwrap();
    assert_eq!(due.kind.key(), "retry-a");
    assert!(due.due > at(0) && due.due <= at(SECOND));
    // Resuming records an event, which itself wakes the executor.
    waits_for(&paused(world), []);
}

#[test]
fn timers_are_sorted_by_due_time() {
    let mut submission = submission(Some(draft(&[
        step("a"),
        wait("b", 30 * MINUTE),
        wait("c", 10 * MINUTE),
    ])));
    submission.deadline_at = Some(at(2 * HOUR));
    let world = submitted(submission).says("a", assist()).driven();
    waits_for(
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
        .says("a", assist())
        .driven()
        .when(Input::Cancel("sam"));
    waits_for(&world, []);
    waits_for(&World::empty(), []);
}
