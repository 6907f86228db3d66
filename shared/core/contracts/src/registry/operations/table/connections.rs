//! Operations on users' own accounts at tools.

use serde_json::json;

use crate::{
    event::EventName,
    operations::connection,
    problem::Code,
    registry::{
        examples::EXECUTION,
        grant::Grant,
        operations::declare::{command, operations, query},
        section::Section,
    },
};

const EXAMPLE_SKILL: &str = "calendar";

operations! {
    ConnectionStart = "controlPlane.connection.start", connection::StartInput => connection::StartOutput,
        command(Grant::SkillRead) {
            section: Section::Extension,
            errors: &[Code::SkillNotFound, Code::ConnectionFailed],
            example: || json!({ "skill": EXAMPLE_SKILL, "redirectUri": "https://control-plane.example.com/accounts" }),
        }
    ConnectionAdd = "controlPlane.connection.add", connection::AddInput => connection::ChangeOutput,
        command(Grant::SkillRead) {
            section: Section::Extension,
            errors: &[Code::SkillNotFound, Code::ConnectionFailed],
            emits: &[EventName::ConnectionChanged],
            example: || json!({ "skill": EXAMPLE_SKILL, "key": "example-key" }),
        }
    ConnectionRevoke = "controlPlane.connection.revoke", connection::RevokeInput => connection::ChangeOutput,
        command(Grant::SkillRead) {
            section: Section::Extension,
            idempotent: true,
            errors: &[Code::SkillNotFound],
            emits: &[EventName::ConnectionChanged],
            example: || json!({ "skill": EXAMPLE_SKILL }),
        }
    ConnectionDecline = "controlPlane.connection.decline", connection::DeclineInput => connection::DeclineOutput,
        command(Grant::SkillRead) {
            section: Section::Extension,
            idempotent: true,
            errors: &[Code::SkillNotFound, Code::ConnectionFailed],
            emits: &[EventName::CancelRequested],
            example: || json!({ "skill": EXAMPLE_SKILL, "executionId": EXECUTION }),
        }
    ConnectionList = "controlPlane.connection.list", connection::ListInput => connection::ListOutput,
        query(Grant::SkillRead) {
            section: Section::Extension,
            errors: &[Code::ExecutionNotFound],
            example: || json!({}),
        }
}
