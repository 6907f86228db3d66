//! Pausing, resuming and retrying a run, and cancelling it by run ID.

use contracts::{
    events::{
        RULES_VERSION,
        executor::FailureCode,
        intake::{CancelRequested, Paused, Resumed, RetryRequested},
    },
    facts::Actor,
    ids::{RunId, StepId},
    time::Timestamp,
};

use super::rejection::{Decision, Rejection, check_open};
use crate::execution::state::{ExecutionState, Run, Stage};

/// The ID of the service that cancels unfinished executions when a backup is restored.
pub const RESTORE_ACTOR: &str = "restore";

/// The position of a run within its execution.
enum RunPosition<'a> {
    /// The active run.
    Active(&'a Run),
    /// The last run, which has finished.
    Last,
    /// A run that was superseded by a later one.
    Earlier,
    /// A requested run that the executor has not started yet.
    Pending,
    /// A requested run that never started because the execution finished first.
    NeverStarted,
}

fn locate_run(known: &ExecutionState, run: RunId) -> Result<RunPosition<'_>, Rejection> {
    let (number, position) = match &known.stage {
        Stage::Running(active) => (active.number, RunPosition::Active(active)),
        Stage::Completed { run_id, .. } => (run_id.number, RunPosition::Last),
        Stage::Failed {
            never_begun: Some(number),
            ..
        } if run.number == *number => (*number, RunPosition::NeverStarted),
        Stage::Failed {
            run: Some(last), ..
        } => (last.number, RunPosition::Last),
        Stage::Verified(verified) => match &verified.retried {
            Some(retried) => (retried.number, RunPosition::Pending),
            None => return Err(Rejection::RunNotFound(run)),
        },
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Failed { run: None, .. } => return Err(Rejection::RunNotFound(run)),
    };
    if run.execution != known.id || run.number > number {
        return Err(Rejection::RunNotFound(run));
    }
    Ok(if run.number == number {
        position
    } else {
        RunPosition::Earlier
    })
}

/// Returns the last run, which is the default when a request specifies only the execution.
pub fn last_run(known: &ExecutionState) -> Result<RunId, Rejection> {
    let has_ended = known.is_finished() || known.stop.is_some();
    known.run_id().ok_or_else(|| match known.status() {
        status if has_ended => Rejection::Finished(status),
        status => Rejection::NotRunning(status),
    })
}

/// Returns the run if it is active and not stopping.
fn require_active_run(known: &ExecutionState, run: RunId) -> Result<&Run, Rejection> {
    match locate_run(known, run)? {
        RunPosition::Active(active) => {
            check_open(known)?;
            Ok(active)
        }
        RunPosition::Pending => Err(Rejection::NotRunning(known.status())),
        RunPosition::Last | RunPosition::Earlier | RunPosition::NeverStarted => {
            Err(Rejection::RunEnded(run))
        }
    }
}

/// Pauses a run. No new steps start, but running steps still finish and votes still count.
pub fn pause(
    known: &ExecutionState,
    run: RunId,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Decision {
    if require_active_run(known, run)?.paused {
        return Ok(Vec::new());
    }
    Ok(vec![
        Paused {
            execution_id: known.id,
            run_id: run,
            by: by.clone(),
            reason: reason.map(str::to_owned),
            paused_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

pub fn resume(known: &ExecutionState, run: RunId, by: &Actor, now: Timestamp) -> Decision {
    let active = require_active_run(known, run)?;
    if !active.paused {
        // If the run was ever paused, it has already been resumed and this request is a duplicate.
        return if active.was_paused {
            Ok(Vec::new())
        } else {
            Err(Rejection::NotPaused(run))
        };
    }
    Ok(vec![
        Resumed {
            execution_id: known.id,
            run_id: run,
            by: by.clone(),
            resumed_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// Resumes a failed run from its incomplete steps. A run that a user cancelled or rejected cannot be retried,
/// because that would bypass the user's decision. An irreversible step with an unknown outcome is repeated only if
/// the caller confirms it.
pub fn retry(
    known: &ExecutionState,
    run: RunId,
    confirm: &[StepId],
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Decision {
    let request = Retry {
        run,
        confirm,
        by,
        reason,
    };
    retry_from(known, &request, None, now)
}

/// Retries the last run as part of a bulk retry, without confirmations. Rejects the retry if the original caller
/// has already collected the failed result, because that caller may have resubmitted the request.
pub fn retry_in_bulk(
    known: &ExecutionState,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Decision {
    let events = retry(known, last_run(known)?, &[], by, reason, now)?;
    if !events.is_empty() && known.collected_at().is_some() {
        return Err(Rejection::Collected);
    }
    Ok(events)
}

/// A retry request.
#[derive(Debug, Clone, Copy)]
pub struct Retry<'a> {
    pub run: RunId,
    /// The steps to repeat even though they completed or have an unknown outcome.
    pub confirm: &'a [StepId],
    pub by: &'a Actor,
    pub reason: Option<&'a str>,
}

/// Like [`retry`], but can record a step other than the failed one as the starting point.
pub fn retry_from(
    known: &ExecutionState,
    &Retry {
        run,
        confirm,
        by,
        reason,
    }: &Retry<'_>,
    from: Option<&StepId>,
    now: Timestamp,
) -> Decision {
    match locate_run(known, run)? {
        // The retry was already requested and produced a later run.
        RunPosition::Earlier => Ok(Vec::new()),
        RunPosition::Active(_) | RunPosition::Pending => Err(Rejection::NotFailed(known.status())),
        // This run never started, so only the preceding run can be retried.
        RunPosition::NeverStarted => Err(Rejection::RunNotFound(run)),
        RunPosition::Last => {
            let Stage::Failed {
                stop, run: last, ..
            } = &known.stage
            else {
                return Err(Rejection::NotFailed(known.status()));
            };
            let compensations = retried_compensations(known, from);
            let resumes_plan = compensations.is_empty();
            if resumes_plan && !stop.code.may_retry() {
                return Err(Rejection::RetryNotPermitted(stop.code));
            }
            if known.head.version >= known.events_max() {
                return Err(Rejection::RetryNotPermitted(FailureCode::HistoryFull));
            }
            if resumes_plan && last.as_ref().is_some_and(Run::has_compensated) {
                let is_compensation = |id: &&StepId| {
                    known
                        .effective(id)
                        .is_some_and(|it| it.planned.undoes.is_some())
                };
                return Err(match from.filter(is_compensation) {
                    Some(id) => Rejection::NothingToCompensate(id.clone()),
                    None => Rejection::Compensated(run),
                });
            }
            let confirmed = match last {
                Some(last) => confirmed_steps(known, last, confirm, &compensations)?,
                None => Vec::new(),
            };
            let failed_step = if resumes_plan {
                stop.step.as_ref()
            } else {
                None
            };
            Ok(vec![
                RetryRequested {
                    execution_id: known.id,
                    run_id: run,
                    by: by.clone(),
                    reason: reason.map(str::to_owned),
                    from: from.or(failed_step).cloned(),
                    confirmed,
                    compensations,
                    dropped: Vec::new(),
                    requested_at: now,
                    rules: RULES_VERSION,
                }
                .into(),
            ])
        }
    }
}

/// Returns the compensation steps that a retry of a failed run repeats. Returns an empty list if the retry resumes
/// the plan instead. A retry resumes the plan if that is still possible and `from` is not a compensation step.
pub fn retried_compensations(known: &ExecutionState, from: Option<&StepId>) -> Vec<StepId> {
    let Stage::Failed {
        stop,
        run: Some(run),
        ..
    } = &known.stage
    else {
        return Vec::new();
    };
    if !known.rules.finish_rollbacks() {
        return Vec::new();
    }
    let can_resume = stop.code.may_retry() && !run.has_compensated();
    let unfinished = run.unfinished_compensations();
    let wanted = unfinished.filter(|id| from.map_or(!can_resume, |from| from == *id));
    wanted.cloned().collect()
}

/// Returns the steps that prevent a failed run from resuming: those with an unknown outcome and no resolution.
pub fn unresolved_steps(known: &ExecutionState, run: RunId) -> Vec<StepId> {
    if !matches!(known.stage, Stage::Failed { .. }) {
        return Vec::new();
    }
    let Some(last) = known.run().filter(|last| last.id(known.id) == run) else {
        return Vec::new();
    };
    let compensations = retried_compensations(known, None);
    match confirmed_steps(known, last, &[], &compensations) {
        Err(Rejection::OutcomeUnknown(unconfirmed)) => unconfirmed,
        Ok(_) | Err(_) => Vec::new(),
    }
}

/// Returns the steps to repeat despite an unknown outcome. Fails unless every step that requires confirmation is
/// confirmed by the caller or by an earlier resolution.
fn confirmed_steps(
    known: &ExecutionState,
    run: &Run,
    confirm: &[StepId],
    compensations: &[StepId],
) -> Result<Vec<StepId>, Rejection> {
    let steps = &run.evaluated.compiled.plan.steps;
    if let Some(unknown) = confirm.iter().find(|id| !run.steps.contains_key(*id)) {
        return Err(super::batches::not_in_run(run, unknown));
    }
    let with_unknown_outcome = steps.iter().filter(|step| {
        let state = run.steps.get(&step.id);
        let is_repeated = compensations.is_empty() || compensations.contains(&step.id);
        is_repeated && state.is_some_and(|state| !state.unknown_outcomes.is_empty())
    });
    let id = run.id(known.id);
    let (confirmed, unconfirmed): (Vec<_>, Vec<_>) = with_unknown_outcome.partition(|step| {
        let state = run.steps.get(&step.id);
        confirm.contains(&step.id) || state.is_some_and(|state| state.is_resolved_to_repeat(id))
    });
    let unconfirmed: Vec<_> = unconfirmed
        .into_iter()
        .filter(|step| run.repeat_needs_confirmation(step, known.rules))
        .map(|step| step.id.clone())
        .collect();
    if unconfirmed.is_empty() {
        Ok(confirmed.into_iter().map(|step| step.id.clone()).collect())
    } else {
        Err(Rejection::OutcomeUnknown(unconfirmed))
    }
}

/// Like [`cancel`], but identifies the execution by a run ID.
pub fn cancel_run(
    known: &ExecutionState,
    run: RunId,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Decision {
    match locate_run(known, run)? {
        RunPosition::Active(_)
        | RunPosition::Last
        | RunPosition::Pending
        | RunPosition::NeverStarted => cancel(known, by, reason, now),
        RunPosition::Earlier => Err(Rejection::RunEnded(run)),
    }
}

pub fn cancel(
    known: &ExecutionState,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Decision {
    if known.stop_with_code(FailureCode::Cancelled).is_some() {
        return Ok(Vec::new());
    }
    // Do not use `check_open`: a cancellation is accepted even if the execution has reached its event limit.
    if known.is_finished() || (known.stop.is_some() && !known.may_cancel_stopping(known.rules)) {
        return Err(Rejection::Finished(known.status()));
    }
    Ok(vec![
        CancelRequested {
            execution_id: known.id,
            by: by.clone(),
            reason: reason.map(str::to_owned),
            requested_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}
