//! Tests for pauses, and for stopping because of a cancellation, a deadline or an unavailable skill.

use contracts::{
    events::executor::ExecutionFailed,
    plan::{Start, Status},
};
use domain::execution::{Execution, Stage};

use super::kit::{
    DAY, DEADLINE, HOUR, Input, after, assist, at, draft, failed, given, given_blocked,
    given_running, paused, resumed, retrying, step, submission, submitted, wait, with_deadline,
};

#[test]
fn a_cancellation_that_races_with_a_completion_records_both() {
    given_running(&[step("a"), after("b", &["a"])])
        .when_cancelled()
        .when_woken(2)
        .then_nothing()
        .has_status(Status::Stopping)
        .when_succeeded("a")
        .then(["a completed #1"])
        .when_woken(1)
        .then(["failed: CANCELLED"])
        .then_idempotent();
}

#[test]
fn a_cancellation_after_the_last_step_applies_until_completion_is_recorded() {
    given_running(&[step("a")])
        .when_succeeded("a")
        .after_cancellation()
        .then(["failed: CANCELLED"]);
}

#[test]
fn a_blocked_step_cannot_be_approved_after_cancellation() {
    given_blocked(assist())
        .when_cancelled()
        .when_approved("a", "ann")
        .then_rejected("EXECUTION_ENDED")
        .when_woken(1)
        .then(["failed: CANCELLED"])
        .then_idempotent();
}

#[test]
fn a_cancellation_after_approval_prevents_the_step_from_starting() {
    given_blocked(assist())
        .when_approved("a", "ann")
        .after_cancellation()
        .then(["failed: CANCELLED"]);
}

#[test]
fn a_cancellation_before_the_start_finishes_without_a_run() {
    for world in [
        given(&[step("a")]),
        given(&[step("a")]).planned(),
        given(&[step("a")]).evaluated(),
    ] {
        let world = world.after_cancellation().then(["failed: CANCELLED"]);
        let failed: ExecutionFailed = world.last();
        assert_eq!(failed.run_id, None);
    }
}

#[test]
fn a_cancellation_drops_a_pending_retry() {
    given_running(&[retrying("a", 2)])
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .after_cancellation()
        .then(["failed: CANCELLED"])
        .when_timer_at(1, HOUR)
        .then_nothing();
}

#[test]
fn an_abandoned_attempt_fails_when_its_wake_up_is_redelivered() {
    let stopping = given_running(&[step("a"), step("b")])
        .when_cancelled()
        .when_woken(2)
        .then_nothing();
    stopping
        .when_delivered(2, "a")
        .then([
            "a failed #1: ABANDONED",
            "b failed #1: ABANDONED",
            "failed: CANCELLED",
        ])
        .then_idempotent();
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
        submitted(submission).evaluated()
    };
    let steps = [step("a")];
    let stages = [
        with_deadline(&steps),
        drafted(),
        drafted().when_offered(&steps),
        drafted().when_offered(&[]).when(Input::Planner),
        with_deadline(&steps).planned(),
        with_deadline(&steps).evaluated(),
        manual(),
        with_deadline(&steps).with_verdict("a", assist()).started(),
        paused(with_deadline(&steps).with_verdict("a", assist()).started()),
        with_deadline(&[retrying("a", 2)])
            .started()
            .at(DEADLINE - 1)
            .when_failed("a"),
    ];
    for world in stages {
        world
            .when_timer_at(1, DEADLINE)
            .then(["failed: DEADLINE_EXCEEDED"])
            .then_idempotent()
            .has_status(Status::Failed);
    }
}

#[test]
fn the_deadline_waits_for_running_steps() {
    with_deadline(&[step("a"), wait("b", DAY), after("c", &["a"])])
        .started()
        .when_timer_at(2, DEADLINE)
        .then([
            "stopping: DEADLINE_EXCEEDED",
            "b failed #1: DEADLINE_EXCEEDED",
        ])
        .then_idempotent()
        .has_status(Status::Stopping)
        .after_success("a")
        .then(["failed: DEADLINE_EXCEEDED"]);
}

#[test]
fn a_skill_disabled_between_compilation_and_dispatch_fails_the_run() {
    given(&[step("a")])
        .evaluated()
        .catalogue(|registry| registry.disable("ops", None))
        .when_woken(1)
        .then(["run 1 started", "failed: SKILL_UNAVAILABLE"])
        .then_idempotent();
}

#[test]
fn a_skill_disabled_during_the_run_lets_running_steps_finish() {
    given_running(&[step("a"), step("b"), after("c", &["a"])])
        .catalogue(|registry| registry.disable("ops", Some("1.0.0")))
        .after_success("a")
        .then(["stopping: SKILL_UNAVAILABLE"])
        .after_success("b")
        .then(["failed: SKILL_UNAVAILABLE"]);
}

#[test]
fn a_failure_records_the_step_that_caused_it() {
    let direct = given(&[step("a")])
        .evaluated()
        .catalogue(|registry| registry.disable("ops", None))
        .when_woken(1);
    let by_way_of_stopping = given(&[step("a"), step("b")])
        .with_verdict("b", assist())
        .started()
        .when_timer_at(1, HOUR)
        .then(["stopping: APPROVAL_EXPIRED"])
        .after_success("a");
    for (world, step) in [(direct, "a"), (by_way_of_stopping, "b")] {
        let Stage::Failed { stop, .. } = &world.execution().stage else {
            panic!("{:?}", world.execution().stage);
        };
        assert_eq!(stop.step, Some(step.parse().unwrap()));
    }
}

#[test]
fn a_pause_starts_no_new_steps_but_records_results() {
    let world = paused(given_running(&[step("a"), after("b", &["a"])]))
        .has_status(Status::Paused)
        .when_succeeded("a")
        .then(["a completed #1"])
        .when_woken(1)
        .then_nothing();
    resumed(world)
        .has_status(Status::Running)
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_paused_run_completes_if_no_steps_remain() {
    paused(given_running(&[step("a")]))
        .after_success("a")
        .then(["completed"]);
}

#[test]
fn a_retry_that_became_due_during_a_pause_starts_on_resume() {
    let world = paused(given_running(&[retrying("a", 2)]).when_failed("a"))
        .when_timer_at(1, HOUR)
        .then_nothing();
    resumed(world).when_woken(1).then(["a started #2"]);
}

#[test]
fn votes_are_accepted_during_a_pause_and_applied_on_resume() {
    let world = paused(given_blocked(assist()))
        .approved("a", "ann")
        .when_woken(1)
        .then_nothing()
        .when_timer_at(1, 2 * HOUR)
        .then_nothing();
    resumed(world).when_woken(1).then(["a started #1"]);
}

#[test]
fn a_paused_run_can_be_cancelled() {
    paused(given_running(&[step("a")]))
        .when_cancelled()
        .when(failed("a", 1))
        .then(["a failed #1: BROKEN"])
        .when_woken(1)
        .then(["failed: CANCELLED"]);
}

#[test]
fn pausing_twice_and_resuming_an_unpaused_run_are_illegal() {
    let once = paused(given_running(&[step("a")]));
    assert!(matches!(paused(once).state, Execution::Corrupt(_)));
    assert!(matches!(
        resumed(given_running(&[step("a")])).state,
        Execution::Corrupt(_)
    ));
}

#[test]
fn a_run_done_before_the_deadline_completes_even_if_processed_after_it() {
    with_deadline(&[step("a")])
        .started()
        .when_succeeded("a")
        .when_timer_at(1, DEADLINE)
        .then(["completed"]);
}
