//! Budgets on attached tools, including their interaction with holds and corrections.

use std::fs;

use serde_json::{Value, json};

use crate::{
    cli::{correction, edit_json},
    support::agent::{Agent, Office, assert_status, execution, pending},
};

const TWICE: &str = r#"@id("twice") forbid (principal, action, resource == SkillAction::"office/set")
    unless { context has limits.sets && context.limits.sets.count <= 2 };"#;

/// Starts an `Office` with a policy on the monthly number of `set` calls.
async fn limited_office(policy: &str) -> Office {
    let office = Office::open().await;
    let directory = office.world.write_default_bundle();
    let path = directory.to_str().unwrap();
    fs::write(directory.join("own.cedar"), policy).unwrap();
    edit_json(directory.join("bundle.json"), |bundle| {
        bundle["limits"] = json!({ "sets": { "of": ["office/set"], "per": "month" } });
    });
    office.world.ask(&["policy", "activate", path]);
    office
}

/// Sends a plan with `count` parallel calls to a built-in tool, and returns its status.
async fn sets(agent: &Agent, tool: &str, count: usize) -> Value {
    let step = json!({ "id": "a", "uses": "office__set", "forEach": vec![0; count], "with": {} });
    let arguments = json!({ "text": "Set it", "plan": { "steps": [step] } });
    execution(&agent.call(tool, arguments).await)["status"].clone()
}

#[tokio::test]
async fn a_denied_plan_uses_none_of_the_budget() {
    let office = limited_office(TWICE).await;
    let agent = office.patient_agent().await;
    assert_eq!(sets(&agent, "preview_plan", 3).await, "denied");
    assert_eq!(sets(&agent, "submit_plan", 3).await, "denied");
    assert_eq!(sets(&agent, "submit_plan", 2).await, "completed");
    assert_eq!(sets(&agent, "submit_plan", 1).await, "denied");
    assert_eq!(office.calls().len(), 2);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_cancelled_call_that_was_never_sent_releases_the_budget() {
    let mut office = limited_office(TWICE).await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    office.stop_server();
    let id = pending(&agent.call("office__set", json!({})).await);
    agent
        .wait_until_pending_with(&id, "cannot reach the MCP server")
        .await;
    assert_eq!(sets(&patient, "preview_plan", 2).await, "denied");
    patient.cancel_execution(&id).await;
    // The verifier releases the reserved budget after the execution finishes.
    let mut previews = 0;
    while sets(&patient, "preview_plan", 2).await == "denied" {
        previews += 1;
        assert!(previews < 500, "the budget was not released");
    }
    office.start_server();
    assert_eq!(sets(&patient, "submit_plan", 2).await, "completed");
    assert_eq!(sets(&patient, "submit_plan", 1).await, "denied");
    assert_eq!(office.calls().len(), 2);
    office.world.replays_without_differences();
}

/// With a budget, each call waits for a verdict before it starts.
#[tokio::test]
async fn held_calls_resume_in_order_and_one_at_a_time() {
    let office = limited_office(&TWICE.replace("<= 2", "<= 9")).await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    office.world.ask(&["hold", "place", "--skill", "office"]);
    let calls: Vec<Value> = (0..6).map(|n| json!({ "n": n, "slow": n == 0 })).collect();
    let mut ids = Vec::new();
    for call in &calls {
        ids.push(pending(&agent.call("office__set", call.clone()).await));
        agent
            .wait_until_pending_with(ids.last().unwrap(), "has been on hold")
            .await;
    }
    office.world.ask(&["execution", "cancel", &ids.remove(2)]);
    office.world.ask(&["hold", "lift", "--skill", "office"]);
    office.slow_call.wait();
    for id in ids.iter().skip(1) {
        let steps = &office.world.ask(&["execution", "get", id])["execution"]["steps"];
        assert_eq!(steps[0]["attempts"], 0, "{steps}");
    }
    office.slow_call.wait();
    for id in &ids {
        assert_status(&patient.wait_for(id).await, "completed");
    }
    let sent: Vec<Value> = office.calls().iter().map(|it| it["n"].clone()).collect();
    assert_eq!(sent, [0, 1, 3, 4, 5]);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_correction_does_not_remove_the_need_for_approval() {
    let policy = r#"@id("first") forbid (principal, action == Action::"runAutonomous", resource)
        when { context has limits.sets && context.limits.sets.count > 1 };"#;
    let office = limited_office(policy).await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    patient.call("office__set", json!({})).await;
    let id = pending(&agent.call("office__set", json!({ "n": 1 })).await);
    agent.wait_until_blocked(&id).await;
    // The new policy would allow the corrected call without approval.
    let bundle = office.world.directory.path().join("bundle");
    fs::write(bundle.join("own.cedar"), policy.replace("> 1", "> 9")).unwrap();
    office
        .world
        .ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let words = correction(&id, "call", r#"{"n": 2}"#, "wrong number");
    office.world.ask(&words);
    agent
        .wait_until_pending_with(&id, "required approval before it was corrected")
        .await;
    assert_eq!(office.calls().len(), 1);
    office.approve_as("second", &id).await;
    patient.wait_for(&id).await;
    assert_eq!(office.calls(), [json!({}), json!({ "n": 2 })]);
    office.world.replays_without_differences();
}
