//! Events written by the executor, covering the lifecycle of runs and steps.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    canonical::Digest,
    concurrency::{ConcurrencyLimit, SlotHolder},
    connection::{ConnectionNeed, UsedConnection},
    facts::{ApprovalRule, Eligible},
    hold::HeldSteps,
    ids::{
        BlockId, ExecutionId, Fingerprint, Incarnation, Pin, PlanId, PrincipalId, QuestionId,
        RunId, StepId,
    },
    plan::{Finding, Mode},
    question::QuestionKind,
    task::RepeatedCall,
    time::Timestamp,
};

payload! {
    ExecutionStarted {
        execution_id: ExecutionId,
        run_id: RunId,
        plan_id: PlanId,
        mode: Mode,
        started_at: Timestamp,
    }

    /// The step needs a new verdict, because its inputs are now known or the policy has changed.
    StepProposed {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        /// The inputs, with all bindings resolved. Secrets appear as references.
        inputs: Value,
        inputs_digest: Digest,
        reason: ProposalReason,
        /// An earlier call with the same effect, because of which the step needs approval.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        repeats: Option<RepeatedCall>,
        proposed_at: Timestamp,
        catalogue: u64,
        #[serde(rename = "factsdigest")]
        facts_digest: Digest,
    }

    /// The step is waiting for approval.
    StepBlocked {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        blocked_at: Timestamp,
        reason: String,
        block_id: BlockId,
        plan_hash: Digest,
        inputs_digest: Digest,
        approval: ApprovalRule,
        /// The item whose verdict requires the approval, if the step is a batch that has already started.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        item: Option<StepId>,
        /// The personal account that the votes cover.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        connection: Option<UsedConnection>,
        /// The session with the tool's server that the votes cover, if it has run anything but reads.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        session: Option<Fingerprint>,
        expires_at: Timestamp,
        catalogue: u64,
        #[serde(rename = "factsdigest")]
        facts_digest: Digest,
    }

    /// A team that decides an approval request has changed. The votes of those who remain still count.
    ApproversChanged {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        block_id: BlockId,
        added: BTreeSet<Eligible>,
        removed: BTreeSet<Eligible>,
        changed_at: Timestamp,
        catalogue: u64,
    }

    /// A vote no longer counts, because the approver was revoked or lost the right to cast it. If the quorum had
    /// been reached, the step needs a new approval request.
    VoteLapsed {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        block_id: BlockId,
        voter: PrincipalId,
        cause: LapseCause,
        /// The principal that `cause` applies to, if that is not `voter` but the approver on whose behalf it voted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        approver: Option<PrincipalId>,
        lapsed_at: Timestamp,
        catalogue: u64,
    }

    /// Steps that are ready to run are waiting for holds to be lifted.
    ExecutionHeld {
        execution_id: ExecutionId,
        run_id: RunId,
        /// The held steps, each listed under the first hold that covers it.
        held: Vec<HeldSteps>,
        /// The sessions of their MCP servers in which the steps wait, if they may rely on their state.
        #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
        sessions: std::collections::BTreeMap<StepId, Fingerprint>,
        held_at: Timestamp,
        catalogue: u64,
        #[serde(rename = "factsdigest")]
        facts_digest: Digest,
    }

    /// A step is allowed to start, but must wait for a free slot of a concurrency limit.
    StepQueued {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        limit: ConcurrencyLimit,
        /// The session of its MCP server in which the call waits, if the call may rely on its state.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        session: Option<Fingerprint>,
        queued_at: Timestamp,
        catalogue: u64,
    }

    /// A step runs with its user's own account, and is waiting for the user to connect it or to allow a host.
    ConnectionRequested {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        need: ConnectionNeed,
        requested_at: Timestamp,
        expires_at: Timestamp,
        catalogue: u64,
    }

    /// A step that runs in its caller is allowed to start, and is waiting for the caller to claim it.
    StepOffered {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        offered_at: Timestamp,
        /// The time at which the execution fails if the step has not been claimed.
        expires_at: Timestamp,
        /// The time until which the step keeps its turn in the queue of a concurrency limit.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        turn_until: Option<Timestamp>,
        catalogue: u64,
    }

    /// The slots of a concurrency limit changed hands. A slot is taken before the step's start event is stored.
    SlotsUpdated {
        limit: ConcurrencyLimit,
        /// All current holders.
        holders: Vec<SlotHolder>,
        updated_at: Timestamp,
    }

    /// A payment, a message or an irreversible call can be repeated by mistake, for example because its outcome is unknown.
    /// The event belongs to the call's effect, and is stored before the call's failure.
    RepeatsUpdated {
        /// The recent calls with this effect that a repetition must be checked against, newest first.
        calls: Vec<GuardedCall>,
        /// When an execution last failed whose retry would have this effect.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        failed_at: Option<Timestamp>,
        /// The recent calls that started after such a failure, newest first. A retry must be checked against them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        successors: Vec<GuardedCall>,
        updated_at: Timestamp,
    }

    /// A step attempt started. This is a write-ahead record: the request is dispatched only after the event is
    /// stored.
    StepStarted {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        started_at: Timestamp,
        /// The attempt number. It starts at 1 and continues across runs.
        attempt: u32,
        /// Whether this attempt takes over one that another process abandoned. A takeover does not count as a
        /// retry.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        takeover: bool,
        /// Whether the attempt stands for a call that a restore may have lost. Nothing is sent, and its outcome is unknown.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_have_run: bool,
        owner: Incarnation,
        idempotency_key: Digest,
        pin: Pin,
        inputs_digest: Digest,
        /// The hash of the completion token in the dispatched request.
        token_hash: Digest,
        timeout_at: Timestamp,
        /// The approval request of the batch whose votes authorize this item.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        batch_approval: Option<BlockId>,
        /// The personal account whose credential the call uses.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        connection: Option<UsedConnection>,
        /// The session in which the call must run, because it was approved or queued for that one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        session: Option<Fingerprint>,
        catalogue: u64,
        #[serde(rename = "factsdigest")]
        facts_digest: Digest,
    }

    /// The tool of a running step requested input from the requester.
    QuestionAsked {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        attempt: u32,
        question_id: QuestionId,
        kind: QuestionKind,
        request: Value,
        asked_at: Timestamp,
        /// Equals `askedAt` if nobody can answer, for example in a scheduled run.
        expires_at: Timestamp,
    }

    /// The skill accepted the step and will complete it asynchronously.
    StepAccepted {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        attempt: u32,
        accepted_at: Timestamp,
        expires_at: Timestamp,
    }

    StepCompleted {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        completed_at: Timestamp,
        attempt: u32,
        output: Value,
        output_digest: Digest,
        /// The tool's result in its own protocol. The control plane does not interpret it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        native: Option<Value>,
        /// Differences between the output and the action's output schema. The worker requested that the output be
        /// kept anyway.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        deviations: Vec<Finding>,
    }

    StepFailed {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        failed_at: Timestamp,
        attempt: u32,
        error_code: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error_message: Option<String>,
        retryable: bool,
        outcome: EffectOutcome,
        /// The time of the next attempt. Present if the step will be retried.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        next_attempt_at: Option<Timestamp>,
        /// Whether the call never reached a worker or its tool. The step waits, and the call does not count against
        /// its retry limit.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unsent: bool,
        /// Present if the worker reported that its tool is temporarily unavailable.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unavailable: Option<Unavailable>,
        /// Present if the call succeeded, but its output does not satisfy the step's `poll` condition.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        polled: Option<Polled>,
        /// The tool's error in its own protocol. The control plane does not interpret it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        native: Option<Value>,
    }

    /// Policy and approvers allow a batch to start. Each item then runs as a step named `<stepId>-<index>`.
    BatchStarted {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        /// The length of the list.
        items: u32,
        /// The digest of the resolved inputs of all items.
        inputs_digest: Digest,
        started_at: Timestamp,
        catalogue: u64,
    }

    /// All items of a batch have finished, and the run continues.
    BatchFinished {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        completed: u32,
        /// The number of failed items. It is 0 unless the step continues on failure.
        failed: u32,
        finished_at: Timestamp,
    }

    StepSkipped {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        reason: String,
        /// Whether the step's own condition caused it to be skipped. Recorded from rules version 5.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_condition_false: bool,
        skipped_at: Timestamp,
        /// The log position of the catalog that the decision used. Present only if the catalog caused the step to
        /// be skipped.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        catalogue: Option<u64>,
        #[serde(rename = "factsdigest", default, skip_serializing_if = "Option::is_none")]
        facts_digest: Option<Digest>,
    }

    StepCompensated {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        reason: String,
        compensated_at: Timestamp,
    }

    /// The execution is stopping. No new steps start, and it ends once the steps in flight have ended.
    ExecutionStopping {
        execution_id: ExecutionId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        run_id: Option<RunId>,
        code: FailureCode,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        step_id: Option<StepId>,
        cause: String,
        stopping_at: Timestamp,
        /// The log position of the catalog that the decision used. Present only if the catalog caused the execution
        /// to stop.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        catalogue: Option<u64>,
        #[serde(rename = "factsdigest", default, skip_serializing_if = "Option::is_none")]
        facts_digest: Option<Digest>,
    }

    ExecutionCompleted {
        execution_id: ExecutionId,
        run_id: RunId,
        completed_at: Timestamp,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        outcome: Option<CompletionOutcome>,
    }

    ExecutionFailed {
        execution_id: ExecutionId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        run_id: Option<RunId>,
        failed_at: Timestamp,
        error_code: FailureCode,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error_message: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        problem: Option<Map<String, Value>>,
        /// The step that caused the failure.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        step_id: Option<StepId>,
        /// The time of a restore, if the execution may have continued without a record between the backup and that time.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restored_at: Option<Timestamp>,
        /// The log position of the catalog that the decision used. Present only if the catalog caused the failure.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        catalogue: Option<u64>,
        #[serde(rename = "factsdigest", default, skip_serializing_if = "Option::is_none")]
        facts_digest: Option<Digest>,
    }
}

/// A call that a later one with the same effect is checked against.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GuardedCall {
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    pub since: Timestamp,
}

/// The result of a poll that did not complete its step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Polled {
    pub output: Value,
}

/// The reason a step is re-evaluated before it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ProposalReason {
    /// The step's inputs depend on the outputs of other steps and are now known.
    InputsKnown,
    /// The step's last verdict used a bundle that is not the active one, a newer version of its skill classifies
    /// its action differently, or the requester has lost a grant.
    PolicyChanged,
    /// The step is about to start, and its verdict depends on the time or on a budget, or it repeats a call.
    AboutToStart,
}

/// A worker's request to wait for its tool, which is unreachable or rate-limited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Unavailable {
    /// The minimum delay before the next call, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// The maximum time to wait, in milliseconds, up to 15 minutes. Defaults to the step's timeout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

/// Whether a failed step may have taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EffectOutcome {
    NotDone,
    /// The outcome is unknown. The step is retried only with the same idempotency key, and is never compensated or
    /// skipped without a human decision.
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CompletionOutcome {
    Succeeded,
    /// The plan was evaluated, but no steps were run.
    Observed,
}

/// The reason a run failed.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum FailureCode {
    Cancelled,
    ApprovalRejected,
    ApprovalExpired,
    /// Policy denied a step on re-evaluation. A denial in the initial evaluation rejects the plan instead.
    PolicyBlocked,
    StepFailed,
    SkillUnavailable,
    DeadlineExceeded,
    /// The execution's history reached the maximum number of events.
    HistoryFull,
}

impl FailureCode {
    /// Returns whether `execution.retry` is allowed after this failure. A retry must not bypass a human or policy
    /// decision.
    pub const fn may_retry(self) -> bool {
        match self {
            Self::StepFailed
            | Self::SkillUnavailable
            | Self::DeadlineExceeded
            | Self::ApprovalExpired => true,
            Self::Cancelled | Self::ApprovalRejected | Self::PolicyBlocked | Self::HistoryFull => {
                false
            }
        }
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Cancelled => "CANCELLED",
            Self::ApprovalRejected => "APPROVAL_REJECTED",
            Self::ApprovalExpired => "APPROVAL_EXPIRED",
            Self::PolicyBlocked => "POLICY_BLOCKED",
            Self::StepFailed => "STEP_FAILED",
            Self::SkillUnavailable => "SKILL_UNAVAILABLE",
            Self::DeadlineExceeded => "DEADLINE_EXCEEDED",
            Self::HistoryFull => "HISTORY_FULL",
        }
    }
}

/// Why a vote lapsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LapseCause {
    /// The approver was revoked.
    Revoked,
    /// The approver lost a grant that the vote depended on.
    GrantRemoved,
}

impl VoteLapsed {
    /// Describes why the vote lapsed, such as "`ann` was revoked".
    pub fn describe(&self) -> String {
        let principal = self.approver.as_ref().unwrap_or(&self.voter);
        match self.cause {
            LapseCause::Revoked => format!("`{principal}` was revoked"),
            LapseCause::GrantRemoved => format!("`{principal}` is no longer an eligible approver"),
        }
    }
}
