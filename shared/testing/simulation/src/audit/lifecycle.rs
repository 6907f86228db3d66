//! Checks which events an execution accepts once it is finished, stopping, paused or past its deadline.

use contracts::{event::Event, events::executor::FailureCode, ids::RunId, record::RecordedEvent};

use super::{
    execution::{Execution, ExecutionEnd, Stage},
    rule::{Check, Rule, ensure},
};

impl Execution {
    /// Checks that an event is allowed in the execution's current state, which may be finished, stopping, paused or
    /// past its deadline. The event must also refer to the correct run.
    pub(super) fn check_event_allowed(&self, recorded: &RecordedEvent) -> Check {
        let name = recorded.event.name();
        let version = recorded.version();
        let event = &recorded.event;
        if let Stage::Ended(end) = self.stage {
            // A failed run still accepts late results and operator actions on its steps. They do not restart the
            // run.
            let is_late_update = matches!(
                event,
                Event::StepReported(_)
                    | Event::StepCompleted(_)
                    | Event::StepResolved(_)
                    | Event::StepCorrected(_)
                    | Event::StepReopened(_)
            ) && matches!(end, ExecutionEnd::Failed(_))
                && run_of(event) == Some(self.run());
            let permitted = is_late_update
                || event.is_collection()
                || matches!(event, Event::RetryRequested(_));
            return ensure(permitted, Rule::AfterTheEnd, || {
                format!("`{name}` at version {version} follows {end:?}")
            });
        }
        let stops = self.stop.is_some();
        let ends = matches!(
            event,
            Event::StepAccepted(_)
                | Event::StepReported(_)
                | Event::StepCompleted(_)
                | Event::StepCompensated(_)
                | Event::StepResolved(_)
                | Event::ExecutionCommented(_)
                | Event::StepFailed(_)
                | Event::ExecutionFailed(_)
        );
        // A stopping execution can still be cancelled, which prevents a later retry and ends the wait for reports.
        let withdraws = matches!(event, Event::CancelRequested(_))
            && (self.stop.is_some_and(FailureCode::may_retry)
                || self.steps.values().any(|it| self.awaits_item_report(it)));
        if stops && !ends && !withdraws {
            self.check_only_compensations(recorded)?;
        }
        let advances_step = matches!(
            event,
            Event::ExecutionHeld(_)
                | Event::StepStarted(_)
                | Event::StepProposed(_)
                | Event::StepBlocked(_)
                | Event::StepQueued(_)
                | Event::ConnectionRequested(_)
                | Event::BatchStarted(_)
        );
        let advances = advances_step || matches!(event, Event::ExecutionStarted(_));
        let in_time = self.deadline.is_none_or(|at| recorded.time() < at);
        let may_advance = in_time || !advances || stops;
        ensure(may_advance, Rule::AfterTheDeadline, || {
            let (time, deadline) = (recorded.time(), self.deadline);
            format!("`{name}` at version {version} is stored at {time}, after {deadline:?}")
        })?;
        if self.paused && !stops {
            let takes_over = matches!(event, Event::StepStarted(event) if event.takeover);
            ensure(!advances_step || takes_over, Rule::WhilePaused, || {
                format!("`{name}` at version {version} is stored while the execution is paused")
            })?;
        }
        let is_running = self.stage == Stage::Running;
        match run_of(event) {
            None => Ok(()),
            Some(run) => ensure(is_running && run == self.run(), Rule::OtherRun, || {
                let own = self.run();
                format!(
                    "`{name}` at version {version} refers to run {run}; {own} is in stage {:?}",
                    self.stage
                )
            }),
        }
    }
}

/// Returns the run that an event refers to, if the event belongs to an active run.
fn run_of(event: &Event) -> Option<RunId> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "events that start, finish or precede a run are checked by their own handlers"
    )]
    match event {
        Event::ExecutionHeld(event) => Some(event.run_id),
        Event::StepProposed(event) => Some(event.run_id),
        Event::StepJudged(event) => Some(event.run_id),
        Event::StepBlocked(event) => Some(event.run_id),
        Event::ApproversChanged(event) => Some(event.run_id),
        Event::VoteLapsed(event) => Some(event.run_id),
        Event::StepQueued(event) => Some(event.run_id),
        Event::ConnectionRequested(event) => Some(event.run_id),
        Event::StepStarted(event) => Some(event.run_id),
        Event::StepAccepted(event) => Some(event.run_id),
        Event::StepReported(event) => Some(event.run_id),
        Event::StepCompleted(event) => Some(event.run_id),
        Event::StepResolved(event) => Some(event.run_id),
        Event::StepCorrected(event) => Some(event.run_id),
        Event::StepReopened(event) => Some(event.run_id),
        Event::StepFailed(event) => Some(event.run_id),
        Event::StepSkipped(event) => Some(event.run_id),
        Event::StepCompensated(event) => Some(event.run_id),
        Event::ExecutionApproved(event) => Some(event.run_id),
        Event::StepAnswered(event) => Some(event.run_id),
        Event::ExecutionRejected(event) => Some(event.run_id),
        Event::BatchStarted(event) => Some(event.run_id),
        Event::BatchFinished(event) => Some(event.run_id),
        Event::Paused(event) => Some(event.run_id),
        Event::Resumed(event) => Some(event.run_id),
        _ => None,
    }
}
