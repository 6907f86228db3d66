//! The origin of an event: the service that writes it and the time of the underlying request.

use contracts::{
    event::{Event, Service},
    events::planner::RejectionCause,
    record::RecordedEvent,
    time::Timestamp,
};

/// Returns the service that must have written the event, or `None` if an incident specifies an unknown service.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "every other event has one writer"
)]
pub fn writer(recorded: &RecordedEvent) -> Option<Service> {
    match &recorded.event {
        Event::PlanRejected(event) if is_planner_cause(event.cause) => Some(Service::Planner),
        Event::PlanRejected(_) => Some(Service::Verifier),
        Event::ErasureRecorded(event) if event.delete_by.is_some() => Some(Service::Projector),
        // A record that leaves no bytes to delete can also be the projector's.
        Event::ErasureRecorded(_)
            if recorded
                .attributes
                .source
                .ends_with(Service::Projector.as_str()) =>
        {
            Some(Service::Projector)
        }
        Event::IncidentRaised(event) => Service::ALL
            .into_iter()
            .find(|service| service.as_str() == event.service),
        event => event.name().writers().first().copied(),
    }
}

/// Returns true if the planner, rather than the verifier, rejects a plan for this cause.
pub fn is_planner_cause(cause: RejectionCause) -> bool {
    match cause {
        RejectionCause::Compile | RejectionCause::DraftTimeout => true,
        RejectionCause::Policy => false,
    }
}

/// Returns the time of the external request that caused the event, as recorded in its payload. Returns `None` for
/// all other events, which are decided at the event's own time.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "planner, verifier and executor decide at the event's time"
)]
pub fn requested_at(event: &Event) -> Option<Timestamp> {
    Some(match event {
        Event::IntentReceived(event) => event.received_at,
        Event::PlanDrafted(event) => event.drafted_at,
        Event::PlanVerificationRequested(event) => event.requested_at,
        Event::ExecutionStartRequested(event) => event.requested_at,
        Event::ExecutionApproved(event) => event.approved_at,
        Event::ExecutionRejected(event) => event.rejected_at,
        Event::StepAnswered(event) => event.answered_at,
        Event::StepReported(event) => event.reported_at,
        Event::StepResolved(event) => event.resolved_at,
        Event::StepCorrected(event) => event.corrected_at,
        Event::StepReopened(event) => event.reopened_at,
        Event::QuestionAnswered(event) => event.answered_at,
        Event::ExecutionSignalled(event) => event.signalled_at,
        Event::ExecutionCommented(event) => event.commented_at,
        Event::CallerReported(event) => event.reported_at,
        Event::StepCompared(event) => event.compared_at,
        Event::StepClaimed(event) => event.claimed_at,
        Event::CancelRequested(event) => event.requested_at,
        Event::Paused(event) => event.paused_at,
        Event::Resumed(event) => event.resumed_at,
        Event::RetryRequested(event) => event.requested_at,
        Event::SkillInstallRequested(event) => event.requested_at,
        Event::SkillDisabled(event) => event.disabled_at,
        Event::PolicyActivationRequested(event) => event.requested_at,
        Event::NoticesSet(event) => event.set_at,
        Event::NoticeTestRequested(event) => event.requested_at,
        Event::WorkspaceCreated(event) => event.created_at,
        Event::ErasureRecorded(event) => event.erased_at,
        Event::ErasureCompleted(event) => event.completed_at,
        Event::RetentionChanged(event) => event.changed_at,
        Event::BackupWaitSet(event) => event.set_at,
        Event::ErasureRequested(event) => event.requested_at,
        Event::ErasureCancelled(event) => event.cancelled_at,
        Event::HoldPlaced(event) => event.placed_at,
        Event::HoldLifted(event) => event.lifted_at,
        Event::ScheduleCreated(event) => event.created_at,
        Event::ScheduleDisabled(event) => event.disabled_at,
        Event::PrincipalAdded(event) => event.added_at,
        Event::PrincipalChanged(event) => event.changed_at,
        Event::PrincipalTokensChanged(event) => event.changed_at,
        Event::ConnectionChanged(event) => event.changed_at,
        Event::PrincipalRevoked(event) => event.revoked_at,
        Event::BudgetUpdated(event) => event.updated_at,
        Event::TaskOpened(event) => event.opened_at,
        Event::TaskContinued(event) => event.continued_at,
        Event::SubtaskOpened(event) => event.opened_at,
        Event::TaskDeclared(event) => event.declared_at,
        Event::TaskApprovalRevoked(event) => event.revoked_at,
        Event::TaskClosed(event) => event.closed_at,
        Event::TaskCallRecorded(event) => event.recorded_at,
        Event::TaskValuesAttempted(event) => event.recorded_at,
        Event::TaskResultRecorded(event) => event.recorded_at,
        Event::IncidentRaised(event) => event.raised_at,
        Event::IncidentResolved(event) => event.resolved_at,
        _ => return None,
    })
}
