//! The published JSON Schemas of operations and events.

use schemars::{JsonSchema, Schema};
use serde_json::Value;

use super::section::{Section, VERSION};
use crate::{event::EventName, subject::ROOT};

/// Returns the event's key in the contract, such as `controlPlane.plan.compiled`. It is also the event's `ce-type`.
pub fn event_key(event: EventName) -> String {
    format!("{ROOT}.{event}")
}

/// Returns the `dataschema` of a complete `CloudEvent`.
pub fn event_schema_id(event: EventName) -> String {
    format!("urn:control-plane:schema:{}:{VERSION}", event_key(event))
}

/// Returns the published JSON Schema of an event's payload.
pub fn event_schema(event: EventName) -> Schema {
    let mut schema = event.schema();
    schema.insert("$id".to_owned(), event_schema_id(event).into());
    schema.insert("title".to_owned(), event_key(event).into());
    if let Some(required) = required_by_reference(event) {
        // Fields that this project adds to a reference contract event are optional for readers, although this
        // control plane always writes them.
        schema.insert("required".to_owned(), required.to_vec().into());
    }
    schema
}

/// Returns the published JSON Schema of an operation's input or output.
pub(super) fn of<T: JsonSchema>(key: &str, side: &str) -> Schema {
    let mut schema = schemars::schema_for!(T);
    let id = format!("urn:control-plane:schema:{key}.{side}:{VERSION}");
    schema.insert("$id".to_owned(), Value::String(id));
    schema.insert("title".to_owned(), format!("{key}.{side}").into());
    schema
}

impl EventName {
    pub fn section(self) -> Section {
        match required_by_reference(self) {
            Some(_) => Section::Reference,
            None => Section::Extension,
        }
    }
}

/// Returns the fields that the reference contract requires, or `None` if it does not define the event.
fn required_by_reference(event: EventName) -> Option<&'static [&'static str]> {
    Some(match event {
        EventName::IntentReceived => &["executionId", "intentId", "receivedAt"],
        EventName::PlanCompiled => &["compiledAt", "executionId", "planId", "stepCount"],
        EventName::PlanRejected => &["executionId", "rejectedAt"],
        EventName::StepStarted => &["executionId", "runId", "startedAt", "stepId"],
        EventName::StepBlocked => &["blockedAt", "executionId", "reason"],
        EventName::StepCompleted => &["completedAt", "executionId", "runId", "stepId"],
        EventName::ExecutionCompleted => &["completedAt", "executionId", "runId"],
        EventName::ExecutionFailed => &["errorCode", "executionId", "failedAt"],
        EventName::SkillInstalled => &["installationId", "installedAt", "skillKey", "version"],
        EventName::SkillRejected => &["reason", "rejectedAt", "skillKey"],
        EventName::PlanDrafted
        | EventName::PlanVerificationRequested
        | EventName::ExecutionStartRequested
        | EventName::StepAnswered
        | EventName::ExecutionApproved
        | EventName::ExecutionRejected
        | EventName::StepReported
        | EventName::CancelRequested
        | EventName::Paused
        | EventName::Resumed
        | EventName::RetryRequested
        | EventName::StepResolved
        | EventName::StepCorrected
        | EventName::StepReopened
        | EventName::ExecutionSignalled
        | EventName::ExecutionCommented
        | EventName::CallerReported
        | EventName::StepCompared
        | EventName::SkillInstallRequested
        | EventName::SkillDisabled
        | EventName::PolicyActivationRequested
        | EventName::HoldPlaced
        | EventName::HoldLifted
        | EventName::ScheduleCreated
        | EventName::ScheduleDisabled
        | EventName::PrincipalAdded
        | EventName::PrincipalChanged
        | EventName::PrincipalTokensChanged
        | EventName::ConnectionChanged
        | EventName::PrincipalRevoked
        | EventName::ApproversChanged
        | EventName::VoteLapsed
        | EventName::StepQueued
        | EventName::ConnectionRequested
        | EventName::BatchStarted
        | EventName::BatchFinished
        | EventName::StepOffered
        | EventName::StepClaimed
        | EventName::SlotsUpdated
        | EventName::RepeatsUpdated
        | EventName::NoticesSet
        | EventName::NoticeTestRequested
        | EventName::WorkspaceCreated
        | EventName::RetentionChanged
        | EventName::BackupWaitSet
        | EventName::ErasureRequested
        | EventName::ErasureCancelled
        | EventName::ErasureCompleted
        | EventName::ErasureRecorded
        | EventName::NoticesReported
        | EventName::IncidentResolved
        | EventName::DraftRequested
        | EventName::PlanVerified
        | EventName::StepJudged
        | EventName::PolicyActivated
        | EventName::PolicyRefused
        | EventName::ExecutionStarted
        | EventName::ExecutionHeld
        | EventName::StepProposed
        | EventName::StepAccepted
        | EventName::QuestionAsked
        | EventName::QuestionAnswered
        | EventName::StepFailed
        | EventName::StepSkipped
        | EventName::StepCompensated
        | EventName::ExecutionStopping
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
        | EventName::IncidentRaised => return None,
    })
}
