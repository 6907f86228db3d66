//! Tests for votes: which are accepted, which count toward the quorum, and their effects.

use contracts::{
    canonical::Digest,
    events::intake::ExecutionApproved,
    ids::BlockId,
    plan::{Mode, Status},
};
use domain::execution::intake::Ballot;
use uuid::Uuid;

use super::kit::{
    DAY, HOUR, Input, SECOND, World, actor, after, assist, ballot, given, given_blocked,
    given_in_mode, paused, payload, retrying, step,
};

fn blocked() -> World {
    given_blocked(assist())
        .then(["run 1 started", "a blocked"])
        .has_status(Status::Blocked)
}

#[test]
fn a_step_that_requires_approval_waits_for_it() {
    blocked()
        .then_idempotent()
        .approved("a", "ann")
        .when_woken(1)
        .then(["a started #1"])
        .then_idempotent();
}

#[test]
fn an_approval_just_before_expiry_counts_even_if_the_executor_wakes_later() {
    blocked()
        .at(HOUR - 1)
        .approved("a", "ann")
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
        .then_rejected("APPROVAL_EXPIRED")
        .when_timer(1)
        .then(["failed: APPROVAL_EXPIRED"])
        .then_idempotent()
        .when_approved("a", "ann")
        .then_rejected("EXECUTION_ENDED");
}

#[test]
fn an_approval_recorded_after_expiry_does_not_count() {
    // The intake instance that accepted the vote had a slow clock.
    let mut world = blocked();
    let events = world.decide(&Input::Approve(ballot("a", "ann"))).unwrap();
    world = world.at(HOUR);
    world.store_all(events);
    world
        .has_status(Status::Blocked)
        .when_woken(1)
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn a_vote_is_rejected_if_the_log_is_past_the_expiry_but_the_clock_is_not() {
    let mut world = paused(blocked().at(HOUR));
    world.now = HOUR - SECOND;
    world
        .when_approved("a", "ann")
        .then_rejected("APPROVAL_EXPIRED");
}

#[test]
fn two_approvals_from_the_same_approver_count_once() {
    given_blocked(assist().quorum(2))
        .approved("a", "ann")
        .then_idempotent()
        .when_woken(1)
        .then_nothing()
        .has_status(Status::Blocked);
}

#[test]
fn two_approvers_meet_a_quorum_of_two() {
    given_blocked(assist().quorum(2))
        .approved("a", "ann")
        .approved("a", "bob")
        .when_woken(1)
        .then(["a started #1"])
        .when_approved("a", "cid")
        .then_rejected("NO_OPEN_BLOCK")
        .when_approved("a", "ann")
        .then_nothing();
}

#[test]
fn the_run_fails_if_the_quorum_is_not_reached_in_time() {
    given_blocked(assist().quorum(2))
        .when_approved("a", "ann")
        .when_timer_at(1, HOUR)
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn one_rejection_ends_the_run() {
    blocked()
        .when_rejected("a", "ann")
        .then(["a rejected by ann"])
        .then_idempotent()
        .when_woken(1)
        .then(["failed: APPROVAL_REJECTED"])
        .then_idempotent()
        .when_rejected("a", "ann")
        .then_nothing()
        .when_rejected("a", "eve")
        .then_rejected("EXECUTION_ENDED");
}

#[test]
fn an_approver_can_still_reject_before_the_quorum_is_reached() {
    given_blocked(assist().quorum(2))
        .when_approved("a", "ann")
        .when_rejected("a", "ann")
        .then(["a rejected by ann"])
        .has_status(Status::Stopping);
}

#[test]
fn an_approver_cannot_reject_a_stopping_or_expired_step() {
    let voted = given(&[step("a"), step("b")])
        .with_verdict("a", assist().quorum(2))
        .started()
        .when_approved("a", "ann");
    voted
        .clone()
        .when_cancelled()
        .when_rejected("a", "ann")
        .then_rejected("EXECUTION_ENDED");
    voted
        .at(HOUR)
        .when_rejected("a", "ann")
        .then_rejected("APPROVAL_EXPIRED");
}

#[test]
fn a_rejection_lets_running_steps_finish_and_starts_no_new_ones() {
    given(&[step("a"), step("b"), step("c"), after("d", &["b"])])
        .with_verdict("a", assist())
        .started()
        .then(["run 1 started", "a blocked", "b started #1", "c started #1"])
        .when_rejected("a", "ann")
        .then(["a rejected by ann"])
        .when_woken(1)
        .then_nothing()
        .has_status(Status::Stopping)
        .when_succeeded("b")
        .then(["b completed #1"])
        .when_woken(1)
        .then_nothing()
        .when_failed("c")
        .then(["c failed #1: BROKEN"])
        .when_woken(1)
        .then(["failed: APPROVAL_REJECTED"])
        .has_status(Status::Failed);
}

#[test]
fn several_steps_can_be_blocked_at_once_and_resume_independently() {
    given(&[step("a"), step("b"), step("c")])
        .with_verdict("a", assist())
        .with_verdict("b", assist())
        .started()
        .then(["run 1 started", "a blocked", "b blocked", "c started #1"])
        .has_status(Status::Running)
        .after_success("c")
        .then_nothing()
        .has_status(Status::Blocked)
        .after_approval("b", "ann")
        .then(["b started #1"])
        .has_status(Status::Running)
        .after_success("b")
        .then_nothing()
        .has_status(Status::Blocked)
        .after_approval("a", "ann")
        .then(["a started #1"])
        .after_success("a")
        .then(["completed"]);
}

#[test]
fn the_requester_cannot_vote() {
    blocked()
        .when_approved("a", "sam")
        .then_rejected("REQUESTER_CANNOT_APPROVE")
        .when_rejected("a", "sam")
        .then_rejected("REQUESTER_CANNOT_APPROVE");
}

#[test]
fn an_agent_cannot_vote() {
    blocked()
        .when_approved("a", "bot")
        .then_rejected("NOT_ELIGIBLE");
}

#[test]
fn a_user_without_the_grant_cannot_vote() {
    blocked()
        .when_approved("a", "eve")
        .then_rejected("NOT_ELIGIBLE");
}

#[test]
fn only_the_listed_approvers_can_vote() {
    given_blocked(assist().by("eve"))
        .when_approved("a", "ann")
        .then_rejected("NOT_ELIGIBLE")
        .approved("a", "eve")
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn ineligible_votes_do_not_count_even_if_recorded() {
    for voter in ["sam", "bot", "eve"] {
        let mut world = blocked();
        let events = world.decide(&Input::Approve(ballot("a", "ann"))).unwrap();
        let mut vote: ExecutionApproved = payload(&events[0]);
        vote.by = actor(voter);
        world.store_all(vec![vote.into()]);
        world
            .has_status(Status::Blocked)
            .when_woken(1)
            .then_nothing();
    }
}

#[test]
fn a_vote_must_refer_to_a_blocked_step_of_the_plan() {
    given(&[step("a"), step("b")])
        .with_verdict("a", assist())
        .started()
        .when_approved("b", "ann")
        .then_rejected("NO_OPEN_BLOCK")
        .when_approved("z", "ann")
        .then_rejected("STEP_NOT_FOUND");
}

#[test]
fn a_vote_before_the_run_starts_is_rejected() {
    given(&[step("a")])
        .with_verdict("a", assist())
        .evaluated()
        .when_approved("a", "ann")
        .then_rejected("NO_OPEN_BLOCK");
}

#[test]
fn a_vote_for_a_block_that_is_not_open_is_rejected() {
    blocked()
        .when(Input::Approve(Ballot {
            block: Some(BlockId::of(Uuid::nil())),
            ..ballot("a", "ann")
        }))
        .then_rejected("NO_OPEN_BLOCK");
}

#[test]
fn a_vote_with_a_stale_plan_hash_or_inputs_digest_is_rejected() {
    let seen = Digest::of(b"another plan");
    blocked()
        .when(Input::Approve(Ballot {
            plan_hash: Some(seen),
            ..ballot("a", "ann")
        }))
        .then_rejected("PLAN_HASH_MISMATCH")
        .when(Input::Approve(Ballot {
            inputs_digest: Some(seen),
            ..ballot("a", "ann")
        }))
        .then_rejected("INPUTS_DIGEST_MISMATCH");
}

#[test]
fn a_high_risk_vote_requires_the_plan_hash() {
    let world = given_blocked(assist().high())
        .when_approved("a", "ann")
        .then_rejected("PLAN_HASH_REQUIRED");
    let informed = world.informed_ballot("a", "ann");
    world
        .when(Input::Approve(informed))
        .then(["a approved by ann"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_high_risk_vote_without_the_plan_hash_does_not_count() {
    let mut world = given_blocked(assist().high());
    let informed = Input::Approve(world.informed_ballot("a", "ann"));
    let mut vote: ExecutionApproved = payload(&world.decide(&informed).unwrap()[0]);
    vote.plan_hash = None;
    world.store_all(vec![vote.into()]);
    world.has_status(Status::Blocked);
}

#[test]
fn high_risk_steps_require_approval_regardless_of_the_verdict() {
    let mut verdict = super::kit::autonomous();
    verdict.tier = contracts::plan::RiskTier::High;
    given(&[step("a")])
        .with_verdict("a", verdict)
        .started()
        .then(["run 1 started", "a blocked"])
        .when_approved("a", "ann")
        .then_rejected("PLAN_HASH_REQUIRED");
}

#[test]
fn assist_mode_requires_approval_for_every_step() {
    given_in_mode(Mode::Assist, &[step("a"), step("b")])
        .started()
        .then(["run 1 started", "a blocked", "b blocked"])
        .at(DAY - 1)
        .after_approval("a", "ann")
        .then(["a started #1"])
        .when_timer_at(1, DAY)
        .then(["stopping: APPROVAL_EXPIRED"])
        .after_success("a")
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn one_approval_covers_every_attempt_of_the_step() {
    given(&[retrying("a", 2)])
        .with_verdict("a", assist())
        .started()
        .after_approval("a", "ann")
        .then(["a started #1"])
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .when_timer_at(1, 10 * SECOND)
        .then(["a started #2"]);
}

#[test]
fn an_approval_that_expires_while_the_run_is_paused_ends_it() {
    paused(blocked())
        .has_status(Status::Paused)
        .when_timer_at(1, HOUR)
        .then(["failed: APPROVAL_EXPIRED"]);
}

#[test]
fn voting_on_behalf_of_another_user_does_not_bypass_identity_checks() {
    // The requester votes under another user's name.
    blocked()
        .when_approved("a", "ann/sam")
        .then_rejected("REQUESTER_CANNOT_APPROVE");
    // One user tries to meet a quorum of two by voting under two names.
    given_blocked(assist().quorum(2))
        .when_approved("a", "ann/bob")
        .then(["a approved by ann"])
        .when_approved("a", "cid/bob")
        .then_rejected("NOT_ELIGIBLE")
        .when_approved("a", "bob")
        .then_rejected("NOT_ELIGIBLE")
        .when_woken(1)
        .then_nothing()
        .approved("a", "dan")
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn an_approver_counts_once_however_the_votes_arrive() {
    for [first, second] in [
        ["ann/bob", "ann"],
        ["ann", "ann/bob"],
        ["ann/bob", "ann/cid"],
    ] {
        given_blocked(assist().quorum(2))
            .when_approved("a", first)
            .then(["a approved by ann"])
            .when_approved("a", second)
            .then_nothing()
            .when_approved("a", "dan/ann")
            .then_rejected("NOT_ELIGIBLE")
            .when_woken(1)
            .then_nothing();
    }
}
