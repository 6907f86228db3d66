//! Checks that the log contains every change that was confirmed to a caller.

use contracts::{
    events::executor::FailureCode,
    ids::{ExecutionId, RunId},
};

use super::{
    auditor::Auditor,
    confirmation::{Confirmation, Pauses},
    execution::{Execution, ExecutionEnd, Stage},
    rule::{Check, Rule, ensure},
    shared_state::SharedState,
    step::State,
};

impl Auditor {
    pub fn pauses(&self, run: RunId) -> Pauses {
        let execution = self.executions.get(&run.execution);
        execution.map_or_else(Pauses::default, |execution| execution.pauses(run.number))
    }

    pub(super) fn check_confirmation(&self, confirmation: &Confirmation) -> Check {
        let stored = if let Some(id) = confirmation.execution() {
            let execution = self.executions.get(&id);
            execution.is_some_and(|execution| is_stored(execution, confirmation))
        } else {
            let SharedState {
                catalogue, holds, ..
            } = &self.shared;
            catalogue.has_stored(confirmation) || holds.has_stored(confirmation)
        };
        ensure(stored, Rule::AnsweredUnstored, || {
            format!("{confirmation:?} is not in the log")
        })
    }

    /// Runs the final checks for every execution and for the catalog.
    pub(super) fn check_final_state(
        &self,
    ) -> Result<(), (Option<ExecutionId>, super::rule::CheckFailure)> {
        for execution in self.executions.values() {
            check_finished(execution).map_err(|failure| (Some(execution.id), failure))?;
            check_reports_recorded(execution).map_err(|failure| (Some(execution.id), failure))?;
        }
        self.check_skipped_runs()
            .map_err(|failure| (None, failure))?;
        let pending = self.shared.catalogue.describe_pending();
        ensure(pending.is_none(), Rule::NeverEnded, || {
            pending.unwrap_or_default()
        })
        .map_err(|failure| (None, failure))
    }
}

fn is_stored(execution: &Execution, confirmation: &Confirmation) -> bool {
    let step = |id| execution.steps.get(id);
    match confirmation {
        Confirmation::Submitted { .. } => true,
        Confirmation::Approved {
            step: id, voter, ..
        } => step(id).is_some_and(|step| step.voters.contains(voter)),
        Confirmation::Rejected { step: id, .. } => step(id).is_some_and(|step| step.was_rejected),
        Confirmation::Cancelled { .. } => execution.cancelled,
        Confirmation::Signalled { .. } => !execution.signals.is_empty(),
        Confirmation::Planned { plan, .. } => {
            execution.plan.as_ref().is_some_and(|it| it.id == *plan)
        }
        Confirmation::Judged { plan, .. } => {
            let planned = execution.plan.as_ref().is_some_and(|it| it.id == *plan);
            planned && execution.verdicts > 0
        }
        Confirmation::Started { .. } => {
            // An execution in observe mode finishes without a run.
            let observed = execution.stage == Stage::Ended(ExecutionEnd::Completed);
            execution.next_mode.is_some() || execution.runs > 0 || observed
        }
        // No event is stored if the run is already in the requested state. So accept the response if the run was
        // in that state at any time since the request, which the service's read from the stream leader guarantees.
        Confirmation::Paused { run, before } => {
            before.is_paused || execution.pauses(run.number).pauses > before.pauses
        }
        Confirmation::Resumed { run, before } => {
            let resumes = execution.pauses(run.number).resumes;
            resumes > before.resumes || (resumes > 0 && !before.is_paused)
        }
        Confirmation::Retried { run } => execution.retries.contains(&run.number),
        Confirmation::Resolved { run, step: id } => {
            step(id).is_some_and(|step| step.resolved_after.contains(&run.number))
        }
        Confirmation::Reported { step: id, .. } => step(id).is_some_and(|step| step.reports > 0),
        Confirmation::Activated { .. }
        | Confirmation::Installed { .. }
        | Confirmation::Disabled { .. }
        | Confirmation::Held { .. }
        | Confirmation::Lifted { .. } => false,
    }
}

/// Checks that every reported success is recorded. Only a report whose output is invalid for its action may be
/// ignored, and the simulation sends none.
fn check_reports_recorded(execution: &Execution) -> Check {
    let mut steps = execution.steps.iter();
    let lost = steps.find(|(_, step)| step.is_reported && step.state == State::Failed);
    ensure(lost.is_none(), Rule::ReportLost, || {
        let id = lost.map(|(id, _)| id.as_str()).unwrap_or_default();
        format!("step `{id}` was reported as completed and is recorded as failed")
    })
}

fn check_finished(execution: &Execution) -> Check {
    let cancelled = execution.stage == Stage::Ended(ExecutionEnd::Failed(FailureCode::Cancelled));
    ensure(cancelled || !execution.cancelled, Rule::CancelLost, || {
        format!("it finished in stage {:?}", execution.stage)
    })
}
