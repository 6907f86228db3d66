//! Commands with which workers and callers authorize calls and report on them.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{call, execution, step},
    problem::Code,
    registry::{
        examples::{EXECUTION, TOKEN},
        grant::Grant,
        operations::{
            declare::{command, operations},
            errors,
        },
        section::Section,
    },
};

operations! {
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
    StepReport = "controlPlane.execution.step.report", step::ReportInput => step::ReportOutput,
        command(Grant::StepReport) {
            route: Some("/v1/executions/{executionId}/steps/{stepId}/report"),
            large_values: Some(&["output"]),
            section: Section::Extension,
            errors: errors::REPORT,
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
            pii: &["inputs", "confirmation/prefix"],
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
            errors: errors::REPORT,
            emits: &[EventName::StepReported],
            example: || json!({
                "executionId": EXECUTION, "token": TOKEN, "outcome": "completed", "output": { "status": "shipped" },
            }),
        }
}
