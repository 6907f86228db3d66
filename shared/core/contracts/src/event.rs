//! The closed set of events. Each event has one payload type, one name, and one writer (two events have several
//! writers, see `shared/docs/internals/architecture.md`). The name is the last part of the subject and the suffix of `ce-type`.

use std::{fmt, sync::Arc};

use schemars::Schema;
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    events::{executor, host, intake, notifier, planner, principal, task, verifier},
    subject::AggregateKind,
};

/// A control plane service that writes events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Service {
    Intake,
    Planner,
    Verifier,
    Executor,
    Projector,
    Notifier,
}

impl Service {
    pub const ALL: [Self; 6] = [
        Self::Intake,
        Self::Planner,
        Self::Verifier,
        Self::Executor,
        Self::Projector,
        Self::Notifier,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Intake => "intake",
            Self::Planner => "planner",
            Self::Verifier => "verifier",
            Self::Executor => "executor",
            Self::Projector => "projector",
            Self::Notifier => "notifier",
        }
    }

    /// Returns whether the service accepts work or causes effects, so that it must not use a replaced or outdated log.
    pub const fn acts_externally(self) -> bool {
        match self {
            Self::Intake | Self::Executor | Self::Notifier => true,
            Self::Planner | Self::Verifier | Self::Projector => false,
        }
    }

    /// Returns the `ce-source` of the events that this service writes.
    pub fn source(self) -> String {
        format!("/control-plane/{}", self.as_str())
    }

    /// Returns the events that this service may write. Its broker user is allowed to publish exactly these.
    pub fn writable_events(self) -> impl Iterator<Item = EventName> {
        EventName::ALL
            .into_iter()
            .filter(move |event| event.writers().contains(&self))
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An error encoding or decoding a payload.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    #[error("cannot encode `{event}`")]
    Encode {
        event: EventName,
        #[source]
        source: rmp_serde::encode::Error,
    },
    #[error("cannot decode `{event}`")]
    Decode {
        event: EventName,
        #[source]
        source: rmp_serde::decode::Error,
    },
}

fn encode<T: Serialize>(event: EventName, payload: &T) -> Result<Vec<u8>, CodecError> {
    // Large enough for most payloads. Growing the buffer incrementally accounted for a third of the encoding time.
    let mut bytes = Vec::with_capacity(512);
    let mut serializer = rmp_serde::Serializer::new(&mut bytes).with_struct_map();
    match payload.serialize(&mut serializer) {
        Ok(()) => Ok(bytes),
        Err(source) => Err(CodecError::Encode { event, source }),
    }
}

fn decode<T: DeserializeOwned>(event: EventName, bytes: &[u8]) -> Result<T, CodecError> {
    payload(bytes).map_err(|source| CodecError::Decode { event, source })
}

/// The maximum nesting depth of arrays and maps in a payload. It is twice the limit of the JSON parsers, which are
/// the source of all deeply nested data in an event. The decoder is recursive, so without a limit a deeply nested
/// payload would crash the process on every delivery.
const PAYLOAD_DEPTH_MAX: usize = 256;

/// Decodes a payload, or only the subset of its fields that `T` declares.
pub(crate) fn payload<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, rmp_serde::decode::Error> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(PAYLOAD_DEPTH_MAX);
    T::deserialize(&mut deserializer)
}

macro_rules! events {
    ($($name:ident ( $payload:path ) = $text:literal, $aggregate:ident, [$($writer:ident),+];)+) => {
        /// The name of an event.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum EventName { $($name),+ }

        impl EventName {
            pub const ALL: [Self; [$($text),+].len()] = [$(Self::$name),+];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }

            pub fn parse(text: &str) -> Option<Self> {
                match text { $($text => Some(Self::$name),)+ _ => None }
            }

            pub const fn aggregate(self) -> AggregateKind {
                match self { $(Self::$name => AggregateKind::$aggregate),+ }
            }

            pub const fn writers(self) -> &'static [Service] {
                match self { $(Self::$name => &[$(Service::$writer),+]),+ }
            }

            /// Returns the JSON Schema of the payload.
            pub fn schema(self) -> Schema {
                match self { $(Self::$name => schemars::schema_for!($payload)),+ }
            }
        }

        /// A stored event. Folds that retain the payload share it instead of copying it.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Event { $($name(Arc<$payload>)),+ }

        impl Event {
            pub const fn name(&self) -> EventName {
                match self { $(Self::$name(_) => EventName::$name),+ }
            }

            /// Encodes the payload as `MessagePack` with field names.
            pub fn encode(&self) -> Result<Vec<u8>, CodecError> {
                match self { $(Self::$name(payload) => encode(EventName::$name, payload.as_ref())),+ }
            }

            pub fn decode(name: EventName, bytes: &[u8]) -> Result<Self, CodecError> {
                match name { $(EventName::$name => decode(name, bytes).map(|payload| Self::$name(Arc::new(payload)))),+ }
            }

            /// Returns the payload as JSON, the form used by all external interfaces.
            pub fn to_json(&self) -> serde_json::Result<serde_json::Value> {
                match self { $(Self::$name(payload) => serde_json::to_value(payload.as_ref())),+ }
            }

            /// Parses JSON produced by [`Self::to_json`].
            pub fn from_json(name: EventName, value: serde_json::Value) -> serde_json::Result<Self> {
                match name { $(EventName::$name => serde_json::from_value(value).map(|payload| Self::$name(Arc::new(payload)))),+ }
            }

            /// Returns the version of the decider that wrote the event.
            pub fn rules(&self) -> u32 {
                match self { $(Self::$name(payload) => payload.rules),+ }
            }

            /// Returns the same event with a different decider version.
            #[must_use]
            pub fn by_rules(mut self, rules: u32) -> Self {
                match &mut self {
                    $(Self::$name(payload) => if payload.rules != rules {
                        Arc::make_mut(payload).rules = rules;
                    }),+
                }
                self
            }
        }

        $(impl From<$payload> for Event {
            fn from(payload: $payload) -> Self {
                Self::$name(Arc::new(payload))
            }
        }

        impl From<Arc<$payload>> for Event {
            fn from(payload: Arc<$payload>) -> Self {
                Self::$name(payload)
            }
        })+
    };
}

events! {
    IntentReceived(intake::IntentReceived) = "intent.received", Execution, [Intake];
    PlanDrafted(intake::PlanDrafted) = "plan.drafted", Execution, [Intake];
    PlanVerificationRequested(intake::PlanVerificationRequested) = "plan.verification.requested", Execution, [Intake];
    ExecutionStartRequested(intake::ExecutionStartRequested) = "execution.start.requested", Execution, [Intake];
    ExecutionApproved(intake::ExecutionApproved) = "execution.approved", Execution, [Intake];
    ExecutionRejected(intake::ExecutionRejected) = "execution.rejected", Execution, [Intake];
    StepAnswered(intake::StepAnswered) = "execution.step.answered", Execution, [Intake];
    StepReported(intake::StepReported) = "execution.step.reported", Execution, [Intake];
    StepClaimed(intake::StepClaimed) = "execution.step.claimed", Execution, [Intake];
    CancelRequested(intake::CancelRequested) = "execution.cancel.requested", Execution, [Intake];
    Paused(intake::Paused) = "execution.paused", Execution, [Intake];
    Resumed(intake::Resumed) = "execution.resumed", Execution, [Intake];
    RetryRequested(intake::RetryRequested) = "execution.retry.requested", Execution, [Intake];
    StepResolved(intake::StepResolved) = "execution.step.resolved", Execution, [Intake];
    StepCorrected(intake::StepCorrected) = "execution.step.corrected", Execution, [Intake];
    StepReopened(intake::StepReopened) = "execution.step.reopened", Execution, [Intake];
    ExecutionSignalled(intake::ExecutionSignalled) = "execution.signalled", Execution, [Intake];
    QuestionAnswered(intake::QuestionAnswered) = "execution.question.answered", Execution, [Intake];
    ExecutionCommented(intake::ExecutionCommented) = "execution.commented", Execution, [Intake];
    CallerReported(intake::CallerReported) = "execution.caller.reported", Execution, [Intake];
    SkillInstallRequested(intake::SkillInstallRequested) = "skill.install.requested", Skill, [Intake];
    SkillDisabled(intake::SkillDisabled) = "skill.disabled", Skill, [Intake];
    PolicyActivationRequested(intake::PolicyActivationRequested) = "policy.activation.requested", Policy, [Intake];
    NoticesSet(intake::NoticesSet) = "policy.notices.set", Policy, [Intake];
    NoticeTestRequested(intake::NoticeTestRequested) = "policy.notices.test.requested", Policy, [Intake];
    WorkspaceCreated(crate::events::workspace::WorkspaceCreated) = "policy.workspace.created", Policy, [Intake];
    ErasureRequested(crate::events::workspace::ErasureRequested) = "policy.erasure.requested", Policy, [Intake];
    ErasureCancelled(crate::events::workspace::ErasureCancelled) = "policy.erasure.cancelled", Policy, [Intake];
    ErasureRecorded(crate::events::workspace::ErasureRecorded) = "policy.erasure.recorded", Policy, [Intake, Projector];
    ErasureCompleted(crate::events::workspace::ErasureCompleted) = "policy.erasure.completed", Policy, [Projector];
    RetentionChanged(crate::events::workspace::RetentionChanged) = "policy.retention.changed", Policy, [Intake];
    BackupWaitSet(crate::events::workspace::BackupWaitSet) = "policy.backup.set", Policy, [Intake];
    HoldPlaced(intake::HoldPlaced) = "hold.placed", Hold, [Intake];
    HoldLifted(intake::HoldLifted) = "hold.lifted", Hold, [Intake];
    ScheduleCreated(intake::ScheduleCreated) = "schedule.created", Schedule, [Intake];
    ScheduleDisabled(intake::ScheduleDisabled) = "schedule.disabled", Schedule, [Intake];
    PrincipalAdded(principal::PrincipalAdded) = "principal.added", Principal, [Intake];
    PrincipalChanged(principal::PrincipalChanged) = "principal.changed", Principal, [Intake];
    PrincipalTokensChanged(principal::PrincipalTokensChanged) = "principal.tokens.changed", Principal, [Intake];
    ConnectionChanged(principal::ConnectionChanged) = "principal.connection.changed", Principal, [Intake];
    PrincipalRevoked(principal::PrincipalRevoked) = "principal.revoked", Principal, [Intake];
    TaskOpened(task::TaskOpened) = "task.opened", Task, [Intake];
    TaskContinued(task::TaskContinued) = "task.continued", Task, [Intake];
    SubtaskOpened(task::SubtaskOpened) = "task.subtask.opened", Task, [Intake];
    TaskDeclared(task::TaskDeclared) = "task.declared", Task, [Intake];
    TaskApprovalRevoked(task::TaskApprovalRevoked) = "task.approval.revoked", Task, [Intake];
    TaskClosed(task::TaskClosed) = "task.closed", Task, [Intake];
    IncidentResolved(intake::IncidentResolved) = "incident.resolved", Incident, [Intake];

    DraftRequested(planner::DraftRequested) = "plan.draft.requested", Execution, [Planner];
    PlanCompiled(planner::PlanCompiled) = "plan.compiled", Execution, [Planner];
    PlanRejected(planner::PlanRejected) = "plan.rejected", Execution, [Planner, Verifier];

    PlanVerified(verifier::PlanVerified) = "plan.verified", Execution, [Verifier];
    StepJudged(verifier::StepJudged) = "execution.step.judged", Execution, [Verifier];
    BudgetUpdated(verifier::BudgetUpdated) = "budget.updated", Budget, [Verifier];
    TaskCallRecorded(task::TaskCallRecorded) = "task.call.recorded", Task, [Verifier];
    TaskValuesAttempted(task::TaskValuesAttempted) = "task.values.attempted", Task, [Verifier];
    TaskResultRecorded(task::TaskResultRecorded) = "task.result.recorded", Task, [Verifier];
    SkillInstalled(verifier::SkillInstalled) = "skill.installed", Skill, [Verifier];
    SkillRejected(verifier::SkillRejected) = "skill.rejected", Skill, [Verifier];
    PolicyActivated(verifier::PolicyActivated) = "policy.activated", Policy, [Verifier];
    PolicyRefused(verifier::PolicyRefused) = "policy.refused", Policy, [Verifier];

    ExecutionStarted(executor::ExecutionStarted) = "execution.started", Execution, [Executor];
    ExecutionHeld(executor::ExecutionHeld) = "execution.held", Execution, [Executor];
    StepProposed(executor::StepProposed) = "execution.step.proposed", Execution, [Executor];
    StepBlocked(executor::StepBlocked) = "execution.step.blocked", Execution, [Executor];
    ApproversChanged(executor::ApproversChanged) = "execution.approvers.changed", Execution, [Executor];
    VoteLapsed(executor::VoteLapsed) = "execution.vote.lapsed", Execution, [Executor];
    ConnectionRequested(executor::ConnectionRequested) = "execution.connection.requested", Execution, [Executor];
    StepQueued(executor::StepQueued) = "execution.step.queued", Execution, [Executor];
    BatchStarted(executor::BatchStarted) = "execution.batch.started", Execution, [Executor];
    BatchFinished(executor::BatchFinished) = "execution.batch.finished", Execution, [Executor];
    StepOffered(executor::StepOffered) = "execution.step.offered", Execution, [Executor];
    StepStarted(executor::StepStarted) = "execution.step.started", Execution, [Executor];
    QuestionAsked(executor::QuestionAsked) = "execution.question.asked", Execution, [Executor];
    StepAccepted(executor::StepAccepted) = "execution.step.accepted", Execution, [Executor];
    StepCompleted(executor::StepCompleted) = "execution.step.completed", Execution, [Executor];
    StepFailed(executor::StepFailed) = "execution.step.failed", Execution, [Executor];
    StepSkipped(executor::StepSkipped) = "execution.step.skipped", Execution, [Executor];
    StepCompensated(executor::StepCompensated) = "execution.step.compensated", Execution, [Executor];
    ExecutionStopping(executor::ExecutionStopping) = "execution.stopping", Execution, [Executor];
    ExecutionCompleted(executor::ExecutionCompleted) = "execution.completed", Execution, [Executor];
    ExecutionFailed(executor::ExecutionFailed) = "execution.failed", Execution, [Executor];
    SlotsUpdated(executor::SlotsUpdated) = "budget.slots.updated", Budget, [Executor];
    RepeatsUpdated(executor::RepeatsUpdated) = "budget.repeats.updated", Budget, [Executor];

    StepCompared(crate::events::projector::StepCompared) = "execution.step.compared", Execution, [Projector];

    NoticesReported(notifier::NoticesReported) = "policy.notices.reported", Policy, [Notifier];

    IncidentRaised(host::IncidentRaised) = "incident.raised", Incident, [Intake, Planner, Verifier, Executor, Projector, Notifier];
}

impl fmt::Display for EventName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Event {
    /// Returns the log position of the catalog (installed skills and active policy) that the decision was based on,
    /// or `None` if the decision did not use the catalog.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events originate externally or depend only on their own aggregate"
    )]
    pub fn catalogue_position(&self) -> Option<u64> {
        match self {
            Self::PlanCompiled(event) => Some(event.catalogue),
            Self::PlanRejected(event) => event.catalogue,
            Self::PlanVerified(event) => Some(event.catalogue),
            Self::ExecutionHeld(event) => Some(event.catalogue),
            Self::StepProposed(event) => Some(event.catalogue),
            Self::StepJudged(event) => Some(event.catalogue),
            Self::StepBlocked(event) => Some(event.catalogue),
            Self::ApproversChanged(event) => Some(event.catalogue),
            Self::VoteLapsed(event) => Some(event.catalogue),
            Self::StepQueued(event) => Some(event.catalogue),
            Self::ConnectionRequested(event) => Some(event.catalogue),
            Self::BatchStarted(event) => Some(event.catalogue),
            Self::StepOffered(event) => Some(event.catalogue),
            Self::StepStarted(event) => Some(event.catalogue),
            Self::StepSkipped(event) => event.catalogue,
            Self::ExecutionStopping(event) => event.catalogue,
            Self::ExecutionFailed(event) => event.catalogue,
            Self::SkillInstalled(event) => Some(event.catalogue),
            Self::SkillRejected(event) => Some(event.catalogue),
            _ => None,
        }
    }
}

impl Event {
    /// Returns whether this event records that the result of a finished execution was collected.
    pub fn is_collection(&self) -> bool {
        matches!(self, Self::CallerReported(it) if it.state == intake::CallerState::Collected)
    }
}
