use std::collections::BTreeSet;

use contracts::event::EventName;

use crate::{
    cases,
    copies::subject,
    deciders::{World, only},
};

#[tokio::test]
async fn all_decider_output_replays_without_differences() {
    let mut world = World::new(1).await;
    cases::all(&mut world).await;

    let report = world.assert_replays().await;

    assert_eq!(report.to_string().lines().count(), 2, "{report}");
    assert_eq!(report.summary.unfinished, 1, "{report}");
    let summary = report.summary;
    assert_eq!(summary.decisions + summary.inputs, summary.events);
    assert!(summary.decisions > 100, "{report}");
}

/// Ensures that the histories above contain every event type that a decider writes.
#[tokio::test]
async fn the_histories_contain_every_event_that_has_a_decider() {
    let mut world = World::new(1).await;
    cases::all(&mut world).await;
    let copy = world.export().await;
    let names: BTreeSet<_> = copy.lines.iter().map(|line| subject(line).event).collect();

    let missing: Vec<EventName> = EventName::ALL
        .into_iter()
        .filter(|name| !names.contains(name))
        .collect();

    let without_decider = [
        EventName::StepAnswered,
        EventName::StepReported,
        EventName::StepClaimed,
        EventName::Paused,
        EventName::Resumed,
        EventName::RetryRequested,
        EventName::StepResolved,
        EventName::StepCorrected,
        EventName::StepReopened,
        EventName::ExecutionSignalled,
        EventName::QuestionAnswered,
        EventName::ExecutionCommented,
        EventName::CallerReported,
        EventName::NoticesSet,
        EventName::NoticeTestRequested,
        EventName::WorkspaceCreated,
        EventName::ErasureRequested,
        EventName::ErasureCancelled,
        EventName::ErasureRecorded,
        EventName::ErasureCompleted,
        EventName::RetentionChanged,
        EventName::BackupWaitSet,
        EventName::PrincipalAdded,
        EventName::PrincipalChanged,
        EventName::PrincipalTokensChanged,
        EventName::ConnectionChanged,
        EventName::PrincipalRevoked,
        EventName::TaskOpened,
        EventName::TaskContinued,
        EventName::SubtaskOpened,
        EventName::TaskDeclared,
        EventName::TaskApprovalRevoked,
        EventName::TaskClosed,
        EventName::IncidentResolved,
        EventName::BudgetUpdated,
        EventName::TaskCallRecorded,
        EventName::TaskValuesAttempted,
        EventName::TaskResultRecorded,
        EventName::SkillRejected,
        EventName::PolicyRefused,
        // These have deciders. The simulation or the tests in `batches` replay them.
        EventName::ApproversChanged,
        EventName::VoteLapsed,
        EventName::ConnectionRequested,
        EventName::StepQueued,
        // The tests in `batches` replay these.
        EventName::BatchStarted,
        EventName::BatchFinished,
        // The CLI's tests replay this one.
        EventName::StepOffered,
        // The bridge's tests replay questions and answers.
        EventName::QuestionAsked,
        EventName::StepAccepted,
        EventName::StepCompensated,
        EventName::SlotsUpdated,
        EventName::RepeatsUpdated,
        // The notifier's tests replay this one.
        EventName::StepCompared,
        EventName::NoticesReported,
        EventName::IncidentRaised,
    ];
    assert_eq!(missing, without_decider);
}

#[tokio::test]
async fn a_single_execution_is_replayed_from_the_live_log() {
    let mut world = World::new(4).await;
    let id = cases::refund(&mut world, "one").await;
    cases::echo(&mut world, 1).await;

    let report = replay::run(world.source(), &only(id)).await.unwrap();

    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(report.summary.executions, 1);
    assert_eq!(report.summary.other_aggregates, 2);
}
