//! An execution and its steps, as returned by queries.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    confirmation::ReportedConfirmation,
    events::intake::Resolution,
    facts::{Actor, DeputyPeriod, Eligible},
    hold::HeldSteps,
    ids::{
        ActionName, BlockId, ExecutionId, IntentId, Pin, PlanId, PrincipalId, RunId, ScheduleId,
        SignalName, StepId,
    },
    operations::{explanation::Pause, summary::CallSummary},
    plan::{Finding, Mode, RiskTier, Start, Status, Verdict},
    schedule::Occurrence,
    time::Timestamp,
};

message! {
    /// The current state of an execution, derived from its events.
    output ExecutionRecord {
        execution_id: ExecutionId,
        status: Status,
        created_at: Timestamp,
        updated_at: Timestamp,
    }, optional {
        /// The steps with an unknown outcome. A step is listed until an attempt succeeds or its outcome is
        /// reported.
        may_have_been_done: Vec<StepId>,
        /// The steps that a failed run did not reach, and that may have run between a backup and its restore. A retry gives them
        /// unknown outcomes, which an operator can resolve.
        unchecked: Vec<StepId>,
        intent_id: IntentId,
        plan_id: PlanId,
        run_id: RunId,
        risk_tier: RiskTier,
        requires_approval: bool,
        lane: LaneState,
        #[schemars(extend("x-pii" = true))]
        text: String,
        /// The requester.
        actor: Actor,
        channel_key: String,
        message: crate::operations::intent::SourceMessage,
        /// The event that the intent was published as.
        #[schemars(extend("x-pii" = true))]
        cloud_event: crate::events::intake::CloudEventKey,
        start: Start,
        mode: Mode,
        deadline_at: Timestamp,
        /// The schedule that submitted the execution.
        schedule: Occurrence,
        /// The task that the execution belongs to.
        task_id: crate::ids::TaskId,
        /// The plan's deterministic hash.
        plan_hash: Digest,
        verdict: Verdict,
        policy_version: Digest,
        /// The steps, ordered by ID. The completed items of a batch are omitted, except for the latest ones.
        steps: Vec<StepSummary>,
        /// The steps that have side effects but no compensation, in a plan that compensates other steps.
        not_undone: Vec<StepId>,
        /// The compensation steps that a retry runs again. Present if the execution failed and its rollback is
        /// incomplete.
        unfinished_compensations: Vec<StepId>,
        /// The external conditions that the execution is waiting for. Work pending in the control plane's own
        /// services is not listed.
        waiting_for: Vec<WaitingFor>,
        /// Present while the run is paused.
        paused: Pause,
        /// The holds that are blocking the execution's steps.
        held: Vec<HeldSteps>,
        /// The last 50 comments, oldest first.
        comments: Vec<Comment>,
        /// True if the execution is unfinished, and may have progressed between a backup and its restore.
        is_restored: bool,
        /// The time the requester disconnected, if it has not reconnected and the execution is unfinished.
        caller_disconnected_at: Timestamp,
        /// The time the requester collected the result.
        collected_at: Timestamp,
        /// The time at which the wait for a draft or a manual start times out.
        due_at: Timestamp,
        /// The reason the execution is stopping. Present while steps in flight finish.
        stopping: Failure,
        /// Whether the execution can be retried. Present if it failed.
        may_retry: bool,
        failure: Failure,
        /// The reasons the plan was rejected.
        findings: Vec<Finding>,
        /// The compiler's warnings about the plan.
        warnings: Vec<Finding>,
        /// The number of events that this record is derived from.
        version: u64,
    }

    output ExecutionSummary {
        execution_id: ExecutionId,
        status: Status,
        updated_at: Timestamp,
    }, optional {
        /// Whether any step has an unknown outcome. Use `execution.get` to see which.
        may_have_been_done: bool,
        risk_tier: RiskTier,
        lane: LaneState,
        created_at: Timestamp,
        #[schemars(extend("x-pii" = true))]
        text: String,
        actor_id: PrincipalId,
        requires_approval: bool,
        error_code: String,
        verdict: Verdict,
        channel_key: String,
        waiting_for: Vec<WaitingFor>,
        /// The execution mode. In `observe` mode, the plan was evaluated but no steps were run.
        mode: Mode,
        /// The schedule that submitted the execution.
        schedule_id: ScheduleId,
        /// The task that the execution belongs to, which may be implicit.
        task_id: crate::ids::TaskId,
        /// Present if `includeSummaries` is set, unless the execution's events cannot be read.
        summary: CallSummary,
    }

    /// A placeholder that exists only for compatibility with the reference contract. This control plane never sets
    /// it.
    output LaneState {
    }, optional {
        lane_key: String,
        lane_status: String,
        lane_phase: String,
        owner_role: String,
        evidence_bundle_count: u32,
        pending_approval_count: u32,
        recommended_next_lane: String,
    }

    output StepSummary {
        id: StepId,
        uses: Pin,
        action: ActionName,
        status: StepStatus,
        /// The number of attempts, including takeovers.
        attempts: u32,
    }, optional {
        /// Present while the step's outcome is unknown.
        may_have_been_done: Doubt,
        verdict: Verdict,
        tier: RiskTier,
        /// The reasons for the verdict.
        reasons: Vec<String>,
        /// What rules and budgets contributed to the verdict, as codes with values.
        causes: Vec<crate::facts::VerdictCause>,
        /// Present if the step would require approval without trial mode.
        trial: bool,
        /// Present if the end user's confirmation replaces an approval.
        confirmation: ReportedConfirmation,
        inputs_digest: Digest,
        /// Present while the step is waiting for approval.
        approval: OpenApproval,
        next_attempt_at: Timestamp,
        /// The deadline of the current attempt, or the time at which a timed wait ends.
        due_at: Timestamp,
        /// The error code of the last failed attempt, also while a retry is pending. It is `NO_WORKER` while the
        /// step waits for a worker. If this step stopped the run, the code gives the reason.
        error_code: String,
        error_message: String,
        /// The step's position in the plan, starting at 0. Each step comes after the steps it depends on.
        order: u32,
        /// The steps that must complete before this one starts.
        needs: Vec<StepId>,
        /// The steps that must either complete or be skipped before this one starts.
        after: Vec<StepId>,
        /// The step's condition. If it is false, the step is skipped.
        when: String,
        /// The step that this one compensates for, if the run fails or is cancelled after that step was performed.
        undoes: StepId,
        /// The reason the step was skipped. Present if its condition was false or a step that it needs was skipped.
        skipped_because: String,
        /// The time the step most recently started waiting for approval. This field, `startedAt`, `endedAt` and
        /// `votes` describe the current run, or the earlier run that completed the step.
        blocked_at: Timestamp,
        /// The time the first attempt started.
        started_at: Timestamp,
        /// The time the step completed, was skipped, or failed permanently.
        ended_at: Timestamp,
        /// The votes cast when the step was last blocked. They remain available after the decision.
        votes: Vec<CastVote>,
        /// Whether the step's outcome can be recorded with `execution.resolve`.
        may_resolve: bool,
        /// The most recent resolution that an operator recorded for the step.
        resolved: Resolved,
        /// Present if a user replaced the inputs specified in the plan.
        corrected: Corrected,
        /// The number of differences between the completed step's output and the action's output schema. Omitted if
        /// there are none. Use `includePayloads` to list them.
        output_deviations: u32,
        /// Present while the step is waiting for a tool that is unreachable or rate-limited.
        awaits_tool: bool,
        /// Present while the step is waiting for a free slot of a concurrency limit.
        queued: crate::concurrency::Queued,
        /// Present while the step is waiting for its user to connect an account, until `dueAt`.
        awaited_connection: crate::connection::ConnectionNeed,
        /// The personal account that the open approval request covers, or that the last attempt used.
        connection: crate::connection::UsedConnection,
        /// Present while the step is waiting for its caller to claim it, until `dueAt`.
        awaits_caller: bool,
        /// Present if the step is a completed read, which has no side effects.
        completed_read: bool,
        /// Present if the step completed after another attempt had an unknown outcome. That attempt may have taken
        /// effect, which the output does not necessarily show.
        repeated_after_unknown: bool,
        /// The name of the signal that the step is waiting for, if any.
        awaited_signal: SignalName,
        /// The tool's question that the requester has yet to answer. The step's `values` contain it.
        awaited_answer: crate::ids::QuestionId,
        /// The effects of this step's earlier completions, before `execution.retry` ran it again, oldest first.
        earlier_effects: Vec<crate::operations::approval::EarlierEffect>,
        /// Present if the step failed and the run continued, as its `onFailure` specifies.
        continued: bool,
        /// Present if the step is a batch whose list is known.
        batch: BatchProgress,
        /// The batch that the step belongs to, if it is an item or the compensation of one.
        item_of: StepId,
        /// True in a preview if the verdict may change once the outputs of other steps, or the task facts of items, are known.
        provisional: bool,
    }

    /// The items of a batch, counted by state.
    output BatchProgress {
        /// The length of the list.
        items: u32,
        /// The items that completed and were not compensated.
        completed: u32,
        compensated: u32,
        /// The items that failed, including those with an unknown outcome.
        failed: u32,
        /// The items whose condition is false.
        skipped: u32,
        /// The items that are running or have not started.
        remaining: u32,
        /// The items that approvers rejected, or that a retry dropped.
        dropped: Vec<DroppedItem>,
    }

    /// An item that was removed from a batch.
    output DroppedItem {
        step_id: StepId,
        by: PrincipalId,
        reason: String,
    }

    /// A record of who corrected a step's inputs, and why.
    output Corrected {
        by: PrincipalId,
        at: Timestamp,
        reason: String,
    }

    /// A comment on an execution.
    output Comment {
        by: PrincipalId,
        at: Timestamp,
        #[schemars(extend("x-pii" = true))]
        text: String,
    }

    /// An operator's resolution of a step that failed or had an unknown outcome.
    output Resolved {
        resolution: Resolution,
        by: PrincipalId,
        at: Timestamp,
        reason: String,
        /// The run that failed.
        run_id: RunId,
    }

    /// A vote for or against a step.
    output CastVote {
        /// The principal that sent the vote.
        by: PrincipalId,
        approves: bool,
        at: Timestamp,
    }, optional {
        /// The approver, if `by` acted on their behalf.
        on_behalf_of: PrincipalId,
    }

    /// The attempts of a step that have an unknown outcome.
    output Doubt {
        /// The attempts that received no response, or a response that left the outcome unknown.
        attempts: Vec<u32>,
        /// The time the first of these attempts ended.
        since: Timestamp,
        /// A human-readable description of the problem and how to resolve it.
        message: String,
    }

    /// A pending approval, including the values that an approver specifies in a vote.
    output OpenApproval {
        block_id: BlockId,
        plan_hash: Digest,
        inputs_digest: Digest,
        /// The number of distinct approvers required.
        quorum: u32,
        eligible: BTreeSet<Eligible>,
        /// Whether a vote must include the plan's hash.
        plan_hash_required: bool,
        votes: Vec<Vote>,
        expires_at: Timestamp,
        reason: String,
    }, optional {
        /// Additional approvers, each eligible for a limited period.
        deputies: Vec<DeputyPeriod>,
        /// The principals who cannot approve because they wrote or changed the inputs, or because the step
        /// acts for them. The requester is not listed.
        excluded: BTreeSet<PrincipalId>,
        /// Present if the vote covers a batch. To drop one item, reject the step `<stepId>-<index>`.
        batch: BatchProgress,
    }

    output Vote {
        /// The principal that sent the vote.
        by: PrincipalId,
        approved_at: Timestamp,
    }, optional {
        /// The approver, if `by` acted on their behalf.
        on_behalf_of: PrincipalId,
    }

    /// The reason an execution did not complete.
    output Failure {
        /// The error code from `execution.failed`, or the cause of the plan's rejection.
        code: String,
    }, optional {
        message: String,
        step_id: StepId,
        /// For a cancellation, whether steps may have run without a record, because a backup was restored.
        by_restore: bool,
    }
}

/// An external condition that an execution is waiting for.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum WaitingFor {
    /// A draft from an external planner.
    Draft,
    /// A manual start.
    Start,
    /// Approval of a step.
    Approval,
    /// A request to resume the paused run.
    Resume,
    /// The time of a step's next attempt.
    Retry,
    /// The result of an asynchronous step.
    Completion,
    /// The end of a timed wait.
    Time,
    /// The lifting of a hold.
    Hold,
    /// An external signal.
    Signal,
    /// A free slot of a concurrency limit.
    Capacity,
    /// The user, who must connect their account or allow a host to use it.
    Connection,
    /// The caller, which runs the step itself.
    Caller,
    /// The backup, before a call that is unsafe to repeat.
    Backup,
}

impl WaitingFor {
    pub const ALL: [Self; 13] = [
        Self::Draft,
        Self::Start,
        Self::Approval,
        Self::Resume,
        Self::Retry,
        Self::Completion,
        Self::Time,
        Self::Hold,
        Self::Signal,
        Self::Capacity,
        Self::Connection,
        Self::Caller,
        Self::Backup,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Start => "start",
            Self::Approval => "approval",
            Self::Resume => "resume",
            Self::Retry => "retry",
            Self::Completion => "completion",
            Self::Time => "time",
            Self::Hold => "hold",
            Self::Signal => "signal",
            Self::Capacity => "capacity",
            Self::Connection => "connection",
            Self::Caller => "caller",
            Self::Backup => "backup",
        }
    }
}

/// The status of a step.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum StepStatus {
    Pending,
    /// The step is waiting to be re-evaluated against current information.
    Proposed,
    /// The step can start as soon as its dependencies have completed.
    Permitted,
    /// The step is waiting for approval.
    Blocked,
    Started,
    RetryWait,
    /// The skill accepted the step and will complete it asynchronously.
    Waiting,
    Completed,
    Failed,
    /// The step was skipped, and `skippedBecause` gives the reason. If that field is omitted, either the run
    /// stopped before the step started or there was nothing to compensate, and only a retry can still run the step.
    Skipped,
    Compensated,
}

impl StepStatus {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Proposed => "proposed",
            Self::Permitted => "permitted",
            Self::Blocked => "blocked",
            Self::Started => "started",
            Self::RetryWait => "retry_wait",
            Self::Waiting => "waiting",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
            Self::Compensated => "compensated",
        }
    }
}

impl StepSummary {
    /// Returns whether the step failed without necessarily stopping the run, so that the execution's `failure` may omit it.
    pub fn is_isolated_failure(&self) -> bool {
        self.status == StepStatus::Failed && (self.continued.is_some() || self.item_of.is_some())
    }

    /// Returns whether the step ended with an error that a cancellation of its execution does not explain.
    pub fn has_own_error(&self) -> bool {
        use crate::step_error::StepError;
        let is_stop = |it: StepError| {
            it.is_retryable() || matches!(it, StepError::CalledOff | StepError::ToolCancelled)
        };
        let code = self.error_code.as_deref();
        code.is_some_and(|it| !StepError::parse(it).is_some_and(is_stop))
    }

    /// Returns whether a step with side effects completed after an attempt with an unknown outcome.
    pub fn is_repeated_write(&self) -> bool {
        self.repeated_after_unknown.is_some() && self.completed_read.is_none()
    }

    /// Returns whether the step had an effect that was not compensated, and that a new run would repeat.
    pub fn has_lasting_effect(&self) -> bool {
        let is_write = self.undoes.is_none() && self.completed_read.is_none();
        let has_completed = self
            .batch
            .as_ref()
            .map_or(self.status == StepStatus::Completed, |it| it.completed > 0);
        self.earlier_effects.is_some() || (has_completed && is_write)
    }
}

impl BatchProgress {
    /// Describes the counts, as in "12 items: 9 completed, 1 dropped, 2 remaining".
    pub fn describe(&self) -> String {
        let counts = [
            (self.completed as usize, "completed"),
            (self.compensated as usize, "compensated"),
            (self.failed as usize, "failed"),
            (self.skipped as usize, "skipped"),
            (self.dropped.len(), "dropped"),
            (self.remaining as usize, "remaining"),
        ];
        let parts: Vec<_> = counts
            .iter()
            .filter(|it| it.0 > 0)
            .map(|(count, state)| format!("{count} {state}"))
            .collect();
        let items = crate::wording::count(self.items.into(), "item");
        if parts.is_empty() {
            items
        } else {
            format!("{items}: {}", parts.join(", "))
        }
    }
}

impl Vote {
    /// Returns the principals that took part in the vote.
    pub fn names(&self) -> impl Iterator<Item = &PrincipalId> {
        std::iter::once(&self.by).chain(&self.on_behalf_of)
    }
}
