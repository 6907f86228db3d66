//! Tests for the effect of revoking or changing a principal on work in progress.

use contracts::{facts::Actor, plan::Status};
use domain::execution::waits;

use super::kit::{
    HOUR, Registry, SECOND, World, actor, after, assist, at, compensable, given, given_blocked,
    given_running, paused, resumed, retrying, step, workspace,
};

const APPROVE: &[&str] = &["execution.approve"];

fn one_of_two_votes() -> World {
    given_blocked(assist().quorum(2))
        .approved("a", "ann")
        .when_woken(1)
        .then_nothing()
}

fn latest_reason(world: &World) -> String {
    world.step("a").open_block().unwrap().opened.reason.clone()
}

#[test]
fn a_revoked_approvers_vote_does_not_complete_a_quorum() {
    let voted = one_of_two_votes();
    assert_eq!(waits::vote_recheck_at(&voted.state, at(0)), Some(at(HOUR)));
    let lapsed = voted
        .catalogue(|registry| registry.revoke("ann"))
        .when_timer(1)
        .then(["a loses the vote of ann: Revoked"])
        .then_idempotent();
    assert_eq!(waits::vote_recheck_at(&lapsed.state, at(0)), None);
    lapsed
        .approved("a", "bob")
        .when_woken(1)
        .then_nothing()
        .has_status(Status::Blocked)
        .approved("a", "cat")
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_quorum_that_included_a_lapsed_vote_needs_a_new_request() {
    let asked_again = one_of_two_votes()
        .catalogue(|registry| registry.revoke("ann"))
        .approved("a", "bob")
        .when_woken(1)
        .then(["a loses the vote of ann: Revoked", "a blocked"])
        .then_idempotent();
    let reason = latest_reason(&asked_again);
    assert!(
        reason.starts_with("the earlier approval lapsed because `ann` was revoked"),
        "{reason}"
    );
    assert!(asked_again.step("a").open_block().unwrap().votes.is_empty());
}

#[test]
fn an_approval_lapses_while_paused_even_after_the_request_would_have_expired() {
    let lapsed = paused(given_blocked(assist()).approved("a", "ann"))
        .at(2 * HOUR)
        .catalogue(|registry| registry.revoke("ann"))
        .when_timer(1)
        .then(["a loses the vote of ann: Revoked"]);
    resumed(lapsed).when_woken(1).then(["a blocked"]);
}

#[test]
fn a_running_attempt_finishes_but_its_retry_needs_a_valid_vote() {
    given(&[retrying("a", 3)])
        .with_verdict("a", assist())
        .started()
        .approved("a", "ann")
        .when_woken(1)
        .then(["a started #1"])
        .catalogue(|registry| registry.revoke("ann"))
        .when_timer(1)
        .then_nothing()
        .when_failed("a")
        .when_timer_at(1, 10 * SECOND)
        .then(["a loses the vote of ann: Revoked", "a blocked"]);
}

#[test]
fn a_vote_lapses_only_if_a_grant_that_it_needed_is_removed() {
    let change = |grants: &'static [&'static str]| {
        one_of_two_votes()
            .catalogue(|registry| {
                registry.declare("ann", Some(&["execution.approve", "intent.submit"]));
                registry.declare("ann", Some(grants));
            })
            .when_timer(1)
    };
    change(APPROVE).then_nothing();
    change(&["intent.submit"]).then(["a loses the vote of ann: GrantRemoved"]);
}

#[test]
fn a_vote_on_behalf_of_another_lapses_if_either_principal_is_revoked() {
    for revoked in ["ann", "bob"] {
        given_blocked(assist().quorum(2))
            .when_approved("a", "ann/bob")
            .catalogue(|registry| registry.revoke(revoked))
            .when_woken(1)
            .then(["a loses the vote of bob: Revoked"]);
    }
}

#[test]
fn a_revoked_requesters_execution_is_held_until_an_operator_lifts_the_hold() {
    given_running(&[step("a"), after("b", &["a"])])
        .catalogue(|registry| registry.revoke("sam"))
        .when_succeeded("a")
        .when_timer(1)
        .then(["held: b by actor:sam (revocation 1)"])
        // Reusing the name does not release the execution.
        .catalogue(|registry| registry.declare("sam", Some(APPROVE)))
        .when_timer(1)
        .then_nothing()
        // Nor does lifting any other hold on the name.
        .catalogue(|registry| {
            registry.revoke("sam");
            registry.lift_numbered("actor:sam", Some(2));
            registry.hold("actor:sam");
            registry.lift("actor:sam");
        })
        .when_timer(1)
        .then_nothing()
        .catalogue(|registry| {
            registry.hold("actor:sam");
            registry.lift_numbered("actor:sam", Some(1));
        })
        .when_timer(1)
        .then(["held: b by actor:sam"])
        .catalogue(|registry| registry.lift("actor:sam"))
        .when_timer(1)
        .then(["b started #1"]);
}

#[test]
fn a_held_execution_can_be_cancelled() {
    given(&[compensable("a")])
        .catalogue(|registry| registry.revoke("sam"))
        .started()
        .then(["run 1 started", "held: a by actor:sam (revocation 1)"])
        .when_cancelled()
        .when_woken(1)
        .has_status(Status::Failed);
}

#[test]
fn a_reused_name_is_a_different_principal() {
    let mut registry = Registry::standard();
    registry.revoke("ann");
    let before_reuse = registry.catalogue.clone();
    registry.declare("ann", Some(APPROVE));
    let principals = registry.catalogue.principals();
    let (old, workspace) = (actor("ann"), workspace());
    let name_since = principals.get(&workspace, &old.id).unwrap().name_since;
    let new = Actor {
        name_since,
        ..old.clone()
    };
    assert!(principals.is_revoked(&workspace, &old) && !principals.is_revoked(&workspace, &new));
    assert!(principals.revocation_hold(&workspace, &new).is_none());
    assert!(new.owns(&new) && !new.owns(&old));
    // An executor whose catalog lags behind intake's must not hold the new principal's work.
    assert!(!before_reuse.principals().is_revoked(&workspace, &new));
    assert!(!principals.is_revoked(&"other".parse().unwrap(), &old));
    let holds_task = |since| {
        principals
            .end_user_hold(&workspace, &old.id, since)
            .is_some()
    };
    assert!(holds_task(before_reuse.sequence()) && !holds_task(registry.catalogue.sequence()));
}
