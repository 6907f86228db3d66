//! Holds placed and lifted through intake while executions are submitted and executors are killed.

use std::time::Duration;

use contracts::{
    event::{Event, EventName, Service},
    ids::ExecutionId,
    subject::AggregateId,
};
use serde_json::{Value, json};

use super::{
    api_client::{ANN, Door},
    worker::Worker,
    world::{World, intent, names, workspace},
};

const SCOPE: &str = "skill:test.shop";

async fn hold(door: &Door) {
    let body = json!({ "scope": SCOPE, "reason": "refunds go out twice" });
    let (status, placed) = door.ask(ANN, "hold.place", &body).await;
    assert_eq!((status, &placed["placed"]), (200, &json!(true)), "{placed}");
}

async fn lift(door: &Door, per_second: Option<u32>) {
    let mut body = json!({ "scope": SCOPE });
    if let Some(per_second) = per_second {
        body["perSecond"] = json!(per_second);
    }
    let (status, lifted) = door.ask(ANN, "hold.lift", &body).await;
    assert_eq!(status, 200, "{lifted}");
}

async fn submit(world: &World, count: usize) -> Vec<ExecutionId> {
    let steps = json!([
        { "id": "first", "uses": "test.shop/look", "with": { "order": "7" } },
        { "id": "then", "uses": "test.shop/look", "needs": ["first"], "with": { "order": "8" } },
    ]);
    let mut ids = Vec::new();
    for _ in 0..count {
        ids.push(world.submit(&intent(&steps)).await);
    }
    ids
}

/// Waits until an execution has completed or is held, so that none of its steps is in flight.
async fn rests(world: &World, id: ExecutionId) {
    let aggregate = AggregateId::execution(workspace(), id);
    let rests = |event: &Event| {
        matches!(
            event.name(),
            EventName::ExecutionHeld | EventName::ExecutionCompleted
        )
    };
    world.until_any(&aggregate, rests).await;
}

async fn all_completed(world: &World, ids: &[ExecutionId]) {
    for id in ids {
        let told = names(&world.finished(*id).await);
        assert_eq!(told.last().unwrap(), "execution.completed", "{told:#?}");
    }
}

#[tokio::test]
async fn held_executions_survive_an_executor_crash_and_run_once() {
    let (world, services) = World::running(1).await;
    let door = Door::open(&world, "intake").await;
    let worker = Worker::serve(&world.journal, Duration::from_millis(50)).await;
    let mut ids = submit(&world, 10).await;
    hold(&door).await;
    ids.extend(submit(&world, 10).await);
    for id in &ids {
        rests(&world, *id).await;
    }
    let before = worker.counts().len();
    services.executor.kill9().await;
    let _another = world.spawn(Service::Executor, "executor-2");
    let later = submit(&world, 10).await;
    for id in &later {
        world.until(*id, EventName::ExecutionHeld).await;
    }
    assert_eq!(worker.counts().len(), before);
    let (status, again) = door
        .ask(ANN, "hold.place", &json!({ "scope": SCOPE }))
        .await;
    assert_eq!((status, &again["placed"]), (200, &json!(false)));
    assert_eq!(again["hold"]["reason"], "refunds go out twice");

    lift(&door, Some(100)).await;
    ids.extend(later);
    all_completed(&world, &ids).await;
    assert_eq!(worker.counts(), vec![1; 2 * ids.len()]);
    let (status, refused) = door.ask(ANN, "hold.lift", &json!({ "scope": SCOPE })).await;
    assert_eq!((status, &refused["code"]), (404, &json!("HOLD_NOT_FOUND")));
}

#[tokio::test]
async fn another_executor_resumes_held_executions_after_a_crash_during_the_lift() {
    let (world, services) = World::running(1).await;
    let door = Door::open(&world, "intake").await;
    let worker = Worker::serve(&world.journal, Duration::ZERO).await;
    services.executor.kill9().await;
    let failpoint = world.failpoint("after-lifted");
    let settings: Vec<_> = failpoint
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect();
    let dies = world.spawn_with(Service::Executor, "executor-2", &settings);
    hold(&door).await;
    let ids = submit(&world, 8).await;
    for id in &ids {
        world.until(*id, EventName::ExecutionHeld).await;
    }
    lift(&door, None).await;
    dies.wait(Duration::from_mins(1)).await;
    let _another = world.spawn(Service::Executor, "executor-3");
    all_completed(&world, &ids).await;
    assert_eq!(worker.counts(), vec![1; 2 * ids.len()]);
}

#[tokio::test]
async fn hold_requests_are_validated() {
    let (world, _services) = World::running(1).await;
    let door = Door::open(&world, "intake").await;
    let refused = async |body: Value| {
        let (status, refused) = door.ask(ANN, "hold.place", &body).await;
        (status, refused["code"].as_str().unwrap().to_owned())
    };
    let unknown = json!({ "scope": "skill:test.shpo" });
    assert_eq!(refused(unknown).await, (404, "SKILL_NOT_FOUND".to_owned()));
    for scope in ["publisher:nobody", "test.shop", "skill:", ""] {
        let (status, code) = refused(json!({ "scope": scope })).await;
        assert_eq!((status, code.as_str()), (400, "INVALID_INPUT"), "{scope}");
    }
    let long = json!({ "scope": "all", "reason": "x".repeat(1001) });
    assert_eq!(refused(long).await.0, 400);
    let fast = json!({ "scope": "all", "perSecond": 1001 });
    assert_eq!(door.ask(ANN, "hold.lift", &fast).await.0, 400);
}
