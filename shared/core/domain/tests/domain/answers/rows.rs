//! The states in the table: one of each kind, plus variants that differ only in their responses.

use std::sync::Arc;

use contracts::{
    event::{Event, EventName, Service},
    plan::Mode,
};

use super::super::kit::{
    HOUR, Input, World, after, assist, compensable, given, given_awaiting_draft,
    given_awaiting_start, given_blocked, given_in_mode, given_running,
    states::{states, with},
    step,
};

pub fn rows() -> Vec<(&'static str, World)> {
    let mut rows = states();
    rows.extend(before_a_run());
    rows.extend(votes());
    rows.extend(ends());
    rows.push((
        "corrupt",
        with(given(&[step("a")]), EventName::ExecutionStarted),
    ));
    rows
}

fn offered() -> World {
    given_awaiting_draft()
        .when_offered(&[step("a")])
        .then(["drafted"])
}

fn before_a_run() -> Vec<(&'static str, World)> {
    let after_rejected_draft = || {
        given_awaiting_draft()
            .when_offered(&[])
            .when(Input::Planner)
            .then(["rejected: compile"])
            .when(Input::Planner)
            .then(["draft requested #2"])
    };
    vec![
        (
            "awaiting a draft after a rejected draft",
            after_rejected_draft(),
        ),
        (
            "awaiting a draft, timed out",
            given_awaiting_draft().at(HOUR),
        ),
        (
            "awaiting a draft, stopping",
            given_awaiting_draft().when_cancelled(),
        ),
        ("compiled from a submitted draft", offered().planned()),
        (
            "compiled, stopping",
            given(&[step("a")]).planned().when_cancelled(),
        ),
        (
            "verified, manual start, in assist mode",
            given_awaiting_start(Mode::Assist),
        ),
        (
            "verified, start requested",
            given_awaiting_start(Mode::Autonomous)
                .when(Input::Start(None))
                .then(["start requested: Autonomous"]),
        ),
        (
            "verified, start requested in assist mode",
            given_awaiting_start(Mode::Autonomous)
                .when(Input::Start(Some(Mode::Assist)))
                .then(["start requested: Assist"]),
        ),
        (
            "verified, start requested, stopping",
            given_awaiting_start(Mode::Autonomous)
                .when(Input::Start(None))
                .when_cancelled(),
        ),
    ]
}

fn votes() -> Vec<(&'static str, World)> {
    let blocked = || given_blocked(assist());
    let one_of_two = || given_blocked(assist().quorum(2)).approved("a", "ann");
    vec![
        ("a is blocked, high risk", given_blocked(assist().high())),
        ("a is blocked, one of two approvals", one_of_two()),
        (
            "a is blocked, one of two approvals, stopping",
            one_of_two().when_cancelled(),
        ),
        ("a is blocked, approval expired", blocked().at(HOUR)),
        (
            "a is blocked, one of two approvals, approval expired",
            one_of_two().at(HOUR),
        ),
        (
            "a is running, reported as completed",
            with(given_running(&[step("a")]), EventName::StepReported),
        ),
        (
            "a was approved and is running",
            blocked().after_approval("a", "ann").then(["a started #1"]),
        ),
        (
            "a was rejected, stopping",
            blocked()
                .when_rejected("a", "ann")
                .then(["a rejected by ann"]),
        ),
        (
            "failed, a was rejected",
            blocked()
                .after_rejection("a", "ann")
                .then(["failed: APPROVAL_REJECTED"]),
        ),
        ("stopping, a-undo is waiting for approval", compensating()),
        (
            "failed, approval of a expired",
            blocked()
                .when_timer_at(1, HOUR)
                .then(["failed: APPROVAL_EXPIRED"]),
        ),
    ]
}

/// A run that failed after `a` completed, and whose compensation requires approval.
fn compensating() -> World {
    given(&[compensable("a"), after("b", &["a"])])
        .with_verdict("a-undo", assist())
        .started()
        .after_success("a")
        .after_failure("b")
        .then(["a-undo blocked"])
}

/// A draft that an earlier release rejected because it used an unsupported feature.
fn rejected_by_an_earlier_release() -> World {
    let mut world = given(&[step("a"), step("a")]);
    let mut events = world.decide(&Input::Planner).unwrap();
    let Some(Event::PlanRejected(rejected)) = events.first_mut() else {
        panic!("a draft with a duplicate step ID is rejected");
    };
    for finding in &mut Arc::make_mut(rejected).findings {
        "NOT_SUPPORTED_YET".clone_into(&mut finding.code);
    }
    world.store(events.remove(0), Service::Planner, None);
    world
}

fn ends() -> Vec<(&'static str, World)> {
    let observed = || {
        given_in_mode(Mode::Observe, &[step("a")])
            .evaluated()
            .when_woken(1)
            .then(["completed: observed"])
    };
    let failed = || {
        given_running(&[step("a"), after("b", &["a"])])
            .after_failure("a")
            .then(["failed: STEP_FAILED"])
    };
    vec![
        (
            "rejected, draft does not compile",
            given(&[])
                .when(Input::Planner)
                .then(["rejected: compile (final)"]),
        ),
        (
            "rejected, draft uses unsupported features",
            rejected_by_an_earlier_release(),
        ),
        (
            "rejected, no draft submitted in time",
            given_awaiting_draft()
                .at(HOUR)
                .when(Input::Planner)
                .then(["rejected: draft_timeout (final)"]),
        ),
        ("completed in observe mode", observed()),
        (
            "completed, from a submitted draft",
            offered().started().after_success("a").then(["completed"]),
        ),
        (
            "completed in assist mode, manual start",
            given_awaiting_start(Mode::Autonomous)
                .when(Input::Start(Some(Mode::Assist)))
                .when_woken(1)
                .after_approval("a", "ann")
                .after_success("a")
                .then(["completed"]),
        ),
        (
            "cancelled before it had a plan",
            given(&[step("a")])
                .after_cancellation()
                .then(["failed: CANCELLED"]),
        ),
        (
            "cancelled before it ran",
            given(&[step("a")])
                .evaluated()
                .after_cancellation()
                .then(["failed: CANCELLED"]),
        ),
        (
            "failed, a was approved and has an unknown outcome",
            given_blocked(assist())
                .after_approval("a", "ann")
                .after_timeout("a", 1)
                .then(["failed: STEP_FAILED"]),
        ),
        (
            "a was resolved as done",
            with(
                with(failed(), EventName::StepResolved),
                EventName::RetryRequested,
            ),
        ),
        (
            "failed in its second run",
            with(failed(), EventName::RetryRequested)
                .when_woken(1)
                .after_failure("a")
                .then(["failed: STEP_FAILED"]),
        ),
        (
            "retried, stopping",
            with(failed(), EventName::RetryRequested).when_cancelled(),
        ),
    ]
}
