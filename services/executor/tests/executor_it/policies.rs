//! Verdicts depend on the active policy bundle and on nothing else.

use contracts::{
    bundle::Bundle,
    event::{Event, EventName},
    plan::{RiskTier, Verdict},
    record::RecordedEvent,
};
use serde_json::json;

use super::pipeline::{World, assert_last, trusting};

fn with_policy(text: &str) -> Bundle {
    let mut bundle = trusting();
    bundle.policies.clear();
    if !text.is_empty() {
        bundle
            .policies
            .insert("test.cedar".to_owned(), text.to_owned());
    }
    bundle
}

fn verdict(history: &[RecordedEvent]) -> (Verdict, RiskTier) {
    let verified = history.iter().find_map(|recorded| match &recorded.event {
        Event::PlanVerified(verified) => Some(verified),
        _ => None,
    });
    let verified = verified.expect("no verdict");
    (verified.verdict, verified.risk_tier)
}

#[tokio::test]
async fn only_the_bundle_decides_and_high_risk_always_requires_approval() {
    let world = World::new(1).await;
    let _services = world.services();
    let worker = world.worker(0).await;
    let look = json!([{ "id": "look", "uses": "core.echo/echo", "with": {} }]);

    // No bundle is active.
    let history = world.run(&look).await;
    assert_last(&history, "plan.rejected");
    assert_eq!(verdict(&history).0, Verdict::Blocked);

    // The bundle contains no policy.
    world.activate(&with_policy("")).await;
    let history = world.run(&look).await;
    assert_last(&history, "plan.rejected");

    // The default policy applies.
    world.equip().await;
    let history = world.run(&look).await;
    assert_last(&history, "execution.completed");
    assert_eq!(verdict(&history).0, Verdict::Autonomous);

    // The policy permits everything, but a high-risk step still waits for an approval.
    let everything = r#"@id("everything") permit(principal, action, resource);"#;
    world.activate(&with_policy(everything)).await;
    let delete = json!([{ "id": "gone", "uses": "test.shop/delete", "with": {} }]);
    let id = world.submit(&delete).await;
    world.until(id, EventName::StepBlocked).await;
    assert_eq!(worker.counts().len(), 0, "it ran before anyone approved");
    world.approve(id, "gone").await;
    let history = world.finished(id).await;
    assert_eq!(verdict(&history), (Verdict::Assist, RiskTier::High));
    assert_last(&history, "execution.completed");
    assert_eq!(worker.counts(), [1]);

    // The new bundle forbids the step again.
    let nothing = r#"@id("never") forbid(principal, action, resource);"#;
    world.activate(&with_policy(nothing)).await;
    let history = world.run(&look).await;
    assert_last(&history, "plan.rejected");
}
