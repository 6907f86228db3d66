//! The `controlPlane.task.*` operations. None of them is in the reference contract.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    bounds::{LIMIT_MAX, TEXT_BYTES_MAX},
    execution::StepStatus,
};
use crate::{
    bundle::HookSettings,
    confirmation::ConfirmationChannel,
    ids::{BlockId, ExecutionId, PrincipalId, StepId, TaskId},
    plan::{Mode, Status, Verdict},
    position::Positions,
    task::{DeclaredStep, InputOrigin, LIFETIME_MS_MAX, StandingApproval, TaskRead},
    time::Timestamp,
};

/// The maximum number of declared steps in a task.
pub const DECLARED_MAX: usize = 100;

/// The maximum length of an end user's name or a subtask's description, in characters.
pub const NAME_CHARS_MAX: usize = 256;

message! {
    /// `controlPlane.task.approval.list`: Lists the standing approvals of all tasks that have uses left, ordered by
    /// earliest expiry. Not in the reference contract.
    input ApprovalListInput {
    }, optional {
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ApprovalListOutput {
        items: Vec<ListedStandingApproval>,
        total: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        position: Positions,
    }

    output ListedStandingApproval {
        /// The task, which may be implicit.
        task_id: TaskId,
        approval: StandingApproval,
    }, optional {
        /// The requester of the approved step.
        agent_id: PrincipalId,
        /// `approval.amountMax` for display.
        amount_max_text: String,
    }

    /// `controlPlane.task.open`: Opens a task, and returns a token with which an agent makes the task's calls. An
    /// agent cannot call this operation.
    input OpenInput {
        /// The agent that the token acts as.
        agent_id: PrincipalId,
        /// The user's own words, up to 64 KiB. Values in them are trusted, so include nothing that a model or an
        /// outsider wrote.
        #[schemars(extend("x-pii" = true, "maxLength" = TEXT_BYTES_MAX))]
        request: String,
    }, optional {
        /// The person that the agent acts for, in the host's own terms.
        #[schemars(extend("x-pii" = true, "minLength" = 1, "maxLength" = NAME_CHARS_MAX))]
        end_user: String,
        /// The steps to declare. The agent then cannot declare any. An empty list declares a task that only reads.
        #[schemars(extend("maxItems" = DECLARED_MAX))]
        steps: Vec<DeclaredStep>,
        /// Lets the end user confirm a waiting call instead of an approver, where policy accepts that.
        confirm: ConfirmationChannel,
        /// The lifetime of the task. Defaults to 24 hours.
        #[schemars(extend("minimum" = 1, "maximum" = LIFETIME_MS_MAX))]
        lifetime_ms: u64,
    }

    output OpenOutput {
        task_id: TaskId,
        /// The bearer token for `/mcp` and the API. It is returned only once.
        token: String,
        expires_at: Timestamp,
    }, optional {
        /// The number of the subtask.
        subtask: u32,
        /// The active settings for the hooks of coding agents. Only `task.open` returns them.
        hook: HookSettings,
        position: Positions,
    }

    /// `controlPlane.task.continue`: Adds a later message of the user to a task's request. The task keeps what it has
    /// read. Only the task's host can call this operation.
    input ContinueInput {
        task_id: TaskId,
        /// The user's own words, up to 64 KiB. Values in them are trusted.
        #[schemars(extend("x-pii" = true, "maxLength" = TEXT_BYTES_MAX))]
        request: String,
    }, optional {
        /// The steps that the message asks for. They add to the declared ones, and restrict no other call.
        steps: Vec<DeclaredStep>,
    }

    /// `controlPlane.task.subtask.open`: Returns another token for a task, for a subagent. The subtask shares the
    /// task's request, declared steps and standing approvals, and everything that either of them reads.
    input SubtaskInput {
        task_id: TaskId,
    }, optional {
        /// Defaults to the task's agent.
        agent_id: PrincipalId,
        #[schemars(extend("x-pii" = true, "minLength" = 1, "maxLength" = NAME_CHARS_MAX))]
        description: String,
    }

    /// `controlPlane.task.declare`: Declares the steps that a task intends to take. The task's host or agent can do
    /// this once, before the task reads untrusted content.
    input DeclareInput {
        #[schemars(extend("maxItems" = DECLARED_MAX))]
        steps: Vec<DeclaredStep>,
    }, optional {
        /// Defaults to the task of the caller's token.
        task_id: TaskId,
    }

    /// `controlPlane.task.confirm`: Reports the end user's answer to the `question` in the summary of a waiting call. Only
    /// the task's host can call this operation, unless it opened the task with `confirm: elicitation`.
    input ConfirmInput {
        execution_id: ExecutionId,
        question_id: BlockId,
        /// False if the user declined, which ends the execution.
        confirmed: bool,
    }

    /// `controlPlane.task.close`: Closes a task, which ends its tokens, declared steps and standing approvals. Its
    /// unfinished executions continue. An implicit task forgets what it has read.
    input CloseInput {
        task_id: TaskId,
    }

    /// `controlPlane.task.approval.revoke`: Revokes a standing approval.
    input RevokeInput {
        task_id: TaskId,
        approval_id: BlockId,
    }

    output ChangeOutput {
        task_id: TaskId,
        /// False if the request had already been applied.
        changed: bool,
    }, optional {
        /// The in-process calls that `task.close` cancelled, because they were allowed but had not started.
        cancelled: Vec<ExecutionId>,
        /// The active settings for the hooks of coding agents. Only `task.continue` returns them.
        hook: HookSettings,
        position: Positions,
    }

    /// `controlPlane.task.get`: Returns a task with its timeline. Specify either `taskId` or `principalId`.
    input GetInput {
    }, optional {
        task_id: TaskId,
        /// Selects the implicit task of this principal.
        principal_id: PrincipalId,
        /// The number of executions in the timeline. The newest are returned first.
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` of the previous response, to get earlier executions.
        cursor: String,
        /// The minimum log position that the timeline must reflect.
        at_least: Positions,
    }

    output GetOutput {
        task: TaskRecord,
        /// The task's executions, newest first.
        timeline: Vec<TaskExecution>,
    }, optional {
        next_cursor: String,
        position: Positions,
    }

    /// `controlPlane.task.list`: Lists the tasks that hosts have opened, newest first. Implicit tasks are not listed.
    input ListInput {
    }, optional {
        status: TaskStatus,
        agent_id: PrincipalId,
        /// Filters by end user. Matches only tasks whose personal data the caller can read.
        #[schemars(extend("x-pii" = true))]
        end_user: String,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response. Use the same filters.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<TaskOverview>,
        /// The total number of matching tasks, regardless of `limit`.
        total: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        position: Positions,
    }

    /// A task in a list. Fields with personal data require the same access as in `controlPlane.task.get`.
    output TaskOverview {
        task_id: TaskId,
        status: TaskStatus,
        host_id: PrincipalId,
        agent_id: PrincipalId,
        opened_at: Timestamp,
    }, optional {
        /// The first 500 characters of the user's first message.
        #[schemars(extend("x-pii" = true))]
        request: String,
        /// The first 500 characters of the user's latest message, if there are several.
        #[schemars(extend("x-pii" = true))]
        latest_request: String,
        #[schemars(extend("x-pii" = true))]
        end_user: String,
    }

    /// The state of a task. Fields with personal data are returned only to the host, the agent, and callers with both
    /// `trace.read` and `trace.payloads`.
    output TaskRecord {
        task_id: TaskId,
        status: TaskStatus,
        reads: Vec<TaskRead>,
        /// The standing approvals that are neither revoked nor expired. One without uses still covers its waiting calls.
        standing_approvals: Vec<StandingApproval>,
    }, optional {
        host_id: PrincipalId,
        agent_id: PrincipalId,
        #[schemars(extend("x-pii" = true))]
        request: String,
        /// The user's later messages, oldest first.
        #[schemars(extend("x-pii" = true))]
        later_requests: Vec<String>,
        #[schemars(extend("x-pii" = true))]
        end_user: String,
        opened_at: Timestamp,
        expires_at: Timestamp,
        /// True if the agent or the host has been revoked, so that the task's token no longer works.
        token_revoked: bool,
        /// Present if the task has declared its steps.
        declared_steps: Vec<DeclaredUse>,
    }

    /// A declared step, and how often it was used.
    output DeclaredUse {
        step: DeclaredStep,
        used: u32,
    }

    output TaskExecution {
        execution_id: ExecutionId,
        created_at: Timestamp,
        status: Status,
        mode: Mode,
        /// The steps of the plan. Empty if there is no plan.
        steps: Vec<TaskStep>,
    }, optional {
        /// The execution in plain words.
        summary: super::summary::CallSummary,
        /// Each call in plain words, as in `controlPlane.execution.get`.
        calls: Vec<super::summary::CallSummary>,
        /// True if a step has an unknown outcome.
        may_have_been_done: bool,
        /// Why the execution failed.
        failure: String,
        subtask: u32,
    }

    output TaskStep {
        step_id: StepId,
        /// The action, as `skill.key/action`.
        uses: String,
        status: StepStatus,
        reasons: Vec<String>,
        origins: Vec<InputOrigin>,
    }, optional {
        verdict: Verdict,
        /// The start of the step's inputs, as JSON text. Returned only to callers who can read the execution's payloads.
        #[schemars(extend("x-pii" = true))]
        inputs_preview: String,
        /// The number of the call. Omitted until the step is allowed to start, and if an implicit task did not need
        /// to record it.
        call: u64,
        /// Present if a declared step covers the step.
        declared: bool,
    }
}

/// Whether a task accepts calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaskStatus {
    Open,
    Closed,
    /// The task has reached its lifetime or its limit of calls.
    Expired,
    /// The task belongs to a credential, and never ends.
    Implicit,
}

impl TaskOverview {
    pub fn remove_personal_data(&mut self) {
        self.request = None;
        self.latest_request = None;
        self.end_user = None;
    }
}

impl TaskStatus {
    pub const fn has_ended(self) -> bool {
        matches!(self, Self::Closed | Self::Expired)
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Closed => "closed",
            Self::Expired => "expired",
            Self::Implicit => "implicit",
        }
    }
}
