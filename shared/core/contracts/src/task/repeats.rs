//! The earlier calls that a step would repeat.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{ExecutionId, StepId};

document! {
    /// An earlier identical call that only a vote can allow again.
    #[derive(Copy)]
    RepeatedCall {
        execution_id: ExecutionId,
        outcome: RepeatedOutcome,
        /// Whether the outcome is that of a plan with several steps, and so not necessarily of the same step.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_plan: bool,
    }

    /// The state of a step in another execution of the task that has the same action and inputs.
    IdenticalStep {
        execution_id: ExecutionId,
        step_id: StepId,
        /// The version of the execution that was inspected, or 0 if it was unreadable.
        version: u64,
        /// Omitted if the step can be repeated without a vote.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        outcome: Option<RepeatedOutcome>,
    }
}

/// What happened to a [`RepeatedCall`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RepeatedOutcome {
    /// An approver rejected it.
    Rejected,
    /// It was an item of a batch that an approver rejected as a whole.
    BatchRejected,
    /// Someone other than the requester cancelled it.
    Cancelled,
    /// It has, or may have, moved money.
    Paid,
    /// It is waiting or running.
    Pending,
    /// Its inputs were replaced, for example by a correction.
    Changed,
    /// It has an unknown outcome.
    Unknown,
    /// It took effect in an execution that failed or was stopped, so the agent may not know that.
    TookEffect,
    /// It was allowed to start while the step was waiting.
    AllowedSince,
    /// It is the step itself, which an operator has repeated although it has, or may have, taken effect.
    Retried,
    /// It was attempted too often for the task to track each outcome.
    NotAllowed,
    /// It is a payment with an unknown outcome, which any other payment may be an attempt to repeat.
    Unresolved,
    /// It is one of more attempts than are listed, and any of the others may have taken effect.
    Untracked,
}

impl RepeatedOutcome {
    /// Returns whether the call was stopped together with others, without an effect or a decision on the call itself.
    pub const fn was_only_stopped(self) -> bool {
        matches!(self, Self::BatchRejected | Self::Cancelled)
    }
}

impl RepeatedCall {
    pub const fn new(execution_id: ExecutionId, outcome: RepeatedOutcome) -> Self {
        Self {
            execution_id,
            outcome,
            is_plan: false,
        }
    }

    /// Describes the repetition within a task.
    pub fn describe(self) -> String {
        format!(
            "{}, so declared steps and standing approvals do not apply",
            self.describe_earlier("an identical call")
        )
    }

    /// Describes the repetition of an effect, with or without a task.
    pub fn describe_guard(self) -> String {
        format!(
            "{}, so repeating it requires approval",
            self.describe_earlier("a call with the same effect")
        )
    }

    /// `call` refers to an earlier single call.
    fn describe_earlier(self, call: &str) -> String {
        let subject = if self.outcome == RepeatedOutcome::Unresolved {
            "an earlier payment"
        } else if self.outcome == RepeatedOutcome::Retried {
            "this step"
        } else if self.is_plan {
            "an identical plan"
        } else if self.outcome == RepeatedOutcome::Paid {
            "another call"
        } else {
            call
        };
        let outcome = match self.outcome {
            RepeatedOutcome::Rejected => "was rejected",
            RepeatedOutcome::BatchRejected => "was rejected with its batch",
            RepeatedOutcome::Cancelled => "was cancelled",
            RepeatedOutcome::Paid => "was already allowed to make the same payment",
            RepeatedOutcome::Pending => "had not finished when this one was made",
            RepeatedOutcome::AllowedSince => "was allowed after this one was made",
            RepeatedOutcome::Retried => "may have taken effect before an operator repeated it",
            RepeatedOutcome::Changed => "had its inputs changed",
            RepeatedOutcome::TookEffect => "already took effect",
            RepeatedOutcome::NotAllowed => "was attempted many times without being allowed",
            RepeatedOutcome::Unknown | RepeatedOutcome::Unresolved => "had an unknown outcome",
            RepeatedOutcome::Untracked => "was made too often to track whether it took effect",
        };
        let place = if self.outcome == RepeatedOutcome::Untracked {
            "for example in"
        } else {
            "in"
        };
        format!(
            "{subject} {outcome}, {place} execution {}",
            self.execution_id
        )
    }
}
