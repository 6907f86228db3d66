//! Commands that start and control one execution.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{execution, question},
    problem::Code,
    registry::{
        examples::{EXECUTION, PLAN, PRINCIPAL},
        grant::Grant,
        operations::{
            declare::{CORE, command, operations},
            errors,
        },
        section::Section,
    },
};

operations! {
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
    QuestionAnswer = "controlPlane.execution.question.answer",
        question::AnswerInput => question::AnswerOutput,
        command(Grant::ExecutionSignal) {
            own_grant: Some(Grant::ExecutionSignalOwn),
            section: Section::Extension,
            pii: &["response"],
            errors: &[
                Code::ExecutionNotFound,
                Code::StepNotInFlight,
                Code::ExecutionCorrupt,
                Code::Erased,
            ],
            emits: &[EventName::QuestionAnswered],
            example: || json!({
                "executionId": EXECUTION, "questionId": "q1",
                "response": { "action": "accept", "content": { "room": "Lisbon" } },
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
}
