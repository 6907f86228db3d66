use contracts::problem::Code;
use serde_json::{Value, json};

use super::{
    cases::{UNKNOWN_ID, echo, intent, intent_ids, refund},
    in_process::{WORKSPACE, World},
};

/// Returns an intent that needs a draft from an external planner.
fn undrafted() -> Value {
    json!({ "workspaceId": WORKSPACE, "text": "something that no playbook knows" })
}

#[tokio::test]
async fn compile_waits_for_the_plan() {
    let world = World::new().await;
    let submitted = world.submit(&intent(echo())).await;
    let plan = world.compile("sam", &intent_ids(&submitted)).await;
    assert_eq!(plan.ok()["stepCount"], 1);
    assert_eq!(plan.text("deterministicHash").len(), 64);
    // Later requests get the recorded plan.
    let again = world.compile("sam", &intent_ids(&submitted)).await;
    assert_eq!(again.text("planId"), plan.text("planId"));
    assert_eq!(again.text("compiledAt"), plan.text("compiledAt"));
}

#[tokio::test]
async fn plan_that_does_not_compile_is_rejected_with_all_findings() {
    let world = World::new().await;
    let draft = json!({ "steps": [
        { "id": "a", "uses": "no.such/action" },
        { "id": "b", "uses": "core.echo/shout" },
        { "id": "b", "uses": "core.echo/echo", "needs": ["c"] },
    ] });
    let submitted = world.submit(&intent(draft)).await;
    let response = world.compile("sam", &intent_ids(&submitted)).await;
    let findings = response.is(Code::PlanRejected).findings();
    assert!(findings.len() >= 3, "{response:#?}");
    assert!(response.body["position"].is_string());
}

#[tokio::test]
async fn compile_requires_the_executions_own_intent() {
    let world = World::new().await;
    let one = world.submit(&intent(echo())).await;
    let other = world.submit(&intent(echo())).await;
    for (execution, intent) in [
        (one.text("executionId"), other.text("intentId")),
        (UNKNOWN_ID.to_owned(), one.text("intentId")),
    ] {
        let input = json!({ "executionId": execution, "intentId": intent });
        world.compile("sam", &input).await.is(Code::IntentNotFound);
    }
    world
        .compile("eve", &intent_ids(&one))
        .await
        .is(Code::IntentNotFound);
}

/// A caller that submits a draft right after the intent may be ahead of the planner.
#[tokio::test]
async fn external_planner_drafts_the_plan() {
    let world = World::new().await;
    let submitted = world.submit(&undrafted()).await;
    let mut input = intent_ids(&submitted);
    input["draft"] = echo();
    input["plannerModel"] = json!("model-1");
    let plan = world.compile("llm", &input).await;
    assert_eq!(plan.ok()["stepCount"], 1);
    let again = world.compile("llm", &input).await;
    assert_eq!(again.text("planId"), plan.text("planId"));
    let names = world.names(&submitted.text("executionId")).await;
    let drafted = names.iter().filter(|name| *name == "plan.drafted").count();
    assert_eq!(drafted, 1, "{names:?}");
    assert_eq!(
        names[..4],
        [
            "intent.received",
            "plan.draft.requested",
            "plan.drafted",
            "plan.compiled"
        ]
    );
}

#[tokio::test]
async fn a_draft_that_does_not_compile_may_be_followed_by_another() {
    let world = World::new().await;
    let submitted = world.submit(&undrafted()).await;
    let mut input = intent_ids(&submitted);
    input["draft"] = json!({ "steps": [{ "id": "a", "uses": "no.such/action" }] });
    let refused = world.compile("llm", &input).await;
    assert_eq!(refused.is(Code::PlanRejected).findings().len(), 1);
    input["draft"] = echo();
    world.compile("llm", &input).await.ok();
}

#[tokio::test]
async fn compile_requires_a_draft_while_one_is_awaited() {
    let world = World::new().await;
    let submitted = world.submit(&undrafted()).await;
    let response = world.compile("sam", &intent_ids(&submitted)).await;
    response.is(Code::DraftRequired);
}

#[tokio::test]
async fn draft_is_rejected_when_none_is_awaited() {
    let world = World::new().await;
    let submitted = world.submit(&intent(echo())).await;
    let mut input = intent_ids(&submitted);
    world.compile("sam", &input).await.ok();
    input["draft"] = refund();
    world
        .compile("llm", &input)
        .await
        .is(Code::NotAwaitingDraft);
}

#[tokio::test]
async fn cancelled_execution_cannot_be_compiled() {
    let world = World::new().await;
    let submitted = world.submit(&undrafted()).await;
    let execution = submitted.text("executionId");
    let cancel = json!({ "executionId": execution, "cancelledBy": "sam" });
    world.cancel("sam", &cancel).await.ok();
    let response = world.compile("sam", &intent_ids(&submitted)).await;
    response.is(Code::ExecutionEnded);
}

#[tokio::test]
async fn verify_requests_a_new_verdict() {
    let world = World::ready().await;
    let input = world.manual(refund(), "autonomous").await;
    let response = world.verify(&input).await;
    assert_eq!(response.ok()["verdict"], "assist", "{response:#?}");
    assert_eq!(response.body["requiresApproval"], true);
    assert_eq!(response.body["riskTier"], "medium");
    assert_eq!(response.text("planHash").len(), 64);
    let execution = input["executionId"].as_str().unwrap();
    let names = world.names(execution).await;
    assert_eq!(
        names[2..],
        [
            "plan.verified",
            "plan.verification.requested",
            "plan.verified"
        ]
    );
    let expected = response.text("policyVersion");
    let mut bound = input.clone();
    bound["policyVersion"] = json!(expected);
    world.verify(&bound).await.ok();
}

#[tokio::test]
async fn verify_rejects_a_policy_version_that_is_not_active() {
    let world = World::ready().await;
    let mut input = world.manual(refund(), "autonomous").await;
    for other in ["0".repeat(64), "none".to_owned()] {
        input["policyVersion"] = json!(other);
        world.verify(&input).await.is(Code::PolicyNotActive);
    }
    let names = world.names(input["executionId"].as_str().unwrap()).await;
    assert_eq!(
        names.len(),
        3,
        "no verification should be requested: {names:?}"
    );
}

#[tokio::test]
async fn blocked_plan_is_rejected_and_cannot_be_verified_or_started() {
    // Everything is blocked without a policy.
    let world = World::new().await;
    let submitted = world.submit(&intent(echo())).await;
    let plan = world
        .compile("sam", &intent_ids(&submitted))
        .await
        .text("planId");
    let execution = submitted.text("executionId");
    world.until_finished(&execution).await;
    let input = json!({ "executionId": execution, "planId": plan });
    world.verify(&input).await.is(Code::ExecutionEnded);
    world.start(&input).await.is(Code::ExecutionEnded);
    assert_eq!(
        world.names(&execution).await.last().unwrap(),
        "plan.rejected"
    );
}

#[tokio::test]
async fn verify_and_start_require_the_executions_own_plan() {
    let world = World::ready().await;
    let input = world.manual(refund(), "autonomous").await;
    for operation in ["plan.verify", "execution.start"] {
        let wrong = json!({ "executionId": input["executionId"], "planId": UNKNOWN_ID });
        world
            .call("sam", operation, &wrong)
            .await
            .is(Code::PlanNotFound);
        let unknown = json!({ "executionId": UNKNOWN_ID, "planId": input["planId"] });
        world
            .call("sam", operation, &unknown)
            .await
            .is(Code::ExecutionNotFound);
        world
            .call("eve", operation, &input)
            .await
            .is(Code::ExecutionNotFound);
    }
}

#[tokio::test]
async fn started_execution_cannot_be_verified_again() {
    let world = World::ready().await;
    let input = world.manual(refund(), "autonomous").await;
    world.start(&input).await.ok();
    world.verify(&input).await.is(Code::AlreadyStarted);
}
