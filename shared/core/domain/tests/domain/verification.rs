//! Tests for the verifier: verdicts on plans, and the rejection of blocked plans.

use contracts::{
    events::{planner::PlanRejected, verifier::PlanVerified},
    plan::Status,
};
use domain::execution::verification::{VerifierTask, pending_task};

use super::kit::{Input, assist, blocked, bound, given, given_running, policy, step};

#[test]
fn a_compiled_plan_is_evaluated() {
    given(&[step("a")])
        .planned()
        .when(Input::Verifier)
        .then(["verified: autonomous"])
        .then_idempotent()
        .has_status(Status::Verified);
}

#[test]
fn the_plan_verdict_is_the_strictest_step_verdict() {
    given(&[step("a"), step("b")])
        .with_verdict("b", assist())
        .planned()
        .when(Input::Verifier)
        .then(["verified: assist"]);
}

#[test]
fn a_blocked_plan_is_rejected_immediately_after_its_verdict() {
    given(&[step("a"), step("b")])
        .with_verdict("b", blocked())
        .planned()
        .when(Input::Verifier)
        .then(["verified: blocked", "rejected: policy (final)"])
        .then_idempotent()
        .has_status(Status::Rejected);
}

#[test]
fn a_blocked_verdict_without_its_rejection_is_completed_later() {
    let mut world = given(&[step("a")]).with_verdict("a", blocked()).planned();
    let events = world.decide(&Input::Verifier).unwrap();
    let first = events.into_iter().next().unwrap();
    world.store(first, contracts::event::Service::Verifier, None);
    world
        .has_status(Status::Verified)
        .when_woken(1)
        .then_nothing()
        .when(Input::Verifier)
        .then(["rejected: policy (final)"])
        .then_idempotent();
}

#[test]
fn without_a_policy_everything_is_blocked() {
    given(&[step("a")])
        .catalogue(|registry| {
            let mut empty = super::kit::Registry::empty();
            empty.install("ops", "1.0.0", &super::kit::registry::ops());
            *registry = empty;
        })
        .planned()
        .when(Input::Verifier)
        .then(["verified: blocked", "rejected: policy (final)"]);
}

#[test]
fn nothing_is_evaluated_before_there_is_a_plan() {
    given(&[step("a")]).when(Input::Verifier).then_nothing();
}

#[test]
fn nothing_is_evaluated_after_cancellation() {
    given(&[step("a")])
        .planned()
        .when_cancelled()
        .when(Input::Verifier)
        .then_nothing()
        .when_woken(1)
        .then(["failed: CANCELLED"]);
}

#[test]
fn a_verdict_records_its_policy_and_facts() {
    let world = given(&[step("a")]).evaluated();
    let verified: PlanVerified = world.last();
    assert_eq!(verified.policy_version, Some(policy("base")));
    assert_eq!(
        verified.facts_digest,
        contracts::facts::facts_digest(&verified.facts)
    );
    assert_eq!(verified.catalogue, world.registry.catalogue.sequence());
}

#[test]
fn a_rejection_identifies_the_step_and_the_reason() {
    let world = given(&[step("a"), step("b")])
        .with_verdict("b", blocked())
        .evaluated();
    let rejected: PlanRejected = world.last();
    assert_eq!(rejected.reasons, Some(vec!["forbidden".to_owned()]));
    assert_eq!(rejected.findings[0].path, "/steps/1");
    assert_eq!(rejected.findings[0].code, "POLICY_BLOCKED");
}

#[test]
fn proposals_are_evaluated_in_the_order_they_were_made() {
    // `z` completes first, so `x` is proposed before `b`, although `b` comes first in the plan.
    let world = given_running(&[step("a"), bound("b", "a"), bound("x", "z"), step("z")])
        .after_success("z")
        .then(["x proposed: InputsKnown"])
        .after_success("a")
        .then(["b proposed: InputsKnown"]);
    let VerifierTask::Steps(proposed) = pending_task(&world.state) else {
        panic!("{:?}", pending_task(&world.state));
    };
    let steps: Vec<&str> = proposed
        .iter()
        .map(|proposed| proposed.step.as_str())
        .collect();
    assert_eq!(steps, ["x", "b"]);
    world
        .when(Input::Verifier)
        .then(["x evaluated: autonomous", "b evaluated: autonomous"])
        .then_idempotent();
}
