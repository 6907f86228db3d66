//! Budgets on attached tools.

use std::fs;

use serde_json::{Value, json};

use crate::agent::{Agent, Office, execution, pending};

/// An office whose tool `set` may be called twice a month.
async fn limited_office() -> Office {
    let office = Office::open().await;
    let directory = office.world.directory.path().join("bundle");
    let path = directory.to_str().unwrap();
    office.world.ask(&["policy", "default", "--write", path]);
    let policy = r#"@id("twice") forbid (principal, action, resource == SkillAction::"office/set")
        unless { context has limits.sets && context.limits.sets.count <= 2 };"#;
    fs::write(directory.join("own.cedar"), policy).unwrap();
    let file = directory.join("bundle.json");
    let mut bundle: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    bundle["limits"] = json!({ "sets": { "of": ["office/set"], "per": "month" } });
    fs::write(file, bundle.to_string()).unwrap();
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
    let office = limited_office().await;
    let agent = office.patient_agent().await;
    assert_eq!(sets(&agent, "preview_plan", 3).await, "denied");
    assert_eq!(sets(&agent, "submit_plan", 3).await, "denied");
    assert_eq!(sets(&agent, "submit_plan", 2).await, "completed");
    assert_eq!(sets(&agent, "submit_plan", 1).await, "denied");
    assert_eq!(office.calls().len(), 2);
    office.replays_without_differences();
}

#[tokio::test]
async fn a_cancelled_call_that_was_never_sent_releases_the_budget() {
    let mut office = limited_office().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    office.stop_server();
    let id = pending(&agent.call("office__set", json!({})).await);
    agent
        .wait_until_pending_with(&id, "cannot reach the MCP server")
        .await;
    assert_eq!(sets(&patient, "preview_plan", 2).await, "denied");
    patient
        .call("cancel_execution", json!({ "executionId": id }))
        .await;
    // The verifier releases the share after the execution has ended.
    let mut previews = 0;
    while sets(&patient, "preview_plan", 2).await == "denied" {
        previews += 1;
        assert!(previews < 500, "the budget was not released");
    }
    office.start_server();
    assert_eq!(sets(&patient, "submit_plan", 2).await, "completed");
    assert_eq!(sets(&patient, "submit_plan", 1).await, "denied");
    assert_eq!(office.calls().len(), 2);
    office.replays_without_differences();
}
