//! Operations that turn an intent into a verified plan.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{batch, intent, plan},
    problem::Code,
    registry::{
        examples::{self, EXECUTION, INTENT, PLAN, WORKSPACE},
        grant::Grant,
        operations::{
            GrantVariation,
            declare::{AUDIT, CORE, command, operations, query},
        },
        section::Section,
    },
};

operations! {
    IntentSubmit = "controlPlane.intent.submit", intent::SubmitInput => intent::SubmitOutput,
        command(Grant::IntentSubmit) {
            route: Some("/v1/intents"),
            large_values: Some(&["draft", "steps", "*", "with"]),
            accepts_idempotency_key: true,
            capability: CORE,
            pii: &["text", "message/request", "message/sender", "message/thread"],
            output_pii: &[
                "result/execution/text", "result/execution/message/sender", "result/execution/message/thread", "result/execution/comments/*/text", "result/values/*/inputs",
                "result/values/*/output", "result/values/*/native", "result/values/*/questions", "result/values/*/deviations",
                "result/summary/title", "result/summary/target", "result/calls/*/title", "result/calls/*/target",
                "result/summary/question", "result/summary/endUser",
                "result/calls/*/question", "result/calls/*/endUser", "result/execution/cloudEvent",
            ],
            errors: &[
                Code::ActorMismatch,
                Code::InvalidIdempotencyKey,
                Code::IdempotencyConflict,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::TaskEnded,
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
    BatchPreview = "controlPlane.batch.preview", batch::PreviewInput => batch::PreviewOutput,
        query(Grant::SkillRead) {
            section: Section::Extension,
            pii: &["file"],
            output_pii: &["submission", "sample", "badRows"],
            example: || json!({ "tool": "core.wait/wait", "file": "bXMKMTAKMjAK" }),
        }
}
