//! The external events that an execution is waiting for.

use std::collections::BTreeSet;

use contracts::{operations::execution::WaitingFor, plan::Verdict};

use super::open_approvals;
use crate::execution::{ExecutionState, Run, Stage, StepState, steps};

/// Returns what the execution is waiting for. The set is empty if a service acts next or the execution has
/// finished. While it is stopping, only compensation steps are considered.
pub fn waiting_for(known: &ExecutionState) -> BTreeSet<WaitingFor> {
    if known.stop.is_some() && !matches!(known.stage, Stage::Running(_)) {
        return BTreeSet::new();
    }
    match &known.stage {
        Stage::AwaitingDraft { .. } => BTreeSet::from([WaitingFor::Draft]),
        Stage::Verified(verified)
            if verified.mode(&known.intent).is_none()
                && verified.evaluated.verdict.verdict != Verdict::Blocked =>
        {
            BTreeSet::from([WaitingFor::Start])
        }
        Stage::Running(run) => run_waiting_for(known, run),
        Stage::Received
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => BTreeSet::new(),
    }
}

fn run_waiting_for(known: &ExecutionState, run: &Run) -> BTreeSet<WaitingFor> {
    let mut waits = BTreeSet::new();
    let is_paused = run.paused && known.stop.is_none();
    if is_paused {
        waits.insert(WaitingFor::Resume);
    }
    if !open_approvals(known).is_empty() {
        waits.insert(WaitingFor::Approval);
    }
    let mut runnable = run.steps.values().filter(|step| known.may_progress(step));
    let is_held = runnable.any(|step| step.awaited_hold().is_some());
    if is_held && !is_paused {
        waits.insert(WaitingFor::Hold);
    }
    let plan = run.evaluated.compiled.plan.steps.iter();
    let steps = plan.filter_map(|it| Some((it, run.steps.get(&it.id)?)));
    for (planned, step) in steps.filter(|(planned, step)| {
        known.may_progress(step) || known.awaits_item_report(planned, step)
    }) {
        if let Some(queued) = step.awaited_slot()
            && !is_paused
        {
            waits.insert(if queued.limit.is_backup() {
                WaitingFor::Backup
            } else {
                WaitingFor::Capacity
            });
        }
        if step.awaited_connection().is_some() && !is_paused {
            waits.insert(WaitingFor::Connection);
        }
        if step.open_offer().is_some() && !is_paused {
            waits.insert(WaitingFor::Caller);
        }
        match &step.state {
            StepState::RetryWait { .. } if step.is_delayed() => false,
            StepState::RetryWait { .. } => waits.insert(WaitingFor::Retry),
            StepState::Accepted { .. } => waits.insert(WaitingFor::Completion),
            StepState::Started(_) if steps::awaits_signal(planned) => {
                waits.insert(WaitingFor::Signal)
            }
            StepState::Started(_) if steps::is_wait_only(planned) => waits.insert(WaitingFor::Time),
            StepState::Started(_)
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Completed { .. }
            | StepState::Failed { .. }
            | StepState::Skipped { .. } => false,
        };
    }
    waits
}
