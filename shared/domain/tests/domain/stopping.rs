//! Tests for pauses, and for stopping because of a cancellation, a deadline or an unavailable skill.

use contracts::{
    event::Event,
    plan::{Start, Status},
};
use domain::execution::{Execution, Stage};

use super::kit::{
    DAY, DEADLINE, HOUR, Input, after, assist, at, draft, failed, given, paused, resumed, step,
    submission, submitted, tried, wait, with_deadline,
};

#[test]
fn a_cancellation_that_races_with_a_completion_records_both() {
    given(&[step("a"), after("b", &["a"])])
        .driven()
        .when(Input::Cancel("sam"))
        .when_woken(2)
        .then_nothing()
        .is(Status::Stopping)
        .when_succeeded("a")
        .then(["a completed #1"])
        .when_woken(1)
        .then(["failed: CANCELLED"])
        .again()
        .then_nothing();
}

#[test]
fn a_cancellation_after_the_last_step_applies_until_completion_is_recorded() {
    given(&[step("a")])
        .driven()
        .when_succeeded("a")
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then(["failed: CANCELLED"]);
}

#[test]
fn a_blocked_step_cannot_be_approved_after_cancellation() {
    given(&[step("a")])
        .says("a", assist())
        .driven()
        .when(Input::Cancel("sam"))
        .when_approved("a", "ann")
        .then_refused("EXECUTION_ENDED")
        .when_woken(1)
        .then(["failed: CANCELLED"])
        .again()
        .then_nothing();
}

#[test]
fn a_cancellation_after_approval_prevents_the_step_from_starting() {
    given(&[step("a")])
        .says("a", assist())
        .driven()
        .when_approved("a", "ann")
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then(["failed: CANCELLED"]);
}

#[test]
fn a_cancellation_before_the_start_finishes_without_a_run() {
    for world in [
        given(&[step("a")]),
        given(&[step("a")]).planned(),
        given(&[step("a")]).judged(),
    ] {
        let world = world
            .when(Input::Cancel("sam"))
            .when_woken(1)
            .then(["failed: CANCELLED"]);
        let Some(Event::ExecutionFailed(failed)) = world.log.last().map(|last| &last.event) else {
            panic!("{:?}", world.log.last());
        };
        assert_eq!(failed.run_id, None);
    }
}

#[test]
fn a_cancellation_drops_a_pending_retry() {
    given(&[tried("a", 2)])
        .driven()
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then(["failed: CANCELLED"])
        .at(HOUR)
        .when_timer(1)
        .then_nothing();
}

#[test]
fn an_abandoned_attempt_fails_when_its_wake_up_is_redelivered() {
    let stopping = given(&[step("a"), step("b")])
        .driven()
        .when(Input::Cancel("sam"))
        .when_woken(2)
        .then_nothing();
    stopping
        .when_delivered(2, "a")
        .then([
            "a failed #1: ABANDONED",
            "b failed #1: ABANDONED",
            "failed: CANCELLED",
        ])
        .again()
        .then_nothing();
}

#[test]
fn the_deadline_applies_in_every_stage() {
    let drafted = || {
        let mut submission = submission(None);
        submission.deadline_at = Some(at(DEADLINE));
        submitted(submission).when(Input::Planner)
    };
    let manual = || {
        let mut submission = submission(Some(draft(&[step("a")])));
        submission.deadline_at = Some(at(DEADLINE));
        submission.start = Start::Manual;
        submitted(submission).judged()
    };
    let steps = [step("a")];
    let stages = [
        with_deadline(&steps),
        drafted(),
        drafted().when(Input::Offer(draft(&steps))),
        drafted()
            .when(Input::Offer(draft(&[])))
            .when(Input::Planner),
        with_deadline(&steps).planned(),
        with_deadline(&steps).judged(),
        manual(),
        with_deadline(&steps).says("a", assist()).driven(),
        paused(with_deadline(&steps).says("a", assist()).driven()),
        with_deadline(&[tried("a", 2)])
            .driven()
            .at(DEADLINE - 1)
            .when_failed("a"),
    ];
    for world in stages {
        world
            .at(DEADLINE)
            .when_timer(1)
            .then(["failed: DEADLINE_EXCEEDED"])
            .again()
            .then_nothing()
            .is(Status::Failed);
    }
}

#[test]
fn the_deadline_waits_for_running_steps() {
    with_deadline(&[step("a"), wait("b", DAY), after("c", &["a"])])
        .driven()
        .at(DEADLINE)
        .when_timer(2)
        .then([
            "stopping: DEADLINE_EXCEEDED",
            "b failed #1: DEADLINE_EXCEEDED",
        ])
        .again()
        .then_nothing()
        .is(Status::Stopping)
        .when_succeeded("a")
        .when_woken(1)
        .then(["failed: DEADLINE_EXCEEDED"]);
}

#[test]
fn a_skill_disabled_between_compilation_and_dispatch_fails_the_run() {
    given(&[step("a")])
        .judged()
        .catalogue(|shop| shop.disable("ops", None))
        .when_woken(1)
        .then(["run 1 started", "failed: SKILL_UNAVAILABLE"])
        .again()
        .then_nothing();
}

#[test]
fn a_skill_disabled_during_the_run_lets_running_steps_finish() {
    given(&[step("a"), step("b"), after("c", &["a"])])
        .driven()
        .catalogue(|shop| shop.disable("ops", Some("1.0.0")))
        .when_succeeded("a")
        .when_woken(1)
        .then(["stopping: SKILL_UNAVAILABLE"])
        .when_succeeded("b")
        .when_woken(1)
        .then(["failed: SKILL_UNAVAILABLE"]);
}

#[test]
fn a_failure_records_the_step_that_caused_it() {
    let direct = given(&[step("a")])
        .judged()
        .catalogue(|shop| shop.disable("ops", None))
        .when_woken(1);
    let by_way_of_stopping = given(&[step("a"), step("b")])
        .says("b", assist())
        .driven()
        .at(HOUR)
        .when_timer(1)
        .then(["stopping: APPROVAL_EXPIRED"])
        .when_succeeded("a")
        .when_woken(1);
    for (world, step) in [(direct, "a"), (by_way_of_stopping, "b")] {
        let Stage::Failed { stop, .. } = &world.known().stage else {
            panic!("{:?}", world.known().stage);
        };
        assert_eq!(stop.step, Some(step.parse().unwrap()));
    }
}

#[test]
fn a_pause_starts_no_new_steps_but_records_results() {
    let world = paused(given(&[step("a"), after("b", &["a"])]).driven())
        .is(Status::Paused)
        .when_succeeded("a")
        .then(["a completed #1"])
        .when_woken(1)
        .then_nothing();
    resumed(world)
        .is(Status::Running)
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_paused_run_completes_if_no_steps_remain() {
    paused(given(&[step("a")]).driven())
        .when_succeeded("a")
        .when_woken(1)
        .then(["completed"]);
}

#[test]
fn a_retry_that_became_due_during_a_pause_starts_on_resume() {
    let world = paused(given(&[tried("a", 2)]).driven().when_failed("a"))
        .at(HOUR)
        .when_timer(1)
        .then_nothing();
    resumed(world).when_woken(1).then(["a started #2"]);
}

#[test]
fn votes_are_accepted_during_a_pause_and_applied_on_resume() {
    let world = paused(given(&[step("a")]).says("a", assist()).driven())
        .when_approved("a", "ann")
        .then(["a approved by ann"])
        .when_woken(1)
        .then_nothing()
        .at(2 * HOUR)
        .when_timer(1)
        .then_nothing();
    resumed(world).when_woken(1).then(["a started #1"]);
}

#[test]
fn a_paused_run_can_be_cancelled() {
    paused(given(&[step("a")]).driven())
        .when(Input::Cancel("sam"))
        .when(failed("a", 1))
        .then(["a failed #1: BROKEN"])
        .when_woken(1)
        .then(["failed: CANCELLED"]);
}

#[test]
fn pausing_twice_and_resuming_an_unpaused_run_are_illegal() {
    let once = paused(given(&[step("a")]).driven());
    assert!(matches!(paused(once).state, Execution::Corrupt(_)));
    assert!(matches!(
        resumed(given(&[step("a")]).driven()).state,
        Execution::Corrupt(_)
    ));
}

#[test]
fn a_run_done_before_the_deadline_completes_even_if_processed_after_it() {
    with_deadline(&[step("a")])
        .driven()
        .when_succeeded("a")
        .at(DEADLINE)
        .when_timer(1)
        .then(["completed"]);
}
