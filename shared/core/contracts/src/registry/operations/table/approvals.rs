//! Operations with which approvers find, correct and vote on steps.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{approval, execution},
    problem::Code,
    registry::{
        examples::{BLOCK, EXECUTION, INPUTS_DIGEST, PLAN_HASH, PRINCIPAL},
        grant::Grant,
        operations::{
            declare::{APPROVAL, command, operations, query},
            errors,
        },
        section::Section,
    },
};

operations! {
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
    ApprovalList = "controlPlane.approval.list", approval::ListInput => approval::ListOutput,
        query(Grant::ExecutionRead) {
            own_grant: Some(Grant::ExecutionApprove),
            route: Some("/v1/approvals"),
            section: Section::Extension,
            output_pii: &[
                "items/*/text",
                "items/*/summary/title",
                "items/*/summary/target",
                "items/*/summary/question", "items/*/summary/endUser",
                "items/*/inputs",
                "items/*/standing/scopes/*/values",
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
}
