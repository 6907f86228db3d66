//! Operations that decide how long histories are kept, and erase them.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{erasure, retention},
    problem::Code,
    registry::{
        examples::EXECUTION,
        grant::Grant,
        operations::declare::{command, operations, query},
        section::Section,
    },
};

operations! {
    RetentionSet = "controlPlane.retention.set", retention::SetInput => retention::RetentionOutput,
        command(Grant::RetentionManage) {
            section: Section::Extension,
            emits: &[EventName::RetentionChanged],
            example: || json!({ "keepMs": 7_776_000_000_u64 }),
        }
    RetentionHold = "controlPlane.retention.hold", retention::HoldInput => retention::RetentionOutput,
        command(Grant::RetentionManage) {
            section: Section::Extension,
            pii: &["containing"],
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
            output_pii: &["items/*/found", "names"],
            errors: &[
                Code::ErasureNotFound, Code::ExecutionNotFound, Code::TaskNotFound, Code::ScheduleNotFound,
                Code::PositionNotReached,
            ],
            example: || json!({ "containing": ["customer@example.com"] }),
        }
    ErasureRequest = "controlPlane.erasure.request", erasure::RequestInput => erasure::RequestOutput,
        command(Grant::ErasureRequest) {
            section: Section::Extension,
            pii: &["names"],
            errors: &[
                Code::ErasureNotFound, Code::ExecutionNotFound, Code::TaskNotFound, Code::ScheduleNotFound,
                Code::Erased,
            ],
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
}
