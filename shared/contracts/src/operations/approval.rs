//! `controlPlane.approval.*`

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::bounds::LIMIT_MAX;
use super::execution::OpenApproval;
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
        /// Whether a vote of the caller would count now.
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

/// Whether the same was done before.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum AlikeStatus {
    /// It waits for votes too.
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
