//! The timers that an execution needs in each state. Each timer is set before the message that led to the state is
//! acknowledged, so that a crash cannot leave an execution waiting forever.

use contracts::{
    ids::{Incarnation, StepId},
    plan::Verdict,
    time::Timestamp,
};

use super::{
    running,
    state::{Execution, ExecutionState, Run, Stage},
    step::{Step, StepState},
    steps,
};
use crate::catalogue::Catalogue;

/// A point in time that a state waits for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wait {
    pub due: Timestamp,
    pub kind: WaitKind,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitKind {
    /// The intent's deadline.
    Deadline,
    /// The deadline for a manual start.
    Start,
    /// The deadline for an external planner's draft.
    Draft,
    /// The next attempt of a step.
    Retry(StepId),
    /// The expiry of an approval request.
    Approval(StepId),
    /// The end of a `core.wait`, or the timeout of a `core.signal`.
    Elapsed(StepId),
    /// The deadline for an asynchronous completion.
    Accepted(StepId),
    /// The deadline for a caller to claim a step.
    Claim(StepId),
    /// The deadline for a caller to report the result of a step.
    Report(StepId),
}

impl WaitKind {
    /// Returns the timer's name. There is one timer per kind and step, so setting a timer again replaces the
    /// previous one.
    pub fn key(&self) -> String {
        match self {
            Self::Deadline => "deadline".to_owned(),
            Self::Start => "start".to_owned(),
            Self::Draft => "draft".to_owned(),
            Self::Retry(step) => format!("retry-{step}"),
            Self::Approval(step) => format!("approval-{step}"),
            Self::Elapsed(step) => format!("elapsed-{step}"),
            Self::Accepted(step) => format!("accepted-{step}"),
            Self::Claim(step) => format!("claim-{step}"),
            Self::Report(step) => format!("report-{step}"),
        }
    }
}

/// Returns the planner's timer, if any.
pub fn planner_timers(state: &Execution) -> Vec<Wait> {
    match state {
        Execution::Valid(known) if known.stop.is_none() => match known.stage {
            Stage::AwaitingDraft { expires_at, .. } => vec![Wait {
                due: expires_at,
                kind: WaitKind::Draft,
            }],
            Stage::Received
            | Stage::Drafted { .. }
            | Stage::DraftRejected { .. }
            | Stage::Compiled { .. }
            | Stage::Verified(_)
            | Stage::Running(_)
            | Stage::Rejected { .. }
            | Stage::Completed { .. }
            | Stage::Failed { .. } => Vec::new(),
        },
        Execution::Valid(_) | Execution::NeverReceived | Execution::Corrupt(_) => Vec::new(),
    }
}

/// Returns the timer for the intent's deadline. The planner sets this timer on the executor's behalf, because the
/// planner receives the intent first.
pub fn deadline(state: &Execution) -> Option<Wait> {
    let known = state.valid_state().filter(|known| !known.is_finished())?;
    Some(Wait {
        due: known.deadline_at?,
        kind: WaitKind::Deadline,
    })
}

/// Returns the executor's timers, earliest first.
pub fn executor_timers(state: &Execution, catalogue: &Catalogue) -> Vec<Wait> {
    let Execution::Valid(known) = state else {
        return Vec::new();
    };
    if known.is_finished() {
        return Vec::new();
    }
    let mut waits: Vec<Wait> = Vec::new();
    if known.stop.is_none() {
        waits.extend(deadline(state));
    }
    match &known.stage {
        Stage::Verified(verified) if known.stop.is_none() => {
            let is_manual = verified.mode(&known.intent).is_none()
                && verified.evaluated.verdict.verdict != Verdict::Blocked;
            if is_manual {
                waits.push(Wait {
                    due: running::start_deadline(verified),
                    kind: WaitKind::Start,
                });
            }
        }
        Stage::Running(run) => waits.extend(run_timers(known, run, catalogue)),
        Stage::Verified(_)
        | Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => {}
    }
    waits.sort();
    waits
}

/// Returns the timers of the steps that can still make progress. A running call needs no timer here, even while the
/// run is stopping, because the calling process waits for its timeout. [`remote_attempts`] covers the calls of
/// other processes.
fn run_timers(known: &ExecutionState, run: &Run, catalogue: &Catalogue) -> Vec<Wait> {
    let reports = run.active_steps().filter_map(|(planned, step)| {
        if !planned.runs_in_caller {
            return None;
        }
        Some(Wait {
            due: step.attempt()?.timeout_at,
            kind: WaitKind::Report(planned.id.clone()),
        })
    });
    let mut waits: Vec<Wait> = reports.collect();
    let is_paused = run.paused && known.stop.is_none();
    for (plan_step, step) in run.active_steps().filter(|(planned, step)| {
        known.may_progress(step) || known.awaits_item_report(planned, step)
    }) {
        waits.extend(steps::offer_due_at(run, step).map(|due| Wait {
            due,
            kind: WaitKind::Claim(plan_step.id.clone()),
        }));
        if let Some(block) = step.open_block() {
            waits.push(Wait {
                due: block.opened.expires_at,
                kind: WaitKind::Approval(plan_step.id.clone()),
            });
        }
        match &step.state {
            // A paused, held or queued step needs no retry timer, because whatever ends that wait triggers the
            // executor.
            StepState::RetryWait { at }
                if !is_paused && !step.is_delayed() && !run.waits_for_batch(plan_step) =>
            {
                waits.push(Wait {
                    due: *at,
                    kind: WaitKind::Retry(plan_step.id.clone()),
                });
            }
            StepState::Accepted { expires_at, .. } => waits.push(Wait {
                due: *expires_at,
                kind: WaitKind::Accepted(plan_step.id.clone()),
            }),
            StepState::Started(attempt) if steps::is_ownerless(known, plan_step, catalogue) => {
                waits.push(Wait {
                    due: steps::wait_ends_at(known, plan_step, attempt.started_at),
                    kind: WaitKind::Elapsed(plan_step.id.clone()),
                });
            }
            StepState::Started(_)
            | StepState::RetryWait { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Completed { .. }
            | StepState::Failed { .. }
            | StepState::Skipped { .. } => {}
        }
    }
    waits
}

/// The name of the timer for an execution with held steps. Lifting a hold fires it.
pub const HOLD_LIFTED: &str = "hold-lifted";

/// The interval at which the [`HOLD_LIFTED`] timer fires if no hold is lifted: every 30 days. The interval exists
/// only because every timer needs a due time. Holds do not expire.
const HOLD_RECHECK_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// Returns the next due time of the [`HOLD_LIFTED`] timer, or `None` if no step is held.
pub fn hold_recheck_at(state: &Execution, now: Timestamp) -> Option<Timestamp> {
    let known = state.valid_state()?;
    let Stage::Running(run) = &known.stage else {
        return None;
    };
    let steps = run.steps.values().filter(|step| known.may_progress(step));
    let holds = steps.filter_map(Step::awaited_hold);
    let last = holds.map(|hold| hold.placed_at).max()?;
    let times = now.since_ms(last) / HOLD_RECHECK_MS + 1;
    Some(last.plus_ms(times * HOLD_RECHECK_MS))
}

/// The name of the timer for an execution that has unused votes or waits for a team. Activating a policy, and revoking or
/// changing a principal, fire it.
pub const VOTER_CHANGED: &str = "voter-changed";

/// Returns the due time of the [`VOTER_CHANGED`] timer, or `None` if no unexpired approval request has a team or
/// an unused vote. Both are also checked before every attempt.
pub fn vote_recheck_at(state: &Execution, now: Timestamp) -> Option<Timestamp> {
    let known = state.valid_state()?;
    let Stage::Running(run) = &known.stage else {
        return None;
    };
    let steps = run.steps.values();
    let waiting = steps.filter(|step| known.may_progress(step) && step.is_waiting_to_start());
    let blocks = waiting.flat_map(Step::approval_requests);
    let affected = blocks.filter(|it| !it.votes.is_empty() || !it.opened.approval.lists.is_empty());
    let last = affected.map(|block| block.opened.expires_at).max();
    last.filter(|expires_at| *expires_at > now)
}

/// The name of the timer for an execution that waits for a user's account. Changing a connection fires it.
pub const CONNECTION_CHANGED: &str = "connection-changed";

/// The interval of the [`CONNECTION_CHANGED`] timer while a step outlasts its request, as it does in a paused run.
const CONNECTION_RECHECK_MS: u64 = 60 * 60 * 1000;

/// Returns the due time of the [`CONNECTION_CHANGED`] timer: the first expiry of a request for a connection.
pub fn connection_recheck_at(state: &Execution, now: Timestamp) -> Option<Timestamp> {
    let known = state.valid_state()?;
    let Stage::Running(run) = &known.stage else {
        return None;
    };
    let steps = run.steps.values().filter(|step| known.may_progress(step));
    let requests = steps.filter_map(Step::awaited_connection);
    let first = requests.map(|it| it.expires_at).min()?;
    if now < first {
        return Some(first);
    }
    let times = now.since_ms(first) / CONNECTION_RECHECK_MS + 1;
    Some(first.plus_ms(times * CONNECTION_RECHECK_MS))
}

/// The grace period after an attempt's timeout before another process may finish the attempt.
///
/// The owner, which is the process that started the attempt, can be late for two reasons:
///
/// * It may stall between storing `StepStarted` and sending the call, for as long as it holds the triggering
///   message (three quarters of `ack_wait`, which is 15 s by default). If its clock is behind, the step's full
///   timeout runs from the end of the stall.
/// * An append may fail for 7 seconds during a leader change.
///
/// If the owner crashes, the next process to receive the triggering message takes over without waiting for this
/// period.
const OWNER_GRACE_MS: u64 = 20_000;

/// An attempt that another process is running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteAttempt {
    pub step: StepId,
    pub attempt: u32,
    /// The time after which the process that runs the attempt is presumed dead.
    pub due: Timestamp,
    /// The delay from the start of the attempt to `due`. The timer uses the full delay, because this process cannot
    /// tell how much of it has elapsed.
    pub after_ms: u64,
}

impl RemoteAttempt {
    /// Returns the timer's name. There is one timer per attempt.
    pub fn key(step: &StepId, attempt: u32) -> String {
        format!("left-{step}-{attempt}")
    }
}

/// Returns the attempts that other processes are running. This process sets a timer for each before it goes idle.
///
/// Normally, if a process crashes, the broker redelivers the message that triggered its attempt, and the receiver
/// takes over. However, a process that received the message earlier may already have acknowledged it, which the
/// broker does not report. The message is then never redelivered, and only the timer ensures that the attempt
/// continues.
pub fn remote_attempts(state: &Execution, owner: Incarnation) -> Vec<RemoteAttempt> {
    let Some(run) = state.valid_state().and_then(ExecutionState::run) else {
        return Vec::new();
    };
    run.active_steps()
        .filter_map(|(step, state)| {
            let attempt = state.attempt()?;
            if steps::needs_no_call(step) {
                return None;
            }
            let due = attempt.timeout_at.plus_ms(OWNER_GRACE_MS);
            (attempt.owner != owner).then(|| RemoteAttempt {
                step: step.id.clone(),
                attempt: attempt.number,
                due,
                after_ms: due.since_ms(attempt.started_at),
            })
        })
        .collect()
}
