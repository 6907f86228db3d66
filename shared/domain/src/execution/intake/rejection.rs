//! The reasons why a request is refused.

use contracts::{
    event::Event,
    events::{executor::FailureCode, intake::Resolution},
    ids::{BlockId, ExecutionId, IntentId, PlanId, PrincipalId, RunId, SignalName, StepId},
    plan::{Finding, Mode, Status},
    time::Timestamp,
};

use crate::execution::state::Known;

/// The reason why a request is refused. A rejection is an answer, never a reason to try again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("there is no execution `{0}`")]
    ExecutionNotFound(ExecutionId),
    #[error("the execution has no intent `{0}`")]
    IntentNotFound(IntentId),
    #[error("the history of this execution does not hold together; see its incidents")]
    Corrupt,
    #[error("the execution has no plan `{0}`")]
    PlanNotFound(PlanId),
    #[error("the plan has no step `{0}`")]
    StepNotFound(StepId),
    #[error("the idempotency key was used before with another request")]
    IdempotencyConflict,
    #[error("{}", ended(*.0))]
    Ended(Status),
    #[error("no draft is awaited: the execution is {0}")]
    NotAwaitingDraft(Status),
    #[error("there is no plan before a `draft` is sent; an outside planner was asked for one")]
    DraftRequired,
    #[error("no outside planner offered a draft in time; submit the intent again")]
    DraftTimedOut,
    #[error("the draft does not compile; the findings say why")]
    PlanRejected(Vec<Finding>),
    #[error("the draft asks for what is not supported yet; the findings name it")]
    NotSupportedYet(Vec<Finding>),
    #[error("step `{0}` is not waiting for a vote")]
    NoOpenBlock(StepId),
    #[error("block `{0}` of this step is not the open one; look at the step again")]
    BlockSuperseded(BlockId),
    #[error("the time to vote ended at {0}")]
    ApprovalExpired(Timestamp),
    #[error("the requester cannot vote on their own request: another approver must")]
    RequesterCannotVote,
    #[error(
        "`{0}` wrote or changed the inputs of this step, and so cannot approve it: another approver must"
    )]
    AuthorCannotApprove(PrincipalId),
    #[error("`{0}` may not vote on this step")]
    NotEligible(PrincipalId),
    #[error("`{0}` may vote on this step from {1} on")]
    NotEligibleYet(PrincipalId, Timestamp),
    #[error("the period in which `{0}` could vote on this step is over")]
    NoLongerEligible(PrincipalId),
    #[error("this step is high risk: send the `planHash` that you looked at")]
    PlanHashRequired,
    #[error("the plan is not the one that you looked at")]
    PlanHashMismatch,
    #[error("the inputs of the step are not the ones that you looked at")]
    InputsDigestMismatch,
    #[error("the plan has no verdict that allows a start: the execution is {0}")]
    NotVerified(Status),
    #[error("the run was started before, in mode `{0}`")]
    AlreadyStarted(Mode),
    #[error("mode `{0}` would loosen what the intent asked for")]
    ModeNotPermitted(Mode),
    #[error("there is no run `{0}`")]
    RunNotFound(RunId),
    #[error("run `{0}` has ended")]
    RunEnded(RunId),
    #[error("the next run has not begun yet: the execution is {0}")]
    NotRunning(Status),
    #[error("run `{0}` is not paused")]
    NotPaused(RunId),
    #[error(
        "the execution is {0}: only a failed run can be retried or resolved, except for unknown outcomes and \
         compensations during a rollback"
    )]
    NotFailed(Status),
    #[error("the run ended with `{}`: a retry would bypass that decision", .0.as_str())]
    RetryNotPermitted(FailureCode),
    #[error("run `{0}` was compensated, so its plan cannot resume")]
    Undone(RunId),
    #[error(
        "compensation `{0}` has nothing to reverse: its step had no effect, or is already compensated"
    )]
    NothingToCompensate(StepId),
    #[error(
        "step `{0}` cannot be repeated during the rollback: resolve it as done or not done, or wait until the \
         rollback has ended"
    )]
    RollingBack(StepId),
    #[error(
        "the execution is still stopping: to keep it from resuming, cancel it and then resolve the step"
    )]
    MayResume,
    #[error("the compensation of step `{0}` is running: wait until it has ended")]
    BeingCompensated(StepId),
    #[error(
        "its caller has received the failure and may have repeated the request: check that, then retry this \
         execution individually"
    )]
    Collected,
    #[error(
        "{}: a repetition must be listed in `confirm`, and requires a new approval if the step needed one",
        may_have_been_done(.0)
    )]
    MayHaveBeenDone(Vec<StepId>),
    #[error(
        "{}: to have it done again all the same, name it in `confirm`, and people will be asked anew \
         where they had to approve it",
        were_done(.0)
    )]
    WasDone(Vec<StepId>),
    #[error(
        "the inputs of step `{0}` cannot change, because it has completed or has an unknown outcome: a \
         completed step needs `from`, and an unknown outcome must be resolved first"
    )]
    NotToCorrect(StepId),
    #[error(
        "step `{step}` has an unknown outcome, and repeating `{input}` could change its inputs or those of its \
         compensation: first resolve `{step}` without resuming (`--no-resume`)"
    )]
    FeedsUnknownOutcome { input: StepId, step: StepId },
    #[error("the inputs do not fit the action; the findings say why")]
    InputsInvalid(Vec<Finding>),
    #[error("nothing is in doubt about step `{0}`, and it has not failed")]
    NothingToResolve(StepId),
    #[error("`{by}` said at {at} that step `{step}` {}: {reason}", .resolution.told())]
    AlreadyResolved {
        step: StepId,
        resolution: Resolution,
        by: PrincipalId,
        at: Timestamp,
        reason: String,
    },
    #[error(
        "`{0}` cannot resolve this step: that requires a user who neither requested it nor changed its inputs"
    )]
    MayNotResolve(PrincipalId),
    #[error("the output does not match the action's schema: pass a complete `output` (`--output`)")]
    OutputInvalid(Vec<Finding>),
    #[error("`{by}` sent something else under `{name}` at {at}")]
    AlreadySignalled {
        name: SignalName,
        by: PrincipalId,
        at: Timestamp,
    },
    #[error("no step waits for the signal `{name}`: {}", expected(.awaited))]
    SignalNotAwaited {
        name: SignalName,
        awaited: Vec<SignalName>,
    },
    #[error("the execution has {0} signals, and takes no more")]
    TooManySignals(usize),
    #[error("only `{0}`, who submitted this execution, can report on its caller")]
    NotRequester(PrincipalId),
    #[error("the token is of no attempt of step `{0}`")]
    TokenInvalid(StepId),
    #[error("step `{0}` is not under way, or by a later attempt")]
    StepNotInFlight(StepId),
    #[error("something else was reported of step `{0}`")]
    AlreadyReported(StepId),
}

impl Rejection {
    /// The stable code that answers contain.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::ExecutionNotFound(_) => "EXECUTION_NOT_FOUND",
            Self::IntentNotFound(_) => "INTENT_NOT_FOUND",
            Self::Corrupt => "EXECUTION_CORRUPT",
            Self::PlanNotFound(_) => "PLAN_NOT_FOUND",
            Self::StepNotFound(_) => "STEP_NOT_FOUND",
            Self::IdempotencyConflict => "IDEMPOTENCY_CONFLICT",
            Self::Ended(_) => "EXECUTION_ENDED",
            Self::NotAwaitingDraft(_) => "NOT_AWAITING_DRAFT",
            Self::DraftRequired => "DRAFT_REQUIRED",
            Self::DraftTimedOut | Self::PlanRejected(_) => "PLAN_REJECTED",
            Self::NotSupportedYet(_) => "NOT_SUPPORTED_YET",
            Self::NoOpenBlock(_) | Self::BlockSuperseded(_) => "NO_OPEN_BLOCK",
            Self::ApprovalExpired(_) => "APPROVAL_EXPIRED",
            Self::RequesterCannotVote | Self::AuthorCannotApprove(_) => "REQUESTER_CANNOT_APPROVE",
            Self::NotEligible(_) | Self::NotEligibleYet(..) | Self::NoLongerEligible(_) => {
                "NOT_ELIGIBLE"
            }
            Self::PlanHashRequired => "PLAN_HASH_REQUIRED",
            Self::PlanHashMismatch => "PLAN_HASH_MISMATCH",
            Self::InputsDigestMismatch => "INPUTS_DIGEST_MISMATCH",
            Self::NotVerified(_) => "NOT_VERIFIED",
            Self::AlreadyStarted(_) => "ALREADY_STARTED",
            Self::ModeNotPermitted(_) => "MODE_NOT_PERMITTED",
            Self::RunNotFound(_) => "RUN_NOT_FOUND",
            Self::RunEnded(_) => "RUN_ENDED",
            Self::NotRunning(_) => "NOT_RUNNING",
            Self::NotPaused(_) => "NOT_PAUSED",
            Self::NotFailed(_)
            | Self::MayResume
            | Self::RollingBack(_)
            | Self::BeingCompensated(_) => "NOT_FAILED",
            Self::RetryNotPermitted(_)
            | Self::Undone(_)
            | Self::NothingToCompensate(_)
            | Self::Collected => "RETRY_NOT_PERMITTED",
            Self::MayHaveBeenDone(_) | Self::WasDone(_) | Self::FeedsUnknownOutcome { .. } => {
                "MAY_HAVE_BEEN_DONE"
            }
            Self::NothingToResolve(_) => "NOTHING_TO_RESOLVE",
            Self::AlreadyResolved { .. } => "ALREADY_RESOLVED",
            Self::AlreadySignalled { .. } => "ALREADY_SIGNALLED",
            Self::TooManySignals(_)
            | Self::SignalNotAwaited { .. }
            | Self::NotToCorrect(_)
            | Self::InputsInvalid(_)
            | Self::OutputInvalid(_) => "INVALID_INPUT",
            Self::MayNotResolve(_) => "MAY_NOT_RESOLVE",
            Self::NotRequester(_) => "FORBIDDEN",
            Self::TokenInvalid(_) => "TOKEN_INVALID",
            Self::StepNotInFlight(_) => "STEP_NOT_IN_FLIGHT",
            Self::AlreadyReported(_) => "ALREADY_REPORTED",
        }
    }

    /// The faults of the draft or the output, if they are the reason.
    pub fn findings(&self) -> &[Finding] {
        if let Self::PlanRejected(findings)
        | Self::NotSupportedYet(findings)
        | Self::OutputInvalid(findings)
        | Self::InputsInvalid(findings) = self
        {
            findings
        } else {
            &[]
        }
    }
}

fn ended(status: Status) -> String {
    if status == Status::Stopping {
        return "the execution is already stopping: to delay a compensation, place a hold on its skill, and to prevent \
                it, reject its approval request"
            .to_owned();
    }
    format!("the execution is {status} and accepts no more requests")
}

fn expected(signals: &[SignalName]) -> String {
    let names: Vec<_> = signals.iter().map(|name| format!("`{name}`")).collect();
    match names.as_slice() {
        [] => "the plan expects no signal".to_owned(),
        names => format!("the plan expects {}", names.join(", ")),
    }
}

fn may_have_been_done(steps: &[StepId]) -> String {
    format!("{} may have been done already", named(steps))
}

fn were_done(steps: &[StepId]) -> String {
    let were = if steps.len() == 1 { "was" } else { "were" };
    format!("{} {were} done already", named(steps))
}

fn named(steps: &[StepId]) -> String {
    let names: Vec<_> = steps.iter().map(|step| format!("`{step}`")).collect();
    let steps = if names.len() == 1 { "step" } else { "steps" };
    format!("{steps} {}", names.join(", "))
}

/// Events to append. There are none if the same request was carried out before.
pub type Decision = Result<Vec<Event>, Rejection>;

/// Refuses a request to an execution that goes no further.
pub(super) fn open(known: &Known) -> Result<(), Rejection> {
    if known.is_ended() || known.stop.is_some() {
        Err(Rejection::Ended(known.status()))
    } else if known.head.version >= known.rules.events_max() {
        // The history is full. The executor stops the execution as soon as it looks.
        Err(Rejection::Ended(Status::Stopping))
    } else {
        Ok(())
    }
}
