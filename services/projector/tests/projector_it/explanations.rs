//! `policy.explain`

use std::sync::Arc;

use contracts::{
    canonical::Digest,
    event::Event,
    plan::{Mode, RiskTier},
};
use policy::defaults::default_bundle;

use super::{
    in_process::{READER, World},
    story::{chained, echo, faulty},
};

#[tokio::test]
async fn verdict_is_explained_with_the_bundle_that_produced_it() {
    let world = World::new();
    let first = world.story.activate(&default_bundle()).await;
    let id = world.story.submitted(Mode::Autonomous, &chained()).await;
    let mut other = default_bundle();
    other.thresholds.insert("large_amount_minor".to_owned(), 7);
    let second = world.story.activate(&other).await;
    assert_ne!(first, second);
    let (projector, caller) = world.projector_for(READER).await;
    let explained = caller
        .ok(&format!("/v1/policy.explain?executionId={id}"))
        .await;
    let at_resource = caller.ok(&format!("/v1/executions/{id}/policy")).await;
    assert_eq!(at_resource, explained);
    assert_eq!(explained["policyVersion"], first.to_string());
    assert_eq!(explained["verdict"], "autonomous");
    assert_eq!(explained["riskTier"], "low");
    let policy = &explained["policies"][0];
    assert!(
        policy["text"].as_str().unwrap().contains("permit"),
        "{explained:#}"
    );
    assert!(policy["annotations"].is_object());
    assert_eq!(policy["effect"], "permit");
    assert_eq!(policy["steps"].as_array().unwrap().len(), 2);
    // Reevaluating under the original bundle gives the same result.
    assert_eq!(explained["reevaluation"]["same"], true, "{explained:#}");
    assert!(explained["engineVersion"].is_string());
    assert!(explained["catalogue"].is_u64());
    assert_eq!(explained["facts"]["steps"].as_object().unwrap().len(), 2);

    // The second verdict saw an input that was unknown to the first.
    let path = format!("/v1/policy.explain?executionId={id}&stepId=repeat");
    let explained = caller.ok(&path).await;
    assert_eq!(explained["stepId"], "repeat");
    assert_eq!(explained["reevaluation"]["same"], true, "{explained:#}");
    assert_eq!(explained["facts"]["steps"]["repeat"]["inputsKnown"], true);
    assert!(!explained["reasons"].as_array().unwrap().is_empty());
    let path = format!("/v1/policy.explain?executionId={id}&stepId=third");
    caller.get_fails(&path, 404, "STEP_NOT_FOUND").await;
    projector.stop().await;
}

#[tokio::test]
async fn explanation_reports_a_blocked_verdict_when_no_policy_is_active() {
    let world = World::new();
    let id = world.story.submitted(Mode::Autonomous, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let path = format!("/v1/policy.explain?executionId={id}");
    let explained = caller.ok(&path).await;
    assert_eq!(explained["policyVersion"], "none");
    assert_eq!(explained["verdict"], "blocked");
    assert!(!explained["reasons"].as_array().unwrap().is_empty());
    assert_eq!(explained["reevaluation"]["same"], true, "{explained:#}");
    projector.stop().await;
}

/// One verdict is forged rather than produced by the verifier, and another refers to a missing bundle.
#[tokio::test]
async fn verdict_that_cannot_be_reproduced_is_reported_as_different() {
    let world = World::with_policy().await;
    let mut ids = Vec::new();
    for missing in [false, true] {
        let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
        assert!(world.story.advance(id).await, "the plan should be compiled");
        let forge = |events: &mut Vec<Event>| {
            for event in events {
                let Event::PlanVerified(verified) = event else {
                    continue;
                };
                let verified = Arc::make_mut(verified);
                verified.risk_tier = RiskTier::Medium;
                for step in verified.steps.values_mut() {
                    step.tier = RiskTier::Medium;
                }
                if missing {
                    verified.policy_version = Some(Digest::of(b"another"));
                }
            }
        };
        world.story.decide_with(id, forge).await;
        ids.push(id);
    }
    let (projector, caller) = world.projector_for(READER).await;
    let [forged, unknown] = [ids[0], ids[1]];
    for step in ["", "&stepId=say"] {
        let path = format!("/v1/policy.explain?executionId={forged}{step}");
        let again = &caller.ok(&path).await["reevaluation"];
        assert_eq!(again["same"], false, "{again:#}");
        assert_eq!(again["riskTier"], "low");
        assert_eq!(again["verdict"], "autonomous");
        let path = format!("/v1/policy.explain?executionId={unknown}{step}");
        let again = &caller.ok(&path).await["reevaluation"];
        assert!(again.get("same").is_none(), "{again:#}");
        assert!(again["reason"].as_str().unwrap().contains("bundle"));
    }
    projector.stop().await;
}

#[tokio::test]
async fn a_plan_without_a_verdict_has_no_explanation() {
    let world = World::new();
    let id = world.story.submitted(Mode::Autonomous, &faulty()).await;
    let (projector, caller) = world.projector_for(READER).await;
    let path = format!("/v1/policy.explain?executionId={id}");
    caller.get_fails(&path, 409, "NOT_VERIFIED").await;
    projector.stop().await;
}
