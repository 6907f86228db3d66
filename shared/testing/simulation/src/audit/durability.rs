//! Checks that the log contains every change that was confirmed to a caller.

use contracts::{
    events::executor::FailureCode,
    ids::{ExecutionId, RunId, WorkspaceId},
    time::Timestamp,
};

use super::{
    auditor::Auditor,
    confirmation::{CatalogueChange, Confirmation, ExecutionChange, Pauses},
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

    /// Checks a success response to a caller. The log must already contain the change.
    pub fn on_confirmed(&mut self, at: Timestamp, confirmation: &Confirmation) {
        let (id, stored) = match confirmation {
            Confirmation::Execution(id, change) => {
                let execution = self.executions.get(id);
                (Some(*id), execution.is_some_and(|it| is_stored(it, change)))
            }
            Confirmation::Catalogue(workspace, change) => {
                (None, is_in_catalogue(&self.shared, workspace, change))
            }
        };
        let detail = || format!("{confirmation:?} is not in the log");
        self.check(at, id, |_| ensure(stored, Rule::NotStored, detail));
    }

    /// Runs the final checks for an execution.
    pub(super) fn check_final_state(&self, id: ExecutionId) -> Check {
        self.executions.get(&id).map_or(Ok(()), |execution| {
            check_finished(execution)?;
            check_reports_recorded(execution)
        })
    }
}

fn is_in_catalogue(
    shared: &SharedState,
    workspace: &WorkspaceId,
    change: &CatalogueChange,
) -> bool {
    let (catalogue, holds) = (&shared.catalogue, &shared.holds);
    let states = |key, version| catalogue.enabled_history(workspace, key, version);
    match change {
        CatalogueChange::Activated(hash) => catalogue.was_activated(workspace, *hash),
        CatalogueChange::Installed(key, version) => !states(key, version).is_empty(),
        CatalogueChange::Disabled(key, version) => states(key, version).contains(&false),
        CatalogueChange::Held(scope) => holds.was_placed(workspace, scope),
        CatalogueChange::Lifted(scope) => holds.was_lifted(workspace, scope),
    }
}

fn is_stored(execution: &Execution, change: &ExecutionChange) -> bool {
    let step = |id| execution.steps.get(id);
    match change {
        ExecutionChange::Submitted => true,
        ExecutionChange::Approved(id, by) => step(id).is_some_and(|it| it.voters.contains(by)),
        ExecutionChange::Rejected(id) => step(id).is_some_and(|step| step.was_rejected),
        ExecutionChange::Answered(id, answer) => {
            step(id).is_some_and(|it| it.answer == Some(*answer))
        }
        ExecutionChange::Cancelled => execution.cancelled,
        ExecutionChange::Signalled => !execution.signals.is_empty(),
        ExecutionChange::Planned(plan) => execution.plan_id() == Some(*plan),
        ExecutionChange::Evaluated(plan) => {
            execution.plan_id() == Some(*plan) && execution.verdicts > 0
        }
        ExecutionChange::Started => {
            // An execution in observe mode finishes without a run.
            let observed = execution.stage == Stage::Ended(ExecutionEnd::Completed);
            execution.next_mode.is_some() || execution.runs > 0 || observed
        }
        // No event is stored if the run is already in the requested state. So accept the response if the run was
        // in that state at any time since the request, which the service's read from the stream leader guarantees.
        ExecutionChange::Paused { run, before } => {
            before.is_paused || execution.pauses(*run).pauses > before.pauses
        }
        ExecutionChange::Resumed { run, before } => {
            let resumes = execution.pauses(*run).resumes;
            resumes > before.resumes || (resumes > 0 && !before.is_paused)
        }
        ExecutionChange::Retried { run } => execution.retries.contains(run),
        ExecutionChange::Resolved { run, step: id } => {
            step(id).is_some_and(|step| step.resolved_after.contains(run))
        }
        ExecutionChange::Reported(id) => step(id).is_some_and(|step| step.reports > 0),
    }
}

/// Checks that every reported success is recorded. A late poll that does not satisfy its condition is no success. A
/// report whose output is invalid for its action may also be ignored, but the simulation sends none.
fn check_reports_recorded(execution: &Execution) -> Check {
    let mut steps = execution.steps.iter();
    let lost = steps.find(|(_, step)| {
        step.is_reported && step.state == State::Failed && !step.has_reported_unsatisfied_poll()
    });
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
