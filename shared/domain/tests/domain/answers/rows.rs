//! The states in the table: one of each kind, plus variants that differ only in their responses.

use std::sync::Arc;

use contracts::{
    event::{Event, EventName, Service},
    plan::{Mode, Start},
};
use serde_json::json;

use super::super::kit::{
    HOUR, Input, World, after, assist, draft, given, silent,
    states::{states, with},
    step, submission, submitted,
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

fn awaiting() -> World {
    submitted(submission(None)).when(Input::Planner)
}

fn offered() -> World {
    awaiting()
        .when(Input::Offer(draft(&[step("a")])))
        .then(["drafted"])
}

fn by_hand(mode: Mode) -> World {
    let mut submission = submission(Some(draft(&[step("a")])));
    submission.start = Start::Manual;
    submission.mode = mode;
    submitted(submission).judged()
}

fn before_a_run() -> Vec<(&'static str, World)> {
    let refused = || {
        awaiting()
            .when(Input::Offer(draft(&[])))
            .when(Input::Planner)
            .then(["rejected: compile"])
            .when(Input::Planner)
            .then(["draft requested #2"])
    };
    vec![
        ("awaiting a draft after a rejected draft", refused()),
        ("awaiting a draft, timed out", awaiting().at(HOUR)),
        (
            "awaiting a draft, stopping",
            awaiting().when(Input::Cancel("sam")),
        ),
        ("compiled from a submitted draft", offered().planned()),
        (
            "compiled, stopping",
            given(&[step("a")]).planned().when(Input::Cancel("sam")),
        ),
        (
            "verified, manual start, in assist mode",
            by_hand(Mode::Assist),
        ),
        (
            "verified, start requested",
            by_hand(Mode::Autonomous)
                .when(Input::Start(None))
                .then(["start requested: Autonomous"]),
        ),
        (
            "verified, start requested in assist mode",
            by_hand(Mode::Autonomous)
                .when(Input::Start(Some(Mode::Assist)))
                .then(["start requested: Assist"]),
        ),
        (
            "verified, start requested, stopping",
            by_hand(Mode::Autonomous)
                .when(Input::Start(None))
                .when(Input::Cancel("sam")),
        ),
    ]
}

fn votes() -> Vec<(&'static str, World)> {
    let blocked = || given(&[step("a")]).says("a", assist()).driven();
    let of_two = || {
        given(&[step("a")])
            .says("a", assist().quorum(2))
            .driven()
            .when_approved("a", "ann")
            .then(["a approved by ann"])
    };
    vec![
        (
            "a is blocked, high risk",
            given(&[step("a")]).says("a", assist().high()).driven(),
        ),
        ("a is blocked, one of two approvals", of_two()),
        (
            "a is blocked, one of two approvals, stopping",
            of_two().when(Input::Cancel("sam")),
        ),
        ("a is blocked, approval expired", blocked().at(HOUR)),
        (
            "a is blocked, one of two approvals, approval expired",
            of_two().at(HOUR),
        ),
        (
            "a is running, reported as completed",
            with(given(&[step("a")]).driven(), EventName::StepReported),
        ),
        (
            "a was approved and is running",
            blocked()
                .when_approved("a", "ann")
                .when_woken(1)
                .then(["a started #1"]),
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
                .when_rejected("a", "ann")
                .when_woken(1)
                .then(["failed: APPROVAL_REJECTED"]),
        ),
        ("stopping, a-undo is waiting for approval", undoing()),
        (
            "failed, approval of a expired",
            blocked()
                .at(HOUR)
                .when_timer(1)
                .then(["failed: APPROVAL_EXPIRED"]),
        ),
    ]
}

/// A run that failed after `a` completed, and whose compensation requires approval.
fn undoing() -> World {
    let mut undone = step("a");
    undone["compensate"] = json!({ "uses": "ops/act" });
    given(&[undone, after("b", &["a"])])
        .says("a-undo", assist())
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .when_failed("b")
        .when_woken(1)
        .then(["a-undo blocked"])
}

/// A draft that an earlier release rejected because it used an unsupported feature.
fn refused_by_an_earlier_release() -> World {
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
        let mut submission = submission(Some(draft(&[step("a")])));
        submission.mode = Mode::Observe;
        submitted(submission)
            .judged()
            .when_woken(1)
            .then(["completed: observed"])
    };
    let failed = || {
        given(&[step("a"), after("b", &["a"])])
            .driven()
            .when_failed("a")
            .when_woken(1)
            .then(["failed: STEP_FAILED"])
    };
    vec![
        (
            "rejected, draft does not compile",
            given(&[])
                .when(Input::Planner)
                .then(["rejected: compile for good"]),
        ),
        (
            "rejected, draft uses unsupported features",
            refused_by_an_earlier_release(),
        ),
        (
            "rejected, no draft submitted in time",
            awaiting()
                .at(HOUR)
                .when(Input::Planner)
                .then(["rejected: draft_timeout for good"]),
        ),
        ("completed in observe mode", observed()),
        (
            "completed, from a submitted draft",
            offered()
                .driven()
                .when_succeeded("a")
                .when_woken(1)
                .then(["completed"]),
        ),
        (
            "completed in assist mode, manual start",
            by_hand(Mode::Autonomous)
                .when(Input::Start(Some(Mode::Assist)))
                .when_woken(1)
                .when_approved("a", "ann")
                .when_woken(1)
                .when_succeeded("a")
                .when_woken(1)
                .then(["completed"]),
        ),
        (
            "cancelled before it had a plan",
            given(&[step("a")])
                .when(Input::Cancel("sam"))
                .when_woken(1)
                .then(["failed: CANCELLED"]),
        ),
        (
            "cancelled before it ran",
            given(&[step("a")])
                .judged()
                .when(Input::Cancel("sam"))
                .when_woken(1)
                .then(["failed: CANCELLED"]),
        ),
        (
            "failed, a was approved and has an unknown outcome",
            given(&[step("a")])
                .says("a", assist())
                .driven()
                .when_approved("a", "ann")
                .when_woken(1)
                .when(silent("a", 1))
                .when_woken(1)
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
                .when_failed("a")
                .when_woken(1)
                .then(["failed: STEP_FAILED"]),
        ),
        (
            "retried, stopping",
            with(failed(), EventName::RetryRequested).when(Input::Cancel("sam")),
        ),
    ]
}
