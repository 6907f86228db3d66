//! Queries for the log and for evidence of its integrity.

use serde_json::json;

use crate::{
    operations::{event, evidence},
    problem::Code,
    registry::{
        examples::EXECUTION,
        grant::Grant,
        operations::declare::{operations, query},
        section::Section,
    },
};

operations! {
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
