//! The `controlPlane.execution.*` operations, which control and query executions.
//!
//! * [`record`]: an execution and its steps, as returned by queries

mod record;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    bounds::{LIMIT_MAX, SEARCH_CHARS_MAX},
    several::Several,
};
use crate::{
    canonical::Digest,
    events::intake::{CallerState, Resolution},
    ids::{
        BlockId, ExecutionId, PlanId, PrincipalId, RunId, ScheduleId, SignalName, SkillKey, StepId,
        TaskId, WorkspaceId,
    },
    plan::{Mode, RiskTier, Status, Verdict},
    position::Positions,
    time::Timestamp,
};

use super::{
    explanation::Explained,
    summary::CallSummary,
    trace::{Stage, StepValues},
};

pub use record::{
    BatchProgress, CastVote, Comment, Corrected, Doubt, DroppedItem, ExecutionRecord,
    ExecutionSummary, Failure, LaneState, OpenApproval, Resolved, StepStatus, StepSummary, Vote,
    WaitingFor,
};

message! {
    /// `controlPlane.execution.start`: Starts running a verified plan. Repeating the request returns the same run.
    input StartInput {
        execution_id: ExecutionId,
        plan_id: PlanId,
    }, optional {
        /// The execution mode. It can be stricter than the intent's mode, but never less strict.
        mode: Mode,
    }

    output StartOutput {
        run_id: RunId,
        status: Status,
        started_at: Timestamp,
    }, optional {
        plan_hash: Digest,
        position: Positions,
    }

    /// `controlPlane.execution.approve`: Casts a vote to approve a blocked step.
    input ApproveInput {
        execution_id: ExecutionId,
        step_id: StepId,
        /// The approver. Specifying anyone other than the caller requires the `act-as` grant.
        approved_by: PrincipalId,
    }, optional {
        note: String,
        /// The hash of the plan that the approver reviewed. Required if the risk tier is `high`.
        plan_hash: Digest,
        /// The digest of the inputs that the approver reviewed.
        inputs_digest: Digest,
        /// The round of voting that the vote applies to. Defaults to the open round.
        block_id: BlockId,
        /// Also allows later calls of the action in the same task, if every approver of this step requests that.
        /// Rejected if the step is high risk or belongs to no task.
        standing: crate::task::StandingRequest,
    }

    output ApproveOutput {
        execution_id: ExecutionId,
        step_id: StepId,
        status: Status,
        approved_at: Timestamp,
    }, optional {
        block_id: BlockId,
        plan_hash: Digest,
        position: Positions,
    }

    /// `controlPlane.execution.reject`: Casts a vote to reject a blocked step, which ends the run.
    input RejectInput {
        execution_id: ExecutionId,
        step_id: StepId,
        /// The approver. Specifying anyone other than the caller requires the `act-as` grant.
        rejected_by: PrincipalId,
        reason: String,
    }, optional {
        plan_hash: Digest,
        inputs_digest: Digest,
        /// The round of voting that the vote applies to. Defaults to the open round.
        block_id: BlockId,
    }

    output RejectOutput {
        execution_id: ExecutionId,
        step_id: StepId,
        status: Status,
        rejected_at: Timestamp,
    }, optional {
        block_id: BlockId,
        plan_hash: Digest,
        position: Positions,
    }

    /// `controlPlane.execution.cancel`: Cancels an execution. No new steps start. Running calls are cancelled,
    /// but payments and irreversible calls finish.
    input CancelInput {
        execution_id: ExecutionId,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        cancelled_by: PrincipalId,
    }, optional {
        reason: String,
    }

    output CancelOutput {
        execution_id: ExecutionId,
        status: Status,
        cancelled_at: Timestamp,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.execution.pause`: Pauses a run. No new steps start, steps in flight are allowed to finish, and
    /// votes are still accepted.
    input PauseInput {
        run_id: RunId,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        paused_by: PrincipalId,
    }, optional {
        reason: String,
    }

    output PauseOutput {
        run_id: RunId,
        status: Status,
        paused_at: Timestamp,
    }, optional {
        execution_id: ExecutionId,
        position: Positions,
    }

    /// `controlPlane.execution.resume`: Resumes a paused run.
    input ResumeInput {
        run_id: RunId,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        resumed_by: PrincipalId,
    }, optional {
    }

    output ResumeOutput {
        run_id: RunId,
        status: Status,
        resumed_at: Timestamp,
    }, optional {
        execution_id: ExecutionId,
        position: Positions,
    }

    /// `controlPlane.execution.retry`: Starts a new run that continues from where a failed run stopped. Completed
    /// steps are not repeated.
    input RetryInput {
        /// The run that failed.
        run_id: RunId,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        retried_by: PrincipalId,
    }, optional {
        reason: String,
        /// The steps to run again even though they may already have taken effect. List every step reported in the
        /// `MAY_HAVE_BEEN_DONE` error. Steps that required approval must be approved again.
        confirm: Vec<StepId>,
        /// A completed step to run again, together with all steps that completed after it. Any of these steps that
        /// have side effects must be listed in `confirm`.
        from: StepId,
        /// Replacement inputs for steps that have yet to run, keyed by step ID. Provide the complete inputs for
        /// each step.
        #[schemars(extend("x-pii" = true))]
        inputs: BTreeMap<StepId, Map<String, Value>>,
        /// Failed batch items to drop instead of running them again.
        drop: Vec<StepId>,
    }

    output RetryOutput {
        /// The new run.
        run_id: RunId,
        status: Status,
        /// The phase that is retried.
        phase: Stage,
        retried_at: Timestamp,
    }, optional {
        execution_id: ExecutionId,
        position: Positions,
    }

    /// `controlPlane.execution.correct`: Replaces the inputs of a step. The caller must be eligible to vote on it.
    /// Policy evaluates the new inputs, and voting starts again. Not in the reference contract.
    input CorrectInput {
        execution_id: ExecutionId,
        step_id: StepId,
        /// The complete inputs of the step, with secrets as references.
        #[schemars(extend("x-pii" = true))]
        inputs: Map<String, Value>,
        /// The reason for the correction, shown to the requester.
        #[schemars(length(min = 1))]
        reason: String,
    }, optional {
        block_id: BlockId,
        /// The digest of the inputs that the caller reviewed.
        inputs_digest: Digest,
    }

    output CorrectOutput {
        execution_id: ExecutionId,
        step_id: StepId,
        status: Status,
        corrected_at: Timestamp,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.execution.signal`: Sends an external signal that a `core.signal` step waits for. The signal
    /// may arrive before the step starts. Only the first signal with a given name is used. Not in the reference
    /// contract.
    input SignalInput {
        execution_id: ExecutionId,
        name: SignalName,
    }, optional {
        /// The signal's payload, up to 64 KiB. The step returns it as `data`.
        data: Value,
    }

    output SignalOutput {
        execution_id: ExecutionId,
        name: SignalName,
        status: Status,
        signalled_at: Timestamp,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.execution.comment`: Adds a comment that gives approvers more context about the request. Not in
    /// the reference contract.
    input CommentInput {
        execution_id: ExecutionId,
        #[schemars(length(min = 1, max = 2000), extend("x-pii" = true))]
        text: String,
    }

    output CommentOutput {
        execution_id: ExecutionId,
        commented_at: Timestamp,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.execution.caller.report`: Reports that the requester has disconnected, is waiting again, or
    /// has collected the result. A report that does not apply to the execution's status has no effect. Not in the
    /// reference contract.
    input CallerReportInput {
        execution_id: ExecutionId,
        state: CallerState,
    }, optional {
        /// The caller's own ID for the request that waits for the result. Once that request is reported as disconnected, it
        /// cannot collect the result, because nobody reads its response.
        request_id: crate::ids::Fingerprint,
    }

    output CallerReportOutput {
        execution_id: ExecutionId,
        status: Status,
    }, optional {
        /// True if `requestId` identifies the request that created the execution.
        is_first_request: bool,
        position: Positions,
    }

    /// `controlPlane.execution.resolve`: Records the actual outcome of a step whose run failed. Once every step
    /// that is unsafe to repeat automatically is resolved, the execution resumes as it does after
    /// `controlPlane.execution.retry`. Not in the reference contract.
    input ResolveInput {
        execution_id: ExecutionId,
        step_id: StepId,
        resolution: Resolution,
        /// How the outcome was determined. This is stored in the execution's history.
        #[schemars(length(min = 1))]
        reason: String,
    }, optional {
        /// The step's output, which must match the action's output schema. Allowed only with `done`. Defaults to an
        /// empty object.
        output: Value,
        /// The failed run that the caller reviewed. Defaults to the latest run.
        run_id: RunId,
        /// Whether to resume the execution. If `false`, the outcome is only recorded and the execution stays
        /// stopped. Defaults to `true`.
        resume: bool,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        resolved_by: PrincipalId,
    }

    output ResolveOutput {
        execution_id: ExecutionId,
        step_id: StepId,
        resolution: Resolution,
        status: Status,
        resolved_at: Timestamp,
    }, optional {
        /// The principal that first recorded this resolution.
        resolved_by: PrincipalId,
        /// The resumed run. Omitted while other steps still need to be resolved.
        run_id: RunId,
        /// Other steps with an unknown outcome that must be resolved before the execution resumes.
        unresolved: Vec<StepId>,
        position: Positions,
    }

    /// `controlPlane.execution.abort`: Cancels an execution by run ID. Otherwise identical to
    /// `controlPlane.execution.cancel`.
    input AbortInput {
        run_id: RunId,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        aborted_by: PrincipalId,
    }, optional {
        reason: String,
    }

    output AbortOutput {
        run_id: RunId,
        status: Status,
        aborted_at: Timestamp,
    }, optional {
        execution_id: ExecutionId,
        position: Positions,
    }

    /// `controlPlane.execution.shutdown`: Identical to `controlPlane.execution.abort`. Every way of ending a run
    /// early behaves like `controlPlane.execution.cancel`.
    input ShutdownInput {
        run_id: RunId,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        shutdown_by: PrincipalId,
    }, optional {
        reason: String,
    }

    output ShutdownOutput {
        run_id: RunId,
        status: Status,
        shutdown_at: Timestamp,
    }, optional {
        execution_id: ExecutionId,
        position: Positions,
    }

    /// `controlPlane.execution.get`: Returns an execution and its steps.
    input GetInput {
        execution_id: ExecutionId,
    }, optional {
        /// Whether to include each step's inputs and output. Also requires the `trace.read` and `trace.payloads`
        /// grants, unless the caller is the requester.
        include_payloads: bool,
        /// Whether to return secrets unmasked. Requires the same grants as `includePayloads`, and is recorded in the
        /// access log. For the requester, it defaults to true.
        reveal_secrets: bool,
        /// Whether to include `summary` and `calls`. Their titles contain inputs if the caller may read those.
        include_summaries: bool,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output GetOutput {
        execution: ExecutionRecord,
    }, optional {
        /// The execution in plain words.
        summary: CallSummary,
        /// Each call in plain words, in the order of the plan. A compensation is listed once it is due.
        calls: Vec<CallSummary>,
        /// The inputs and output of each step. Present if `includePayloads` is set.
        values: Vec<StepValues>,
        /// True if secrets were replaced by `[MASKED SECRET]`.
        secrets_masked: bool,
        /// A human-readable explanation of what the execution is waiting for and how to unblock it. Contains at
        /// least one sentence, most urgent first.
        explanation: Vec<Explained>,
        /// Present if the execution waits for a draft, but no external planner is connected.
        lacks_planner: bool,
        position: Positions,
    }

    /// `controlPlane.execution.list`: Lists executions, newest first unless `sort` is specified. An execution must
    /// match all specified filters. A filter with several values matches any of them.
    input ListInput {
    }, optional {
        /// The workspace. It must match the workspace of the caller's credential.
        workspace_id: WorkspaceId,
        status: Status,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The number of items to skip. Cannot be combined with `cursor`.
        #[schemars(extend("maximum" = u32::MAX))]
        offset: u32,
        /// The `nextCursor` from the previous response. Use the same filters. Unlike with `offset`, executions
        /// created between requests do not cause items to be repeated or skipped.
        cursor: String,
        /// Filters by any of these statuses, in addition to `status`.
        statuses: Several<Status>,
        verdict: Several<Verdict>,
        risk_tier: Several<RiskTier>,
        /// Filters by a skill that the plan uses.
        skill_key: SkillKey,
        /// Filters by requester.
        actor_id: PrincipalId,
        /// Filters by requester, and also matches what this principal requested on behalf of others, and the tasks that act for
        /// them.
        owner_id: PrincipalId,
        /// Filters by the external planner that drafted the plan.
        drafter_id: PrincipalId,
        /// Filters by the intent's channel.
        channel_key: String,
        /// Filters by the schedule that submitted the execution.
        schedule_id: ScheduleId,
        /// Filters by task, which may be implicit.
        task_id: TaskId,
        /// Filters by the start of a `requestId` from `intent.submit` or `execution.caller.report`. Matches only unfinished
        /// executions.
        request_id: crate::ids::Fingerprint,
        waiting_for: Several<WaitingFor>,
        /// Filters by execution mode. Use `observe` for executions that were evaluated but not run.
        mode: Several<Mode>,
        /// Text to search for in the intent's text. Case-insensitive, 1 to 200 characters.
        #[schemars(extend("minLength" = 1, "maxLength" = SEARCH_CHARS_MAX))]
        text: String,
        /// Like `text`, but also matches the start of an execution ID. If the caller may read an execution's payloads, it
        /// also matches words in its inputs or in its `cloudEvent`, and amounts such as `1,250.00` or `1250 EUR`. Secrets never
        /// match.
        #[schemars(extend("minLength" = 1, "maxLength" = SEARCH_CHARS_MAX))]
        search: String,
        /// Filters by a `segment` from `overview.get`.
        segment: String,
        /// Filters by whether a step has an unknown outcome.
        may_have_been_done: bool,
        /// Returns only executions created at or after this time.
        created_from: Timestamp,
        /// Returns only executions created before this time.
        created_to: Timestamp,
        /// Returns only executions last updated at or after this time.
        updated_from: Timestamp,
        /// Returns only executions last updated before this time.
        updated_to: Timestamp,
        /// Filters by execution ID. The other filters still apply.
        execution_id: Several<ExecutionId>,
        /// Filters by the `errorCode` of failed or rejected executions.
        error_code: Several<String>,
        /// The timestamp to sort by, newest first. With `updatedAt`, an execution that changes during pagination
        /// moves to the front and may be returned twice.
        sort: Sort,
        /// Whether to include `counts` in the response.
        count_by_status: bool,
        /// Whether to include the `summary` of each execution.
        include_summaries: bool,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<ExecutionSummary>,
        /// The total number of matching items, regardless of `limit`.
        total: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        /// The number of executions in each status, ignoring the `status` and `statuses` filters. Present if
        /// `countByStatus` is set.
        counts: BTreeMap<Status, u64>,
        /// True if `actorId` is specified, and an erased execution matches it and `updatedFrom`.
        omits_erased: bool,
        position: Positions,
    }
}

/// The sort order of a list of executions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Sort {
    #[default]
    CreatedAt,
    UpdatedAt,
}
