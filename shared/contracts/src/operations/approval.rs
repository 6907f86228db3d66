//! `controlPlane.approval.*`

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::bounds::LIMIT_MAX;
use super::execution::{Comment, OpenApproval};
use crate::{
    facts::Amount,
    ids::{ActionName, ExecutionId, Pin, PrincipalId, StepId},
    plan::RiskTier,
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.approval.list`: the steps that wait for votes, and that the caller may vote
    /// on; those that expire first come first. Not in the reference contract.
    input ListInput {
    }, optional {
        /// Also what waits for the votes of others.
        all: bool,
        execution_id: ExecutionId,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` of the answer before, with the same filters.
        cursor: String,
        /// Answer with nothing older than this position.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<ApprovalSummary>,
        /// How many there are, whatever the limit.
        total: u64,
    }, optional {
        /// For what follows; absent where nothing does.
        next_cursor: String,
        position: Positions,
    }

    /// One step that waits for votes.
    output ApprovalSummary {
        execution_id: ExecutionId,
        step_id: StepId,
        risk_tier: RiskTier,
        opened_at: Timestamp,
        approval: OpenApproval,
        /// Whether an approval of the caller would count now. A caller in `approval.excluded` can only reject or
        /// correct the step.
        may_vote: bool,
    }, optional {
        /// Who asked for the execution, and has no vote on it.
        actor_id: PrincipalId,
        #[schemars(extend("x-pii" = true))]
        text: String,
        uses: Pin,
        action: ActionName,
        /// The money that it moves.
        amount: Amount,
        /// The amount for display, such as `24.50 EUR`. Clients should not format `amount` themselves.
        amount_text: String,
        /// What the action would be given, for who holds `trace.read` and `trace.payloads`, and for who
        /// asked for it.
        #[schemars(extend("x-pii" = true))]
        inputs: Value,
        /// Set where texts and lists of `inputs` are cut short: `controlPlane.execution.get` has them whole.
        inputs_are_cut: bool,
        /// Other steps of the workspace with the same action and the same inputs, the last first: ten at
        /// most, of the last seven days.
        alike: Vec<AlikeStep>,
        /// When the requester disconnected, if it has not returned. Nobody may be waiting for the result.
        caller_disconnected_at: Timestamp,
        /// Who influenced the inputs after the request, oldest first. For a compensation, this includes
        /// corrections of the step that it reverses.
        changes: Vec<InputChange>,
        /// Effects that this step has had before, or may have had.
        earlier_effects: Vec<EarlierEffect>,
        /// The last five comments on the execution, oldest first.
        comments: Vec<Comment>,
        /// The number of all its comments.
        comment_count: u32,
    }

    /// A correction of a step's inputs, or an output that somebody supplied in place of a worker.
    output InputChange {
        kind: ChangeKind,
        /// The step that was changed: the one to approve, or one whose output it uses.
        step_id: StepId,
        by: PrincipalId,
        at: Timestamp,
    }, optional {
        reason: String,
        /// The values that a correction changed, 20 at most. They require the same grants as `inputs`.
        fields: Vec<FieldChange>,
        /// Set if more values changed than `fields` lists.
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

    /// A step that does the same as another one.
    output AlikeStep {
        execution_id: ExecutionId,
        step_id: StepId,
        status: AlikeStatus,
        /// Since when it stands so.
        since: Timestamp,
    }
}

/// How somebody influenced the inputs of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// They replaced the inputs, with `execution.correct` or `execution.retry`.
    Correction,
    /// They supplied the output, with `execution.resolve` or `execution.step.report`.
    Output,
    /// They sent the data of the signal that the step waited for.
    Signal,
}

impl InputChange {
    /// A sentence that names the change, without any value.
    pub fn headline(&self) -> String {
        let what = match self.kind {
            ChangeKind::Correction => "corrected the inputs of",
            ChangeKind::Output => "supplied the output of",
            ChangeKind::Signal => "sent the signal for",
        };
        format!("`{}` {what} step `{}`", self.by, self.step_id)
    }
}

impl EarlierEffect {
    /// A sentence that describes the effect.
    pub fn headline(&self) -> String {
        let what = match self.status {
            AlikeStatus::Completed => "this step already completed",
            AlikeStatus::Waiting | AlikeStatus::Started | AlikeStatus::MayHaveBeenDone => {
                "an attempt of this step ended with an unknown outcome"
            }
        };
        let amount = self.amount_text.as_ref().map(|it| format!(" ({it})"));
        format!("{what} at {}{}", self.at, amount.unwrap_or_default())
    }
}

/// Whether the same was done before.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum AlikeStatus {
    /// Its approval was requested, and it has not started. It may already be approved.
    Waiting,
    /// Its skill was called.
    Started,
    Completed,
    /// It failed, and nobody knows whether its effect happened.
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
