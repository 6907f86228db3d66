use futures::FutureExt as _;
use tokio::sync::oneshot;

use super::*;

fn need(requester: &str, key: &str, is_exclusive: bool) -> Need {
    let id = Some(Digest::of(requester.as_bytes()));
    Need {
        key: format!("{requester} {key}"),
        action: "tool".to_owned(),
        requester: id,
        session: id,
        is_exclusive,
    }
}

fn write(requester: &str, key: &str) -> Need {
    need(requester, key, true)
}

async fn has_turn(queue: &Arc<Queue>, need: Need) -> bool {
    queue.reserve(need, Duration::ZERO).await
}

async fn run(queue: &Arc<Queue>, need: Need) -> Turn {
    queue.take(need, Instant::now()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn one_requesters_calls_leave_room_for_others() {
    let queue = Arc::default();
    let mut running = Vec::new();
    for number in 0..REQUESTER_CALLS_MAX {
        running.push(run(&queue, need("ann", &number.to_string(), false)).await);
    }
    assert!(!has_turn(&queue, need("ann", "next", false)).await);
    assert!(has_turn(&queue, need("bob", "first", false)).await);
    running.pop();
    assert!(has_turn(&queue, need("ann", "next", false)).await);
}

#[tokio::test(start_paused = true)]
async fn requesters_take_turns_and_their_writes_stay_in_order() {
    let queue = Arc::default();
    let mut turn = run(&queue, write("ann", "1")).await;
    for (requester, key) in [
        ("ann", "2"),
        ("ann", "3"),
        ("bob", "1"),
        ("bob", "2"),
        ("cy", "1"),
    ] {
        assert!(!has_turn(&queue, write(requester, key)).await);
    }
    drop(run(&queue, need("ann", "read", false)).await);
    for (requester, key) in [
        ("bob", "1"),
        ("cy", "1"),
        ("ann", "2"),
        ("bob", "2"),
        ("ann", "3"),
    ] {
        drop(turn);
        turn = run(&queue, write(requester, key)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_turn_passes_on_if_its_call_leaves_or_never_arrives() {
    let queue = Arc::default();
    assert!(has_turn(&queue, write("ann", "held")).await);
    assert!(!has_turn(&queue, write("ann", "lost")).await);
    queue.leave("ann held");
    assert!(has_turn(&queue, write("ann", "lost")).await);
    assert!(queue.reserve(write("bob", "1"), RESERVATION * 2).await);

    let _running = run(&queue, write("bob", "1")).await;
    queue.leave("bob 1");
    assert!(!queue.reserve(write("ann", "lost"), RESERVATION * 2).await);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_waits_for_an_answer_lets_only_other_sessions_write() {
    let queue = Arc::default();
    let asking = run(&queue, write("ann", "1")).await;
    let (answer, answered) = oneshot::channel();
    let mut waiting = Box::pin(asking.yield_during(answered));
    assert!(waiting.as_mut().now_or_never().is_none());
    assert!(!has_turn(&queue, write("ann", "2")).await);
    let other = run(&queue, write("bob", "1")).await;
    assert!(!has_turn(&queue, write("cy", "1")).await);

    answer.send(()).unwrap();
    assert!(waiting.as_mut().now_or_never().is_none());
    drop(other);
    assert!(waiting.now_or_never().is_some());
    assert!(!has_turn(&queue, write("cy", "1")).await);
}

#[tokio::test(start_paused = true)]
async fn the_next_write_waits_until_a_failure_is_stored_or_its_executor_is_gone() {
    for is_stored in [true, false] {
        let queue = Arc::<Queue>::default();
        let failing = run(&queue, write("ann", "1")).await;
        assert!(!has_turn(&queue, write("bob", "1")).await);
        failing.end_with_failure();
        queue.release_unused("ann 1");
        assert!(!has_turn(&queue, write("bob", "1")).await);
        if is_stored {
            queue.leave("ann 1");
        }
        let wait = if is_stored {
            Duration::ZERO
        } else {
            RESERVATION * 2
        };
        assert!(queue.reserve(write("bob", "1"), wait).await);
    }
}
