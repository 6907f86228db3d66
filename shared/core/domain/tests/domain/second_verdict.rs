//! Tests for the second verdict, which a step gets when its inputs become known or the policy changes.

use contracts::{event::Service, events::verifier::StepJudged, plan::Status};
use domain::execution::StepState;
use serde_json::json;

use super::kit::{
    FakeVerdict, HOUR, Input, World, assist, autonomous, blocked, bound, given, given_running,
    payload, policy, retrying, rule, step,
};

/// Step `b` uses the output of `a`, which has completed.
fn proposed(verdict: FakeVerdict) -> World {
    given(&[step("a"), bound("b", "a")])
        .with_verdict("b", verdict)
        .started()
        .then(["run 1 started", "a started #1"])
        .after_success("a")
        .then(["b proposed: InputsKnown"])
}

#[test]
fn a_step_with_inputs_from_outputs_is_evaluated_before_it_starts() {
    let world = proposed(autonomous())
        .then_idempotent()
        .has_status(Status::Running);
    let StepState::Proposed { inputs, .. } = &world.step("b").state else {
        panic!("{:?}", world.step("b"));
    };
    assert_eq!(**inputs, json!({ "value": "a" }));
    world
        .when(Input::Verifier)
        .then(["b evaluated: autonomous"])
        .then_idempotent()
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_second_verdict_can_require_approval() {
    proposed(assist())
        .when(Input::Verifier)
        .then(["b evaluated: assist"])
        .when_woken(1)
        .then(["b blocked"])
        .then_idempotent()
        .after_approval("b", "ann")
        .then(["b started #1"]);
}

#[test]
fn a_second_verdict_can_fail_the_run() {
    let world = proposed(autonomous());
    world
        .with_verdict("b", blocked())
        .when(Input::Verifier)
        .then(["b evaluated: blocked"])
        .when_woken(1)
        .then(["failed: POLICY_BLOCKED"])
        .then_idempotent();
}

#[test]
fn a_blocking_second_verdict_waits_for_running_steps() {
    given_running(&[step("a"), bound("b", "a"), step("c")])
        .after_success("a")
        .with_verdict("b", blocked())
        .after_evaluation()
        .then(["stopping: POLICY_BLOCKED"])
        .then_idempotent()
        .after_success("c")
        .then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_verdict_for_an_older_proposal_is_ignored() {
    let mut world = proposed(autonomous());
    let mut stale: StepJudged = payload(&world.decide(&Input::Verifier).unwrap()[0]);
    stale.answers -= 1;
    stale.verdict.verdict = contracts::plan::Verdict::Blocked;
    world.store(stale.into(), Service::Verifier, None);
    assert!(matches!(world.step("b").state, StepState::Proposed { .. }));
    world
        .when_woken(1)
        .then_nothing()
        .when(Input::Verifier)
        .then(["b evaluated: autonomous"])
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_policy_change_before_the_start_triggers_reevaluation() {
    given(&[step("a")])
        .evaluated()
        .catalogue(|registry| registry.activate("other"))
        .when_woken(1)
        .then(["run 1 started", "a proposed: PolicyChanged"])
        .when(Input::Verifier)
        .then(["a evaluated: autonomous"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_proposed_step_is_evaluated_by_the_newest_policy() {
    proposed(autonomous())
        .catalogue(|registry| registry.activate("other"))
        .when(Input::Verifier)
        .then(["b evaluated: autonomous"])
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_policy_change_after_the_second_verdict_triggers_reevaluation() {
    proposed(autonomous())
        .when(Input::Verifier)
        .catalogue(|registry| registry.activate("other"))
        .when_woken(1)
        .then(["b proposed: PolicyChanged"]);
}

#[test]
fn a_retried_step_is_evaluated_by_the_current_policy() {
    given(&[retrying("a", 2)])
        .with_policy_verdict("other", "a", blocked())
        .started()
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .catalogue(|registry| registry.activate("other"))
        .when_timer_at(1, HOUR)
        .then(["a proposed: PolicyChanged"])
        .when(Input::Verifier)
        .then(["a evaluated: blocked"])
        .when_woken(1)
        .then(["failed: POLICY_BLOCKED"]);
}

fn approved_under_another_policy(new_verdict: FakeVerdict) -> World {
    given(&[step("a")])
        .with_verdict("a", assist())
        .with_policy_verdict("other", "a", new_verdict)
        .started()
        .then(["run 1 started", "a blocked"])
        .catalogue(|registry| registry.activate("other"))
        .when_woken(1)
        .then_nothing()
        .after_approval("a", "ann")
        .then(["a proposed: PolicyChanged"])
        .when(Input::Verifier)
}

#[test]
fn votes_are_kept_if_the_new_policy_has_the_same_approval_rule() {
    approved_under_another_policy(assist())
        .then(["a evaluated: assist"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_new_approval_rule_opens_a_new_block() {
    let world = approved_under_another_policy(assist().quorum(2)).then(["a evaluated: assist"]);
    let first = world.step("a").block.as_ref().unwrap().opened.block_id;
    let world = world
        .when_woken(1)
        .then(["a blocked"])
        .has_status(Status::Blocked)
        .when(Input::Approve(domain::execution::intake::Ballot {
            block: Some(first),
            ..super::kit::ballot("a", "ann")
        }))
        .then_rejected("NO_OPEN_BLOCK");
    let block = world.step("a").block.as_ref().unwrap();
    assert_ne!(block.opened.block_id, first);
    assert_eq!(block.opened.approval, rule(2));
    assert!(block.votes.is_empty());
    world
        .approved("a", "ann")
        .after_approval("a", "bob")
        .then(["a started #1"]);
}

#[test]
fn a_new_risk_tier_opens_a_new_block() {
    let mut higher = assist();
    higher.tier = contracts::plan::RiskTier::High;
    approved_under_another_policy(higher)
        .when_woken(1)
        .then(["a blocked"]);
}

#[test]
fn a_new_policy_can_remove_the_need_for_approval() {
    approved_under_another_policy(autonomous())
        .then(["a evaluated: autonomous"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_new_policy_can_block_an_approved_step() {
    approved_under_another_policy(blocked())
        .then(["a evaluated: blocked"])
        .when_woken(1)
        .then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_vote_for_a_superseded_block_does_not_count_even_if_recorded() {
    let mut world = given(&[step("a")])
        .with_verdict("a", assist())
        .with_policy_verdict("other", "a", assist().quorum(2))
        .started();
    let vote = world
        .decide(&Input::Approve(super::kit::ballot("a", "bob")))
        .unwrap();
    world = world
        .catalogue(|registry| registry.activate("other"))
        .after_approval("a", "ann")
        .after_evaluation()
        .then(["a blocked"]);
    world.store_all(vote);
    assert!(world.step("a").block.as_ref().unwrap().votes.is_empty());
}

#[test]
fn a_step_verdict_records_its_policy_version() {
    let world = proposed(autonomous())
        .catalogue(|registry| registry.activate("other"))
        .when(Input::Verifier);
    let evaluation = world.step("b").evaluation.as_ref().unwrap();
    assert_eq!(evaluation.event.policy_version, Some(policy("other")));
}
