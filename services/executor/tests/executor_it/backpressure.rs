//! Commands that must be accepted between the steps of a continuously busy execution.

use std::time::Duration;

use contracts::event::{Event, EventName};
use futures::future::join_all;
use serde_json::{Value, json};

use super::{
    api_client::{ANN, Door},
    worker::Worker,
    world::{World, intent, names},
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
    let door = Door::open(&world, "intake").await;
    let _worker = Worker::serve(&world.journal, Duration::ZERO).await;
    let id = world.submit(&intent(&quick_steps())).await;
    world.until(id, EventName::StepCompleted).await;
    let body = json!({ "executionId": id, "cancelledBy": "ann" });
    let (status, answer) = door.ask(ANN, "execution.cancel", &body).await;
    assert_eq!(status, 200, "{answer}");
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
    assert_eq!(
        names(&history).last().unwrap(),
        "execution.failed CANCELLED"
    );
}

#[tokio::test]
async fn eighty_concurrent_votes_all_count_while_approved_steps_run() {
    const VOTES: usize = 80;
    let (world, _services) = World::running(1).await;
    let door = Door::open(&world, "intake").await;
    let _worker = Worker::serve(&world.journal, Duration::ZERO).await;
    let step = |number: usize| json!({ "id": format!("s{number}"), "uses": "test.shop/delete", "with": {} });
    let id = world.submit(&intent(&(0..VOTES).map(step).collect())).await;
    let plan = world.blocked(id, VOTES).await;
    let votes = (0..VOTES).map(async |number| {
        let body = json!({
            "executionId": id, "stepId": format!("s{number}"), "approvedBy": "ann", "planHash": plan,
        });
        door.ask(ANN, "execution.approve", &body).await
    });
    for (status, answer) in join_all(votes).await {
        assert_eq!(status, 200, "{answer}");
    }
    let history = world.finished(id).await;
    assert_eq!(names(&history).last().unwrap(), "execution.completed");
}

#[tokio::test]
async fn steps_that_are_all_ready_at_once_are_each_called_once() {
    let (world, _services) = World::running(1).await;
    let worker = Worker::serve(&world.journal, Duration::ZERO).await;
    let list =
        json!([{ "id": "s", "uses": "test.shop/look", "forEach": vec![0; STEPS], "with": {} }]);
    let id = world.submit(&intent(&list)).await;
    let history = world.finished(id).await;
    assert_eq!(names(&history).last().unwrap(), "execution.completed");
    assert_eq!(history.len(), 5 + 2 * STEPS);
    assert_eq!(worker.counts(), [1; STEPS]);
}
