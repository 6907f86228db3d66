//! Bulk requests, in which each execution is decided independently.

use contracts::problem::Code;
use serde_json::{Value, json};

use super::{
    cases::{UNKNOWN_ID, echo, intent, refund},
    in_process::World,
};

/// Sends a bulk request with an idempotency key, and returns `result code` for each execution.
async fn bulk(world: &World, action: &str, ids: &[&str], key: &str) -> Vec<String> {
    let input = json!({ "executionIds": ids });
    let operation = format!("execution.{action}.many");
    let headers = [("idempotency-key", key)];
    let response = world.call_with("olga", &operation, &input, &headers).await;
    let outcomes = response.ok()["outcomes"].as_array().unwrap().clone();
    assert_eq!(outcomes.len(), ids.len(), "{response:#?}");
    let of = |id: &&str| {
        let mut outcomes = outcomes.iter();
        let outcome = outcomes.find(|it| it["executionId"] == **id).unwrap();
        let text = |field: &str| outcome[field].as_str().unwrap_or_default();
        format!("{} {}", text("result"), text("code"))
            .trim()
            .to_owned()
    };
    ids.iter().map(of).collect()
}

#[tokio::test]
async fn each_execution_has_its_own_outcome() {
    let world = World::ready().await;
    let (one, _) = world.blocked(refund(), "refund").await;
    let (other, _) = world.blocked(refund(), "refund").await;
    let mut observed = intent(echo());
    observed["mode"] = json!("observe");
    let done = world.submit(&observed).await.text("executionId");
    world.until_finished(&done).await;
    let ids = [one.as_str(), &done, UNKNOWN_ID, &other];
    for _ in 0..2 {
        assert_eq!(
            bulk(&world, "cancel", &ids, "once").await,
            [
                "done",
                "refused EXECUTION_ENDED",
                "refused EXECUTION_NOT_FOUND",
                "done",
            ]
        );
    }
    for execution in [&one, &other] {
        assert_eq!(
            world.count(execution, "execution.cancel.requested").await,
            1
        );
    }
}

/// A late retry must not override decisions that others have made since.
#[tokio::test]
async fn bulk_request_is_applied_once_per_key() {
    let world = World::ready().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let ids = [execution.as_str()];
    assert_eq!(bulk(&world, "pause", &ids, "one").await, ["done"]);
    assert_eq!(bulk(&world, "resume", &ids, "one").await, ["done"]);
    assert_eq!(bulk(&world, "pause", &ids, "one").await, ["done"]);
    assert_eq!(world.count(&execution, "execution.paused").await, 1);
    assert_eq!(bulk(&world, "pause", &ids, "two").await, ["done"]);
    assert_eq!(world.count(&execution, "execution.paused").await, 2);
    assert_eq!(
        bulk(&world, "retry", &ids, "one").await,
        ["refused NOT_FAILED"]
    );
}

#[tokio::test]
async fn bulk_request_over_the_limit_is_rejected_entirely() {
    let world = World::new().await;
    let ids: Vec<String> = (0..51)
        .map(|id| format!("{}{id:02}", &UNKNOWN_ID[..34]))
        .collect();
    let call = async |who, input: Value| world.call(who, "execution.cancel.many", &input).await;
    let response = call("olga", json!({ "executionIds": ids })).await;
    response.is(Code::InvalidInput);
    call("olga", json!({ "executionIds": [] }))
        .await
        .is(Code::InvalidInput);
    let one = json!({ "executionIds": ids[0] });
    assert_eq!(
        call("olga", one.clone()).await.ok()["outcomes"][0]["result"],
        "refused"
    );
    call("ada", one).await.is(Code::Forbidden);
    call("olga", json!({ "executionIds": ids[..50], "by": "ada" }))
        .await
        .is(Code::ActorMismatch);
}
