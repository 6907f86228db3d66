//! Commands that must be accepted between the steps of a continuously busy execution.

use contracts::event::{Event, EventName};
use futures::future::join_all;
use serde_json::{Value, json};

use super::{
    api_client::Api,
    pipeline::{World, assert_last, names},
};

const STEPS: usize = 150;

/// Returns a chain of many short steps, each depending on the previous one.
fn quick_steps() -> Value {
    let step = |number: usize| {
        let needs: Vec<String> = (number > 0)
            .then(|| format!("s{}", number - 1))
            .into_iter()
            .collect();
        json!({ "id": format!("s{number}"), "uses": "test.shop/look", "needs": needs, "with": {} })
    };
    (0..STEPS).map(step).collect()
}

#[tokio::test]
async fn cancel_is_accepted_between_quick_steps_and_no_step_starts_after_it() {
    let (world, _services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    let _worker = world.worker(0).await;
    let id = world.submit(&quick_steps()).await;
    world.until(id, EventName::StepCompleted).await;
    let body = json!({ "executionId": id, "cancelledBy": "ann" });
    api.call("execution.cancel", &body).await.has_status(200);
    let history = world.finished(id).await;
    let is_cancel = |event: &Event| matches!(event, Event::CancelRequested(_));
    let cancel = history.iter().position(|it| is_cancel(&it.event)).unwrap();
    let (before, after) = history.split_at(cancel);
    let starts = |events: &[contracts::record::RecordedEvent]| {
        let is_start = |event: &Event| matches!(event, Event::StepStarted(_));
        events.iter().filter(|it| is_start(&it.event)).count()
    };
    assert_eq!(starts(after), 0, "{:#?}", names(after));
    assert!(
        starts(before) < STEPS,
        "the cancel arrived after the last step"
    );
    assert_last(&history, "execution.failed CANCELLED");
}

#[tokio::test]
async fn eighty_concurrent_votes_all_count_while_approved_steps_run() {
    const VOTES: usize = 80;
    let (world, _services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    let _worker = world.worker(0).await;
    let step = |number: usize| json!({ "id": format!("s{number}"), "uses": "test.shop/delete", "with": {} });
    let id = world.submit(&(0..VOTES).map(step).collect()).await;
    let plan = world.blocked(id, VOTES).await;
    let votes = (0..VOTES).map(async |number| {
        let body = json!({
            "executionId": id, "stepId": format!("s{number}"), "approvedBy": "ann", "planHash": plan,
        });
        api.call("execution.approve", &body).await.has_status(200); });
    join_all(votes).await;
    world.completed(id).await;
}

#[tokio::test]
async fn steps_that_are_all_ready_at_once_are_each_called_once() {
    let (world, _services) = World::running(1).await;
    let worker = world.worker(0).await;
    let list =
        json!([{ "id": "s", "uses": "test.shop/look", "forEach": vec![0; STEPS], "with": {} }]);
    let id = world.submit(&list).await;
    let history = world.completed(id).await;
    assert_eq!(history.len(), 5 + 2 * STEPS);
    assert_eq!(worker.counts(), [1; STEPS]);
}
