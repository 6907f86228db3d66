//! Operations on skills and their actions.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{action, skill},
    problem::Code,
    registry::{
        examples::{self, PRINCIPAL},
        grant::Grant,
        operations::declare::{SKILL_REGISTRY, command, operations, query},
        section::Section,
    },
};

operations! {
    SkillInstall = "controlPlane.skill.install", skill::InstallInput => skill::InstallOutput,
        command(Grant::SkillInstall) {
            large_values: Some(&["manifest"]),
            capability: SKILL_REGISTRY,
            errors: &[
                Code::SignatureInvalid,
                Code::SignatureMissing,
                Code::ManifestInvalid,
                Code::SchemaVersionInvalid,
                Code::PublisherUntrusted,
                Code::KeyUntrusted,
                Code::ProvenanceUntrusted,
                Code::ArtifactDigestMismatch,
                Code::SignatureExpired,
                Code::ContractsSpecVersionMissing,
                Code::ContractsSpecTooOld,
                Code::ContractsSpecTooNew,
                Code::ControlPlaneVersionMissing,
                Code::ControlPlaneTooOld,
                Code::ControlPlaneTooNew,
                Code::CapabilityMissing,
                Code::SkillVersionConflict,
                Code::OutcomePending,
            ],
            emits: &[
                EventName::SkillInstallRequested,
                EventName::SkillInstalled,
                EventName::SkillRejected,
            ],
            example: examples::skill,
        }
    SkillDisable = "controlPlane.skill.disable", skill::DisableInput => skill::DisableOutput,
        command(Grant::SkillDisable) {
            actor_field: Some("disabledBy"),
            capability: SKILL_REGISTRY,
            errors: &[Code::SkillNotFound, Code::ActorMismatch],
            emits: &[EventName::SkillDisabled],
            example: || json!({
                "skillKey": "acme.notes", "disabledBy": PRINCIPAL, "reason": "it is replaced",
            }),
        }
    SkillList = "controlPlane.skill.list", skill::ListInput => skill::ListOutput,
        query(Grant::SkillRead) {
            route: Some("/v1/skills"),
            capability: SKILL_REGISTRY,
            errors: &[Code::PositionNotReached],
            example: || json!({ "includeDisabled": true, "limit": 20 }),
        }
    SkillVerify = "controlPlane.skill.verify", skill::VerifyInput => skill::VerifyOutput,
        query(Grant::SkillRead) {
            capability: SKILL_REGISTRY,
            example: examples::skill,
        }
    ActionList = "controlPlane.action.list", action::ListInput => action::ListOutput,
        query(Grant::SkillRead) {
            route: Some("/v1/actions"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({ "text": "refund", "limit": 20 }),
        }
}
