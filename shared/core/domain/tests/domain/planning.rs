//! Tests for the planner, which turns an intent or a draft into a plan, a draft request or a rejection.

use contracts::{
    events::planner::{PlanRejected, PlanSource, RejectionCause},
    plan::Status,
};
use domain::execution::{Stage, waits};
use serde_json::json;

use super::kit::{
    DAY, HOUR, Input, MINUTE, World, at, given, given_awaiting_draft, step, submission, submitted,
};

#[test]
fn a_draft_in_the_intent_is_compiled() {
    given(&[step("a")])
        .when(Input::Planner)
        .then(["compiled"])
        .then_idempotent()
        .has_status(Status::Compiled);
}

#[test]
fn an_intent_whose_draft_does_not_compile_is_rejected() {
    given(&[])
        .when(Input::Planner)
        .then(["rejected: compile (final)"])
        .then_idempotent()
        .has_status(Status::Rejected);
}

#[test]
fn an_intent_without_a_draft_requests_one() {
    submitted(submission(None))
        .when(Input::Planner)
        .then(["draft requested #1"])
        .then_idempotent()
        .has_status(Status::AwaitingDraft);
}

#[test]
fn an_intent_with_an_unknown_playbook_is_rejected() {
    let mut submission = submission(None);
    submission.metadata = Some(json!({ "playbook": "none" }).as_object().unwrap().clone());
    submitted(submission)
        .when(Input::Planner)
        .then(["rejected: compile (final)"])
        .then_idempotent();
}

#[test]
fn a_submitted_draft_is_compiled() {
    let world = offered(&[step("a")])
        .when(Input::Planner)
        .then(["compiled"])
        .then_idempotent();
    let compiled = world.execution().compiled().unwrap();
    assert!(matches!(compiled.source, PlanSource::Draft { .. }));
}

#[test]
fn a_valid_draft_is_accepted_after_a_compile_rejection() {
    offered(&[])
        .when(Input::Planner)
        .then(["rejected: compile"])
        .has_status(Status::AwaitingDraft)
        .when(Input::Planner)
        .then(["draft requested #2"])
        .then_idempotent()
        .when_offered(&[step("a")])
        .then(["drafted"])
        .when(Input::Planner)
        .then(["compiled"]);
}

#[test]
fn the_findings_of_a_draft_are_kept_until_the_next_one() {
    let world = offered(&[]).when(Input::Planner);
    let Stage::DraftRejected { attempt, findings } = &world.execution().stage else {
        panic!("{:?}", world.execution().stage);
    };
    assert_eq!(*attempt, 1);
    assert_eq!(findings[0].code, "STEPS_MISSING");
}

#[test]
fn the_same_invalid_draft_can_be_resubmitted_and_is_rejected_again() {
    offered(&[])
        .when(Input::Planner)
        .when(Input::Planner)
        .when_offered(&[])
        .then(["drafted"])
        .when(Input::Planner)
        .then(["rejected: compile"]);
}

#[test]
fn the_fifth_invalid_draft_rejects_the_intent() {
    let mut world = given_awaiting_draft();
    for _ in 1..5 {
        world = world
            .when_offered(&[])
            .then(["drafted"])
            .when(Input::Planner)
            .then(["rejected: compile"])
            .when(Input::Planner);
    }
    world
        .when_offered(&[])
        .then(["drafted"])
        .when(Input::Planner)
        .then(["rejected: compile (final)"])
        .then_idempotent()
        .has_status(Status::Rejected);
}

#[test]
fn the_intent_is_rejected_if_no_draft_arrives_in_time() {
    given_awaiting_draft()
        .at(HOUR - 1)
        .when(Input::Planner)
        .then_nothing()
        .at(HOUR)
        .when(Input::Planner)
        .then(["rejected: draft_timeout (final)"])
        .then_idempotent()
        .has_status(Status::Rejected);
}

#[test]
fn a_draft_submitted_in_time_is_compiled_even_after_the_timeout() {
    given_awaiting_draft()
        .at(HOUR - 1)
        .when_offered(&[step("a")])
        .at(DAY)
        .when(Input::Planner)
        .then(["compiled"]);
}

#[test]
fn the_planner_sets_a_timer_for_the_requested_draft() {
    let world = given_awaiting_draft();
    let waits: Vec<_> = waits::planner_timers(&world.state)
        .into_iter()
        .map(|wait| (wait.due, wait.kind.key()))
        .collect();
    assert_eq!(waits, [(at(HOUR), "draft".to_owned())]);
    let world = world.when_offered(&[step("a")]);
    assert_eq!(waits::planner_timers(&world.state), []);
}

#[test]
fn nothing_is_planned_after_cancellation() {
    for world in [given(&[step("a")]), offered(&[step("a")])] {
        world
            .when_cancelled()
            .when(Input::Planner)
            .then_nothing()
            .when_woken(1)
            .then(["failed: CANCELLED"])
            .when(Input::Planner)
            .then_nothing();
    }
}

#[test]
fn a_plan_records_the_catalog_and_pins_it_was_compiled_with() {
    let world = given(&[step("a")]).planned();
    let compiled = world.execution().compiled().unwrap();
    assert_eq!(compiled.catalogue, world.registry.catalogue.sequence());
    assert_eq!(compiled.deterministic_hash, compiled.plan.hash().unwrap());
    assert_eq!(compiled.step_count, 1);
    assert_eq!(compiled.pins, [compiled.plan.steps[0].uses.clone()]);
}

#[test]
fn a_rejection_includes_each_finding_as_a_readable_reason() {
    let world = given(&[]).when(Input::Planner);
    let rejected: PlanRejected = world.last();
    assert_eq!(rejected.cause, RejectionCause::Compile);
    assert_eq!(
        rejected.reasons.unwrap(),
        ["STEPS_MISSING at `/steps`: `steps` must be a list of at least one step"]
    );
}

fn offered(steps: &[serde_json::Value]) -> World {
    given_awaiting_draft()
        .at(MINUTE)
        .when_offered(steps)
        .then(["drafted"])
}
