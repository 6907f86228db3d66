//! Operations that activate, test and explain policy.

use serde_json::json;

use crate::{
    event::EventName,
    operations::{policy, policy_check, policy_prepare},
    problem::Code,
    registry::{
        examples::{EXECUTION, PRINCIPAL, READ_POLICY},
        grant::Grant,
        operations::declare::{AUDIT, command, operations, query},
        section::Section,
    },
};

operations! {
    PolicyExplain = "controlPlane.policy.explain", policy::ExplainInput => policy::ExplainOutput,
        query(Grant::PolicyRead) {
            route: Some("/v1/executions/{executionId}/policy"),
            capability: AUDIT,
            errors: &[
                Code::ExecutionNotFound,
                Code::StepNotFound,
                Code::NotVerified,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::PositionNotReached,
            ],
            example: || json!({ "executionId": EXECUTION }),
        }
    PolicyActivate = "controlPlane.policy.activate",
        policy::ActivateInput => policy::ActivateOutput,
        command(Grant::PolicyActivate) {
            section: Section::Extension,
            errors: &[Code::ActorMismatch, Code::VersionConflict, Code::PolicyRefused, Code::OutcomePending],
            emits: &[
                EventName::PolicyActivationRequested,
                EventName::PolicyActivated,
                EventName::PolicyRefused,
            ],
            example: || json!({
                "bundle": { "policies": { "reads.cedar": READ_POLICY } }, "activatedBy": PRINCIPAL,
            }),
        }
    PolicyGet = "controlPlane.policy.get", policy::GetInput => policy::GetOutput,
        query(Grant::PolicyRead) {
            route: Some("/v1/policies/{hash}"),
            section: Section::Extension,
            errors: &[Code::PolicyNotFound, Code::PositionNotReached],
            example: || json!({}),
        }
    PolicyList = "controlPlane.policy.list", policy::ListInput => policy::ListOutput,
        query(Grant::PolicyRead) {
            route: Some("/v1/policies"),
            section: Section::Extension,
            errors: &[Code::PositionNotReached],
            example: || json!({ "limit": 20 }),
        }
    PolicySimulate = "controlPlane.policy.simulate",
        policy::SimulateInput => policy::SimulateOutput,
        query(Grant::PolicyRead) {
            section: Section::Extension,
            errors: &[Code::PolicyRefused, Code::ExecutionNotFound, Code::PositionNotReached],
            example: || json!({
                "bundle": { "policies": { "reads.cedar": READ_POLICY } }, "limit": 20,
            }),
        }
    PolicyCheck = "controlPlane.policy.check", policy_check::CheckInput => policy_check::CheckOutput,
        query(Grant::PolicyRead) {
            section: Section::Extension,
            example: || json!({ "bundle": { "policies": { "reads.cedar": READ_POLICY } } }),
        }
    PolicyPrepare = "controlPlane.policy.prepare",
        policy_prepare::PrepareInput => policy_prepare::PrepareOutput,
        query(Grant::PolicyActivate) {
            section: Section::Extension,
            errors: &[Code::PolicyNotFound],
            example: || json!({ "rules": [{ "ask": "*", "only": "writes" }] }),
        }
}
