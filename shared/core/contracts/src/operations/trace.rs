//! The `controlPlane.trace.*` operations, which return an execution's audit trail.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::bounds::LIMIT_MAX;
use crate::{
    canonical::Digest,
    event::EventName,
    ids::{EventId, ExecutionId, PrincipalId, StepId},
    plan::Status,
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.trace.get`: Returns the audit trail of an execution: all of its events, in order.
    input GetInput {
        execution_id: ExecutionId,
    }, optional {
        /// Whether to include event payloads. Also requires the `trace.payloads` grant, unless the caller is the
        /// requester.
        include_payloads: bool,
        /// Whether payloads contain secrets unmasked, which the access log records. Defaults to true, so that payloads
        /// match their digests. A personal account's results need an explicit true.
        reveal_secrets: bool,
        /// Returns only the events of this step.
        step_id: StepId,
        /// Returns only the events after this version.
        #[schemars(extend("maximum" = u32::MAX))]
        after: u32,
        /// The maximum number of entries to return. If omitted, all entries are returned.
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output GetOutput {
        execution_id: ExecutionId,
        entries: Vec<TraceEntry>,
    }, optional {
        /// The `after` value for the next page. Omitted on the last page.
        next_after: u64,
        /// True if secrets were replaced by `[MASKED SECRET]`.
        secrets_masked: bool,
        position: Positions,
    }

    /// The inputs and output of a step, if known.
    output StepValues {
        step_id: StepId,
    }, optional {
        /// The inputs, with references to outputs resolved. Secrets appear by name.
        #[schemars(extend("x-pii" = true))]
        inputs: Value,
        #[schemars(extend("x-pii" = true))]
        output: Value,
        /// The tool's result in its own protocol, if the worker sent one. If the step has not completed, this is
        /// the result of the last failure.
        #[schemars(extend("x-pii" = true))]
        native: Value,
        /// Differences between the output and the action's output schema.
        #[schemars(extend("x-pii" = true))]
        deviations: Vec<crate::plan::Finding>,
        /// The tool's questions and their answers, oldest first.
        #[schemars(extend("x-pii" = true))]
        questions: Vec<crate::question::ToolQuestion>,
    }

    /// An event in a trace.
    output TraceEntry {
        timestamp: Timestamp,
        stage: Stage,
        /// The execution's status after the event.
        status: Status,
    }, optional {
        /// The principal that caused the event, if any.
        actor_id: PrincipalId,
        /// The principal that acted on behalf of `actorId`, if any.
        actor_via: PrincipalId,
        /// Details that distinguish this event from others of its type. Contains no personal data.
        metadata: Map<String, Value>,
        /// The event's name, such as `execution.step.started`.
        event: String,
        event_id: EventId,
        /// The event's position within the execution, starting at 1.
        version: u64,
        /// The service that wrote the event.
        service: String,
        step_id: StepId,
        /// The hash of the stored event. The next entry is chained to it.
        hash: Digest,
        #[schemars(extend("x-pii" = true))]
        payload: Map<String, Value>,
    }
}

/// The stage of an execution's lifecycle that an event belongs to.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    Intent,
    Plan,
    Policy,
    Approval,
    Execution,
    Step,
    /// Events about skills, policies, holds, schedules and principals. They never appear in an execution's trace.
    Catalogue,
    Incident,
}

impl Stage {
    pub const fn of(event: EventName) -> Self {
        match event {
            EventName::IntentReceived => Self::Intent,
            EventName::DraftRequested
            | EventName::PlanDrafted
            | EventName::PlanCompiled
            | EventName::PlanRejected => Self::Plan,
            EventName::PlanVerificationRequested
            | EventName::PlanVerified
            | EventName::StepProposed
            | EventName::StepJudged => Self::Policy,
            EventName::StepBlocked
            | EventName::StepCompared
            | EventName::ApproversChanged
            | EventName::VoteLapsed
            | EventName::StepAnswered
            | EventName::ExecutionApproved
            | EventName::ExecutionRejected => Self::Approval,
            EventName::ExecutionStartRequested
            | EventName::CancelRequested
            | EventName::Paused
            | EventName::Resumed
            | EventName::RetryRequested
            | EventName::ExecutionSignalled
            | EventName::ExecutionCommented
            | EventName::CallerReported
            | EventName::ExecutionStarted
            | EventName::ExecutionHeld
            | EventName::ExecutionStopping
            | EventName::ExecutionCompleted
            | EventName::ExecutionFailed => Self::Execution,
            EventName::StepReported
            | EventName::StepResolved
            | EventName::StepCorrected
            | EventName::StepReopened
            | EventName::StepQueued
            | EventName::ConnectionRequested
            | EventName::BatchStarted
            | EventName::BatchFinished
            | EventName::StepOffered
            | EventName::StepClaimed
            | EventName::StepStarted
            | EventName::StepAccepted
            | EventName::QuestionAsked
            | EventName::QuestionAnswered
            | EventName::StepCompleted
            | EventName::StepFailed
            | EventName::StepSkipped
            | EventName::StepCompensated => Self::Step,
            EventName::SkillInstallRequested
            | EventName::SkillInstalled
            | EventName::SkillRejected
            | EventName::SkillDisabled
            | EventName::PolicyActivationRequested
            | EventName::PolicyActivated
            | EventName::PolicyRefused
            | EventName::HoldPlaced
            | EventName::HoldLifted
            | EventName::ScheduleCreated
            | EventName::ScheduleDisabled
            | EventName::PrincipalAdded
            | EventName::PrincipalChanged
            | EventName::PrincipalTokensChanged
            | EventName::ConnectionChanged
            | EventName::PrincipalRevoked
            | EventName::NoticesSet
            | EventName::NoticeTestRequested
            | EventName::WorkspaceCreated
            | EventName::RetentionChanged
            | EventName::BackupWaitSet
            | EventName::ErasureRequested
            | EventName::ErasureCancelled
            | EventName::ErasureCompleted
            | EventName::ErasureRecorded
            | EventName::TaskOpened
            | EventName::TaskContinued
            | EventName::SubtaskOpened
            | EventName::TaskDeclared
            | EventName::TaskApprovalRevoked
            | EventName::TaskClosed
            | EventName::TaskCallRecorded
            | EventName::TaskValuesAttempted
            | EventName::TaskResultRecorded
            | EventName::BudgetUpdated
            | EventName::SlotsUpdated
            | EventName::RepeatsUpdated
            | EventName::NoticesReported => Self::Catalogue,
            EventName::IncidentRaised | EventName::IncidentResolved => Self::Incident,
        }
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Intent => "intent",
            Self::Plan => "plan",
            Self::Policy => "policy",
            Self::Approval => "approval",
            Self::Execution => "execution",
            Self::Step => "step",
            Self::Catalogue => "catalogue",
            Self::Incident => "incident",
        }
    }
}
