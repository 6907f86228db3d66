//! The table of operations. Each row specifies only the values that differ from [`Operation::of`].

use schemars::Schema;

use super::{Grant, Kind, Operation, Section, Variation, errors};
use crate::{
    event::EventName,
    operations::{
        action, approval, evidence, execution, health, hold, incident, intent, many, notice, plan,
        policy, schedule, skill, step, trace,
    },
    problem::Code,
    registry::schema,
};

/// Declares operations with their names, keys, input and output types, and grants.
macro_rules! operations {
    ($($name:ident = $key:literal, $input:ty => $output:ty,
        $kind:ident($grant:expr) { $($row:tt)* })+) => {
        /// The name of an implemented operation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum OperationName { $($name),+ }

        impl OperationName {
            pub const ALL: [Self; [$($key),+].len()] = [$(Self::$name),+];

            pub fn parse(key: &str) -> Option<Self> {
                match key { $($key => Some(Self::$name),)+ _ => None }
            }

            pub fn entry(self) -> &'static Operation {
                match self {
                    $(Self::$name => {
                        static ENTRY: Operation = Operation {
                            $($row)*
                            ..$kind(
                                $key,
                                $grant,
                                || schema::of::<$input>($key, "input"),
                                || schema::of::<$output>($key, "output"),
                            )
                        };
                        &ENTRY
                    })+
                }
            }
        }
    };
}

const fn command(
    key: &'static str,
    grant: Grant,
    input: fn() -> Schema,
    output: fn() -> Schema,
) -> Operation {
    Operation::of(key, Kind::Command, grant, input, output)
}

const fn query(
    key: &'static str,
    grant: Grant,
    input: fn() -> Schema,
    output: fn() -> Schema,
) -> Operation {
    Operation::of(key, Kind::Query, grant, input, output)
}

const CORE: Option<&str> = Some("control-plane.core");
const APPROVAL: Option<&str> = Some("control-plane.approval");
const AUDIT: Option<&str> = Some("control-plane.audit");
const SKILL_REGISTRY: Option<&str> = Some("control-plane.skill-registry");

operations! {
    IntentSubmit = "controlPlane.intent.submit", intent::SubmitInput => intent::SubmitOutput,
        command(Grant::IntentSubmit) {
            capability: CORE,
            pii: &["text"],
            errors: &[
                Code::ActorMismatch,
                Code::InvalidIdempotencyKey,
                Code::IdempotencyConflict,
                Code::ExecutionCorrupt,
            ],
            emits: &[EventName::IntentReceived],
        }
    PlanCompile = "controlPlane.plan.compile", plan::CompileInput => plan::CompileOutput,
        command(Grant::PlanCompile) {
            capability: CORE,
            variations: &[Variation::Suffices { member: "draft", grant: Grant::PlanDraft }],
            errors: &[
                Code::IntentNotFound,
                Code::NotAwaitingDraft,
                Code::DraftRequired,
                Code::PlanRejected,
                Code::NotSupportedYet,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::OutcomePending,
            ],
            emits: &[EventName::PlanDrafted, EventName::PlanCompiled, EventName::PlanRejected],
        }
    PlanVerify = "controlPlane.plan.verify", plan::VerifyInput => plan::VerifyOutput,
        command(Grant::PlanVerify) {
            capability: AUDIT,
            errors: &[
                Code::ExecutionNotFound,
                Code::PlanNotFound,
                Code::PolicyNotActive,
                Code::AlreadyStarted,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::OutcomePending,
            ],
            emits: &[
                EventName::PlanVerificationRequested,
                EventName::PlanVerified,
                EventName::PlanRejected,
            ],
        }
    ExecutionStart = "controlPlane.execution.start",
        execution::StartInput => execution::StartOutput,
        command(Grant::ExecutionStart) {
            capability: CORE,
            errors: &[
                Code::ExecutionNotFound,
                Code::PlanNotFound,
                Code::NotVerified,
                Code::ModeNotPermitted,
                Code::AlreadyStarted,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::OutcomePending,
            ],
            emits: &[EventName::ExecutionStartRequested, EventName::ExecutionStarted],
        }
    ExecutionApprove = "controlPlane.execution.approve",
        execution::ApproveInput => execution::ApproveOutput,
        command(Grant::ExecutionApprove) {
            capability: APPROVAL,
            errors: errors::APPROVE,
            emits: &[EventName::ExecutionApproved],
        }
    ExecutionReject = "controlPlane.execution.reject",
        execution::RejectInput => execution::RejectOutput,
        command(Grant::ExecutionApprove) {
            capability: APPROVAL,
            errors: errors::REJECT,
            emits: &[EventName::ExecutionRejected],
        }
    ExecutionCancel = "controlPlane.execution.cancel",
        execution::CancelInput => execution::CancelOutput,
        command(Grant::ExecutionCancel) {
            capability: CORE,
            errors: &[
                Code::ExecutionNotFound,
                Code::ActorMismatch,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
            ],
            emits: &[EventName::CancelRequested],
        }
    ExecutionPause = "controlPlane.execution.pause",
        execution::PauseInput => execution::PauseOutput,
        command(Grant::ExecutionPause) {
            capability: CORE,
            errors: errors::PAUSE,
            emits: &[EventName::Paused],
        }
    ExecutionResume = "controlPlane.execution.resume",
        execution::ResumeInput => execution::ResumeOutput,
        command(Grant::ExecutionPause) {
            capability: CORE,
            errors: errors::RESUME,
            emits: &[EventName::Resumed],
        }
    ExecutionRetry = "controlPlane.execution.retry",
        execution::RetryInput => execution::RetryOutput,
        command(Grant::ExecutionRetry) {
            capability: CORE,
            pii: &["inputs"],
            errors: &[
                Code::RunNotFound,
                Code::ActorMismatch,
                Code::NotFailed,
                Code::RetryNotPermitted,
                Code::MayHaveBeenDone,
                Code::ExecutionCorrupt,
            ],
            emits: &[
                EventName::StepReopened,
                EventName::StepCorrected,
                EventName::RetryRequested,
            ],
        }
    ExecutionAbort = "controlPlane.execution.abort",
        execution::AbortInput => execution::AbortOutput,
        command(Grant::ExecutionCancel) {
            capability: CORE,
            errors: errors::ABORT,
            emits: &[EventName::CancelRequested],
        }
    ExecutionShutdown = "controlPlane.execution.shutdown",
        execution::ShutdownInput => execution::ShutdownOutput,
        command(Grant::ExecutionCancel) {
            capability: CORE,
            errors: errors::ABORT,
            emits: &[EventName::CancelRequested],
        }
    ExecutionCancelMany = "controlPlane.execution.cancel.many",
        many::ManyInput => many::ManyOutput,
        command(Grant::ExecutionCancel) {
            section: Section::Ours,
            errors: errors::MANY,
            emits: &[EventName::CancelRequested],
        }
    ExecutionPauseMany = "controlPlane.execution.pause.many",
        many::ManyInput => many::ManyOutput,
        command(Grant::ExecutionPause) {
            section: Section::Ours,
            errors: errors::MANY,
            emits: &[EventName::Paused],
        }
    ExecutionResumeMany = "controlPlane.execution.resume.many",
        many::ResumeManyInput => many::ManyOutput,
        command(Grant::ExecutionPause) {
            section: Section::Ours,
            errors: errors::MANY,
            emits: &[EventName::Resumed],
        }
    ExecutionRetryMany = "controlPlane.execution.retry.many",
        many::ManyInput => many::ManyOutput,
        command(Grant::ExecutionRetry) {
            section: Section::Ours,
            errors: errors::MANY,
            emits: &[EventName::RetryRequested],
        }
    ExecutionCorrect = "controlPlane.execution.correct",
        execution::CorrectInput => execution::CorrectOutput,
        command(Grant::ExecutionApprove) {
            section: Section::Ours,
            pii: &["inputs"],
            errors: &[
                Code::ExecutionNotFound,
                Code::StepNotFound,
                Code::NoOpenBlock,
                Code::ApprovalExpired,
                Code::RequesterCannotApprove,
                Code::NotEligible,
                Code::InputsDigestMismatch,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
            ],
            emits: &[EventName::StepCorrected],
        }
    ExecutionSignal = "controlPlane.execution.signal",
        execution::SignalInput => execution::SignalOutput,
        command(Grant::ExecutionSignal) {
            section: Section::Ours,
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionEnded,
                Code::AlreadySignalled,
                Code::ExecutionCorrupt,
            ],
            emits: &[EventName::ExecutionSignalled],
        }
    ExecutionComment = "controlPlane.execution.comment",
        execution::CommentInput => execution::CommentOutput,
        command(Grant::ExecutionComment) {
            section: Section::Ours,
            pii: &["text"],
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
            ],
            emits: &[EventName::ExecutionCommented],
        }
    ExecutionCallerReport = "controlPlane.execution.caller.report",
        execution::CallerReportInput => execution::CallerReportOutput,
        command(Grant::IntentSubmit) {
            section: Section::Ours,
            errors: &[Code::ExecutionNotFound, Code::ExecutionCorrupt],
            emits: &[EventName::CallerReported],
        }
    ExecutionResolve = "controlPlane.execution.resolve",
        execution::ResolveInput => execution::ResolveOutput,
        command(Grant::ExecutionResolve) {
            section: Section::Ours,
            errors: &[
                Code::ExecutionNotFound,
                Code::StepNotFound,
                Code::RunNotFound,
                Code::ActorMismatch,
                Code::MayNotResolve,
                Code::NotFailed,
                Code::RunEnded,
                Code::RetryNotPermitted,
                Code::NothingToResolve,
                Code::AlreadyResolved,
                Code::ExecutionCorrupt,
            ],
            emits: &[EventName::StepResolved, EventName::RetryRequested],
        }
    StepReport = "controlPlane.execution.step.report", step::ReportInput => step::ReportOutput,
        command(Grant::StepReport) {
            section: Section::Ours,
            errors: &[
                Code::ExecutionNotFound,
                Code::StepNotFound,
                Code::TokenInvalid,
                Code::StepNotInFlight,
                Code::NotRunning,
                Code::AlreadyReported,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
            ],
            emits: &[EventName::StepReported],
        }
    SkillInstall = "controlPlane.skill.install", skill::InstallInput => skill::InstallOutput,
        command(Grant::SkillInstall) {
            capability: SKILL_REGISTRY,
            errors: &[
                Code::SignatureInvalid,
                Code::SignatureMissing,
                Code::ManifestInvalid,
                Code::SchemaVersionInvalid,
                Code::PublisherUntrusted,
                Code::KeyUntrusted,
                Code::ProvenanceUntrusted,
                Code::ArtifactDigestMismatch,
                Code::SignatureExpired,
                Code::ContractsSpecVersionMissing,
                Code::ContractsSpecTooOld,
                Code::ContractsSpecTooNew,
                Code::ControlPlaneVersionMissing,
                Code::ControlPlaneTooOld,
                Code::ControlPlaneTooNew,
                Code::CapabilityMissing,
                Code::SkillVersionConflict,
                Code::OutcomePending,
            ],
            emits: &[
                EventName::SkillInstallRequested,
                EventName::SkillInstalled,
                EventName::SkillRejected,
            ],
        }
    SkillDisable = "controlPlane.skill.disable", skill::DisableInput => skill::DisableOutput,
        command(Grant::SkillDisable) {
            capability: SKILL_REGISTRY,
            errors: &[Code::SkillNotFound, Code::ActorMismatch],
            emits: &[EventName::SkillDisabled],
        }
    ExecutionGet = "controlPlane.execution.get", execution::GetInput => execution::GetOutput,
        query(Grant::ExecutionRead) {
            capability: CORE,
            variations: &[Variation::NeededForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &[
                "execution/comments/*/text",
                "execution/text",
                "values/*/deviations",
                "values/*/inputs",
                "values/*/native",
                "values/*/output",
            ],
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionCorrupt,
                Code::PositionNotReached,
            ],
        }
    ExecutionList = "controlPlane.execution.list", execution::ListInput => execution::ListOutput,
        query(Grant::ExecutionRead) {
            capability: CORE,
            output_pii: &["items/*/text"],
            errors: &[Code::PositionNotReached],
        }
    TraceGet = "controlPlane.trace.get", trace::GetInput => trace::GetOutput,
        query(Grant::TraceRead) {
            capability: AUDIT,
            variations: &[Variation::NeededForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &["entries/*/payload"],
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionCorrupt,
                Code::PositionNotReached,
            ],
        }
    PolicyExplain = "controlPlane.policy.explain", policy::ExplainInput => policy::ExplainOutput,
        query(Grant::PolicyRead) {
            capability: AUDIT,
            errors: &[
                Code::ExecutionNotFound,
                Code::StepNotFound,
                Code::NotVerified,
                Code::ExecutionCorrupt,
                Code::PositionNotReached,
            ],
        }
    SkillList = "controlPlane.skill.list", skill::ListInput => skill::ListOutput,
        query(Grant::SkillRead) {
            capability: SKILL_REGISTRY,
            errors: &[Code::PositionNotReached],
        }
    SkillVerify = "controlPlane.skill.verify", skill::VerifyInput => skill::VerifyOutput,
        query(Grant::SkillRead) {
            capability: SKILL_REGISTRY,
        }
    ApprovalList = "controlPlane.approval.list", approval::ListInput => approval::ListOutput,
        query(Grant::ExecutionRead) {
            section: Section::Ours,
            output_pii: &[
                "items/*/text",
                "items/*/inputs",
                "items/*/changes/*/fields/*/before",
                "items/*/changes/*/fields/*/after",
                "items/*/comments/*/text",
            ],
            errors: &[Code::PositionNotReached],
        }
    IncidentList = "controlPlane.incident.list", incident::ListInput => incident::ListOutput,
        query(Grant::ExecutionRead) {
            section: Section::Ours,
            errors: &[Code::PositionNotReached],
        }
    IncidentResolve = "controlPlane.incident.resolve",
        incident::ResolveInput => incident::ResolveOutput,
        command(Grant::IncidentResolve) {
            section: Section::Ours,
            errors: &[Code::IncidentNotFound, Code::ActorMismatch],
            emits: &[EventName::IncidentResolved],
        }
    HealthGet = "controlPlane.health.get", health::GetInput => health::GetOutput,
        query(Grant::HealthRead) {
            section: Section::Ours,
            errors: &[Code::PositionNotReached],
        }
    ActionList = "controlPlane.action.list", action::ListInput => action::ListOutput,
        query(Grant::SkillRead) {
            section: Section::Ours,
            errors: &[Code::PositionNotReached],
        }
    PolicyActivate = "controlPlane.policy.activate",
        policy::ActivateInput => policy::ActivateOutput,
        command(Grant::PolicyActivate) {
            section: Section::Ours,
            errors: &[Code::ActorMismatch, Code::PolicyRefused, Code::OutcomePending],
            emits: &[
                EventName::PolicyActivationRequested,
                EventName::PolicyActivated,
                EventName::PolicyRefused,
            ],
        }
    PolicyGet = "controlPlane.policy.get", policy::GetInput => policy::GetOutput,
        query(Grant::PolicyRead) {
            section: Section::Ours,
            errors: &[Code::PolicyNotFound, Code::PositionNotReached],
        }
    PolicyList = "controlPlane.policy.list", policy::ListInput => policy::ListOutput,
        query(Grant::PolicyRead) {
            section: Section::Ours,
            errors: &[Code::PositionNotReached],
        }
    PolicySimulate = "controlPlane.policy.simulate",
        policy::SimulateInput => policy::SimulateOutput,
        query(Grant::PolicyRead) {
            section: Section::Ours,
            errors: &[Code::PolicyRefused, Code::ExecutionNotFound, Code::PositionNotReached],
        }
    NoticeSet = "controlPlane.notice.set", notice::SetInput => notice::SetOutput,
        command(Grant::NoticeSet) {
            section: Section::Ours,
            emits: &[EventName::NoticesSet, EventName::NoticesReported],
        }
    NoticeTest = "controlPlane.notice.test", notice::TestInput => notice::TestOutput,
        command(Grant::NoticeSet) {
            section: Section::Ours,
            errors: &[Code::OutcomePending],
            emits: &[EventName::NoticeTestRequested, EventName::NoticesReported],
        }
    NoticeList = "controlPlane.notice.list", notice::ListInput => notice::ListOutput,
        query(Grant::NoticeRead) {
            section: Section::Ours,
        }
    HoldPlace = "controlPlane.hold.place", hold::PlaceInput => hold::PlaceOutput,
        command(Grant::HoldSet) {
            section: Section::Ours,
            errors: &[Code::SkillNotFound],
            emits: &[EventName::HoldPlaced],
        }
    HoldLift = "controlPlane.hold.lift", hold::LiftInput => hold::LiftOutput,
        command(Grant::HoldSet) {
            section: Section::Ours,
            errors: &[Code::HoldNotFound],
            emits: &[EventName::HoldLifted],
        }
    HoldList = "controlPlane.hold.list", hold::ListInput => hold::ListOutput,
        query(Grant::ExecutionRead) {
            section: Section::Ours,
        }
    ScheduleCreate = "controlPlane.schedule.create",
        schedule::CreateInput => schedule::CreateOutput,
        command(Grant::ScheduleCreate) {
            section: Section::Ours,
            pii: &["text"],
            output_pii: &["schedule/text"],
            errors: &[
                Code::OwnerUnknown,
                Code::ScheduleExists,
                Code::TooManySchedules,
                Code::PlanRejected,
            ],
            emits: &[EventName::ScheduleCreated],
        }
    ScheduleDisable = "controlPlane.schedule.disable",
        schedule::DisableInput => schedule::DisableOutput,
        command(Grant::ScheduleDisable) {
            section: Section::Ours,
            errors: &[Code::ScheduleNotFound],
            emits: &[EventName::ScheduleDisabled],
        }
    ScheduleList = "controlPlane.schedule.list", schedule::ListInput => schedule::ListOutput,
        query(Grant::ScheduleList) {
            section: Section::Ours,
            variations: &[Variation::NeededForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &["items/*/text"],
            errors: &[Code::PositionNotReached],
        }
    EvidenceCheckpoint = "controlPlane.evidence.checkpoint",
        evidence::CheckpointInput => evidence::CheckpointOutput,
        query(Grant::TraceRead) {
            section: Section::Ours,
            errors: &[Code::NotSigned, Code::PositionNotReached],
        }
    EvidenceGet = "controlPlane.evidence.get", evidence::GetInput => evidence::GetOutput,
        query(Grant::EvidenceRead) {
            section: Section::Ours,
            output_pii: &["entries/*/payload"],
            errors: &[Code::ExecutionNotFound, Code::NotSigned, Code::PositionNotReached],
        }
}
