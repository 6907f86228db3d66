//! Races within one execution: a vote against a cancel, and a failure against further starts.

use std::time::Duration;

use contracts::{event::Event, ids::ExecutionId, problem::Code, record::RecordedEvent};
use serde_json::json;
use testkit::http::Response;

use super::{
    api_client::Api,
    pipeline::{World, names, one_step},
};

#[derive(Debug, PartialEq)]
enum First {
    Vote,
    Cancel,
}

fn first(history: &[RecordedEvent]) -> First {
    let order = history.iter().find_map(|recorded| match recorded.event {
        Event::ExecutionApproved(_) => Some(First::Vote),
        Event::CancelRequested(_) => Some(First::Cancel),
        _ => None,
    });
    order.expect("neither event was stored")
}

/// Sends a vote and a cancel. The vote is sent `delay_ms` later, or earlier if that is negative.
async fn race(world: &World, apis: &[Api; 2], delay_ms: i64) -> (ExecutionId, Response, Response) {
    let id = world.submit(&one_step("pay", "test.shop/refund")).await;
    let plan = world.blocked(id, 1).await;
    let vote = json!({
        "executionId": id, "stepId": "pay", "approvedBy": "ann", "planHash": plan,
    });
    let cancel = json!({ "executionId": id, "cancelledBy": "ann", "reason": "changed my mind" });
    let wait = |ms: i64| tokio::time::sleep(Duration::from_millis(ms.max(0).unsigned_abs()));
    let (voted, cancelled) = tokio::join!(
        async {
            wait(delay_ms).await;
            apis[0].call("execution.approve", &vote).await
        },
        async {
            wait(-delay_ms).await;
            apis[1].call("execution.cancel", &cancel).await
        },
    );
    (id, voted, cancelled)
}

#[tokio::test]
async fn concurrent_vote_and_cancel_produce_a_consistent_history() {
    const EACH: usize = 50;
    const ROUNDS_MAX: usize = 600;
    let (world, _services) = World::running(1).await;
    let _worker = world.worker(5).await;
    let apis = [
        Api::open(&world, "intake-1").await,
        Api::open(&world, "intake-2").await,
    ];
    let (mut votes_first, mut cancels_first, mut delay_ms) = (0, 0, 0_i64);
    for _ in 0..ROUNDS_MAX {
        let (id, voted, cancelled) = race(&world, &apis, delay_ms).await;
        assert!(
            voted.status == 200 || cancelled.status == 200,
            "{voted:?} {cancelled:?}"
        );
        let history = world.finished(id).await;
        let names = names(&history);
        let last = names.last().unwrap();
        let context = format!("{voted:?} {cancelled:?} {names:#?}");
        match first(&history) {
            First::Vote => {
                votes_first += 1;
                // The cancel arrives second, when the run is either still in progress or has just finished.
                assert_eq!(voted.status, 200, "{context}");
                let ended = last == "execution.completed" || last == "execution.failed CANCELLED";
                assert!(ended, "{context}");
                delay_ms = (delay_ms + 1).min(20);
            }
            First::Cancel => {
                cancels_first += 1;
                assert_eq!(cancelled.status, 200, "{context}");
                voted.is(Code::ExecutionEnded).has_status(409);
                assert_eq!(last, "execution.failed CANCELLED", "{context}");
                assert!(!context.contains("step.started"), "{context}");
                delay_ms = (delay_ms - 1).max(-20);
            }
        }
        if votes_first >= EACH && cancels_first >= EACH {
            return;
        }
    }
    panic!("after {ROUNDS_MAX} rounds: {votes_first} votes first, {cancels_first} cancels first");
}

#[tokio::test]
async fn a_failure_is_stored_before_the_rest_of_a_wide_plan_starts() {
    let (world, _services) = World::running(1).await;
    // No worker is connected, so the broker fails the first call at once.
    let mut steps = one_step("read", "test.shop/look");
    steps[0]["forEach"] = (0..256).collect();
    let id = world.submit(&steps).await;
    world
        .until(id, contracts::event::EventName::StepFailed)
        .await;
    let history = world.history(id).await;
    let before = history
        .iter()
        .take_while(|it| !matches!(it.event, Event::StepFailed(_)));
    let started = before
        .filter(|it| matches!(it.event, Event::StepStarted(_)))
        .count();
    assert!((1..256).contains(&started), "{started}");
}
