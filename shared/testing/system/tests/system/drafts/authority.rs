//! Nobody borrows another person's authority: neither the drafter of a plan, nor the person that a task acts for.

use contracts::{event::EventName, registry::OperationName};
use serde_json::{Value, json};

use crate::{
    people::users::as_user,
    support::{
        stage::{Stage, bundle, desk},
        transports::WORKSPACE,
    },
};

/// `alone` and `both` are submitters, like `submitter`, for whom they draft.
const POLICIES: &str = r#"
@id("not-alone") forbid (principal == User::"alone", action, resource == SkillAction::"test.desk/fail");
@id("not-submitter") forbid (principal == User::"submitter", action, resource == SkillAction::"test.desk/later");
@id("watch-both") @quorum("2") forbid (principal == User::"both", action == Action::"runAutonomous", resource);
"#;

/// Sends a draft for an intent of `submitter`, and returns the execution ID.
async fn draft_as(stage: &Stage, drafter: &str, draft: Value) -> String {
    let mut input = stage.awaiting_draft().await;
    input["draft"] = draft;
    stage
        .plane
        .ask(drafter, OperationName::PlanCompile, &input)
        .await;
    input["executionId"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn policy_applies_to_the_drafter_and_to_the_requester() {
    let stage = Stage::set().await;
    let plane = &stage.plane;
    let mut bundle = bundle();
    bundle
        .policies
        .insert("drafters.cedar".to_owned(), POLICIES.to_owned());
    plane
        .admin(OperationName::PolicyActivate, &json!({ "bundle": bundle }))
        .await;

    let mut list = desk("fail");
    list["steps"][0]["forEach"] = json!([1, 2]);
    for (draft, reason) in [
        (desk("fail"), "stricter for `alone`"),
        (list, "stricter for `alone`"),
        (desk("later"), "not-submitter"),
    ] {
        let denied = draft_as(&stage, "alone", draft).await;
        plane
            .until(WORKSPACE, &denied, EventName::PlanRejected)
            .await;
        let verdict = plane
            .until(WORKSPACE, &denied, EventName::PlanVerified)
            .await;
        assert!(verdict.to_string().contains(reason), "{verdict}");
    }

    let allowed = draft_as(&stage, "alone", desk("briefly")).await;
    plane
        .until(WORKSPACE, &allowed, EventName::StepStarted)
        .await;
    let watched = draft_as(&stage, "both", desk("briefly")).await;
    let request = plane
        .until(WORKSPACE, &watched, EventName::StepBlocked)
        .await;
    assert_eq!(request["approval"]["quorum"], 2);

    // A step that is evaluated again is still evaluated for its drafter.
    let pending = draft_as(&stage, "alone", desk("tell")).await;
    plane
        .until(WORKSPACE, &pending, EventName::StepBlocked)
        .await;
    let stricter = r#"@id("never-alone") forbid (principal == User::"alone", action, resource);"#;
    bundle
        .policies
        .insert("stricter.cedar".to_owned(), stricter.to_owned());
    plane
        .admin(OperationName::PolicyActivate, &json!({ "bundle": bundle }))
        .await;
    plane
        .world
        .ask(&["execution", "approve", &pending, "--yes"]);
    let failed = plane
        .until(WORKSPACE, &pending, EventName::ExecutionFailed)
        .await;
    assert_eq!(failed["errorCode"], "POLICY_BLOCKED");
    plane.world.replays_without_differences();
}

#[tokio::test]
async fn the_end_user_of_a_task_cannot_approve_its_high_risk_calls() {
    let stage = Stage::set().await;
    let plane = &stage.plane;
    let input = json!({ "agentId": "desktop-agent", "request": "Look after it", "endUser": "Ada" });
    let task = plane
        .ask("agent-host", OperationName::TaskOpen, &input)
        .await;
    let call = async |action: &str| {
        let words = [
            "--json",
            "intent",
            "submit",
            "Do it",
            "--draft",
            &desk(action).to_string(),
        ];
        let submitted = as_user(&plane.world, "desktop-agent", &task.text("token"), &words).json();
        let id = submitted["executionId"].as_str().unwrap().to_owned();
        let request = plane.until(WORKSPACE, &id, EventName::StepBlocked).await;
        (id, request["planHash"].clone())
    };
    let approve = async |by: &str, (id, plan_hash): &(String, Value)| {
        let vote =
            json!({ "executionId": id, "stepId": "only", "approvedBy": by, "planHash": plan_hash });
        plane.ask(by, OperationName::ExecutionApprove, &vote).await
    };

    let high = call("delete").await;
    assert_eq!(
        approve("ada", &high).await.code(),
        "REQUESTER_CANNOT_APPROVE"
    );
    let shown = plane.world.ask(&["execution", "get", &high.0]);
    assert_eq!(
        shown["execution"]["steps"][0]["approval"]["excluded"],
        json!(["Ada"]),
        "{shown}"
    );
    approve("approver", &high).await.ok();
    plane
        .until(WORKSPACE, &high.0, EventName::ExecutionCompleted)
        .await;

    // She can approve a call with a lower risk, and a hold on her stops it.
    let medium = call("tell").await;
    let placed = plane.world.type_in(&["hold", "place", "--actor", "Ada"]);
    assert!(!placed.exits(0).err.contains("spelling"), "{}", placed.err);
    approve("ada", &medium).await.ok();
    plane
        .until(WORKSPACE, &medium.0, EventName::ExecutionHeld)
        .await;
    plane.world.ask(&["hold", "lift", "--actor", "Ada"]);
    plane
        .until(WORKSPACE, &medium.0, EventName::ExecutionCompleted)
        .await;
    plane.world.replays_without_differences();
}
