//! Caller requests on an execution. Each request is applied, answered idempotently if it is a duplicate, or
//! rejected with a code.
//!
//! * `submission`: submitting an intent
//! * `caller`: duplicate requests, and whether the requester is still waiting
//! * `requester`: whether a request comes from the execution's requester
//! * `calls`: claiming a step that runs in its caller, and whether the caller may run it
//! * `control`: cancelling an execution, and pausing, resuming and retrying a run
//! * `corrections`: changing the inputs of steps, and rerunning them
//! * `drafts`: submitting a draft, and requesting the plan
//! * `messages`: external signals and comments
//! * `reports`: reporting the result of an asynchronous step
//! * `resolutions`: recording the outcome of a step whose run has failed
//! * `votes`: approving and rejecting a blocked step
//! * `answers`: the end user's confirmation of a blocked step
//! * `rejection`: the reasons for rejecting a request

mod answers;
mod batches;
mod caller;
mod calls;
mod control;
mod corrections;
mod drafts;
mod messages;
mod rejection;
mod reports;
mod requester;
mod resolutions;
mod submission;
mod votes;

use contracts::{
    events::{
        RULES_VERSION,
        intake::{ExecutionStartRequested, PlanVerificationRequested},
    },
    facts::Actor,
    ids::{ExecutionId, IntentId, PlanId, RunId},
    plan::{Mode, Verdict},
    time::Timestamp,
};

use self::rejection::check_open;
pub(crate) use self::submission::derive_uuid;
pub use self::{
    answers::answer,
    batches::drop_failed_items,
    caller::{
        JOIN_WINDOW_MS, is_joinable, overlapped_call, repeated_call, repetition_id, report_caller,
        unjoined_call,
    },
    calls::{
        CLAIM_MS, CallProgress, Resumption, call_progress, caller_step, claim, is_interrupted,
        is_interruption, resumption,
    },
    control::{
        RESTORE_ACTOR, Retry, cancel, cancel_run, last_run, pause, resume, retried_compensations,
        retry, retry_from, retry_in_bulk, unresolved_steps,
    },
    corrections::{RetryChanges, correct, reopen, retry_with_changes},
    drafts::{Proposal, RequestedPlan, plan, planner_will_continue, submit_draft},
    messages::{comment, signal},
    rejection::{Decision, Rejection},
    reports::{Report, ReportedFailure, report},
    requester::check_requester,
    resolutions::{ResolutionRequest, check_stays_stopped, resolve, resume_after_resolution},
    submission::{Submission, SubmissionEndpoint, intent_id, keyed_id, request_id, submit},
    votes::{Ballot, approve, reject, standing_options},
};
use super::state::{Execution, ExecutionState, Stage};

/// Returns the state of an execution, or a rejection if it does not exist or is corrupt.
pub fn require_existing(state: &Execution, id: ExecutionId) -> Result<&ExecutionState, Rejection> {
    match state {
        Execution::NeverReceived => Err(Rejection::ExecutionNotFound(id)),
        Execution::Valid(known) => Ok(known),
        Execution::Corrupt(_) => Err(Rejection::Corrupt),
    }
}

/// Returns the state of the execution that this intent started.
pub fn state_for_intent(
    state: &Execution,
    id: ExecutionId,
    intent: IntentId,
) -> Result<&ExecutionState, Rejection> {
    match require_existing(state, id) {
        Ok(known) if known.intent.intent_id == intent => Ok(known),
        Ok(_) | Err(Rejection::ExecutionNotFound(_)) => Err(Rejection::IntentNotFound(intent)),
        Err(rejection) => Err(rejection),
    }
}

/// Returns the state of the execution that a run belongs to. An unknown execution is reported as an unknown run.
pub fn state_for_run(state: &Execution, run: RunId) -> Result<&ExecutionState, Rejection> {
    match require_existing(state, run.execution) {
        Err(Rejection::ExecutionNotFound(_)) => Err(Rejection::RunNotFound(run)),
        found => found,
    }
}

/// Requests a new verdict on the plan. Appends nothing if a verdict is already pending.
pub fn verify(known: &ExecutionState, plan: PlanId, by: &Actor, now: Timestamp) -> Decision {
    check_open(known)?;
    let compiled = known.compiled().ok_or(Rejection::PlanNotFound(plan))?;
    if compiled.plan_id != plan {
        return Err(Rejection::PlanNotFound(plan));
    }
    match &known.stage {
        Stage::Compiled { .. } => Ok(Vec::new()),
        Stage::Verified(verified) => match verified.start {
            Some(mode) => Err(Rejection::AlreadyStarted(mode)),
            None => Ok(vec![
                PlanVerificationRequested {
                    execution_id: known.id,
                    plan_id: plan,
                    by: by.clone(),
                    requested_at: now,
                    rules: RULES_VERSION,
                }
                .into(),
            ]),
        },
        Stage::Running(run) => Err(Rejection::AlreadyStarted(run.mode)),
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => Err(Rejection::PlanNotFound(plan)),
    }
}

/// Starts a plan manually. The mode may be stricter than the intent's mode, but never looser. Starting twice
/// returns the same run.
pub fn start(
    known: &ExecutionState,
    plan: PlanId,
    mode: Option<Mode>,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    let requested_mode = mode.unwrap_or(known.intent.mode);
    if requested_mode < known.intent.mode {
        return Err(Rejection::ModeNotPermitted(requested_mode));
    }
    let has_plan = known
        .compiled()
        .is_some_and(|compiled| compiled.plan_id == plan);
    if !has_plan {
        check_open(known)?;
        return Err(Rejection::PlanNotFound(plan));
    }
    let same_run = |started: Mode| {
        if started == requested_mode {
            Ok(Vec::new())
        } else {
            Err(Rejection::AlreadyStarted(started))
        }
    };
    match &known.stage {
        // A duplicate request returns the same run, even after the run has finished.
        Stage::Running(run) | Stage::Failed { run: Some(run), .. } => same_run(run.mode),
        Stage::Completed { mode, .. } => same_run(*mode),
        Stage::Verified(_) if known.stop.is_some() => Err(Rejection::Finished(known.status())),
        Stage::Verified(verified) => match verified.start {
            Some(started) => same_run(started),
            None if verified.evaluated.verdict.verdict == Verdict::Blocked => {
                Err(Rejection::NotVerified(known.status()))
            }
            None if let Some(mode) = verified.mode(&known.intent) => same_run(mode),
            None => Ok(vec![
                ExecutionStartRequested {
                    execution_id: known.id,
                    plan_id: plan,
                    mode: requested_mode,
                    by: by.clone(),
                    requested_at: now,
                    rules: RULES_VERSION,
                }
                .into(),
            ]),
        },
        Stage::Failed { run: None, .. } | Stage::Rejected { .. } => {
            Err(Rejection::Finished(known.status()))
        }
        Stage::Compiled { .. }
        | Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. } => {
            check_open(known)?;
            Err(Rejection::NotVerified(known.status()))
        }
    }
}
