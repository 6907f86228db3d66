//! The outcomes that a publisher of `CloudEvents` receives over NATS.
//!
//! They wait in the broker's files, so they contain no inputs or results. `execution.get` returns those.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    execution::WaitingFor,
    summary::{Action, Outcome},
};
use crate::{
    events::intake::CloudEventKey,
    ids::{ExecutionId, StepId},
    plan::Status,
    problem::Problem,
    time::Timestamp,
};

pub const SPEC_VERSION: &str = "1.0";

/// The `source` of every outcome.
pub const SOURCE: &str = "/control-plane/outcomes";

message! {
    /// What has become of a published intent, as a `CloudEvent` in structured mode.
    output OutcomeEvent {
        specversion: String,
        /// An outcome that is delivered again has the same ID.
        id: String,
        source: String,
        #[serde(rename = "type")]
        kind: OutcomeKind,
        time: Timestamp,
        data: OutcomeData,
    }, optional {
        /// The `id` of the published event, if it has a valid one.
        subject: String,
        /// The trace context of the published event, or that of its execution if it had none.
        traceparent: String,
        tracestate: String,
    }

    output OutcomeData {
        /// The outcome in a few words, such as `Waiting for ann or bob`.
        text: String,
    }, optional {
        /// The published event. Omitted if its `source` or `id` was invalid.
        event: CloudEventKey,
        /// Omitted if no execution was created.
        execution_id: ExecutionId,
        /// Orders the outcomes of one execution.
        version: u64,
        status: Status,
        /// The outcome as the log and the console show it.
        outcome: Outcome,
        /// The deciding reason, unless it quotes an input, a tool or an approver.
        reason: String,
        /// The step that `text` refers to.
        step_id: StepId,
        error_code: String,
        waiting_for: Vec<WaitingFor>,
        /// The safe next action, if someone can or must act.
        next_action: Action,
        /// True if the execution has not completed, but some of its calls took effect and were not rolled back.
        has_effects: bool,
        /// Why no execution was created.
        problem: Problem,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OutcomeKind {
    /// The event or its plan is invalid, or its publisher may not submit it. Nothing ran because of it.
    #[serde(rename = "controlPlane.outcome.refused")]
    Refused,
    /// The execution waits for someone. Another outcome follows.
    #[serde(rename = "controlPlane.outcome.waiting")]
    Waiting,
    /// A rule denied a call, an approver rejected it, or its approval request expired.
    #[serde(rename = "controlPlane.outcome.denied")]
    Denied,
    #[serde(rename = "controlPlane.outcome.done")]
    Done,
    /// The execution failed or was cancelled.
    #[serde(rename = "controlPlane.outcome.failed")]
    Failed,
    /// A call may or may not have taken effect. Another outcome follows once an operator has resolved it.
    #[serde(rename = "controlPlane.outcome.unknown")]
    Unknown,
}

impl OutcomeKind {
    pub const ALL: [Self; 6] = [
        Self::Refused,
        Self::Waiting,
        Self::Denied,
        Self::Done,
        Self::Failed,
        Self::Unknown,
    ];

    /// Returns the last token of the event's type, and of its subject.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Waiting => "waiting",
            Self::Denied => "denied",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}

impl OutcomeEvent {
    /// Creates an event without a trace context.
    pub fn new(id: String, kind: OutcomeKind, time: Timestamp, data: OutcomeData) -> Self {
        Self {
            specversion: SPEC_VERSION.to_owned(),
            id,
            source: SOURCE.to_owned(),
            kind,
            time,
            subject: data.event.as_ref().map(|it| it.id.clone()),
            data,
            traceparent: None,
            tracestate: None,
        }
    }
}

impl OutcomeData {
    pub fn new(text: String, event: Option<CloudEventKey>) -> Self {
        Self {
            text,
            event,
            execution_id: None,
            version: None,
            status: None,
            outcome: None,
            reason: None,
            step_id: None,
            error_code: None,
            waiting_for: None,
            next_action: None,
            has_effects: None,
            problem: None,
        }
    }
}
