//! Operations on schedules.

use serde_json::json;

use crate::{
    event::EventName,
    operations::schedule,
    problem::Code,
    registry::{
        examples,
        grant::Grant,
        operations::{
            GrantVariation,
            declare::{command, operations, query},
        },
        section::Section,
    },
};

operations! {
    ScheduleCreate = "controlPlane.schedule.create",
        schedule::CreateInput => schedule::CreateOutput,
        command(Grant::ScheduleCreate) {
            grant_variations: &[GrantVariation::SufficientIfPresent { member: "owner", grant: Grant::PrincipalManage }],
            section: Section::Extension,
            pii: &["text"],
            output_pii: &["schedule/text"],
            errors: &[
                Code::OwnerUnknown,
                Code::ScheduleExists,
                Code::Erased,
                Code::TooManySchedules,
                Code::PlanRejected,
            ],
            emits: &[EventName::ScheduleCreated],
            example: examples::schedule,
        }
    ScheduleDisable = "controlPlane.schedule.disable",
        schedule::DisableInput => schedule::DisableOutput,
        command(Grant::ScheduleDisable) {
            own_grant: Some(Grant::ScheduleDisableOwn),
            section: Section::Extension,
            errors: &[Code::ScheduleNotFound, Code::Erased],
            emits: &[EventName::ScheduleDisabled],
            example: || json!({
                "scheduleId": "nightly-hello", "reason": "nobody is there at night",
            }),
        }
    ScheduleList = "controlPlane.schedule.list", schedule::ListInput => schedule::ListOutput,
        query(Grant::ScheduleList) {
            own_grant: Some(Grant::ScheduleListOwn),
            section: Section::Extension,
            grant_variations: &[GrantVariation::RequiredForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &["items/*/text"],
            errors: &[Code::PositionNotReached],
            example: || json!({ "includeDisabled": true, "limit": 20 }),
        }
}
