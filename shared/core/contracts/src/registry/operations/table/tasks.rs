//! Operations on the tasks of agents.

use serde_json::json;

use crate::{
    event::EventName,
    operations::task,
    problem::Code,
    registry::{
        examples::{BLOCK, EXECUTION, TASK},
        grant::Grant,
        operations::{
            GrantVariation,
            declare::{command, operations, query},
        },
        section::Section,
    },
};

operations! {
    TaskApprovalList = "controlPlane.task.approval.list", task::ApprovalListInput => task::ApprovalListOutput,
        query(Grant::ExecutionRead) {
            own_grant: Some(Grant::ExecutionApprove),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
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
            pii: &["request", "steps/*/with"],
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
    TaskConfirm = "controlPlane.task.confirm", task::ConfirmInput => task::ChangeOutput,
        command(Grant::TaskDeclare) {
            section: Section::Extension,
            idempotent: true,
            errors: &[
                Code::ExecutionNotFound, Code::NotEligible, Code::NoOpenBlock, Code::ApprovalExpired,
                Code::ExecutionEnded, Code::ExecutionCorrupt, Code::TaskEnded, Code::Erased,
            ],
            emits: &[EventName::StepAnswered],
            example: || json!({ "executionId": EXECUTION, "questionId": BLOCK, "confirmed": true }),
        }
    TaskGet = "controlPlane.task.get", task::GetInput => task::GetOutput,
        query(Grant::ExecutionRead) {
            section: Section::Extension,
            own_grant: Some(Grant::ExecutionReadOwn),
            output_pii: &[
                "task/request", "task/laterRequests", "task/endUser", "task/declaredSteps/*/step/with",
                "timeline/*/steps/*/inputsPreview",
                "timeline/*/summary/title", "timeline/*/summary/target",
                "timeline/*/summary/question", "timeline/*/summary/endUser",
                "timeline/*/calls/*/title", "timeline/*/calls/*/target",
                "timeline/*/calls/*/question", "timeline/*/calls/*/endUser",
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
}
