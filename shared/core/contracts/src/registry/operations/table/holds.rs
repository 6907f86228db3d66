//! Operations that place, lift and list holds, and that let a failing backup hold calls.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{backup, hold},
    problem::Code,
    registry::{
        examples::HOLD_SCOPE,
        grant::Grant,
        operations::declare::{command, operations, query},
        section::Section,
    },
};

operations! {
    HoldPlace = "controlPlane.hold.place", hold::PlaceInput => hold::PlaceOutput,
        command(Grant::HoldSet) {
            section: Section::Extension,
            errors: &[Code::SkillNotFound],
            emits: &[EventName::HoldPlaced],
            example: || json!({
                "scope": HOLD_SCOPE, "reason": "it asks for everything twice",
            }),
        }
    HoldLift = "controlPlane.hold.lift", hold::LiftInput => hold::LiftOutput,
        command(Grant::HoldSet) {
            section: Section::Extension,
            errors: &[Code::HoldNotFound],
            emits: &[EventName::HoldLifted],
            example: || json!({ "scope": HOLD_SCOPE, "perSecond": 10 }),
        }
    HoldList = "controlPlane.hold.list", hold::ListInput => hold::ListOutput,
        query(Grant::ExecutionRead) {
            section: Section::Extension,
            example: || json!({}),
        }
    BackupRequire = "controlPlane.backup.require", backup::RequireInput => backup::RequireOutput,
        command(Grant::RetentionManage) {
            section: Section::Extension,
            emits: &[EventName::BackupWaitSet],
            example: || json!({ "acceptRiskMs": 3_600_000, "reason": "The storage is being replaced" }),
        }
}
