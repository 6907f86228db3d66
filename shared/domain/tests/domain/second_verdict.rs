//! Tests for the second verdict, which a step gets when its inputs become known or the policy changes.

use std::sync::Arc;

use contracts::{
    event::{Event, Service},
    plan::Status,
};
use domain::execution::StepState;
use serde_json::json;

use super::kit::{
    HOUR, Input, World, assist, autonomous, blocked, bound, given, policy, rule, step, tried,
};

/// Step `b` uses the output of `a`, which has completed.
fn proposed(setting: impl FnOnce(World) -> World) -> World {
    setting(given(&[step("a"), bound("b", "a")]))
        .driven()
        .then(["run 1 started", "a started #1"])
        .when_succeeded("a")
        .when_woken(1)
        .then(["b proposed: InputsKnown"])
}

#[test]
fn a_step_with_inputs_from_outputs_is_evaluated_before_it_starts() {
    let world = proposed(|world| world)
        .again()
        .then_nothing()
        .is(Status::Running);
    let StepState::Proposed { inputs, .. } = &world.step("b").state else {
        panic!("{:?}", world.step("b"));
    };
    assert_eq!(**inputs, json!({ "value": "a" }));
    world
        .when(Input::Verifier)
        .then(["b judged: autonomous"])
        .again()
        .then_nothing()
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_second_verdict_can_require_approval() {
    proposed(|world| world.says("b", assist()))
        .when(Input::Verifier)
        .then(["b judged: assist"])
        .when_woken(1)
        .then(["b blocked"])
        .again()
        .then_nothing()
        .when_approved("b", "ann")
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_second_verdict_can_fail_the_run() {
    let world = proposed(|world| world);
    world
        .says("b", blocked())
        .when(Input::Verifier)
        .then(["b judged: blocked"])
        .when_woken(1)
        .then(["failed: POLICY_BLOCKED"])
        .again()
        .then_nothing();
}

#[test]
fn a_blocking_second_verdict_waits_for_running_steps() {
    given(&[step("a"), bound("b", "a"), step("c")])
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .says("b", blocked())
        .when(Input::Verifier)
        .when_woken(1)
        .then(["stopping: POLICY_BLOCKED"])
        .again()
        .then_nothing()
        .when_succeeded("c")
        .when_woken(1)
        .then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_verdict_for_an_older_proposal_is_ignored() {
    let mut world = proposed(|world| world);
    let answer = world.decide(&Input::Verifier).unwrap();
    let Some(Event::StepJudged(mut stale)) = answer.into_iter().next() else {
        panic!("a second verdict is one event");
    };
    let judged = Arc::make_mut(&mut stale);
    judged.answers -= 1;
    judged.verdict.verdict = contracts::plan::Verdict::Blocked;
    world.store(stale.into(), Service::Verifier, None);
    assert!(matches!(world.step("b").state, StepState::Proposed { .. }));
    world
        .when_woken(1)
        .then_nothing()
        .when(Input::Verifier)
        .then(["b judged: autonomous"])
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_policy_change_before_the_start_triggers_reevaluation() {
    given(&[step("a")])
        .judged()
        .catalogue(|shop| shop.activate("other"))
        .when_woken(1)
        .then(["run 1 started", "a proposed: PolicyChanged"])
        .when(Input::Verifier)
        .then(["a judged: autonomous"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_proposed_step_is_evaluated_by_the_newest_policy() {
    proposed(|world| world)
        .catalogue(|shop| shop.activate("other"))
        .when(Input::Verifier)
        .then(["b judged: autonomous"])
        .when_woken(1)
        .then(["b started #1"]);
}

#[test]
fn a_policy_change_after_the_second_verdict_triggers_reevaluation() {
    proposed(|world| world)
        .when(Input::Verifier)
        .catalogue(|shop| shop.activate("other"))
        .when_woken(1)
        .then(["b proposed: PolicyChanged"]);
}

#[test]
fn a_retried_step_is_evaluated_by_the_current_policy() {
    given(&[tried("a", 2)])
        .policy_says("other", "a", blocked())
        .driven()
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .catalogue(|shop| shop.activate("other"))
        .at(HOUR)
        .when_timer(1)
        .then(["a proposed: PolicyChanged"])
        .when(Input::Verifier)
        .then(["a judged: blocked"])
        .when_woken(1)
        .then(["failed: POLICY_BLOCKED"]);
}

fn approved_under_another_policy(setting: impl FnOnce(World) -> World) -> World {
    setting(given(&[step("a")]).says("a", assist()))
        .driven()
        .then(["run 1 started", "a blocked"])
        .catalogue(|shop| shop.activate("other"))
        .when_woken(1)
        .then_nothing()
        .when_approved("a", "ann")
        .when_woken(1)
        .then(["a proposed: PolicyChanged"])
        .when(Input::Verifier)
}

#[test]
fn votes_are_kept_if_the_new_policy_has_the_same_approval_rule() {
    approved_under_another_policy(|world| world.policy_says("other", "a", assist()))
        .then(["a judged: assist"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_new_approval_rule_opens_a_new_block() {
    let world =
        approved_under_another_policy(|world| world.policy_says("other", "a", assist().quorum(2)))
            .then(["a judged: assist"]);
    let first = world.step("a").block.as_ref().unwrap().opened.block_id;
    let world = world
        .when_woken(1)
        .then(["a blocked"])
        .is(Status::Blocked)
        .when(Input::Approve(domain::execution::intake::Ballot {
            block: Some(first),
            ..super::kit::ballot("a", "ann")
        }))
        .then_refused("NO_OPEN_BLOCK");
    let block = world.step("a").block.as_ref().unwrap();
    assert_ne!(block.opened.block_id, first);
    assert_eq!(block.opened.approval, rule(2));
    assert!(block.votes.is_empty());
    world
        .when_approved("a", "ann")
        .then(["a approved by ann"])
        .when_approved("a", "bob")
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_new_risk_tier_opens_a_new_block() {
    let mut higher = assist();
    higher.tier = contracts::plan::RiskTier::High;
    approved_under_another_policy(|world| world.policy_says("other", "a", higher))
        .when_woken(1)
        .then(["a blocked"]);
}

#[test]
fn a_new_policy_can_remove_the_need_for_approval() {
    approved_under_another_policy(|world| world.policy_says("other", "a", autonomous()))
        .then(["a judged: autonomous"])
        .when_woken(1)
        .then(["a started #1"]);
}

#[test]
fn a_new_policy_can_block_an_approved_step() {
    approved_under_another_policy(|world| world.policy_says("other", "a", blocked()))
        .then(["a judged: blocked"])
        .when_woken(1)
        .then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_vote_for_a_superseded_block_does_not_count_even_if_recorded() {
    let mut world = given(&[step("a")])
        .says("a", assist())
        .policy_says("other", "a", assist().quorum(2))
        .driven();
    let vote = world
        .decide(&Input::Approve(super::kit::ballot("a", "bob")))
        .unwrap();
    world = world
        .catalogue(|shop| shop.activate("other"))
        .when_approved("a", "ann")
        .when_woken(1)
        .when(Input::Verifier)
        .when_woken(1)
        .then(["a blocked"]);
    for event in vote {
        world.store(event, Service::Intake, None);
    }
    assert!(world.step("a").block.as_ref().unwrap().votes.is_empty());
}

#[test]
fn a_step_verdict_records_its_policy_version() {
    let world = proposed(|world| world)
        .catalogue(|shop| shop.activate("other"))
        .when(Input::Verifier);
    let judgement = world.step("b").evaluation.as_ref().unwrap();
    assert_eq!(judgement.event.policy_version, Some(policy("other")));
}
