//! Logs that released versions wrote. Each decision is derived as it was then, whatever the rules say today.

use replay::{Selection, Source, report::Summary};

use crate::copies::written;

#[track_caller]
fn is_clean(summary: Summary) {
    assert_eq!((summary.differences, summary.not_rederived), (0, 0));
    assert_eq!(summary.events, summary.decisions + summary.inputs);
}

async fn replayed(log: &str) -> Summary {
    let file = written(log);
    let source = Source::File(file.path.clone());
    let report = replay::run(source, &Selection::All).await.unwrap();
    assert_eq!(report.differences, []);
    assert_eq!(report.not_rederived, []);
    report.summary
}

#[tokio::test]
async fn an_ordinary_day_is_derived_as_it_was() {
    let summary = replayed(include_str!("released/a22c233.jsonl")).await;
    is_clean(summary);
    assert_eq!((summary.executions, summary.events), (11, 94));
}

/// Payments that got no answer, workers that were away, a dead executor, cancels and retries: cases
/// that later rules decide differently.
#[tokio::test]
async fn a_hard_day_is_derived_as_it_was() {
    let summary = replayed(include_str!("released/a22c233-hard.jsonl")).await;
    is_clean(summary);
    assert_eq!((summary.executions, summary.events), (7, 110));
}

/// Conditions, lists, compensation, signals, a correction, a budget, a hold and a schedule under rules 2.
#[tokio::test]
async fn a_log_of_rules_2_replays_without_differences() {
    let summary = replayed(include_str!("released/77b665e.jsonl")).await;
    is_clean(summary);
    assert_eq!((summary.executions, summary.events), (13, 131));
}
