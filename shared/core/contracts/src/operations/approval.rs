//! The `controlPlane.approval.*` operations, which list pending approvals.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::action::MoneyInput;
use super::bounds::LIMIT_MAX;
use super::execution::{Comment, OpenApproval};
use super::overview::BudgetUsage;
use super::summary::CallSummary;
use super::task::TaskOverview;
use crate::{
    facts::Amount,
    ids::{ActionName, ExecutionId, Pin, PrincipalId, StepId, TaskId},
    manifest::Effect,
    plan::RiskTier,
    position::Positions,
    task::{FieldKinds, InputOrigin},
    time::Timestamp,
};

message! {
    /// `controlPlane.approval.list`: Lists the pending approvals that the caller may vote on, ordered by earliest
    /// expiry. Not in the reference contract.
    input ListInput {
    }, optional {
        /// Whether to include approvals that only others can vote on.
        all: bool,
        execution_id: ExecutionId,
        /// Whether to omit the inputs and other payloads. The access log then records no read.
        omit_payloads: bool,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response. Use the same filters.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<ApprovalSummary>,
        /// The total number of matching items, regardless of `limit`.
        total: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        position: Positions,
    }

    /// A step that is waiting for approval.
    output ApprovalSummary {
        execution_id: ExecutionId,
        step_id: StepId,
        risk_tier: RiskTier,
        opened_at: Timestamp,
        approval: OpenApproval,
        /// Whether the caller's approval would count now. A caller listed in `approval.excluded` can only reject or
        /// correct the step.
        may_vote: bool,
    }, optional {
        /// The call in plain words.
        summary: CallSummary,
        /// The requester, who cannot vote on the execution.
        actor_id: PrincipalId,
        /// The principal that submitted the request on behalf of `actorId`, if any. It cannot vote either.
        actor_via: PrincipalId,
        /// The MCP client that made the call for the user `actorId`, by its own unverified name.
        actor_client: String,
        #[schemars(extend("x-pii" = true))]
        text: String,
        uses: Pin,
        action: ActionName,
        /// The amount of money that the step moves.
        amount: Amount,
        /// The amount for display, such as `24.50 EUR`. Clients should not format `amount` themselves.
        amount_text: String,
        /// The inputs that the action would receive. Returned only to the requester and to callers with both
        /// `trace.read` and `trace.payloads`.
        #[schemars(extend("x-pii" = true))]
        inputs: Value,
        /// Whether strings or lists in `inputs` were truncated. Use `controlPlane.execution.get` for the complete
        /// values.
        inputs_are_cut: bool,
        /// True if secrets in `inputs` are masked. Use `revealSecrets` of `controlPlane.execution.get` to see them.
        inputs_are_masked: bool,
        /// Possible duplicates: other steps in the workspace from the last seven days with a similar effect. They have
        /// the same action and inputs, or pay the same amount to the same payee. Lists up to ten, newest first. For a
        /// batch, lists one for every item that has any.
        alike: Vec<AlikeStep>,
        /// The number of possible duplicates. For a batch, the number of items that have any.
        alike_count: u64,
        /// The steps with a similar effect that an approver rejected in the last 30 days. Lists up to ten, newest first.
        /// For a batch, lists one for every item that has any.
        rejections: Vec<SimilarRejection>,
        /// The number of such rejections. For a batch, the number of items that have any.
        rejection_count: u64,
        /// The time the requester disconnected, if it has not reconnected. The requester might no longer be waiting
        /// for the result.
        caller_disconnected_at: Timestamp,
        /// True if `actorId` or `actorVia` has been revoked.
        requester_revoked: bool,
        /// True if the step will not start after its approval, because a hold covers it.
        held: bool,
        /// True if fewer principals can approve the step than its quorum requires. Absent if users of an identity
        /// provider may be eligible, because their number is unknown.
        quorum_unreachable: bool,
        /// Changes that affected the inputs after the request was submitted, oldest first. For a compensation, this
        /// includes corrections of the step that it reverses.
        changes: Vec<InputChange>,
        /// Effects that earlier attempts of this step had or may have had.
        earlier_effects: Vec<EarlierEffect>,
        /// The last five comments on the execution, oldest first.
        comments: Vec<Comment>,
        /// The total number of comments on the execution.
        comment_count: u32,
        /// The execution's task, which may be implicit.
        task_id: TaskId,
        /// The execution's task, if a host opened it.
        task: TaskOverview,
        /// True if the step runs in the requester's own process. It cannot run after its task has ended.
        runs_in_caller: bool,
        /// Present if a vote on the step can create a standing approval.
        standing: StandingOptions,
        /// The action, as described by the skill version that the plan uses.
        definition: ActionOutline,
        impact: ApprovalImpact,
    }

    /// The parts of an action's definition that help to display its inputs.
    output ActionOutline {
        effect: Effect,
        /// The kind of each input that selects a target, by JSON pointer. Includes those that the active policy marks.
        sensitive_inputs: FieldKinds,
        /// The JSON pointers of the inputs that contain the amount and the currency.
        amount_inputs: Vec<String>,
    }, optional {
        description: String,
        /// The JSON Schema of the inputs. Omitted if it is larger than 16 KiB.
        input_schema: Value,
        /// The inputs that contain money. Present if the action declares an amount.
        money_inputs: Vec<MoneyInput>,
    }

    /// The consequences of a vote.
    output ApprovalImpact {
        on_rejection: RejectionEffect,
        /// Up to 20 steps that wait directly for this one.
        next_steps: Vec<RelatedStep>,
        /// Up to 20 compensations that are due if a rejection stops the run now.
        compensations: Vec<RelatedStep>,
        /// The totals that the step would reach, as of the approval request.
        budgets: Vec<BudgetUsage>,
    }, optional {
        /// The step that this one reverses.
        compensates: StepId,
        /// Where the task found each sensitive value. Requires the same grants as `inputs`.
        origins: Vec<InputOrigin>,
        /// The signs that the call follows an injection, strongest first. Omitted if there are none.
        evidence: Vec<crate::task::Evidence>,
        /// The amount of each item of a batch for display, in list order. Requires the same grants as `inputs`.
        item_amounts: Vec<String>,
        /// The indexes of the batch items that the vote does not cover, because they have started or were corrected.
        uncovered_items: Vec<u32>,
        /// The indexes of the batch items with a sensitive value for which the task has no trusted source.
        untrusted_items: Vec<u32>,
        /// The indexes of the batch items that repeat another call of the task.
        repeated_items: Vec<u32>,
    }

    output RelatedStep {
        step_id: StepId,
        /// The action, such as `support.refunds/refund`.
        uses: String,
    }

    /// The terms that an approver can choose for a standing approval.
    output StandingOptions {
        /// Up to 32 top-level inputs that can be named in `vary`. Empty if the caller cannot read `inputs`.
        vary: Vec<String>,
        /// The scopes that can be named in `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        scopes: Vec<crate::task::ScopeOption>,
    }

    /// A correction of a step's inputs, or an output supplied by a principal instead of a worker.
    output InputChange {
        kind: ChangeKind,
        /// The step that was changed: either the step awaiting approval or a step whose output it uses.
        step_id: StepId,
        by: PrincipalId,
        at: Timestamp,
    }, optional {
        reason: String,
        /// Up to 20 values that a correction changed. Reading them requires the same grants as `inputs`.
        fields: Vec<FieldChange>,
        /// Whether more values changed than are listed in `fields`.
        has_more_fields: bool,
    }

    /// One value that a correction added, removed or replaced. A large value is truncated to a string.
    output FieldChange {
        /// A JSON Pointer into the inputs.
        path: String,
    }, optional {
        #[schemars(extend("x-pii" = true))]
        before: Value,
        #[schemars(extend("x-pii" = true))]
        after: Value,
    }

    /// An earlier effect of a step that runs again.
    output EarlierEffect {
        /// `completed` or `may_have_been_done`.
        status: AlikeStatus,
        at: Timestamp,
    }, optional {
        amount: Amount,
        amount_text: String,
    }

    /// Another step with a similar effect.
    output AlikeStep {
        execution_id: ExecutionId,
        step_id: StepId,
        status: AlikeStatus,
        /// The time the step entered this status.
        since: Timestamp,
    }, optional {
        /// The item that it is similar to, if the request is for a batch.
        item: StepId,
        /// True if it has the same inputs.
        is_same: bool,
    }

    /// A step with a similar effect that an approver rejected.
    output SimilarRejection {
        execution_id: ExecutionId,
        step_id: StepId,
        by: PrincipalId,
        at: Timestamp,
        /// The first 300 characters of the approver's reason, with secrets masked.
        reason: String,
    }, optional {
        /// The item that it is similar to, if the request is for a batch.
        item: StepId,
        /// True if it had the same inputs.
        is_same: bool,
        /// True if the approver rejected its whole batch, or another step of its plan.
        with_others: bool,
    }
}

/// What rejecting a step does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RejectionEffect {
    /// The whole execution stops, including other steps that wait for approval.
    StopsExecution,
    /// The item is dropped from its batch, and the others continue.
    DropsItem,
    /// The compensation is skipped, so the effect that it would reverse remains.
    SkipsCompensation,
}

/// The kind of change that affected a step's inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// The inputs were replaced using `execution.correct` or `execution.retry`.
    Correction,
    /// The output was supplied using `execution.resolve` or `execution.step.report`.
    Output,
    /// Data was supplied in the signal that the step waited for.
    Signal,
}

impl InputChange {
    /// Returns a sentence that describes the change without revealing any values.
    pub fn headline(&self) -> String {
        let description = match self.kind {
            ChangeKind::Correction => "corrected the inputs of",
            ChangeKind::Output => "supplied the output of",
            ChangeKind::Signal => "sent the signal for",
        };
        format!("`{}` {description} step `{}`", self.by, self.step_id)
    }
}

impl EarlierEffect {
    /// Returns a sentence that describes the effect.
    pub fn headline(&self) -> String {
        let description = match self.status {
            AlikeStatus::Completed => "this step already completed",
            AlikeStatus::Waiting | AlikeStatus::Started | AlikeStatus::MayHaveBeenDone => {
                "an attempt of this step ended with an unknown outcome"
            }
        };
        let amount = self.amount_text.as_ref().map(|it| format!(" ({it})"));
        format!("{description} at {}{}", self.at, amount.unwrap_or_default())
    }
}

/// The status of a similar step or an earlier attempt.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum AlikeStatus {
    /// Approval was requested and the step has not started. It may already be approved.
    Waiting,
    /// The step's skill was called.
    Started,
    Completed,
    /// The step failed with an unknown outcome.
    MayHaveBeenDone,
}

impl AlikeStatus {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Started => "started",
            Self::Completed => "completed",
            Self::MayHaveBeenDone => "may_have_been_done",
        }
    }
}
