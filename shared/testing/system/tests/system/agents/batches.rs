//! Batches through `/mcp`.

use serde_json::json;

use crate::support::agent::{Office, pending};

#[tokio::test]
async fn an_approver_sees_which_items_duplicate_an_earlier_step_or_each_other() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let submit = async |list: &[u8]| {
        let plan = json!({ "steps": [{ "id": "send", "uses": "office__send", "forEach": list, "maxItems": 9, "with": { "n": { "$item": "" } } }] });
        let id = pending(&agent.submit_plan("Send", &plan).await);
        agent.wait_until_blocked(&id).await;
        id
    };
    let first = submit(&[1, 2]).await;
    assert_eq!(office.approval(&first)["alike"], json!(null));
    office.world.ask(&[
        "execution",
        "reject",
        &first,
        "send-1",
        "--reason",
        "not yet",
        "--yes",
    ]);
    office.world.ask(&["execution", "approve", &first, "--yes"]);
    let result = patient.wait_for(&first).await;
    assert_eq!(
        result["structuredContent"]["outputs"],
        json!({ "send": [{ "text": "call 1" }, null] })
    );
    office.wait_until_listed(&first);

    let second = submit(&[3, 2, 1, 3]).await;
    let approval = office.approval(&second);
    let found: Vec<_> = approval["alike"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json!([it["item"], it["executionId"], it["stepId"], it["status"]]))
        .collect();
    assert_eq!(
        found,
        [
            json!(["send-0", second, "send-3", "waiting"]),
            json!(["send-2", first, "send-0", "completed"]),
            json!(["send-3", second, "send-0", "waiting"])
        ]
    );
    office
        .world
        .type_in(&["execution", "approve", &second, "--yes"])
        .stdout_has_all(&[
            "3 items with a similar request",
            &format!("send-2 matches {first} send-0"),
            &format!("send-1 matches {first} send-1"),
            "not yet",
        ]);
}

#[tokio::test]
async fn a_batch_whose_failure_the_agent_received_is_retried_only_with_confirmation() {
    let office = Office::open().await;
    let step = json!({
        "id": "get", "uses": "office__get", "forEach": [true, false], "maxItems": 9, "maxParallel": 1,
        "retry": { "maxAttempts": 1 }, "with": { "reply": { "content": [], "isError": { "$item": "" } } },
    });
    let result = office
        .patient_agent()
        .await
        .submit_plan("Read", &json!({ "steps": [step] }))
        .await;
    let id = crate::support::agent::id(&result);
    office
        .world
        .wait_until(id, "execution.caller.reported")
        .await;
    office
        .world
        .type_in(&["execution", "retry", id, "--drop", "get-0"])
        .exits(2);
    assert_eq!(office.calls().len(), 1);
    office
        .world
        .ask(&["execution", "retry", id, "--drop", "get-0", "--yes"]);
    office.world.wait_until(id, "execution.completed").await;
    assert_eq!(office.calls().len(), 2);
}

#[tokio::test]
async fn a_retried_batch_needs_a_new_vote_that_shows_the_items_done_since() {
    let office = Office::open().await;
    let (agent, world) = (office.agent(0).await, &office.world);
    let run = async |failures: &[bool], end: &str| {
        let step = json!({
            "id": "send", "uses": "office__send", "forEach": failures, "maxItems": 9, "maxParallel": 1,
            "with": { "reply": { "content": [], "isError": { "$item": "" } } },
        });
        let id = pending(&agent.submit_plan("Send", &json!({ "steps": [step] })).await);
        agent.wait_until_blocked(&id).await;
        world.ask(&["execution", "approve", &id, "--yes"]);
        world.wait_until(&id, end).await;
        office.wait_until_listed(&id);
        id
    };
    let stopped = run(&[true, false], "execution.failed").await;
    let separate = run(&[false], "execution.completed").await;
    world.ask(&[
        "execution",
        "resolve",
        &stopped,
        "send-0",
        "--done",
        "--reason",
        "Checked",
    ]);
    agent.wait_until_blocked(&stopped).await;
    let duplicate = &office.approval(&stopped)["alike"][0];
    assert_eq!(duplicate["item"], "send-1");
    assert_eq!(duplicate["executionId"], separate);
    assert_eq!(office.calls().len(), 2);
}
