//! Operations that monitor the control plane: incidents, health and the overview.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{health, incident, overview},
    problem::Code,
    registry::{
        examples::INCIDENT,
        grant::Grant,
        operations::declare::{command, operations, query},
        section::Section,
    },
};

operations! {
    IncidentList = "controlPlane.incident.list", incident::ListInput => incident::ListOutput,
        query(Grant::ExecutionRead) {
            route: Some("/v1/incidents"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({ "status": "open", "limit": 20 }),
        }
    IncidentResolve = "controlPlane.incident.resolve",
        incident::ResolveInput => incident::ResolveOutput,
        command(Grant::IncidentResolve) {
            route: Some("/v1/incidents/{incidentId}/resolve"),
            section: Section::Extension,
            errors: &[Code::IncidentNotFound, Code::ActorMismatch],
            emits: &[EventName::IncidentResolved],
            example: || json!({
                "incidentId": INCIDENT, "reason": "the sender is repaired",
            }),
        }
    HealthGet = "controlPlane.health.get", health::GetInput => health::GetOutput,
        query(Grant::HealthRead) {
            route: Some("/v1/health"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({}),
        }
    OverviewGet = "controlPlane.overview.get", overview::GetInput => overview::GetOutput,
        query(Grant::ExecutionRead) {
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({ "per": "day", "periods": 7, "timeZone": "Europe/Berlin" }),
        }
}
