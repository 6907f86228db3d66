//! Operations that create and list workspaces.

use serde_json::json;

use crate::{
    event::EventName,
    operations::workspace,
    problem::Code,
    registry::{
        grant::Grant,
        operations::declare::{command, operations, query},
        section::Section,
    },
};

operations! {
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
}
