//! The timers that a state waits for. Each is armed before the trigger that led to the state is acknowledged, so
//! that no execution stalls silently.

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
}

impl WaitKind {
    /// Returns the timer's name. There is one timer per kind and step, so arming it again replaces it.
    pub fn key(&self) -> String {
        match self {
            Self::Deadline => "deadline".to_owned(),
            Self::Start => "start".to_owned(),
            Self::Draft => "draft".to_owned(),
            Self::Retry(step) => format!("retry-{step}"),
            Self::Approval(step) => format!("approval-{step}"),
            Self::Elapsed(step) => format!("elapsed-{step}"),
            Self::Accepted(step) => format!("accepted-{step}"),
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

/// Returns the timer for the intent's deadline. The planner sees the intent first, so it arms this timer on the
/// executor's behalf.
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
    let until = deadline(state).filter(|_| known.stop.is_none());
    let mut waits: Vec<Wait> = until.into_iter().collect();
    match &known.stage {
        Stage::Verified(verified) if known.stop.is_none() => {
            let by_hand = verified.mode(&known.intent).is_none()
                && verified.evaluated.verdict.verdict != Verdict::Blocked;
            if by_hand {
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

/// Returns the timers of the steps that can still make progress. When a run is stopping, the other running attempts
/// finish through their own timeouts, which their owners wait for. Attempts of other processes are covered by
/// [`remote_attempts`].
fn run_timers(known: &ExecutionState, run: &Run, catalogue: &Catalogue) -> Vec<Wait> {
    let mut waits = Vec::new();
    let is_paused = run.paused && known.stop.is_none();
    for (plan_step, step) in run
        .steps_with_state()
        .filter(|(_, step)| known.may_progress(step))
    {
        if let Some(block) = step.open_block() {
            waits.push(Wait {
                due: block.opened.expires_at,
                kind: WaitKind::Approval(plan_step.id.clone()),
            });
        }
        match &step.state {
            // Pauses and holds are lifted by events, which act as triggers themselves.
            StepState::RetryWait { at } if !is_paused && step.held.is_none() => waits.push(Wait {
                due: *at,
                kind: WaitKind::Retry(plan_step.id.clone()),
            }),
            StepState::Accepted { expires_at, .. } => waits.push(Wait {
                due: *expires_at,
                kind: WaitKind::Accepted(plan_step.id.clone()),
            }),
            StepState::Started(attempt) if steps::is_ownerless(known, plan_step, catalogue) => {
                waits.push(Wait {
                    due: steps::wait_ends_at(known, plan_step, attempt),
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

/// The interval at which this timer fires automatically: every 30 days. It exists only because every timer needs a
/// due time, and no hold depends on it.
const HOLD_RECHECK_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// Returns when the [`HOLD_LIFTED`] timer fires automatically, if any steps are held.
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

/// The grace period after an attempt's timeout before a process other than its owner may finish it.
///
/// The owner may finish the attempt late by up to the sum of these delays. It may stall between storing the start
/// and sending the call for as long as it holds the trigger (three quarters of `ack_wait`, which is 15 s by
/// default). If its clock is behind, the step's full timeout then runs from that point. An append may also fail for
/// 7 seconds during a leader change. If the owner crashes, the next process to receive its trigger takes over the
/// attempt before any of this elapses.
const OWNER_GRACE_MS: u64 = 20_000;

/// An attempt that another process is running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteAttempt {
    pub step: StepId,
    pub attempt: u32,
    /// The time after which the owner is assumed not to finish the attempt.
    pub due: Timestamp,
    /// The full delay from the start of the attempt, because it is unknown how much of it has elapsed.
    pub after_ms: u64,
}

impl RemoteAttempt {
    /// Returns the timer's name. There is one timer per attempt.
    pub fn key(step: &StepId, attempt: u32) -> String {
        format!("left-{step}-{attempt}")
    }
}

/// Returns the attempts that this process leaves to other processes when it goes idle.
///
/// Each attempt records a trigger that its owner holds, and the next process to receive that trigger takes over the
/// attempt. However, a process that held the trigger earlier may have acknowledged it before the attempt started,
/// which the broker does not report. If the owner then crashed, nothing would continue the attempt, so each attempt
/// also gets a timer.
pub fn remote_attempts(state: &Execution, owner: Incarnation) -> Vec<RemoteAttempt> {
    let Some(run) = state.valid_state().and_then(ExecutionState::run) else {
        return Vec::new();
    };
    run.steps_with_state()
        .filter_map(|(step, state)| {
            let attempt = state.attempt().filter(|_| !steps::is_wait_only(step))?;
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
