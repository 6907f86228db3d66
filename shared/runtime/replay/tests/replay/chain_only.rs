//! Chain-only replay, which checks the hash chain and the folds. It detects the errors that these reveal and
//! reports what it did not check.

use std::time::Duration;

use contracts::{event::EventName, subject::AggregateId};
use replay::{Check, Options, Progress, Report, Selection, report::DifferenceKind};
use serde_json::json;

use crate::{
    cases,
    copies::{Copy, header, subject},
    deciders::{World, aggregate_id},
};

async fn replayed(copy: &Copy, check: Check, threads: usize) -> Report {
    let options = Options {
        check,
        threads,
        ..Options::default()
    };
    copy.replay_with(&options).await
}

async fn chain_only(copy: &Copy) -> Report {
    replayed(copy, Check::ChainOnly, 2).await
}

async fn refund() -> (Copy, AggregateId) {
    let (copy, id) = cases::exported_refund().await;
    (copy, aggregate_id(id))
}

/// Returns the kind of each difference and the version at which it was found.
fn found(report: &Report) -> Vec<(DifferenceKind, u64)> {
    let found = report.differences.iter();
    found.map(|it| (it.what, it.place.version)).collect()
}

/// Checks that chain-only replay fails with exactly these differences.
async fn assert_finds(copy: &Copy, expected: &[(DifferenceKind, u64)]) -> Report {
    let report = chain_only(copy).await;
    assert_eq!(report.exit_code(), 1);
    assert_eq!(found(&report), expected, "{report}");
    report
}

const NOT_CHECKED: &str = "decisions were not re-derived, so their correctness was not checked";

#[tokio::test]
async fn an_intact_log_passes_and_the_report_says_what_was_not_checked() {
    let mut world = World::new(4).await;
    cases::all(&mut world).await;
    let copy = world.export().await;

    let report = chain_only(&copy).await;
    let everything = replayed(&copy, Check::Everything, 2).await;

    assert_eq!(report.exit_code(), 0, "{report}");
    let (summary, all) = (report.summary, everything.summary);
    assert_eq!(summary.events, all.events);
    assert_eq!(summary.executions, all.executions);
    assert_eq!(report.unfinished, everything.unfinished);
    assert_eq!((summary.decisions, summary.inputs), (0, 0));
    assert!(report.to_string().contains(NOT_CHECKED), "{report}");
    assert!(!everything.to_string().contains(NOT_CHECKED));
    let rederived =
        |report: &Report| serde_json::to_value(report).unwrap()["decisionsRederived"].clone();
    assert_eq!(rederived(&report), json!(false));
    assert_eq!(rederived(&everything), json!(true));
}

#[tokio::test]
async fn chain_only_replay_reads_the_live_log() {
    let mut world = World::new(4).await;
    cases::all(&mut world).await;
    let options = Options {
        check: Check::ChainOnly,
        ..Options::default()
    };
    let source = world.source();
    let mut last = None;
    let mut on_progress = |it| last = Some(it);

    let of_log =
        replay::run_with_options(source, &Selection::All, &options, &mut on_progress).await;
    let of_log = of_log.unwrap();

    assert_eq!(of_log, chain_only(&world.export().await).await);
    let total = of_log.summary.events;
    assert_eq!(last, Some(Progress { done: total, total }));
}

#[tokio::test]
async fn a_broken_chain_is_detected() {
    let (mut copy, refund) = refund().await;
    let version = copy.change(&refund, EventName::PlanVerified, |event| {
        event["verdict"] = json!("autonomous");
    });

    let report = assert_finds(&copy, &[(DifferenceKind::Chain, version)]).await;
    assert_eq!(report.differences[0].place.id, refund.id());
    let everything = replayed(&copy, Check::Everything, 2).await;
    let chain = everything.differences.iter();
    let chain: Vec<_> = chain
        .filter(|it| it.what == DifferenceKind::Chain)
        .collect();
    assert_eq!(chain, [&report.differences[0]]);
    assert!(report.to_string().contains(NOT_CHECKED));
}

#[tokio::test]
async fn a_fork_is_detected() {
    let (mut copy, refund) = refund().await;
    let mut forked = copy.clone();
    forked.change(&refund, EventName::PlanCompiled, |event| {
        event["catalogue"] = json!(0);
    });
    let other = forked.line(&refund, EventName::PlanCompiled).clone();
    let version = subject(&other).version;
    copy.push(other);

    assert_finds(&copy, &[(DifferenceKind::Version, version)]).await;
}

#[tokio::test]
async fn a_gap_is_detected() {
    let (mut copy, refund) = refund().await;
    let gone = copy.line(&refund, EventName::PlanVerified).clone();
    copy.lines.retain(|line| *line != gone);

    let version = subject(&gone).version;
    let expected = [
        (DifferenceKind::Missing, 0),
        (DifferenceKind::Version, version),
    ];
    let report = assert_finds(&copy, &expected).await;
    assert!(report.summary.not_rederived > 0);
    assert!(report.to_string().contains("not folded"), "{report}");
}

#[tokio::test]
async fn an_illegal_transition_is_detected() {
    let (mut copy, refund) = refund().await;
    let version = copy.change(&refund, EventName::ExecutionCompleted, |event| {
        event["runId"] = json!(format!("{}:2", refund.id()));
    });
    copy.reseal();

    assert_finds(&copy, &[(DifferenceKind::Illegal, version)]).await;
}

#[tokio::test]
async fn an_event_after_the_final_event_is_illegal() {
    let (mut copy, refund) = refund().await;
    let mut more = copy.line(&refund, EventName::ExecutionCompleted).clone();
    let version = subject(&more).version;
    more.subject = (more.subject).replace(&format!(".{version}."), &format!(".{}.", version + 1));
    copy.push(more);
    copy.reseal();

    for check in [Check::ChainOnly, Check::Everything] {
        let report = replayed(&copy, check, 2).await;
        assert_eq!(report.exit_code(), 1);
        assert!(
            found(&report).contains(&(DifferenceKind::Illegal, version + 1)),
            "{report}"
        );
    }
}

/// Only a replay that re-derives the decision detects this error.
#[tokio::test]
async fn a_wrong_decision_is_not_detected() {
    let (mut copy, refund) = refund().await;
    copy.change(&refund, EventName::StepJudged, |event| {
        event["facts"]["amount"]["minor"] = json!(1);
    });
    copy.reseal();

    let report = chain_only(&copy).await;

    assert_eq!(report.exit_code(), 0, "{report}");
    assert!(report.to_string().contains(NOT_CHECKED), "{report}");
    let everything = replayed(&copy, Check::Everything, 2).await;
    assert_eq!(everything.exit_code(), 1);
}

/// The thread count affects neither the differences nor their order, which follows the log.
#[tokio::test]
async fn the_report_does_not_depend_on_the_thread_count() {
    let mut world = World::new(4).await;
    cases::all(&mut world).await;
    let mut copy = world.export().await;
    for (index, line) in copy.lines.iter_mut().enumerate() {
        let is_changed = index % 7 == 0 && line.stream != "CONTROL_PLANE_CATALOGUE";
        if is_changed && let Some(value) = header(line, "ce-id") {
            *value = value.replace(|c: char| c.is_ascii_digit(), "0");
        }
    }
    copy.lines
        .retain(|line| line.sequence % 31 != 5 || line.stream == "CONTROL_PLANE_CATALOGUE");

    for check in [Check::Everything, Check::ChainOnly] {
        let alone = replayed(&copy, check, 0).await;
        assert!(alone.differences.len() > 10, "{alone}");
        for threads in [1, 2, 5] {
            assert_eq!(replayed(&copy, check, threads).await, alone);
        }
    }
}

#[test]
fn progress_shows_the_rate_and_the_remaining_time() {
    let render = |done, of, secs| Progress { done, total: of }.render(Duration::from_secs(secs));
    assert_eq!(render(0, 10, 1), "0 of 10 events");
    assert_eq!(render(500, 1_500, 2), "500 of 1500 events, 250/s, 4 s left");
    assert_eq!(
        render(1_000, 100_000, 1),
        "1000 of 100000 events, 1000/s, 1 min 39 s left"
    );
}
