//! The reasons for rejecting a request.

use contracts::{
    event::Event,
    events::{executor::FailureCode, intake::Resolution},
    ids::{BlockId, ExecutionId, IntentId, PlanId, PrincipalId, RunId, SignalName, StepId},
    plan::{Finding, Mode, Status},
    time::Timestamp,
};

use crate::execution::state::ExecutionState;

/// The reason why a request was rejected. A rejection is a definitive response, never a transient error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("execution `{0}` not found")]
    ExecutionNotFound(ExecutionId),
    #[error("the execution has no intent `{0}`")]
    IntentNotFound(IntentId),
    #[error("the history of this execution is corrupt; see its incidents")]
    Corrupt,
    #[error("the execution has no plan `{0}`")]
    PlanNotFound(PlanId),
    #[error("the plan has no step `{0}`")]
    StepNotFound(StepId),
    #[error("`{0}` is not a running or failed item of its batch: `execution get` lists those")]
    ItemNotActive(StepId),
    #[error("the idempotency key was already used with a different request")]
    IdempotencyConflict,
    #[error("{}", describe_finished(*.0))]
    Finished(Status),
    #[error("the execution is not waiting for a draft: it is {0}")]
    NotAwaitingDraft(Status),
    #[error("the execution has no plan yet: it is waiting for a `draft` from an external planner")]
    DraftRequired,
    #[error("no external planner submitted a draft in time; submit the intent again")]
    DraftTimedOut,
    #[error("the draft does not compile; see the findings")]
    PlanRejected(Vec<Finding>),
    #[error("the draft uses features that are not supported yet; see the findings")]
    NotSupportedYet(Vec<Finding>),
    #[error("step `{0}` is not waiting for approval")]
    NoOpenBlock(StepId),
    #[error("block `{0}` is not the step's open approval request; review the step again")]
    BlockSuperseded(BlockId),
    #[error("the approval request expired at {0}")]
    ApprovalExpired(Timestamp),
    #[error("the requester cannot vote on their own request: another approver must vote")]
    RequesterCannotVote,
    #[error(
        "`{0}` wrote or changed the inputs of this step and cannot approve it: another approver must vote"
    )]
    AuthorCannotApprove(PrincipalId),
    #[error(
        "this step acts for `{0}`, who therefore cannot approve it: another approver must vote"
    )]
    EndUserCannotApprove(PrincipalId),
    #[error(
        "`{0}` has already taken part in a vote on this step, and counts only once: the next approver must vote with their own credential"
    )]
    AlreadyTookPart(PrincipalId),
    #[error("`{0}` is not eligible to vote on this step")]
    NotEligible(PrincipalId),
    #[error("the end user cannot confirm this call: an approver must vote")]
    NotConfirmable,
    #[error(
        "a token of this task cannot confirm its calls: the host must report the end user's answer"
    )]
    OnlyHostConfirms,
    #[error("`{0}` is not eligible to vote on this step until {1}")]
    NotEligibleYet(PrincipalId, Timestamp),
    #[error("`{0}` is no longer eligible to vote on this step")]
    NoLongerEligible(PrincipalId),
    #[error("this step is high risk: include the `planHash` of the plan that you reviewed")]
    PlanHashRequired,
    #[error("a standing approval is not possible, because {0}")]
    StandingNotPossible(String),
    #[error("the plan does not match the one that you reviewed")]
    PlanHashMismatch,
    #[error("the step's inputs do not match the ones that you reviewed")]
    InputsDigestMismatch,
    #[error("the plan has no verdict that allows it to start: the execution is {0}")]
    NotVerified(Status),
    #[error("the run was already started in mode `{0}`")]
    AlreadyStarted(Mode),
    #[error("mode `{0}` is less strict than the mode of the intent")]
    ModeNotPermitted(Mode),
    #[error("run `{0}` not found")]
    RunNotFound(RunId),
    #[error("run `{0}` has already finished")]
    RunEnded(RunId),
    #[error("the next run has not started yet: the execution is {0}")]
    NotRunning(Status),
    #[error("run `{0}` is not paused")]
    NotPaused(RunId),
    #[error(
        "the execution is {0}: only a failed run can be retried or resolved; during a rollback, you can resolve \
         only unknown outcomes and failed compensations"
    )]
    NotFailed(Status),
    #[error("the run ended with `{}`: a retry would bypass that decision", .0.as_str())]
    RetryNotPermitted(FailureCode),
    #[error("run `{0}` was compensated, so its plan cannot resume")]
    Compensated(RunId),
    #[error(
        "compensation `{0}` has nothing to reverse: its step had no effect or is already compensated"
    )]
    NothingToCompensate(StepId),
    #[error(
        "step `{0}` cannot be repeated during the rollback: resolve it as done or not done, or wait for the \
         rollback to finish"
    )]
    RollingBack(StepId),
    #[error(
        "the execution is still stopping: to prevent it from resuming, cancel it and then resolve the step"
    )]
    MayResume,
    #[error("the compensation of step `{0}` is running: wait for it to finish")]
    BeingCompensated(StepId),
    #[error(
        "the caller has received the failure and may have resubmitted the request: check whether it did, \
         then retry this execution individually"
    )]
    Collected,
    #[error(
        "{}: list each step to repeat in `confirm`; steps that required approval must be approved again",
        describe_unknown_outcomes(.0)
    )]
    OutcomeUnknown(Vec<StepId>),
    #[error(
        "{}: list each step to repeat in `confirm`; steps that required approval must be approved again",
        describe_completed_steps(.0)
    )]
    AlreadyCompleted(Vec<StepId>),
    #[error(
        "the inputs of step `{0}` cannot be changed because it has completed or has an unknown outcome: use \
         `from` to rerun a completed step, or first resolve the unknown outcome without resuming (`--no-resume`)"
    )]
    NotCorrectable(StepId),
    #[error(
        "item `{0}` cannot be dropped: the list has no such item, its condition is false, or it may already have run"
    )]
    NotDroppable(StepId),
    #[error(
        "the run has already continued after the failure of `{0}`, so the step cannot be resolved"
    )]
    AlreadyContinued(StepId),
    #[error(
        "a single item can be dropped, but not approved or corrected: reject the item, or approve its batch `{0}`"
    )]
    VoteOnBatch(StepId),
    #[error(
        "`{0}` cannot be dropped: specify a failed item of a batch that this retry resumes; if its outcome is unknown, first record the real one with `execution resolve --no-resume`"
    )]
    NotFailedItem(StepId),
    #[error(
        "this would change or repeat the list of batch `{0}`, which is not possible: retry without `from`, and submit any other work as a new request"
    )]
    BatchIsFixed(StepId),
    #[error(
        "step `{step}` has an unknown outcome, and repeating `{input}` could change its inputs or those of its \
         compensation: first resolve `{step}` without resuming (`--no-resume`)"
    )]
    FeedsUnknownOutcome { input: StepId, step: StepId },
    #[error("the inputs do not match the action's schema; see the findings")]
    InputsInvalid(Vec<Finding>),
    #[error("nothing to resolve: step `{0}` has not failed and has no unknown outcome")]
    NothingToResolve(StepId),
    #[error("`{by}` already reported at {at} that step `{step}` {}: {reason}", .resolution.told())]
    AlreadyResolved {
        step: StepId,
        resolution: Resolution,
        by: PrincipalId,
        at: Timestamp,
        reason: String,
    },
    #[error(
        "`{0}` cannot resolve this step: it must be resolved by a user who neither requested it nor changed \
         its inputs"
    )]
    NotEligibleToResolve(PrincipalId),
    #[error("the output does not match the action's schema: pass a complete `output` (`--output`)")]
    OutputInvalid(Vec<Finding>),
    #[error("`{by}` already sent the signal `{name}` with different data at {at}")]
    AlreadySignalled {
        name: SignalName,
        by: PrincipalId,
        at: Timestamp,
    },
    #[error("no step is waiting for the signal `{name}`: {}", describe_expected_signals(.awaited))]
    SignalNotAwaited {
        name: SignalName,
        awaited: Vec<SignalName>,
    },
    #[error("the execution has reached the limit of {0} signals")]
    TooManySignals(usize),
    #[error("only the requester, `{0}`, can report the caller state of this execution")]
    NotRequester(PrincipalId),
    #[error("the token does not match any attempt of step `{0}`")]
    TokenInvalid(StepId),
    #[error("step `{0}` is not running, or a later attempt has started")]
    StepNotInFlight(StepId),
    #[error("a different result was already reported for step `{0}`")]
    AlreadyReported(StepId),
    #[error(transparent)]
    Answer(#[from] crate::execution::questions::AnswerError),
}

impl Rejection {
    /// Returns the stable error code used in responses.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::ExecutionNotFound(_) => "EXECUTION_NOT_FOUND",
            Self::IntentNotFound(_) => "INTENT_NOT_FOUND",
            Self::Corrupt => "EXECUTION_CORRUPT",
            Self::PlanNotFound(_) => "PLAN_NOT_FOUND",
            Self::StepNotFound(_) | Self::ItemNotActive(_) => "STEP_NOT_FOUND",
            Self::IdempotencyConflict => "IDEMPOTENCY_CONFLICT",
            Self::Finished(_) => "EXECUTION_ENDED",
            Self::NotAwaitingDraft(_) => "NOT_AWAITING_DRAFT",
            Self::DraftRequired => "DRAFT_REQUIRED",
            Self::DraftTimedOut | Self::PlanRejected(_) => "PLAN_REJECTED",
            Self::NotSupportedYet(_) => "NOT_SUPPORTED_YET",
            Self::NoOpenBlock(_) | Self::BlockSuperseded(_) => "NO_OPEN_BLOCK",
            Self::ApprovalExpired(_) => "APPROVAL_EXPIRED",
            Self::RequesterCannotVote
            | Self::AuthorCannotApprove(_)
            | Self::EndUserCannotApprove(_) => "REQUESTER_CANNOT_APPROVE",
            Self::AlreadyTookPart(_)
            | Self::NotEligible(_)
            | Self::NotConfirmable
            | Self::OnlyHostConfirms
            | Self::NotEligibleYet(..)
            | Self::NoLongerEligible(_) => "NOT_ELIGIBLE",
            Self::PlanHashRequired => "PLAN_HASH_REQUIRED",
            Self::StandingNotPossible(_) => "STANDING_NOT_POSSIBLE",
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
            | Self::Compensated(_)
            | Self::NothingToCompensate(_)
            | Self::Collected => "RETRY_NOT_PERMITTED",
            Self::OutcomeUnknown(_)
            | Self::AlreadyCompleted(_)
            | Self::FeedsUnknownOutcome { .. } => "MAY_HAVE_BEEN_DONE",
            Self::NothingToResolve(_) => "NOTHING_TO_RESOLVE",
            Self::AlreadyResolved { .. } => "ALREADY_RESOLVED",
            Self::AlreadySignalled { .. } => "ALREADY_SIGNALLED",
            Self::TooManySignals(_)
            | Self::SignalNotAwaited { .. }
            | Self::NotCorrectable(_)
            | Self::NotDroppable(_)
            | Self::AlreadyContinued(_)
            | Self::VoteOnBatch(_)
            | Self::NotFailedItem(_)
            | Self::BatchIsFixed(_)
            | Self::InputsInvalid(_)
            | Self::OutputInvalid(_) => "INVALID_INPUT",
            Self::NotEligibleToResolve(_) => "MAY_NOT_RESOLVE",
            Self::NotRequester(_) => "FORBIDDEN",
            Self::Answer(error) => error.code(),
            Self::TokenInvalid(_) => "TOKEN_INVALID",
            Self::StepNotInFlight(_) => "STEP_NOT_IN_FLIGHT",
            Self::AlreadyReported(_) => "ALREADY_REPORTED",
        }
    }

    /// Returns the findings about the draft, inputs or output, if they caused the rejection.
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

fn describe_finished(status: Status) -> String {
    if status == Status::Stopping {
        return "the execution is already stopping: to delay a compensation, place a hold on its skill, and to prevent \
                it, reject its approval request"
            .to_owned();
    }
    format!("the execution is {status} and accepts no more requests")
}

fn describe_expected_signals(signals: &[SignalName]) -> String {
    let names: Vec<_> = signals.iter().map(|name| format!("`{name}`")).collect();
    match names.as_slice() {
        [] => "the plan expects no signals".to_owned(),
        names => format!("the plan expects {}", names.join(", ")),
    }
}

fn describe_unknown_outcomes(steps: &[StepId]) -> String {
    format!("{} may already have taken effect", format_steps(steps))
}

fn describe_completed_steps(steps: &[StepId]) -> String {
    let were = if steps.len() == 1 { "was" } else { "were" };
    format!("{} {were} already completed", format_steps(steps))
}

fn format_steps(steps: &[StepId]) -> String {
    let names: Vec<_> = steps.iter().map(|step| format!("`{step}`")).collect();
    let steps = if names.len() == 1 { "step" } else { "steps" };
    format!("{steps} {}", names.join(", "))
}

/// The events to append. The list is empty if the same request was already applied.
pub type Decision = Result<Vec<Event>, Rejection>;

/// Rejects a request if the execution has finished or is stopping.
pub(super) fn check_open(known: &ExecutionState) -> Result<(), Rejection> {
    if known.is_finished() || known.stop.is_some() {
        Err(Rejection::Finished(known.status()))
    } else if known.head.version >= known.events_max() {
        // The execution has reached its event limit, so the executor will stop it on its next decision.
        Err(Rejection::Finished(Status::Stopping))
    } else {
        Ok(())
    }
}
