//! The single declaration of every operation: name, types, grant, route and example. A row lists only the
//! fields that differ from [`Operation::of`].

use serde_json::json;

use super::{
    Grant, GrantVariation, InputVisitor, Operation, Section,
    declare::{command, operations, query},
    errors,
};
use crate::{
    event::EventName,
    operations::{
        access, action, approval, call, erasure, event, evidence, execution, health, hold,
        incident, intent, many, notice, overview, plan, policy, policy_check, principal, retention,
        schedule, skill, step, task, trace, workspace,
    },
    problem::Code,
    registry::{
        examples::{
            self, BLOCK, EXECUTION, HOLD_SCOPE, INCIDENT, INPUTS_DIGEST, INTENT, PLAN, PLAN_HASH,
            PRINCIPAL, READ_POLICY, TASK, TOKEN, WORKSPACE,
        },
        schema,
    },
};

const EXAMPLE_USER: &str = "invoice-reviewer";

const CORE: Option<&str> = Some("control-plane.core");
const APPROVAL: Option<&str> = Some("control-plane.approval");
const AUDIT: Option<&str> = Some("control-plane.audit");
const SKILL_REGISTRY: Option<&str> = Some("control-plane.skill-registry");

/// The errors of the operations that report a step's result.
const REPORT_ERRORS: &[Code] = &[
    Code::ExecutionNotFound,
    Code::StepNotFound,
    Code::TokenInvalid,
    Code::StepNotInFlight,
    Code::NotRunning,
    Code::AlreadyReported,
    Code::ExecutionEnded,
    Code::ExecutionCorrupt,
    Code::Erased,
];

operations! {
    IntentSubmit = "controlPlane.intent.submit", intent::SubmitInput => intent::SubmitOutput,
        command(Grant::IntentSubmit) {
            route: Some("/v1/intents"),
            large_values: Some(&["draft", "steps", "*", "with"]),
            accepts_idempotency_key: true,
            capability: CORE,
            pii: &["text"],
            output_pii: &[
                "result/execution/text", "result/execution/comments/*/text", "result/values/*/inputs",
                "result/values/*/output", "result/values/*/native", "result/values/*/deviations",
            ],
            errors: &[
                Code::ActorMismatch,
                Code::InvalidIdempotencyKey,
                Code::IdempotencyConflict,
                Code::ExecutionCorrupt,
                Code::Erased,
            ],
            emits: &[EventName::IntentReceived],
            example: || json!({
                "workspaceId": WORKSPACE, "text": "Say hello", "draft": examples::draft(), "start": "manual",
            }),
        }
    PlanCompile = "controlPlane.plan.compile", plan::CompileInput => plan::CompileOutput,
        command(Grant::PlanCompile) {
            own_grant: Some(Grant::PlanCompileOwn),
            large_values: Some(&["draft", "steps", "*", "with"]),
            capability: CORE,
            grant_variations: &[
                GrantVariation::SufficientIfPresent { member: "draft", grant: Grant::PlanDraft },
                GrantVariation::SufficientIfPresent { member: "decline", grant: Grant::PlanDraft },
            ],
            errors: &[
                Code::IntentNotFound,
                Code::NotAwaitingDraft,
                Code::DraftRequired,
                Code::PlanRejected,
                Code::NotSupportedYet,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::OutcomePending,
            ],
            emits: &[EventName::PlanDrafted, EventName::PlanCompiled, EventName::PlanRejected],
            example: || json!({ "executionId": EXECUTION, "intentId": INTENT }),
        }
    PlanVerify = "controlPlane.plan.verify", plan::VerifyInput => plan::VerifyOutput,
        command(Grant::PlanVerify) {
            own_grant: Some(Grant::PlanVerifyOwn),
            capability: AUDIT,
            errors: &[
                Code::ExecutionNotFound,
                Code::PlanNotFound,
                Code::PolicyNotActive,
                Code::AlreadyStarted,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::OutcomePending,
            ],
            emits: &[
                EventName::PlanVerificationRequested,
                EventName::PlanVerified,
                EventName::PlanRejected,
            ],
            example: || json!({ "executionId": EXECUTION, "planId": PLAN }),
        }
    ExecutionStart = "controlPlane.execution.start",
        execution::StartInput => execution::StartOutput,
        command(Grant::ExecutionStart) {
            own_grant: Some(Grant::ExecutionStartOwn),
            route: Some("/v1/executions/{executionId}/start"),
            capability: CORE,
            errors: &[
                Code::ExecutionNotFound,
                Code::PlanNotFound,
                Code::NotVerified,
                Code::ModeNotPermitted,
                Code::AlreadyStarted,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::OutcomePending,
            ],
            emits: &[EventName::ExecutionStartRequested, EventName::ExecutionStarted],
            example: || json!({
                "executionId": EXECUTION, "planId": PLAN, "mode": "assist",
            }),
        }
    ExecutionApprove = "controlPlane.execution.approve",
        execution::ApproveInput => execution::ApproveOutput,
        command(Grant::ExecutionApprove) {
            route: Some("/v1/executions/{executionId}/approve"),
            actor_field: Some("approvedBy"),
            capability: APPROVAL,
            errors: errors::APPROVE,
            emits: &[EventName::ExecutionApproved],
            example: || json!({
                "executionId": EXECUTION, "stepId": "hello", "approvedBy": PRINCIPAL, "blockId": BLOCK,
                "planHash": PLAN_HASH, "inputsDigest": INPUTS_DIGEST, "note": "as we agreed",
            }),
        }
    ExecutionReject = "controlPlane.execution.reject",
        execution::RejectInput => execution::RejectOutput,
        command(Grant::ExecutionApprove) {
            route: Some("/v1/executions/{executionId}/reject"),
            actor_field: Some("rejectedBy"),
            capability: APPROVAL,
            errors: errors::REJECT,
            emits: &[EventName::ExecutionRejected],
            example: || json!({
                "executionId": EXECUTION, "stepId": "hello", "rejectedBy": PRINCIPAL, "blockId": BLOCK,
                "reason": "not today",
            }),
        }
    ExecutionCancel = "controlPlane.execution.cancel",
        execution::CancelInput => execution::CancelOutput,
        command(Grant::ExecutionCancel) {
            own_grant: Some(Grant::ExecutionCancelOwn),
            route: Some("/v1/executions/{executionId}/cancel"),
            actor_field: Some("cancelledBy"),
            capability: CORE,
            errors: &[
                Code::ExecutionNotFound,
                Code::ActorMismatch,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::Erased,
            ],
            emits: &[EventName::CancelRequested],
            example: || json!({
                "executionId": EXECUTION, "cancelledBy": PRINCIPAL, "reason": "asked by mistake",
            }),
        }
    ExecutionPause = "controlPlane.execution.pause",
        execution::PauseInput => execution::PauseOutput,
        command(Grant::ExecutionPause) {
            route: Some("/v1/runs/{runId}/pause"),
            actor_field: Some("pausedBy"),
            capability: CORE,
            errors: errors::PAUSE,
            emits: &[EventName::Paused],
            example: || json!({
                "runId": format!("{EXECUTION}:1"), "pausedBy": PRINCIPAL, "reason": "while the shop is closed",
            }),
        }
    ExecutionResume = "controlPlane.execution.resume",
        execution::ResumeInput => execution::ResumeOutput,
        command(Grant::ExecutionPause) {
            route: Some("/v1/runs/{runId}/resume"),
            actor_field: Some("resumedBy"),
            capability: CORE,
            errors: errors::RESUME,
            emits: &[EventName::Resumed],
            example: || json!({ "runId": format!("{EXECUTION}:1"), "resumedBy": PRINCIPAL }),
        }
    ExecutionRetry = "controlPlane.execution.retry",
        execution::RetryInput => execution::RetryOutput,
        command(Grant::ExecutionRetry) {
            route: Some("/v1/runs/{runId}/retry"),
            actor_field: Some("retriedBy"),
            capability: CORE,
            pii: &["inputs"],
            errors: &[
                Code::RunNotFound,
                Code::ActorMismatch,
                Code::NotFailed,
                Code::RetryNotPermitted,
                Code::MayHaveBeenDone,
                Code::ExecutionCorrupt,
                Code::Erased,
            ],
            emits: &[
                EventName::StepReopened,
                EventName::StepCorrected,
                EventName::RetryRequested,
            ],
            example: || json!({
                "runId": format!("{EXECUTION}:1"), "retriedBy": PRINCIPAL, "reason": "there is more time now",
            }),
        }
    ExecutionAbort = "controlPlane.execution.abort",
        execution::AbortInput => execution::AbortOutput,
        command(Grant::ExecutionCancel) {
            own_grant: Some(Grant::ExecutionCancelOwn),
            route: Some("/v1/runs/{runId}/abort"),
            actor_field: Some("abortedBy"),
            capability: CORE,
            errors: errors::ABORT,
            emits: &[EventName::CancelRequested],
            example: || json!({
                "runId": format!("{EXECUTION}:1"), "abortedBy": PRINCIPAL, "reason": "it would be too late",
            }),
        }
    ExecutionShutdown = "controlPlane.execution.shutdown",
        execution::ShutdownInput => execution::ShutdownOutput,
        command(Grant::ExecutionCancel) {
            own_grant: Some(Grant::ExecutionCancelOwn),
            route: Some("/v1/runs/{runId}/shutdown"),
            actor_field: Some("shutdownBy"),
            capability: CORE,
            errors: errors::ABORT,
            emits: &[EventName::CancelRequested],
            example: || json!({
                "runId": format!("{EXECUTION}:1"), "shutdownBy": PRINCIPAL, "reason": "over for today",
            }),
        }
    ExecutionCancelMany = "controlPlane.execution.cancel.many",
        many::ManyInput => many::ManyOutput,
        command(Grant::ExecutionCancel) {
            own_grant: Some(Grant::ExecutionCancelOwn),
            accepts_idempotency_key: true,
            section: Section::Extension,
            errors: errors::MANY,
            emits: &[EventName::CancelRequested],
            example: || json!({
                "executionIds": [EXECUTION], "reason": "the shop is closed",
            }),
        }
    ExecutionPauseMany = "controlPlane.execution.pause.many",
        many::ManyInput => many::ManyOutput,
        command(Grant::ExecutionPause) {
            accepts_idempotency_key: true,
            section: Section::Extension,
            errors: errors::MANY,
            emits: &[EventName::Paused],
            example: || json!({
                "executionIds": [EXECUTION], "reason": "the shop is closed",
            }),
        }
    ExecutionResumeMany = "controlPlane.execution.resume.many",
        many::ResumeManyInput => many::ManyOutput,
        command(Grant::ExecutionPause) {
            accepts_idempotency_key: true,
            section: Section::Extension,
            errors: errors::MANY,
            emits: &[EventName::Resumed],
            example: || json!({ "executionIds": [EXECUTION] }),
        }
    ExecutionRetryMany = "controlPlane.execution.retry.many",
        many::ManyInput => many::ManyOutput,
        command(Grant::ExecutionRetry) {
            accepts_idempotency_key: true,
            section: Section::Extension,
            errors: errors::MANY,
            emits: &[EventName::RetryRequested],
            example: || json!({
                "executionIds": [EXECUTION], "reason": "the shop is closed",
            }),
        }
    ExecutionCorrect = "controlPlane.execution.correct",
        execution::CorrectInput => execution::CorrectOutput,
        command(Grant::ExecutionApprove) {
            route: Some("/v1/executions/{executionId}/steps/{stepId}/correct"),
            large_values: Some(&["inputs"]),
            section: Section::Extension,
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
                Code::Erased,
            ],
            emits: &[EventName::StepCorrected],
            example: || json!({
                "executionId": EXECUTION, "stepId": "hello", "inputs": { "message": "good evening" },
                "reason": "it is late",
            }),
        }
    ExecutionSignal = "controlPlane.execution.signal",
        execution::SignalInput => execution::SignalOutput,
        command(Grant::ExecutionSignal) {
            own_grant: Some(Grant::ExecutionSignalOwn),
            route: Some("/v1/executions/{executionId}/signal"),
            section: Section::Extension,
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionEnded,
                Code::AlreadySignalled,
                Code::ExecutionCorrupt,
                Code::Erased,
            ],
            emits: &[EventName::ExecutionSignalled],
            example: || json!({
                "executionId": EXECUTION, "name": "delivered", "data": { "door": 7 },
            }),
        }
    ExecutionComment = "controlPlane.execution.comment",
        execution::CommentInput => execution::CommentOutput,
        command(Grant::ExecutionComment) {
            own_grant: Some(Grant::ExecutionSignalOwn),
            route: Some("/v1/executions/{executionId}/comment"),
            section: Section::Extension,
            pii: &["text"],
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionEnded,
                Code::ExecutionCorrupt,
                Code::Erased,
            ],
            emits: &[EventName::ExecutionCommented],
            example: || json!({
                "executionId": EXECUTION, "text": "the guest is at the door",
            }),
        }
    ExecutionCallerReport = "controlPlane.execution.caller.report",
        execution::CallerReportInput => execution::CallerReportOutput,
        command(Grant::IntentSubmit) {
            section: Section::Extension,
            errors: &[Code::ExecutionNotFound, Code::ExecutionCorrupt, Code::Erased],
            emits: &[EventName::CallerReported],
            example: || json!({
                "executionId": EXECUTION, "state": "disconnected",
            }),
        }
    ExecutionResolve = "controlPlane.execution.resolve",
        execution::ResolveInput => execution::ResolveOutput,
        command(Grant::ExecutionResolve) {
            route: Some("/v1/executions/{executionId}/steps/{stepId}/resolve"),
            large_values: Some(&["output"]),
            section: Section::Extension,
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
                Code::Erased,
            ],
            emits: &[EventName::StepResolved, EventName::RetryRequested],
            example: || json!({
                "executionId": EXECUTION, "stepId": "hello", "resolution": "done",
                "output": { "message": "hello" }, "reason": "it is in the guest book",
            }),
        }
    StepReport = "controlPlane.execution.step.report", step::ReportInput => step::ReportOutput,
        command(Grant::StepReport) {
            route: Some("/v1/executions/{executionId}/steps/{stepId}/report"),
            large_values: Some(&["output"]),
            section: Section::Extension,
            errors: REPORT_ERRORS,
            emits: &[EventName::StepReported],
            example: || json!({
                "executionId": EXECUTION, "stepId": "hello", "token": TOKEN, "outcome": "completed",
                "output": { "message": "hello" },
            }),
        }
    CallAuthorize = "controlPlane.call.authorize", call::AuthorizeInput => call::AuthorizeOutput,
        command(Grant::IntentSubmit) {
            large_values: Some(&["inputs"]),
            section: Section::Extension,
            pii: &["inputs"],
            output_pii: &["inputs", "output"],
            errors: &[Code::ExecutionNotFound, Code::ExecutionCorrupt, Code::Erased],
            emits: &[
                EventName::IntentReceived, EventName::StepClaimed, EventName::StepReported, EventName::CallerReported,
            ],
            example: || json!({
                "skillKey": "acme.tools", "action": "lookup", "inputs": { "order": "4711" }, "token": TOKEN,
            }),
        }
    CallReport = "controlPlane.call.report", call::ReportInput => call::ReportOutput,
        command(Grant::IntentSubmit) {
            large_values: Some(&["output"]),
            section: Section::Extension,
            pii: &["output"],
            errors: REPORT_ERRORS,
            emits: &[EventName::StepReported],
            example: || json!({
                "executionId": EXECUTION, "token": TOKEN, "outcome": "completed", "output": { "status": "shipped" },
            }),
        }
    SkillInstall = "controlPlane.skill.install", skill::InstallInput => skill::InstallOutput,
        command(Grant::SkillInstall) {
            large_values: Some(&["manifest"]),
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
            example: examples::skill,
        }
    SkillDisable = "controlPlane.skill.disable", skill::DisableInput => skill::DisableOutput,
        command(Grant::SkillDisable) {
            actor_field: Some("disabledBy"),
            capability: SKILL_REGISTRY,
            errors: &[Code::SkillNotFound, Code::ActorMismatch],
            emits: &[EventName::SkillDisabled],
            example: || json!({
                "skillKey": "acme.notes", "disabledBy": PRINCIPAL, "reason": "it is replaced",
            }),
        }
    ExecutionGet = "controlPlane.execution.get", execution::GetInput => execution::GetOutput,
        query(Grant::ExecutionRead) {
            own_grant: Some(Grant::ExecutionReadOwn),
            route: Some("/v1/executions/{executionId}"),
            capability: CORE,
            grant_variations: &[GrantVariation::RequiredForOthers {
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
                Code::Erased,
                Code::PositionNotReached,
            ],
            example: || json!({ "executionId": EXECUTION }),
        }
    ExecutionList = "controlPlane.execution.list", execution::ListInput => execution::ListOutput,
        query(Grant::ExecutionRead) {
            own_grant: Some(Grant::ExecutionReadOwn),
            route: Some("/v1/executions"),
            capability: CORE,
            output_pii: &["items/*/text"],
            errors: &[Code::PositionNotReached],
            example: || json!({ "statuses": ["verified", "blocked"], "limit": 20 }),
        }
    TraceGet = "controlPlane.trace.get", trace::GetInput => trace::GetOutput,
        query(Grant::TraceRead) {
            own_grant: Some(Grant::TraceReadOwn),
            route: Some("/v1/executions/{executionId}/trace"),
            capability: AUDIT,
            grant_variations: &[GrantVariation::RequiredForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &["entries/*/payload"],
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::PositionNotReached,
            ],
            example: || json!({ "executionId": EXECUTION, "includePayloads": true }),
        }
    PolicyExplain = "controlPlane.policy.explain", policy::ExplainInput => policy::ExplainOutput,
        query(Grant::PolicyRead) {
            route: Some("/v1/executions/{executionId}/policy"),
            capability: AUDIT,
            errors: &[
                Code::ExecutionNotFound,
                Code::StepNotFound,
                Code::NotVerified,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::PositionNotReached,
            ],
            example: || json!({ "executionId": EXECUTION }),
        }
    SkillList = "controlPlane.skill.list", skill::ListInput => skill::ListOutput,
        query(Grant::SkillRead) {
            route: Some("/v1/skills"),
            capability: SKILL_REGISTRY,
            errors: &[Code::PositionNotReached],
            example: || json!({ "includeDisabled": true, "limit": 20 }),
        }
    SkillVerify = "controlPlane.skill.verify", skill::VerifyInput => skill::VerifyOutput,
        query(Grant::SkillRead) {
            capability: SKILL_REGISTRY,
            example: examples::skill,
        }
    ApprovalList = "controlPlane.approval.list", approval::ListInput => approval::ListOutput,
        query(Grant::ExecutionRead) {
            route: Some("/v1/approvals"),
            section: Section::Extension,
            output_pii: &[
                "items/*/text",
                "items/*/inputs",
                "items/*/changes/*/fields/*/before",
                "items/*/changes/*/fields/*/after",
                "items/*/comments/*/text",
                "items/*/task/request",
                "items/*/task/latestRequest",
                "items/*/task/endUser",
            ],
            errors: &[Code::PositionNotReached],
            example: || json!({ "limit": 20 }),
        }
    IncidentList = "controlPlane.incident.list", incident::ListInput => incident::ListOutput,
        query(Grant::ExecutionRead) {
            route: Some("/v1/incidents"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({ "status": "open", "limit": 20 }),
        }
    IncidentResolve = "controlPlane.incident.resolve",
        incident::ResolveInput => incident::ResolveOutput,
        command(Grant::IncidentResolve) {
            route: Some("/v1/incidents/{incidentId}/resolve"),
            section: Section::Extension,
            errors: &[Code::IncidentNotFound, Code::ActorMismatch],
            emits: &[EventName::IncidentResolved],
            example: || json!({
                "incidentId": INCIDENT, "reason": "the sender is repaired",
            }),
        }
    HealthGet = "controlPlane.health.get", health::GetInput => health::GetOutput,
        query(Grant::HealthRead) {
            route: Some("/v1/health"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({}),
        }
    ActionList = "controlPlane.action.list", action::ListInput => action::ListOutput,
        query(Grant::SkillRead) {
            route: Some("/v1/actions"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({ "text": "refund", "limit": 20 }),
        }
    PolicyActivate = "controlPlane.policy.activate",
        policy::ActivateInput => policy::ActivateOutput,
        command(Grant::PolicyActivate) {
            section: Section::Extension,
            errors: &[Code::ActorMismatch, Code::PolicyRefused, Code::OutcomePending],
            emits: &[
                EventName::PolicyActivationRequested,
                EventName::PolicyActivated,
                EventName::PolicyRefused,
            ],
            example: || json!({
                "bundle": { "policies": { "reads.cedar": READ_POLICY } }, "activatedBy": PRINCIPAL,
            }),
        }
    PolicyGet = "controlPlane.policy.get", policy::GetInput => policy::GetOutput,
        query(Grant::PolicyRead) {
            route: Some("/v1/policies/{hash}"),
            section: Section::Extension,
            errors: &[Code::PolicyNotFound, Code::PositionNotReached],
            example: || json!({}),
        }
    PolicyList = "controlPlane.policy.list", policy::ListInput => policy::ListOutput,
        query(Grant::PolicyRead) {
            route: Some("/v1/policies"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({ "limit": 20 }),
        }
    PolicySimulate = "controlPlane.policy.simulate",
        policy::SimulateInput => policy::SimulateOutput,
        query(Grant::PolicyRead) {
            section: Section::Extension,
            errors: &[Code::PolicyRefused, Code::ExecutionNotFound, Code::PositionNotReached],
            example: || json!({
                "bundle": { "policies": { "reads.cedar": READ_POLICY } }, "limit": 20,
            }),
        }
    PolicyCheck = "controlPlane.policy.check", policy_check::CheckInput => policy_check::CheckOutput,
    query(Grant::PolicyRead) {
        section: Section::Extension,
        example: || json!({ "bundle": { "policies": { "reads.cedar": READ_POLICY } } }),
    }
    OverviewGet = "controlPlane.overview.get", overview::GetInput => overview::GetOutput,
    query(Grant::ExecutionRead) {
        section: Section::Extension,
        errors: &[Code::PositionNotReached],
        example: || json!({ "per": "day", "periods": 7, "timeZone": "Europe/Berlin" }),
    }
    TaskApprovalList = "controlPlane.task.approval.list", task::ApprovalListInput => task::ApprovalListOutput,
    query(Grant::ExecutionRead) {
        section: Section::Extension,
        errors: &[Code::PositionNotReached],
        example: || json!({ "limit": 20 }),
    }
    NoticeSet = "controlPlane.notice.set", notice::SetInput => notice::SetOutput,
        command(Grant::NoticeSet) {
            section: Section::Extension,
            emits: &[EventName::NoticesSet, EventName::NoticesReported],
            example: || json!({
                "rules": [{ "on": ["approval.waits", "approval.expires"], "to": ["approvers"] }],
            }),
        }
    NoticeTest = "controlPlane.notice.test", notice::TestInput => notice::TestOutput,
        command(Grant::NoticeSet) {
            section: Section::Extension,
            errors: &[Code::OutcomePending],
            emits: &[EventName::NoticeTestRequested, EventName::NoticesReported],
            example: || json!({ "destination": "approvers" }),
        }
    NoticeList = "controlPlane.notice.list", notice::ListInput => notice::ListOutput,
        query(Grant::NoticeRead) {
            section: Section::Extension,
            example: || json!({}),
        }
    RetentionSet = "controlPlane.retention.set", retention::SetInput => retention::RetentionOutput,
        command(Grant::RetentionManage) {
            section: Section::Extension,
            emits: &[EventName::RetentionChanged],
            example: || json!({ "keepMs": 7_776_000_000_u64 }),
        }
    RetentionHold = "controlPlane.retention.hold", retention::HoldInput => retention::RetentionOutput,
        command(Grant::RetentionManage) {
            section: Section::Extension,
            errors: &[Code::ExecutionNotFound, Code::TaskNotFound, Code::Erased],
            emits: &[EventName::RetentionChanged],
            example: || json!({ "name": "case-12", "reason": "Pending litigation" }),
        }
    RetentionRelease = "controlPlane.retention.release", retention::ReleaseInput => retention::RetentionOutput,
        command(Grant::RetentionManage) {
            section: Section::Extension,
            errors: &[Code::HoldNotFound],
            emits: &[EventName::RetentionChanged],
            example: || json!({ "name": "case-12" }),
        }
    RetentionGet = "controlPlane.retention.get", retention::GetInput => retention::RetentionOutput,
        query(Grant::RetentionRead) {
            section: Section::Extension,
            example: || json!({}),
        }
    ErasurePreview = "controlPlane.erasure.preview", erasure::PreviewInput => erasure::PreviewOutput,
        query(Grant::ErasureRequest) {
            section: Section::Extension,
            pii: &["containing"],
            output_pii: &["items/*/found"],
            errors: &[Code::ErasureNotFound, Code::ExecutionNotFound, Code::TaskNotFound, Code::PositionNotReached],
            example: || json!({ "containing": ["customer@example.com"] }),
        }
    ErasureRequest = "controlPlane.erasure.request", erasure::RequestInput => erasure::RequestOutput,
        command(Grant::ErasureRequest) {
            section: Section::Extension,
            errors: &[Code::ErasureNotFound, Code::ExecutionNotFound, Code::TaskNotFound, Code::Erased],
            emits: &[EventName::ErasureRequested],
            example: || json!({
                "name": "privacy-12", "targets": [format!("execution:{EXECUTION}")], "reason": "Customer request",
            }),
        }
    ErasureCancel = "controlPlane.erasure.cancel", erasure::CancelInput => erasure::RequestOutput,
        command(Grant::ErasureRequest) {
            section: Section::Extension,
            errors: &[Code::ErasureNotFound, Code::Erased],
            emits: &[EventName::ErasureCancelled],
            example: || json!({ "name": "privacy-12" }),
        }
    ErasureList = "controlPlane.erasure.list", erasure::ListInput => erasure::ListOutput,
        query(Grant::RetentionRead) {
            section: Section::Extension,
            output_pii: &["obstacles/*/found"],
            errors: &[Code::ErasureNotFound, Code::PositionNotReached],
            example: || json!({}),
        }
    HoldPlace = "controlPlane.hold.place", hold::PlaceInput => hold::PlaceOutput,
        command(Grant::HoldSet) {
            section: Section::Extension,
            errors: &[Code::SkillNotFound],
            emits: &[EventName::HoldPlaced],
            example: || json!({
                "scope": HOLD_SCOPE, "reason": "it asks for everything twice",
            }),
        }
    HoldLift = "controlPlane.hold.lift", hold::LiftInput => hold::LiftOutput,
        command(Grant::HoldSet) {
            section: Section::Extension,
            errors: &[Code::HoldNotFound],
            emits: &[EventName::HoldLifted],
            example: || json!({ "scope": HOLD_SCOPE, "perSecond": 10 }),
        }
    HoldList = "controlPlane.hold.list", hold::ListInput => hold::ListOutput,
        query(Grant::ExecutionRead) {
            section: Section::Extension,
            example: || json!({}),
        }
    PrincipalAdd = "controlPlane.principal.add", principal::AddInput => principal::TokenOutput,
        command(Grant::PrincipalManage) {
            section: Section::Extension,
            errors: &[Code::PrincipalExists, Code::PrincipalUnchangeable],
            emits: &[EventName::PrincipalAdded],
            example: || json!({ "principalId": EXAMPLE_USER, "type": "user", "roles": ["viewer"] }),
        }
    PrincipalChange = "controlPlane.principal.change", principal::ChangeInput => principal::ChangeOutput,
        command(Grant::PrincipalManage) {
            section: Section::Extension,
            idempotent: true,
            errors: &[Code::PrincipalNotFound, Code::PrincipalUnchangeable],
            emits: &[EventName::PrincipalChanged, EventName::VoteLapsed],
            example: || json!({ "principalId": EXAMPLE_USER, "roles": ["approver"], "grants": ["team.finance"] }),
        }
    PrincipalRotate = "controlPlane.principal.rotate", principal::RotateInput => principal::TokenOutput,
        command(Grant::PrincipalManage) {
            section: Section::Extension,
            errors: &[Code::PrincipalNotFound, Code::PrincipalUnchangeable],
            emits: &[EventName::PrincipalTokensChanged],
            example: || json!({ "principalId": EXAMPLE_USER, "overlapMinutes": 10 }),
        }
    PrincipalRevoke = "controlPlane.principal.revoke", principal::RevokeInput => principal::ChangeOutput,
        command(Grant::PrincipalManage) {
            section: Section::Extension,
            idempotent: true,
            errors: &[Code::PrincipalNotFound, Code::PrincipalUnchangeable],
            emits: &[EventName::PrincipalRevoked, EventName::VoteLapsed, EventName::ExecutionHeld],
            example: || json!({ "principalId": EXAMPLE_USER, "reason": "left the company" }),
        }
    PrincipalReinstate = "controlPlane.principal.reinstate",
        principal::ReinstateInput => principal::ChangeOutput,
        command(Grant::PrincipalManage) {
            section: Section::Extension,
            idempotent: true,
            errors: &[Code::PrincipalNotFound],
            emits: &[EventName::PrincipalAdded],
            example: || json!({ "principalId": "acme:7f1c" }),
        }
    PrincipalGet = "controlPlane.principal.get", principal::GetInput => principal::GetOutput,
        query(Grant::PrincipalRead) {
            section: Section::Extension,
            errors: &[Code::PrincipalNotFound, Code::PositionNotReached],
            example: || json!({ "principalId": EXAMPLE_USER }),
        }
    PrincipalList = "controlPlane.principal.list", principal::ListInput => principal::ListOutput,
        query(Grant::PrincipalRead) {
            section: Section::Extension,
            example: || json!({ "includeRevoked": true, "limit": 20 }),
        }
    WorkspaceCreate = "controlPlane.workspace.create", workspace::CreateInput => workspace::CreateOutput,
        command(Grant::WorkspaceCreate) {
            section: Section::Extension,
            idempotent: true,
            errors: &[Code::WorkspaceExists],
            emits: &[EventName::WorkspaceCreated, EventName::PrincipalAdded],
            example: || json!({ "name": "sales", "adminId": "ada", "adminToken": "5e".repeat(32) }),
        }
    WorkspaceList = "controlPlane.workspace.list", workspace::ListInput => workspace::ListOutput,
        query(Grant::WorkspaceList) {
            section: Section::Extension,
            example: || json!({ "limit": 20 }),
        }
    TaskOpen = "controlPlane.task.open", task::OpenInput => task::OpenOutput,
        command(Grant::TaskOpen) {
            section: Section::Extension,
            pii: &["request", "endUser", "steps/*/with"],
            errors: &[Code::PrincipalNotFound],
            emits: &[EventName::TaskOpened],
            example: || json!({
                "agentId": "desktop-agent", "request": "Say hello to ada@example.com", "endUser": "customer-17",
                "steps": [{ "uses": "core.echo/echo" }],
            }),
        }
    TaskContinue = "controlPlane.task.continue", task::ContinueInput => task::ChangeOutput,
        command(Grant::TaskOpen) {
            section: Section::Extension,
            idempotent: true,
            pii: &["request"],
            errors: &[Code::TaskNotFound, Code::Erased, Code::TaskEnded],
            emits: &[EventName::TaskContinued],
            example: || json!({ "taskId": TASK, "request": "Also say hello to bob@example.com" }),
        }
    TaskSubtaskOpen = "controlPlane.task.subtask.open", task::SubtaskInput => task::OpenOutput,
        command(Grant::TaskOpen) {
            section: Section::Extension,
            pii: &["description"],
            errors: &[Code::TaskNotFound, Code::Erased, Code::TaskEnded, Code::PrincipalNotFound],
            emits: &[EventName::SubtaskOpened],
            example: || json!({ "taskId": TASK, "description": "Find the address" }),
        }
    TaskDeclare = "controlPlane.task.declare", task::DeclareInput => task::ChangeOutput,
        command(Grant::TaskDeclare) {
            section: Section::Extension,
            idempotent: true,
            pii: &["steps/*/with"],
            errors: &[Code::TaskNotFound, Code::Erased, Code::TaskEnded, Code::DeclarationClosed],
            emits: &[EventName::TaskDeclared],
            example: || json!({ "taskId": TASK, "steps": [{ "uses": "core.echo/echo" }] }),
        }
    TaskGet = "controlPlane.task.get", task::GetInput => task::GetOutput,
        query(Grant::ExecutionRead) {
            section: Section::Extension,
            own_grant: Some(Grant::ExecutionReadOwn),
            output_pii: &[
                "task/request", "task/laterRequests", "task/endUser", "task/declaredSteps/*/step/with",
                "timeline/*/steps/*/inputsPreview",
            ],
            errors: &[Code::TaskNotFound, Code::Erased, Code::PositionNotReached],
            example: || json!({ "taskId": TASK }),
        }
    TaskList = "controlPlane.task.list", task::ListInput => task::ListOutput,
        query(Grant::ExecutionRead) {
            section: Section::Extension,
            own_grant: Some(Grant::ExecutionReadOwn),
            pii: &["endUser"],
            output_pii: &["items/*/request", "items/*/latestRequest", "items/*/endUser"],
            errors: &[Code::PositionNotReached],
            example: || json!({ "status": "open", "limit": 20 }),
        }
    TaskApprovalRevoke = "controlPlane.task.approval.revoke", task::RevokeInput => task::ChangeOutput,
        command(Grant::ExecutionApprove) {
            section: Section::Extension,
            idempotent: true,
            grant_variations: &[GrantVariation::SufficientIfPresent { member: "approvalId", grant: Grant::TaskClose }],
            errors: &[Code::TaskNotFound, Code::Erased],
            emits: &[EventName::TaskApprovalRevoked],
            example: || json!({ "taskId": TASK, "approvalId": BLOCK }),
        }
    TaskClose = "controlPlane.task.close", task::CloseInput => task::ChangeOutput,
        command(Grant::TaskClose) {
            section: Section::Extension,
            own_grant: Some(Grant::TaskCloseOwn),
            errors: &[Code::TaskNotFound, Code::Erased],
            emits: &[EventName::TaskClosed, EventName::CancelRequested],
            example: || json!({ "taskId": TASK }),
        }
    ScheduleCreate = "controlPlane.schedule.create",
        schedule::CreateInput => schedule::CreateOutput,
        command(Grant::ScheduleCreate) {
            section: Section::Extension,
            pii: &["text"],
            output_pii: &["schedule/text"],
            errors: &[
                Code::OwnerUnknown,
                Code::ScheduleExists,
                Code::TooManySchedules,
                Code::PlanRejected,
            ],
            emits: &[EventName::ScheduleCreated],
            example: examples::schedule,
        }
    ScheduleDisable = "controlPlane.schedule.disable",
        schedule::DisableInput => schedule::DisableOutput,
        command(Grant::ScheduleDisable) {
            own_grant: Some(Grant::ScheduleDisableOwn),
            section: Section::Extension,
            errors: &[Code::ScheduleNotFound],
            emits: &[EventName::ScheduleDisabled],
            example: || json!({
                "scheduleId": "nightly-hello", "reason": "nobody is there at night",
            }),
        }
    ScheduleList = "controlPlane.schedule.list", schedule::ListInput => schedule::ListOutput,
        query(Grant::ScheduleList) {
            own_grant: Some(Grant::ScheduleListOwn),
            section: Section::Extension,
            grant_variations: &[GrantVariation::RequiredForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &["items/*/text"],
            errors: &[Code::PositionNotReached],
            example: || json!({ "includeDisabled": true, "limit": 20 }),
        }
    AccessList = "controlPlane.access.list", access::ListInput => access::ListOutput,
        query(Grant::AccessRead) {
            section: Section::Extension,
            example: || json!({ "kind": "denied", "limit": 20 }),
        }
    EventList = "controlPlane.event.list", event::ListInput => event::ListOutput,
        query(Grant::EvidenceRead) {
            section: Section::Extension,
            output_pii: &["items/*/payload"],
            errors: &[Code::PositionNotReached],
            example: || json!({ "types": ["policy.activated"], "limit": 20 }),
        }
    EvidenceCheckpoint = "controlPlane.evidence.checkpoint",
        evidence::CheckpointInput => evidence::CheckpointOutput,
        query(Grant::TraceRead) {
            route: Some("/v1/checkpoint"),
            section: Section::Extension,
            errors: &[Code::NotSigned, Code::PositionNotReached],
            example: || json!({}),
        }
    EvidenceGet = "controlPlane.evidence.get", evidence::GetInput => evidence::GetOutput,
        query(Grant::EvidenceRead) {
            route: Some("/v1/executions/{executionId}/evidence"),
            section: Section::Extension,
            output_pii: &["entries/*/payload"],
            errors: &[Code::ExecutionNotFound, Code::Erased, Code::NotSigned, Code::PositionNotReached],
            example: || json!({ "executionId": EXECUTION }),
        }
}
