//! Views that read an execution from the log depend on the read model for the secrets of its task.

use contracts::{
    ids::ExecutionId,
    plan::{Mode, Start},
};
use serde_json::{Value, json};

use super::{
    in_process::{AUDITOR, Caller, READER, World},
    queries::connect,
    story::submission,
};

const SECRET: &str = "plum-walrus";

async fn call(world: &World, task: &Value, field: &str) -> ExecutionId {
    let steps = json!([{ "id": "say", "uses": "core.echo/echo", "with": { field: SECRET } }]);
    let mut request = submission(Start::Manual, Mode::Autonomous, &steps);
    request.actor.task = serde_json::from_value(task.clone()).unwrap();
    world.story.submitted_as(&request).await
}

#[tokio::test]
async fn a_call_is_withheld_until_the_secrets_of_its_task_are_known() {
    let world = World::with_policy().await;
    let (projector, auditor) = world.projector_for(AUDITOR).await;
    auditor.list(&world.story).await;
    // The lock stalls the projection, but not its readers.
    let mut lock = connect(&world.database()).await;
    sqlx::query("BEGIN IMMEDIATE")
        .execute(&mut lock)
        .await
        .unwrap();
    let task = json!({ "id": "0198f3b1-0000-7000-8000-000000000001" });
    call(&world, &task, "password").await;
    let id = call(&world, &task, "message").await;
    let outside = json!({ "executionId": call(&world, &Value::Null, "message").await });
    assert_eq!(auditor.post("execution.get", &outside).await.0, 200);

    let plain = json!({ "executionId": id });
    let with_payloads =
        json!({ "executionId": id, "includePayloads": true, "revealSecrets": false });
    let whole_task = json!({ "taskId": task["id"] });
    let feed = format!("/v1/executions/{id}/events");
    // One principal may run only two of these at once.
    let reader = projector.caller(READER);
    let withheld = tokio::join!(
        auditor.post("execution.get", &with_payloads),
        auditor.post("trace.get", &with_payloads),
        reader.post("policy.explain", &plain),
        reader.post("task.get", &whole_task),
        auditor.get(&feed),
    );
    for response in <[_; 5]>::from(withheld) {
        Caller::refused(&response, 503, "POSITION_NOT_REACHED");
    }

    sqlx::query("ROLLBACK").execute(&mut lock).await.unwrap();
    for operation in ["execution.get", "trace.get"] {
        let (_, body) = auditor.post(operation, &with_payloads).await;
        assert_eq!(body["secretsMasked"], true, "{body}");
        assert!(!body.to_string().contains(SECRET), "{body}");
    }
    let (_, body) = auditor.post("task.get", &whole_task).await;
    assert_eq!(body["timeline"].as_array().unwrap().len(), 2, "{body}");
    assert!(!body.to_string().contains(SECRET), "{body}");
    projector.stop().await;
}
