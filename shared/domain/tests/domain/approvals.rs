//! Tests for votes: which are accepted, which count toward the quorum, and their effects.

use std::sync::Arc;

use contracts::{
    canonical::Digest,
    event::{Event, Service},
    ids::BlockId,
    plan::{Mode, Status},
};
use domain::execution::intake::Ballot;
use uuid::Uuid;

use super::kit::{
    DAY, HOUR, Input, SECOND, World, assist, ballot, draft, given, paused, step, submission,
    submitted, tried, who,
};

fn blocked() -> World {
    given(&[step("a")])
        .says("a", assist())
        .driven()
        .then(["run 1 started", "a blocked"])
        .is(Status::Blocked)
}

#[test]
fn a_step_that_requires_approval_waits_for_it() {
    blocked()
        .again()
        .then_nothing()
        .when_approved("a", "ann")
        .then(["a approved by ann"])
        .when_woken(1)
        .then(["a started #1"])
        .again()
        .then_nothing();
}

#[test]
fn an_approval_just_before_expiry_counts_even_if_the_executor_wakes_later() {
    blocked()
        .at(HOUR - 1)
        .when_approved("a", "ann")
        .then(["a approved by ann"])
        .at(HOUR + SECOND)
        .when_woken(1)
        .then(["a started #1"])
        .when_timer(1)
        .then_nothing();
}

#[test]
fn an_approval_after_expiry_is_rejected_before_the_executor_wakes() {
    blocked()
        .at(HOUR)
        .when_approved("a", "ann")
        .then_refused("APPROVAL_EXPIRED")
        .when_timer(1)
        .then(["failed: APPROVAL_EXPIRED"])
        .again()
        .then_nothing()
        .when_approved("a", "ann")
        .then_refused("EXECUTION_ENDED");
}

#[test]
fn an_approval_recorded_after_expiry_does_not_count() {
    // The intake instance that accepted the vote had a slow clock.
    let mut world = blocked();
    let events = world.decide(&Input::Approve(ballot("a", "ann"))).unwrap();
    world = world.at(HOUR);
    for event in events {
        world.store(event, Service::Intake, None);
    }
    world
        .is(Status::Blocked)
        .when_woken(1)
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn a_vote_is_rejected_if_the_log_is_past_the_expiry_but_the_clock_is_not() {
    let mut world = paused(blocked().at(HOUR));
    world.now = HOUR - SECOND;
    world
        .when_approved("a", "ann")
        .then_refused("APPROVAL_EXPIRED");
}

#[test]
fn two_approvals_from_the_same_approver_count_once() {
    given(&[step("a")])
        .says("a", assist().quorum(2))
        .driven()
        .when_approved("a", "ann")
        .then(["a approved by ann"])
        .again()
        .then_nothing()
        .when_woken(1)
        .then_nothing()
        .is(Status::Blocked);
}

#[test]
fn two_approvers_meet_a_quorum_of_two() {
    given(&[step("a")])
        .says("a", assist().quorum(2))
        .driven()
        .when_approved("a", "ann")
        .then(["a approved by ann"])
        .when_approved("a", "bob")
        .then(["a approved by bob"])
        .when_woken(1)
        .then(["a started #1"])
        .when_approved("a", "cid")
        .then_refused("NO_OPEN_BLOCK")
        .when_approved("a", "ann")
        .then_nothing();
}

#[test]
fn the_run_fails_if_the_quorum_is_not_reached_in_time() {
    given(&[step("a")])
        .says("a", assist().quorum(2))
        .driven()
        .when_approved("a", "ann")
        .at(HOUR)
        .when_timer(1)
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn one_rejection_ends_the_run() {
    blocked()
        .when_rejected("a", "ann")
        .then(["a rejected by ann"])
        .again()
        .then_nothing()
        .when_woken(1)
        .then(["failed: APPROVAL_REJECTED"])
        .again()
        .then_nothing()
        .when_rejected("a", "ann")
        .then_nothing()
        .when_rejected("a", "eve")
        .then_refused("EXECUTION_ENDED");
}

#[test]
fn an_approver_can_still_reject_before_the_quorum_is_reached() {
    given(&[step("a")])
        .says("a", assist().quorum(2))
        .driven()
        .when_approved("a", "ann")
        .when_rejected("a", "ann")
        .then(["a rejected by ann"])
        .is(Status::Stopping);
}

#[test]
fn an_approver_cannot_reject_a_stopping_or_expired_step() {
    let voted = given(&[step("a"), step("b")])
        .says("a", assist().quorum(2))
        .driven()
        .when_approved("a", "ann");
    voted
        .clone()
        .when(Input::Cancel("sam"))
        .when_rejected("a", "ann")
        .then_refused("EXECUTION_ENDED");
    voted
        .at(HOUR)
        .when_rejected("a", "ann")
        .then_refused("APPROVAL_EXPIRED");
}

#[test]
fn a_rejection_lets_running_steps_finish_and_starts_no_new_ones() {
    given(&[
        step("a"),
        step("b"),
        step("c"),
        super::kit::after("d", &["b"]),
    ])
    .says("a", assist())
    .driven()
    .then(["run 1 started", "a blocked", "b started #1", "c started #1"])
    .when_rejected("a", "ann")
    .then(["a rejected by ann"])
    .when_woken(1)
    .then_nothing()
    .is(Status::Stopping)
    .when_succeeded("b")
    .then(["b completed #1"])
    .when_woken(1)
    .then_nothing()
    .when_failed("c")
    .then(["c failed #1: BROKEN"])
    .when_woken(1)
    .then(["failed: APPROVAL_REJECTED"])
    .is(Status::Failed);
}

#[test]
fn several_steps_can_be_blocked_at_once_and_resume_independently() {
    given(&[step("a"), step("b"), step("c")])
        .says("a", assist())
        .says("b", assist())
        .driven()
        .then(["run 1 started", "a blocked", "b blocked", "c started #1"])
        .is(Status::Running)
        .when_succeeded("c")
        .when_woken(1)
        .then_nothing()
        .is(Status::Blocked)
        .when_approved("b", "ann")
        .when_woken(1)
        .then(["b started #1"])
        .is(Status::Running)
        .when_succeeded("b")
        .when_woken(1)
        .then_nothing()
        .is(Status::Blocked)
        .when_approved("a", "ann")
        .when_woken(1)
        .then(["a started #1"])
        .when_succeeded("a")
        .when_woken(1)
        .then(["completed"]);
}

#[test]
fn the_requester_cannot_vote() {
    blocked()
        .when_approved("a", "sam")
        .then_refused("REQUESTER_CANNOT_APPROVE")
        .when_rejected("a", "sam")
        .then_refused("REQUESTER_CANNOT_APPROVE");
}

#[test]
fn an_agent_cannot_vote() {
    blocked()
        .when_approved("a", "bot")
        .then_refused("NOT_ELIGIBLE");
}

#[test]
fn a_user_without_the_grant_cannot_vote() {
    blocked()
        .when_approved("a", "eve")
        .then_refused("NOT_ELIGIBLE");
}

#[test]
fn only_the_listed_approvers_can_vote() {
    given(&[step("a")])
        .says("a", assist().by("eve"))
        .driven()
        .when_approved("a", "ann")
        .then_refused("NOT_ELIGIBLE")
        .when_approved("a", "eve")
        .then(["a approved by eve"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn ineligible_votes_do_not_count_even_if_recorded() {
    for voter in ["sam", "bot", "eve"] {
        let mut world = blocked();
        let taken = world.decide(&Input::Approve(ballot("a", "ann"))).unwrap();
        let Some(Event::ExecutionApproved(mut vote)) = taken.into_iter().next() else {
            panic!("an approval is one event");
        };
        Arc::make_mut(&mut vote).by = who(voter);
        world.store(vote.into(), Service::Intake, None);
        world.is(Status::Blocked).when_woken(1).then_nothing();
    }
}

#[test]
fn a_vote_must_refer_to_a_blocked_step_of_the_plan() {
    given(&[step("a"), step("b")])
        .says("a", assist())
        .driven()
        .when_approved("b", "ann")
        .then_refused("NO_OPEN_BLOCK")
        .when_approved("z", "ann")
        .then_refused("STEP_NOT_FOUND");
}

#[test]
fn a_vote_before_the_run_starts_is_rejected() {
    given(&[step("a")])
        .says("a", assist())
        .judged()
        .when_approved("a", "ann")
        .then_refused("NO_OPEN_BLOCK");
}

#[test]
fn a_vote_for_a_block_that_is_not_open_is_rejected() {
    blocked()
        .when(Input::Approve(Ballot {
            block: Some(BlockId::of(Uuid::nil())),
            ..ballot("a", "ann")
        }))
        .then_refused("NO_OPEN_BLOCK");
}

#[test]
fn a_vote_with_a_stale_plan_hash_or_inputs_digest_is_rejected() {
    let seen = Digest::of(b"another plan");
    blocked()
        .when(Input::Approve(Ballot {
            plan_hash: Some(seen),
            ..ballot("a", "ann")
        }))
        .then_refused("PLAN_HASH_MISMATCH")
        .when(Input::Approve(Ballot {
            inputs_digest: Some(seen),
            ..ballot("a", "ann")
        }))
        .then_refused("INPUTS_DIGEST_MISMATCH");
}

#[test]
fn a_high_risk_vote_requires_the_plan_hash() {
    let world = given(&[step("a")])
        .says("a", assist().high())
        .driven()
        .when_approved("a", "ann")
        .then_refused("PLAN_HASH_REQUIRED");
    let hash = world.known().compiled().unwrap().deterministic_hash;
    world
        .when(Input::Approve(Ballot {
            plan_hash: Some(hash),
            ..ballot("a", "ann")
        }))
        .then(["a approved by ann"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_high_risk_vote_without_the_plan_hash_does_not_count() {
    let mut world = given(&[step("a")]).says("a", assist().high()).driven();
    let hash = world.known().compiled().unwrap().deterministic_hash;
    let informed = Input::Approve(Ballot {
        plan_hash: Some(hash),
        ..ballot("a", "ann")
    });
    let taken = world.decide(&informed).unwrap();
    let Some(Event::ExecutionApproved(mut vote)) = taken.into_iter().next() else {
        panic!("an approval is one event");
    };
    Arc::make_mut(&mut vote).plan_hash = None;
    world.store(vote.into(), Service::Intake, None);
    world.is(Status::Blocked);
}

#[test]
fn high_risk_steps_require_approval_regardless_of_the_verdict() {
    let mut ruling = super::kit::autonomous();
    ruling.tier = contracts::plan::RiskTier::High;
    given(&[step("a")])
        .says("a", ruling)
        .driven()
        .then(["run 1 started", "a blocked"])
        .when_approved("a", "ann")
        .then_refused("PLAN_HASH_REQUIRED");
}

#[test]
fn assist_mode_requires_approval_for_every_step() {
    let mut submission = submission(Some(draft(&[step("a"), step("b")])));
    submission.mode = Mode::Assist;
    submitted(submission)
        .driven()
        .then(["run 1 started", "a blocked", "b blocked"])
        .at(DAY - 1)
        .when_approved("a", "ann")
        .when_woken(1)
        .then(["a started #1"])
        .at(DAY)
        .when_timer(1)
        .then(["stopping: APPROVAL_EXPIRED"])
        .when_succeeded("a")
        .when_woken(1)
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn one_approval_covers_every_attempt_of_the_step() {
    given(&[tried("a", 2)])
        .says("a", assist())
        .driven()
        .when_approved("a", "ann")
        .when_woken(1)
        .then(["a started #1"])
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .at(10 * SECOND)
        .when_timer(1)
        .then(["a started #2"]);
}

#[test]
fn an_approval_that_expires_while_the_run_is_paused_ends_it() {
    paused(blocked())
        .is(Status::Paused)
        .at(HOUR)
        .when_timer(1)
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn voting_on_behalf_of_another_user_does_not_bypass_identity_checks() {
    // The requester votes under another user's name.
    blocked()
        .when_approved("a", "ann/sam")
        .then_refused("REQUESTER_CANNOT_APPROVE");
    // One user tries to meet a quorum of two by voting under two names.
    given(&[step("a")])
        .says("a", assist().quorum(2))
        .driven()
        .when_approved("a", "ann/bob")
        .then(["a approved by ann"])
        .when_approved("a", "cid/bob")
        .then_nothing()
        .when_approved("a", "bob")
        .then_nothing()
        .when_woken(1)
        .then_nothing()
        .when_approved("a", "dan")
        .then(["a approved by dan"])
        .when_woken(1)
        .then(["a started #1"]);
}
