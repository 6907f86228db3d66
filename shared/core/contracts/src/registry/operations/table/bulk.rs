//! Commands that apply to many executions at once.

use serde_json::json;

use crate::{
    event::EventName,
    operations::many,
    registry::{
        examples::EXECUTION,
        grant::Grant,
        operations::{
            declare::{command, operations},
            errors,
        },
        section::Section,
    },
};

operations! {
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
}
