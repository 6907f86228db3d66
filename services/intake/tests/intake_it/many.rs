//! Bulk requests, in which each execution is decided independently.

use contracts::problem::Code;
use domain::execution::ExecutionState;
use serde_json::{Value, json};

use crate::{
    cases::{echo, intent, refund},
    world::World,
};

const NOBODY: &str = "0198f3b1-0000-7000-8000-000000000000";

/// Sends a bulk request with an idempotency key, and returns `result code` for each execution.
async fn asked(world: &World, deed: &str, ids: &[&str], key: &str) -> Vec<String> {
    let input = json!({ "executionIds": ids });
    let operation = format!("execution.{deed}.many");
    let headers = [("idempotency-key", key)];
    let answer = world.ask_with("olga", &operation, &input, &headers).await;
    let outcomes = answer.ok()["outcomes"].as_array().unwrap().clone();
    assert_eq!(outcomes.len(), ids.len(), "{answer:#?}");
    let of = |id: &&str| {
        let mut outcomes = outcomes.iter();
        let outcome = outcomes.find(|it| it["executionId"] == **id).unwrap();
        let text = |member: &str| outcome[member].as_str().unwrap_or_default();
        format!("{} {}", text("result"), text("code"))
            .trim()
            .to_owned()
    };
    ids.iter().map(of).collect()
}

async fn number_of(world: &World, execution: &str, event: &str) -> usize {
    let names = world.names(execution).await;
    names.iter().filter(|name| *name == event).count()
}

#[tokio::test]
async fn each_execution_has_its_own_outcome() {
    let world = World::new().await.equipped().await;
    let (one, _) = world.blocked(refund(), "refund").await;
    let (other, _) = world.blocked(refund(), "refund").await;
    let mut observed = intent(echo());
    observed["mode"] = json!("observe");
    let done = world.submit(&observed).await.text("executionId");
    world
        .until(&done, |state| {
            state.valid_state().is_some_and(ExecutionState::is_finished)
        })
        .await;
    let ids = [one.as_str(), &done, NOBODY, &other];
    for _ in 0..2 {
        assert_eq!(
            asked(&world, "cancel", &ids, "once").await,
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
            number_of(&world, execution, "execution.cancel.requested").await,
            1
        );
    }
}

/// A late retry must not override decisions that others have made since.
#[tokio::test]
async fn bulk_request_is_applied_once_per_key() {
    let world = World::new().await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let ids = [execution.as_str()];
    assert_eq!(asked(&world, "pause", &ids, "one").await, ["done"]);
    assert_eq!(asked(&world, "resume", &ids, "one").await, ["done"]);
    assert_eq!(asked(&world, "pause", &ids, "one").await, ["done"]);
    assert_eq!(number_of(&world, &execution, "execution.paused").await, 1);
    assert_eq!(asked(&world, "pause", &ids, "two").await, ["done"]);
    assert_eq!(number_of(&world, &execution, "execution.paused").await, 2);
    assert_eq!(
        asked(&world, "retry", &ids, "one").await,
        ["refused NOT_FAILED"]
    );
}

#[tokio::test]
async fn bulk_request_over_the_limit_is_rejected_entirely() {
    let world = World::new().await;
    let ids: Vec<String> = (0..51)
        .map(|id| format!("{}{id:02}", &NOBODY[..34]))
        .collect();
    let ask = async |who, input: Value| world.ask(who, "execution.cancel.many", &input).await;
    let answer = ask("olga", json!({ "executionIds": ids })).await;
    answer.is(Code::InvalidInput);
    ask("olga", json!({ "executionIds": [] }))
        .await
        .is(Code::InvalidInput);
    let one = json!({ "executionIds": ids[0] });
    assert_eq!(
        ask("olga", one.clone()).await.ok()["outcomes"][0]["result"],
        "refused"
    );
    ask("ada", one).await.is(Code::Forbidden);
    ask("olga", json!({ "executionIds": ids[..50], "by": "ada" }))
        .await
        .is(Code::ActorMismatch);
}
