//! Tests for holds: which steps wait while a hold applies, and which continue.

use contracts::{
    event::Event, events::intake::HoldPlaced, hold::HoldScope, operations::execution::WaitingFor,
    plan::Status, subject::AggregateId,
};
use domain::{
    execution::waits,
    hold::{self, Holds, NotPlaced},
};

use super::kit::{
    DAY, DEADLINE, SECOND, World, actor, after, assist, at, given, given_running, paused, resumed,
    retrying, sealed, step, wait, with_deadline, workspace,
};

fn waits_for_hold(world: &World) -> bool {
    let waits = world.record().waiting_for;
    waits.is_some_and(|waits| waits.contains(&WaitingFor::Hold))
}

#[test]
fn a_hold_stops_new_steps_until_it_is_lifted() {
    for scope in ["all", "actor:sam", "publisher:acme", "skill:ops"] {
        let held = given(&[step("a"), after("b", &["a"])])
            .catalogue(|registry| registry.hold(scope))
            .started()
            .then(["run 1 started", &format!("held: a by {scope}")])
            .then_idempotent()
            .has_status(Status::Running);
        assert!(waits_for_hold(&held));
        assert!(waits::hold_recheck_at(&held.state, at(0)).is_some());
        let lifted = held
            .catalogue(|registry| registry.lift(scope))
            .when_timer(2)
            .then(["a started #1"]);
        assert!(!waits_for_hold(&lifted));
        assert_eq!(waits::hold_recheck_at(&lifted.state, at(0)), None);
    }
}

#[test]
fn a_hold_on_another_scope_has_no_effect() {
    for scope in ["actor:ann", "publisher:other", "skill:ops2"] {
        given(&[step("a")])
            .catalogue(|registry| registry.hold(scope))
            .started()
            .then(["run 1 started", "a started #1"]);
    }
}

#[test]
fn a_hold_on_a_skill_covers_the_parts_that_it_was_split_into() {
    let scope = "skill:shop".parse().unwrap();
    let events = hold::place(&Holds::default(), &scope, &actor("ann"), None, at(0));
    let [Event::HoldPlaced(event)] = events.as_slice() else {
        panic!("{events:?}");
    };
    for (rules, skill, is_held) in [
        (3, "shop-part2", true),
        (3, "shop-partner", false),
        (2, "shop-part2", false),
    ] {
        let mut placed = hold::ActiveHolds::default();
        placed.place(
            &workspace(),
            &HoldPlaced {
                restore: None,
                rules,
                ..HoldPlaced::clone(event)
            },
        );
        let found = placed.covering(&actor("sam"), &skill.parse().unwrap(), None);
        assert_eq!(found.is_some(), is_held, "{skill} under rules {rules}");
    }
}

#[test]
fn only_the_steps_that_a_hold_covers_wait() {
    given(&[step("a"), wait("b", DAY)])
        .catalogue(|registry| registry.hold("skill:ops"))
        .started()
        .then(["run 1 started", "b started #1", "held: a by skill:ops"]);
}

#[test]
fn a_running_step_finishes_and_can_be_taken_over_under_a_hold() {
    given_running(&[step("a"), after("b", &["a"])])
        .catalogue(|registry| registry.hold("all"))
        .when_delivered(2, "a")
        .then(["a taken over #2"])
        .when_succeeded("a")
        .then(["a completed #2"])
        .when_timer(2)
        .then(["held: b by all"]);
}

#[test]
fn a_held_retry_waits_without_its_own_timer() {
    let held = given_running(&[retrying("a", 3)])
        .when_failed("a")
        .catalogue(|registry| registry.hold("all"));
    assert_eq!(held.waits().len(), 1);
    let held = held.when_timer_at(1, 10 * SECOND).then(["held: a by all"]);
    assert_eq!(held.waits(), []);
    held.catalogue(|registry| registry.lift("all"))
        .when_timer(1)
        .then(["a started #2"]);
}

#[test]
fn a_hold_defers_approval_requests_but_votes_still_count() {
    given(&[step("a")])
        .with_verdict("a", assist())
        .catalogue(|registry| registry.hold("all"))
        .started()
        .then(["run 1 started", "held: a by all"])
        .catalogue(|registry| registry.lift("all"))
        .when_timer(1)
        .then(["a blocked"])
        .catalogue(|registry| registry.hold("all"))
        .approved("a", "ann")
        .when_woken(1)
        .then(["held: a by all"])
        .catalogue(|registry| registry.lift("all"))
        .when_timer(1)
        .then(["a started #1"]);
}

#[test]
fn a_held_execution_can_be_cancelled_or_exceed_its_deadline() {
    let held = || {
        with_deadline(&[step("a")])
            .catalogue(|registry| registry.hold("all"))
            .started()
    };
    held().after_cancellation().then(["failed: CANCELLED"]);
    held()
        .when_timer_at(1, DEADLINE)
        .then(["failed: DEADLINE_EXCEEDED"]);
}

#[test]
fn lifting_one_of_two_holds_leaves_the_step_waiting_for_the_other() {
    given(&[step("a")])
        .catalogue(|registry| {
            registry.hold("skill:ops");
            registry.hold("all");
        })
        .started()
        .then(["run 1 started", "held: a by all"])
        .catalogue(|registry| registry.lift("all"))
        .when_timer(1)
        .then(["held: a by skill:ops"])
        .catalogue(|registry| registry.lift("skill:ops"))
        .when_timer(1)
        .then(["a started #1"]);
}

#[test]
fn a_paused_run_does_not_wait_for_a_hold() {
    let held = given(&[step("a")])
        .catalogue(|registry| registry.hold("all"))
        .started();
    let paused = paused(held).when_woken(1).then_nothing();
    assert!(!waits_for_hold(&paused));
    resumed(paused.catalogue(|registry| registry.lift("all")))
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn the_timer_of_a_held_execution_is_always_in_the_future() {
    let held = given(&[step("a")])
        .catalogue(|registry| registry.hold("all"))
        .started();
    for days in [0, 29, 30, 31, 400] {
        let now = at(days * DAY);
        assert!(waits::hold_recheck_at(&held.state, now).unwrap() > now);
    }
}

fn stored(holds: Holds, scope: &HoldScope, events: Vec<Event>) -> Holds {
    events.into_iter().fold(holds, |holds, event| {
        let aggregate = AggregateId::hold(workspace(), scope);
        let recorded = sealed(&aggregate, holds.head, event, at(0));
        holds.evolve(&recorded)
    })
}

#[test]
fn a_hold_is_placed_once_and_lifted_once() {
    let (scope, by) = (HoldScope::All, actor("ann"));
    let place = |holds: &Holds| hold::place(holds, &scope, &by, Some("why"), at(0));
    let lift = |holds: &Holds| hold::lift(holds, (&scope, None), &by, None, None, at(0));
    let none = Holds::default();
    assert_eq!(lift(&none), Err(NotPlaced(scope.to_string())));
    let placed = stored(none.clone(), &scope, place(&none));
    assert_eq!(place(&placed), []);
    let lifted = stored(placed.clone(), &scope, lift(&placed).unwrap());
    assert_eq!(lift(&lifted), Err(NotPlaced(scope.to_string())));
    assert_eq!(place(&lifted).len(), 1);
}

#[test]
fn a_scope_has_one_canonical_form() {
    for text in [
        "all",
        "actor:ann@example.org",
        "publisher:acme inc.",
        "skill:demo.refunds",
    ] {
        assert_eq!(text.parse::<HoldScope>().unwrap().to_string(), text);
    }
    for text in [
        "",
        "All",
        "all:",
        "skill:",
        "skill:a/b",
        "actor:a b",
        "publisher: a",
        "day:1",
    ] {
        assert!(text.parse::<HoldScope>().is_err(), "{text}");
    }
}
