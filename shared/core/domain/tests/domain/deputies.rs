//! Tests for votes by deputies and by escalation approvers. The approval request expires after one hour.

use contracts::{
    facts::{Deputy, Eligible},
    plan::Status,
};

use super::kit::{HOUR, Input, MINUTE, World, assist, at, ballot, given_blocked};

fn blocked(deputy: Deputy) -> World {
    given_blocked(assist().by("ann").or(deputy)).then(["run 1 started", "a blocked"])
}

fn bob_is_deputy() -> World {
    blocked(Deputy {
        from: Some(at(10 * MINUTE)),
        until: Some(at(20 * MINUTE)),
        ..Deputy::always(Eligible::Principal("bob".parse().unwrap()))
    })
}

fn escalates_at_half_time() -> World {
    blocked(Deputy {
        after_percent: Some(50),
        ..Deputy::always(Eligible::Grant("execution.approve".to_owned()))
    })
}

#[test]
fn a_deputy_cannot_vote_outside_the_period() {
    for ms in [10 * MINUTE - 1, 20 * MINUTE] {
        bob_is_deputy()
            .at(ms)
            .when_approved("a", "bob")
            .then_rejected("NOT_ELIGIBLE")
            .when_rejected("a", "bob")
            .then_rejected("NOT_ELIGIBLE");
    }
}

#[test]
fn a_vote_within_the_period_still_counts_after_it() {
    for ms in [10 * MINUTE, 20 * MINUTE - 1] {
        bob_is_deputy()
            .at(ms)
            .approved("a", "bob")
            .at(30 * MINUTE)
            .when_woken(1)
            .then(["a started #1"]);
    }
}

#[test]
fn a_vote_recorded_after_the_period_does_not_count() {
    let mut world = bob_is_deputy().at(15 * MINUTE);
    let events = world.decide(&Input::Approve(ballot("a", "bob"))).unwrap();
    world = world.at(20 * MINUTE);
    world.store_all(events);
    world.has_status(Status::Blocked);
}

#[test]
fn an_escalation_adds_approvers_at_its_percentage_of_the_timeout() {
    for voter in ["ann", "bob"] {
        escalates_at_half_time()
            .at(30 * MINUTE - 1)
            .when_approved("a", "bob")
            .then_rejected("NOT_ELIGIBLE")
            .at(30 * MINUTE)
            .after_rejection("a", voter)
            .then(["failed: APPROVAL_REJECTED"]);
    }
}

#[test]
fn an_escalation_excludes_the_requester_and_agents_and_keeps_the_expiry() {
    escalates_at_half_time()
        .at(45 * MINUTE)
        .when_approved("a", "sam")
        .then_rejected("REQUESTER_CANNOT_APPROVE")
        .when_approved("a", "bot")
        .then_rejected("NOT_ELIGIBLE")
        .at(HOUR)
        .when_approved("a", "bob")
        .then_rejected("APPROVAL_EXPIRED");
}
