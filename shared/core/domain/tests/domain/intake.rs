//! Tests for caller requests: submit, draft, verify, start and cancel.

use contracts::plan::{Mode, Status};
use domain::execution::intake::{SubmissionEndpoint, keyed_id, submit};
use expect_test::expect;

use super::kit::{
    HOUR, Input, World, assist, at, blocked, draft, execution_id, given, given_awaiting_draft,
    given_awaiting_start, given_blocked, given_manual, given_running, step, submission, workspace,
};

#[test]
fn a_repeated_submission_returns_the_same_execution() {
    given(&[step("a")]).then_idempotent();
}

#[test]
fn a_repeated_submission_with_different_grants_is_a_duplicate() {
    let mut other = submission(Some(draft(&[step("a")])));
    other.actor.grants.insert("more".to_owned());
    given(&[step("a")])
        .when(Input::Submit(Box::new(other)))
        .then_nothing();
}

#[test]
fn a_different_body_with_the_same_key_is_a_conflict() {
    let mut other = submission(Some(draft(&[step("a")])));
    other.text = "do something else".to_owned();
    given(&[step("a")])
        .when(Input::Submit(Box::new(other)))
        .then_rejected("IDEMPOTENCY_CONFLICT");
}

#[test]
fn a_submission_to_a_corrupt_execution_is_rejected() {
    let mut world = given(&[step("a")]);
    let again = world.log[0].clone();
    world.state = world.state.evolve(&again);
    let decision = submit(&world.state, execution_id(), &submission(None), at(0));
    assert_eq!(decision.unwrap_err().code(), "EXECUTION_CORRUPT");
}

#[test]
fn an_unknown_execution_is_not_found() {
    World::empty()
        .when_cancelled()
        .then_rejected("EXECUTION_NOT_FOUND");
}

#[test]
fn idempotency_keys_are_scoped_by_workspace_endpoint_and_sender() {
    let id = |endpoint, sender, key| keyed_id(&workspace(), endpoint, sender, key).to_string();
    let original = id(SubmissionEndpoint::Http, "sam", "order-1");
    expect!["186f7809-5af0-5223-99de-b17bff4fabec"].assert_eq(&original);
    let others = [
        id(SubmissionEndpoint::CloudEvents, "sam", "order-1"),
        id(SubmissionEndpoint::Http, "ann", "order-1"),
        id(SubmissionEndpoint::Http, "sam", "order-2"),
        // The lengths of the parts are hashed too, so moving a boundary changes the ID.
        id(SubmissionEndpoint::Http, "samo", "rder-1"),
    ];
    for other in others {
        assert_ne!(other, original);
    }
}

#[test]
fn a_draft_is_accepted_while_the_execution_waits_for_one() {
    given_awaiting_draft()
        .when_offered(&[step("a")])
        .then(["drafted"])
        .then_idempotent();
}

#[test]
fn the_first_of_two_concurrent_drafts_is_accepted() {
    given_awaiting_draft()
        .when_offered(&[step("a")])
        .then(["drafted"])
        .when_offered(&[step("b")])
        .then_rejected("NOT_AWAITING_DRAFT");
}

#[test]
fn a_late_draft_is_rejected() {
    given_awaiting_draft()
        .at(HOUR)
        .when_offered(&[step("a")])
        .then_rejected("NOT_AWAITING_DRAFT");
}

#[test]
fn a_draft_is_rejected_if_the_intent_included_one() {
    given(&[step("a")])
        .when_offered(&[step("b")])
        .then_rejected("NOT_AWAITING_DRAFT")
        .planned()
        .when_offered(&[step("b")])
        .then_rejected("NOT_AWAITING_DRAFT");
}

#[test]
fn a_draft_is_rejected_after_cancellation() {
    given_awaiting_draft()
        .when_cancelled()
        .then(["execution.cancel.requested"])
        .when_offered(&[step("a")])
        .then_rejected("NOT_AWAITING_DRAFT");
}

#[test]
fn a_plan_can_be_reevaluated_before_it_starts() {
    given_awaiting_start(Mode::Autonomous)
        .when(Input::Verify)
        .then(["plan.verification.requested"])
        .then_idempotent()
        .has_status(Status::Compiled)
        .when(Input::Verifier)
        .then(["verified: autonomous"])
        .has_status(Status::Verified);
}

#[test]
fn a_plan_cannot_be_reevaluated_after_it_starts() {
    given_awaiting_start(Mode::Autonomous)
        .when(Input::Start(None))
        .then(["start requested: Autonomous"])
        .when(Input::Verify)
        .then_rejected("ALREADY_STARTED")
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .when(Input::Verify)
        .then_rejected("ALREADY_STARTED");
}

#[test]
fn a_missing_plan_cannot_be_verified() {
    given(&[step("a")])
        .when(Input::Verify)
        .then_rejected("PLAN_NOT_FOUND");
}

#[test]
fn starting_twice_returns_the_same_run() {
    given_awaiting_start(Mode::Autonomous)
        .when(Input::Start(None))
        .then(["start requested: Autonomous"])
        .then_idempotent()
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .when(Input::Start(None))
        .then_nothing();
}

#[test]
fn manually_starting_an_auto_start_execution_returns_the_same_run() {
    given(&[step("a")])
        .evaluated()
        .when(Input::Start(None))
        .then_nothing()
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .when(Input::Start(Some(Mode::Assist)))
        .then_rejected("ALREADY_STARTED");
}

#[test]
fn the_start_mode_can_be_stricter_than_the_intent_mode() {
    given_awaiting_start(Mode::Autonomous)
        .when(Input::Start(Some(Mode::Assist)))
        .then(["start requested: Assist"])
        .when(Input::Start(None))
        .then_rejected("ALREADY_STARTED")
        .when_woken(1)
        .then(["run 1 started", "a blocked"]);
}

#[test]
fn the_start_mode_cannot_be_less_strict_than_the_intent_mode() {
    given_awaiting_start(Mode::Assist)
        .when(Input::Start(Some(Mode::Autonomous)))
        .then_rejected("MODE_NOT_PERMITTED")
        .when(Input::Start(Some(Mode::Observe)))
        .then(["start requested: Observe"])
        .when_woken(1)
        .then(["completed: observed"]);
}

#[test]
fn a_plan_cannot_start_before_its_verdict() {
    given(&[step("a")])
        .planned()
        .when(Input::Start(None))
        .then_rejected("NOT_VERIFIED");
}

#[test]
fn a_blocked_plan_cannot_start() {
    given_manual(Mode::Autonomous, &[step("a")])
        .with_verdict("a", blocked())
        .evaluated()
        .when(Input::Start(None))
        .then_rejected("EXECUTION_ENDED");
}

#[test]
fn cancellation_is_accepted_in_every_unfinished_stage() {
    let stages = [
        given(&[step("a")]),
        given_awaiting_draft(),
        given_awaiting_draft().when_offered(&[step("a")]),
        given(&[step("a")]).planned(),
        given_awaiting_start(Mode::Autonomous),
        given_running(&[step("a")]),
        given_blocked(assist()),
    ];
    for world in stages {
        world
            .when_cancelled()
            .then(["execution.cancel.requested"])
            .then_idempotent()
            .has_status(Status::Stopping);
    }
}

#[test]
fn cancellation_is_rejected_while_stopping_for_another_reason() {
    given_running(&[step("a"), step("b")])
        .when_failed("a")
        .then(["a failed #1: BROKEN"])
        .when_cancelled()
        .then_rejected("EXECUTION_ENDED")
        .has_status(Status::Stopping);
}

#[test]
fn cancelling_a_finished_execution_is_rejected_unless_it_was_cancelled() {
    given_running(&[step("a")])
        .after_success("a")
        .then(["completed"])
        .when_cancelled()
        .then_rejected("EXECUTION_ENDED");
    given(&[step("a")])
        .after_cancellation()
        .then(["failed: CANCELLED"])
        .when_cancelled()
        .then_nothing();
}
