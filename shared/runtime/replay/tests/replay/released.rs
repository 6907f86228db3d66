//! Logs written by released versions. Each decision is re-derived under the rules version that recorded it.

use replay::report::Summary;

use crate::copies::replay_file;

async fn replay_cleanly(log: &str) -> Summary {
    let report = replay_file(log).await.unwrap();
    assert_eq!(report.differences, []);
    assert_eq!(report.not_rederived, []);
    let summary = report.summary;
    assert_eq!((summary.differences, summary.not_rederived), (0, 0));
    assert_eq!(
        summary.events,
        summary.decisions + summary.inputs + summary.erased
    );
    summary
}

#[tokio::test]
async fn a_typical_log_replays_without_differences() {
    let summary = replay_cleanly(include_str!("released/a22c233.jsonl")).await;
    assert_eq!((summary.executions, summary.events), (11, 94));
}

/// Covers cases that later rules decide differently: payments without a response, unavailable workers, an executor
/// crash, cancellations and retries.
#[tokio::test]
async fn a_log_with_failures_replays_without_differences() {
    let summary = replay_cleanly(include_str!("released/a22c233-hard.jsonl")).await;
    assert_eq!((summary.executions, summary.events), (7, 110));
}

/// Covers conditions, lists, compensation, signals, a correction, a budget, a hold and a schedule under rules
/// version 2.
#[tokio::test]
async fn a_log_of_rules_2_replays_without_differences() {
    let summary = replay_cleanly(include_str!("released/77b665e.jsonl")).await;
    assert_eq!((summary.executions, summary.events), (13, 131));
}

/// Covers batches, control flow, tasks, standing approvals, concurrency limits, a revocation and an erasure under
/// rules version 3.
#[tokio::test]
async fn a_log_of_rules_3_replays_without_differences() {
    let summary = replay_cleanly(include_str!("released/d17b895.jsonl")).await;
    assert_eq!((summary.executions, summary.events), (24, 283));
}

/// Covers the same features under rules version 4, with an online erasure.
#[tokio::test]
async fn a_log_of_rules_4_replays_without_differences() {
    let summary = replay_cleanly(include_str!("released/f758bf6.jsonl")).await;
    assert_eq!((summary.executions, summary.events), (24, 283));
}
