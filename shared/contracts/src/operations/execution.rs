//! `controlPlane.execution.*`
//!
//! * [`record`]: an execution and its steps, as readers see them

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
        WorkspaceId,
    },
    plan::{Mode, RiskTier, Status, Verdict},
    position::Positions,
    time::Timestamp,
};

use super::{
    explanation::Explained,
    trace::{Stage, StepValues},
};

pub use record::{
    CastVote, Comment, Corrected, Doubt, ExecutionRecord, ExecutionSummary, Failure, LaneState,
    OpenApproval, Resolved, StepStatus, StepSummary, Vote, WaitingFor,
};

message! {
    /// `controlPlane.execution.start`: a verified plan begins to run. Twice is the same run.
    input StartInput {
        execution_id: ExecutionId,
        plan_id: PlanId,
    }, optional {
        /// May tighten what the intent asked for, never loosen it.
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

    /// `controlPlane.execution.approve`: one vote for a blocked step.
    input ApproveInput {
        execution_id: ExecutionId,
        step_id: StepId,
        /// Anyone but the caller needs the grant `act-as`.
        approved_by: PrincipalId,
    }, optional {
        note: String,
        /// The plan the voter saw; required where the risk tier is `high`.
        plan_hash: Digest,
        /// The inputs the voter saw.
        inputs_digest: Digest,
        /// The block the vote is for; the open one where it is absent.
        block_id: BlockId,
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

    /// `controlPlane.execution.reject`: one vote against a blocked step, which ends the run.
    input RejectInput {
        execution_id: ExecutionId,
        step_id: StepId,
        /// Anyone but the caller needs the grant `act-as`.
        rejected_by: PrincipalId,
        reason: String,
    }, optional {
        plan_hash: Digest,
        inputs_digest: Digest,
        /// The block the vote is for; the open one where it is absent.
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

    /// `controlPlane.execution.cancel`: starts nothing more; what is in flight still ends.
    input CancelInput {
        execution_id: ExecutionId,
        /// Anyone but the caller needs the grant `act-as`.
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

    /// `controlPlane.execution.pause`: nothing new is started; what is under way ends, and votes
    /// count.
    input PauseInput {
        run_id: RunId,
        /// Anyone but the caller needs the grant `act-as`.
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

    /// `controlPlane.execution.resume`: a paused run goes on.
    input ResumeInput {
        run_id: RunId,
        /// Anyone but the caller needs the grant `act-as`.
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

    /// `controlPlane.execution.retry`: a failed run goes on from what it had not done, as the next
    /// run. What was completed is not done again.
    input RetryInput {
        /// The run that failed.
        run_id: RunId,
        /// Anyone but the caller needs the grant `act-as`.
        retried_by: PrincipalId,
    }, optional {
        reason: String,
        /// The steps that may have been done already, and are to be done again all the same: each
        /// that `MAY_HAVE_BEEN_DONE` names. People are asked anew for those that needed a vote.
        confirm: Vec<StepId>,
        /// Does this step again although it was done, and all that was done after it. Those that change
        /// something have to stand in `confirm`.
        from: StepId,
        /// Other inputs for steps that are still to be done, by step; all inputs of each.
        #[schemars(extend("x-pii" = true))]
        inputs: BTreeMap<StepId, Map<String, Value>>,
    }

    output RetryOutput {
        /// The run that follows it.
        run_id: RunId,
        status: Status,
        /// What is done again.
        phase: Stage,
        retried_at: Timestamp,
    }, optional {
        execution_id: ExecutionId,
        position: Positions,
    }

    /// `controlPlane.execution.correct`: who may vote on a step gives it other inputs. Policy judges them,
    /// and people vote on them anew. Not in the reference contract.
    input CorrectInput {
        execution_id: ExecutionId,
        step_id: StepId,
        /// All inputs of the step, with secrets as references.
        #[schemars(extend("x-pii" = true))]
        inputs: Map<String, Value>,
        /// Why, for whoever asked for it.
        #[schemars(length(min = 1))]
        reason: String,
    }, optional {
        block_id: BlockId,
        /// Of the inputs that the caller looked at.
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

    /// `controlPlane.execution.signal`: something happened outside that a step of `core.signal` waits
    /// for. It counts also if it comes before the step, and the first message under a name counts. Not
    /// in the reference contract.
    input SignalInput {
        execution_id: ExecutionId,
        name: SignalName,
    }, optional {
        /// What is to be known about it, at most 64 KiB. The step brings it as `data`.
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

    /// `controlPlane.execution.comment`: says more about what was asked for, to whoever decides on it.
    /// Not in the reference contract.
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

    /// `controlPlane.execution.caller.report`: the requester reports that it disconnected, waits again,
    /// or has collected the result. A report that does not apply to the execution's status has no effect.
    /// Not in the reference contract.
    input CallerReportInput {
        execution_id: ExecutionId,
        state: CallerState,
    }

    output CallerReportOutput {
        execution_id: ExecutionId,
        status: Status,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.execution.resolve`: a person says what became of a step whose run failed. The
    /// execution goes on as after `controlPlane.execution.retry`, once this is said of every step that
    /// must not be repeated unasked. Not in the reference contract.
    input ResolveInput {
        execution_id: ExecutionId,
        step_id: StepId,
        resolution: Resolution,
        /// How the person knows. It is kept with the history.
        #[schemars(length(min = 1))]
        reason: String,
    }, optional {
        /// With `done` only: what the step would have brought, as the output schema of its action has it;
        /// an empty object where it is absent.
        output: Value,
        /// The run that failed, as the caller saw it; the last one where it is absent.
        run_id: RunId,
        /// With `false`, the outcome is only recorded, and the failed execution stays stopped. Default: `true`.
        resume: bool,
        /// Anyone but the caller needs the grant `act-as`.
        resolved_by: PrincipalId,
    }

    output ResolveOutput {
        execution_id: ExecutionId,
        step_id: StepId,
        resolution: Resolution,
        status: Status,
        resolved_at: Timestamp,
    }, optional {
        /// Who said it first.
        resolved_by: PrincipalId,
        /// The run that goes on; absent while something else has to be resolved before.
        run_id: RunId,
        /// The steps that may have been done too, and have to be resolved before it goes on.
        unresolved: Vec<StepId>,
        position: Positions,
    }

    /// `controlPlane.execution.abort`: as `controlPlane.execution.cancel`, by the run.
    input AbortInput {
        run_id: RunId,
        /// Anyone but the caller needs the grant `act-as`.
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

    /// `controlPlane.execution.shutdown`: as `controlPlane.execution.abort`. There is one way to
    /// end a run early: nothing new is started, and what is in flight ends.
    input ShutdownInput {
        run_id: RunId,
        /// Anyone but the caller needs the grant `act-as`.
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

    /// `controlPlane.execution.get`
    input GetInput {
        execution_id: ExecutionId,
    }, optional {
        /// Asks for the inputs and the output of each step too. Needs the grants `trace.read` and
        /// `trace.payloads` as well, but for what the caller asked for.
        include_payloads: bool,
        /// Answer with nothing older than this position.
        at_least: Positions,
    }

    output GetOutput {
        execution: ExecutionRecord,
    }, optional {
        /// The values of each step, where `includePayloads` asks for them.
        values: Vec<StepValues>,
        /// What it waits for and what would move it, in words: at least one sentence, the most urgent first.
        explanation: Vec<Explained>,
        position: Positions,
    }

    /// `controlPlane.execution.list`: the newest first, unless `sort` says otherwise. What is listed
    /// fits every filter that is given, and one of the values of each.
    input ListInput {
    }, optional {
        /// Must be the workspace of the credential.
        workspace_id: WorkspaceId,
        status: Status,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// How many to leave out; not together with `cursor`.
        #[schemars(extend("maximum" = u32::MAX))]
        offset: u32,
        /// The `nextCursor` of the answer before, with the same filters. What comes in between
        /// is neither shown twice nor moves anything out of sight, as it does with `offset`.
        cursor: String,
        /// Besides `status`: those that stand in any way that is named.
        statuses: Several<Status>,
        verdict: Several<Verdict>,
        risk_tier: Several<RiskTier>,
        /// A skill that a step of the plan uses.
        skill_key: SkillKey,
        /// Who asked for it.
        actor_id: PrincipalId,
        /// The channel that the intent named.
        channel_key: String,
        /// The schedule that submitted it.
        schedule_id: ScheduleId,
        waiting_for: Several<WaitingFor>,
        /// How they are driven: `observe` for those that were judged and never run.
        mode: Several<Mode>,
        /// Words of the intent's text, in any case: 1 to 200 characters.
        #[schemars(extend("minLength" = 1, "maxLength" = SEARCH_CHARS_MAX))]
        text: String,
        /// Created at or after this instant.
        created_from: Timestamp,
        /// Created before this instant.
        created_to: Timestamp,
        /// Last changed at or after this instant.
        updated_from: Timestamp,
        /// Last changed before this instant.
        updated_to: Timestamp,
        /// Executions by their ids, as far as they fit the other filters.
        execution_id: Several<ExecutionId>,
        /// The reason why executions failed or were refused, as `errorCode` says it.
        error_code: Several<String>,
        /// The instant that orders the list, the last first. With `updatedAt`, an execution that changes
        /// while one reads on moves to the front, and may be seen twice.
        sort: Sort,
        /// Asks for `counts` too.
        count_by_status: bool,
        /// Answer with nothing older than this position.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<ExecutionSummary>,
        /// How many there are, whatever the limit.
        total: u64,
    }, optional {
        /// For what follows; absent where nothing does.
        next_cursor: String,
        /// The number of executions of each status, whatever `status` and `statuses` leave out.
        /// Present if `countByStatus` asks for it.
        counts: BTreeMap<Status, u64>,
        position: Positions,
    }
}

/// The order of a list of executions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Sort {
    #[default]
    CreatedAt,
    UpdatedAt,
}
