//! Tests for caller requests: submit, draft, verify, start and cancel.

use contracts::plan::{Mode, Start, Status};
use domain::execution::intake::{SubmissionEndpoint, keyed_id, submit};
use expect_test::expect;

use super::kit::{
    HOUR, Input, World, assist, at, blocked, draft, execution_id, given, step, submission,
    submitted, workspace,
};

#[test]
fn a_repeated_submission_returns_the_same_execution() {
    given(&[step("a")]).again().then_nothing();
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
        .then_refused("IDEMPOTENCY_CONFLICT");
}

#[test]
fn a_submission_to_a_corrupt_execution_is_rejected() {
    let mut world = given(&[step("a")]);
    let again = world.log[0].clone();
    world.state = world.state.evolve(&again);
    let answer = submit(&world.state, execution_id(), &submission(None), at(0));
    assert_eq!(answer.unwrap_err().code(), "EXECUTION_CORRUPT");
}

#[test]
fn an_unknown_execution_is_not_found() {
    World::empty()
        .when(Input::Cancel("sam"))
        .then_refused("EXECUTION_NOT_FOUND");
}

#[test]
fn idempotency_keys_are_scoped_by_workspace_endpoint_and_sender() {
    let id = |door, sender, key| keyed_id(&workspace(), door, sender, key).to_string();
    expect!["186f7809-5af0-5223-99de-b17bff4fabec"].assert_eq(&id(
        SubmissionEndpoint::Http,
        "sam",
        "order-1",
    ));
    let others = [
        id(SubmissionEndpoint::CloudEvents, "sam", "order-1"),
        id(SubmissionEndpoint::Http, "ann", "order-1"),
        id(SubmissionEndpoint::Http, "sam", "order-2"),
        // The lengths of the parts are hashed too, so moving a boundary changes the ID.
        id(SubmissionEndpoint::Http, "samo", "rder-1"),
    ];
    for other in others {
        assert_ne!(other, id(SubmissionEndpoint::Http, "sam", "order-1"));
    }
}

#[test]
fn a_draft_is_accepted_while_the_execution_waits_for_one() {
    awaiting()
        .when(Input::Offer(draft(&[step("a")])))
        .then(["drafted"])
        .again()
        .then_nothing();
}

#[test]
fn the_first_of_two_concurrent_drafts_is_accepted() {
    awaiting()
        .when(Input::Offer(draft(&[step("a")])))
        .then(["drafted"])
        .when(Input::Offer(draft(&[step("b")])))
        .then_refused("NOT_AWAITING_DRAFT");
}

#[test]
fn a_late_draft_is_rejected() {
    awaiting()
        .at(HOUR)
        .when(Input::Offer(draft(&[step("a")])))
        .then_refused("NOT_AWAITING_DRAFT");
}

#[test]
fn a_draft_is_rejected_if_the_intent_included_one() {
    given(&[step("a")])
        .when(Input::Offer(draft(&[step("b")])))
        .then_refused("NOT_AWAITING_DRAFT")
        .planned()
        .when(Input::Offer(draft(&[step("b")])))
        .then_refused("NOT_AWAITING_DRAFT");
}

#[test]
fn a_draft_is_rejected_after_cancellation() {
    awaiting()
        .when(Input::Cancel("sam"))
        .then(["execution.cancel.requested"])
        .when(Input::Offer(draft(&[step("a")])))
        .then_refused("NOT_AWAITING_DRAFT");
}

#[test]
fn a_plan_can_be_reevaluated_before_it_starts() {
    by_hand()
        .when(Input::Verify)
        .then(["plan.verification.requested"])
        .again()
        .then_nothing()
        .is(Status::Compiled)
        .when(Input::Verifier)
        .then(["verified: autonomous"])
        .is(Status::Verified);
}

#[test]
fn a_plan_cannot_be_reevaluated_after_it_starts() {
    by_hand()
        .when(Input::Start(None))
        .then(["start requested: Autonomous"])
        .when(Input::Verify)
        .then_refused("ALREADY_STARTED")
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .when(Input::Verify)
        .then_refused("ALREADY_STARTED");
}

#[test]
fn a_missing_plan_cannot_be_verified() {
    given(&[step("a")])
        .when(Input::Verify)
        .then_refused("PLAN_NOT_FOUND");
}

#[test]
fn starting_twice_returns_the_same_run() {
    by_hand()
        .when(Input::Start(None))
        .then(["start requested: Autonomous"])
        .again()
        .then_nothing()
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .when(Input::Start(None))
        .then_nothing();
}

#[test]
fn manually_starting_an_auto_start_execution_returns_the_same_run() {
    given(&[step("a")])
        .judged()
        .when(Input::Start(None))
        .then_nothing()
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .when(Input::Start(Some(Mode::Assist)))
        .then_refused("ALREADY_STARTED");
}

#[test]
fn the_start_mode_can_be_stricter_than_the_intent_mode() {
    by_hand()
        .when(Input::Start(Some(Mode::Assist)))
        .then(["start requested: Assist"])
        .when(Input::Start(None))
        .then_refused("ALREADY_STARTED")
        .when_woken(1)
        .then(["run 1 started", "a blocked"]);
}

#[test]
fn the_start_mode_cannot_be_less_strict_than_the_intent_mode() {
    let mut submission = submission(Some(draft(&[step("a")])));
    submission.start = Start::Manual;
    submission.mode = Mode::Assist;
    submitted(submission)
        .judged()
        .when(Input::Start(Some(Mode::Autonomous)))
        .then_refused("MODE_NOT_PERMITTED")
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
        .then_refused("NOT_VERIFIED");
}

#[test]
fn a_blocked_plan_cannot_start() {
    by_hand_with(|world| world.says("a", blocked()))
        .when(Input::Start(None))
        .then_refused("EXECUTION_ENDED");
}

#[test]
fn cancellation_is_accepted_in_every_unfinished_stage() {
    let stages = [
        given(&[step("a")]),
        awaiting(),
        awaiting().when(Input::Offer(draft(&[step("a")]))),
        given(&[step("a")]).planned(),
        by_hand(),
        given(&[step("a")]).driven(),
        given(&[step("a")]).says("a", assist()).driven(),
    ];
    for world in stages {
        world
            .when(Input::Cancel("sam"))
            .then(["execution.cancel.requested"])
            .again()
            .then_nothing()
            .is(Status::Stopping);
    }
}

#[test]
fn cancellation_is_rejected_while_stopping_for_another_reason() {
    given(&[step("a"), step("b")])
        .driven()
        .when_failed("a")
        .then(["a failed #1: BROKEN"])
        .when(Input::Cancel("sam"))
        .then_refused("EXECUTION_ENDED")
        .is(Status::Stopping);
}

#[test]
fn cancelling_a_finished_execution_is_rejected_unless_it_was_cancelled() {
    given(&[step("a")])
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .then(["completed"])
        .when(Input::Cancel("sam"))
        .then_refused("EXECUTION_ENDED");
    given(&[step("a")])
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then(["failed: CANCELLED"])
        .when(Input::Cancel("sam"))
        .then_nothing();
}

fn awaiting() -> World {
    submitted(submission(None))
        .when(Input::Planner)
        .then(["draft requested #1"])
}

fn by_hand() -> World {
    by_hand_with(|world| world)
}

fn by_hand_with(setting: impl FnOnce(World) -> World) -> World {
    let mut submission = submission(Some(draft(&[step("a")])));
    submission.start = Start::Manual;
    setting(submitted(submission)).judged()
}
