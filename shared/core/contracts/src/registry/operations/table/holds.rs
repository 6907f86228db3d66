//! Operations that place, lift and list holds.

use serde_json::json;

use crate::{
    event::EventName,
    operations::hold,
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
}
