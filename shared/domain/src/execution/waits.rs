//! The instants a state waits for. Each is armed as a timer before the wake-up that led to the
//! state is acknowledged, so that nothing parks silently.

use contracts::{
    ids::{Incarnation, StepId},
    plan::Verdict,
    time::Timestamp,
};

use super::{
    running,
    state::{Execution, Known, Run, Stage},
    step::{Step, StepState},
    steps,
};
use crate::catalogue::Catalogue;

/// An instant that a state waits for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wait {
    pub due: Timestamp,
    pub kind: WaitKind,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitKind {
    /// The deadline of the intent.
    Deadline,
    /// The last instant for a start by hand.
    Start,
    /// The last instant for a draft of an outside planner.
    Draft,
    /// The next attempt of a step.
    Retry(StepId),
    /// The end of a vote.
    Approval(StepId),
    /// The end of a `core.wait`, or the last instant for the message of a `core.signal`.
    Elapsed(StepId),
    /// The last instant for a completion from outside.
    Accepted(StepId),
}

impl WaitKind {
    /// The name of the timer. There is one for each kind and step, so arming it again replaces it.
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

/// Returns the wait of the planner, if there is one.
pub fn of_planner(state: &Execution) -> Vec<Wait> {
    match state {
        Execution::Known(known) if known.stop.is_none() => match known.stage {
            Stage::AwaitingDraft { expires_at, .. } => vec![Wait {
                due: expires_at,
                kind: WaitKind::Draft,
            }],
            Stage::Received
            | Stage::Drafted { .. }
            | Stage::DraftRefused { .. }
            | Stage::Compiled { .. }
            | Stage::Verified(_)
            | Stage::Running(_)
            | Stage::Rejected { .. }
            | Stage::Completed { .. }
            | Stage::Failed { .. } => Vec::new(),
        },
        Execution::Known(_) | Execution::NeverReceived | Execution::Corrupt(_) => Vec::new(),
    }
}

/// The deadline of the intent. The planner sees the intent first, so it arms this timer for the
/// executor.
pub fn deadline(state: &Execution) -> Option<Wait> {
    let known = state.known().filter(|known| !known.is_ended())?;
    Some(Wait {
        due: known.deadline_at?,
        kind: WaitKind::Deadline,
    })
}

/// Returns the waits of the executor, soonest first.
pub fn of_executor(state: &Execution, catalogue: &Catalogue) -> Vec<Wait> {
    let Execution::Known(known) = state else {
        return Vec::new();
    };
    if known.is_ended() {
        return Vec::new();
    }
    let until = deadline(state).filter(|_| known.stop.is_none());
    let mut waits: Vec<Wait> = until.into_iter().collect();
    match &known.stage {
        Stage::Verified(verified) if known.stop.is_none() => {
            let by_hand = verified.mode(&known.intent).is_none()
                && verified.judged.verdict.verdict != Verdict::Blocked;
            if by_hand {
                waits.push(Wait {
                    due: running::start_deadline(verified),
                    kind: WaitKind::Start,
                });
            }
        }
        Stage::Running(run) => waits.extend(of_run(known, run, catalogue)),
        Stage::Verified(_)
        | Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRefused { .. }
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => {}
    }
    waits.sort();
    waits
}

/// Returns the waits of the steps that still move. When a run stops, other attempts under way end by
/// their own time-outs, and their owners wait for them. Attempts of other processes are covered by
/// [`left_to_others`].
fn of_run(known: &Known, run: &Run, catalogue: &Catalogue) -> Vec<Wait> {
    let mut waits = Vec::new();
    let is_paused = run.paused && known.stop.is_none();
    for (plan_step, step) in run.each_step().filter(|(_, step)| known.moves(step)) {
        if let Some(block) = step.open_block() {
            waits.push(Wait {
                due: block.opened.expires_at,
                kind: WaitKind::Approval(plan_step.id.clone()),
            });
        }
        match &step.state {
            // Pauses and holds are lifted by events, which are wake-ups of their own.
            StepState::RetryWait { at } if !is_paused && step.held.is_none() => waits.push(Wait {
                due: *at,
                kind: WaitKind::Retry(plan_step.id.clone()),
            }),
            StepState::Accepted { expires_at, .. } => waits.push(Wait {
                due: *expires_at,
                kind: WaitKind::Accepted(plan_step.id.clone()),
            }),
            StepState::Started(attempt) if steps::is_nobodys(known, plan_step, catalogue) => {
                waits.push(Wait {
                    due: steps::wait_over(known, plan_step, attempt),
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

/// The name of the timer of an execution whose steps wait for a hold. Lifting a hold fires it.
pub const HOLD_LIFTED: &str = "hold-lifted";

/// The time after which this timer fires by itself, because every timer needs a time: thirty days,
/// and again after each thirty days. No hold depends on it.
const HELD_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// Returns when the timer [`HOLD_LIFTED`] fires by itself, if steps wait for holds.
pub fn held(state: &Execution, now: Timestamp) -> Option<Timestamp> {
    let known = state.known()?;
    let Stage::Running(run) = &known.stage else {
        return None;
    };
    let steps = run.steps.values().filter(|step| known.moves(step));
    let holds = steps.filter_map(Step::awaited_hold);
    let last = holds.map(|hold| hold.placed_at).max()?;
    let times = now.since_ms(last) / HELD_MS + 1;
    Some(last.plus_ms(times * HELD_MS))
}

/// The delay after an attempt's time-out before a process other than its owner may end it.
///
/// The owner itself may end the attempt late, by up to the sum of the following delays. It may
/// stand still between storing the start and sending the call for as long as it holds the wake-up
/// (three quarters of `ack_wait`, which is 15 s by default). The whole time limit of the step
/// follows from there if the owner's clock is behind. An append may also fail for seven seconds
/// while leaders change. If the owner dies, the process that is given its wake-up next comes before
/// all that, and takes the attempt over instead.
const OWNER_LATE_MS: u64 = 20_000;

/// An attempt that another process is at work on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Left {
    pub step: StepId,
    pub attempt: u32,
    /// The time after which the owner no longer ends the attempt.
    pub due: Timestamp,
    /// The whole delay from the start of the attempt, because nobody knows how much of it has
    /// passed.
    pub after_ms: u64,
}

impl Left {
    /// The name of the timer. There is one for each attempt.
    pub fn key(step: &StepId, attempt: u32) -> String {
        format!("left-{step}-{attempt}")
    }
}

/// Returns the attempts of other processes that this process leaves alone when it comes to rest.
/// Each attempt names a wake-up that its owner holds, and the process that is given this wake-up
/// next takes the attempt over. But a process that held the wake-up earlier may have acknowledged
/// it before the attempt started, and the broker does not report that. If the owner then died,
/// nothing would continue the attempt. Each attempt therefore gets a timer too.
pub fn left_to_others(state: &Execution, owner: Incarnation) -> Vec<Left> {
    let Some(run) = state.known().and_then(Known::run) else {
        return Vec::new();
    };
    run.each_step()
        .filter_map(|(step, state)| {
            let attempt = state.attempt().filter(|_| !steps::ends_by_itself(step))?;
            let due = attempt.timeout_at.plus_ms(OWNER_LATE_MS);
            (attempt.owner != owner).then(|| Left {
                step: step.id.clone(),
                attempt: attempt.number,
                due,
                after_ms: due.since_ms(attempt.started_at),
            })
        })
        .collect()
}
