//! Queries for executions and their traces.

use serde_json::json;

use crate::{
    operations::{execution, trace},
    problem::Code,
    registry::{
        examples::EXECUTION,
        grant::Grant,
        operations::{
            GrantVariation,
            declare::{AUDIT, CORE, operations, query},
        },
    },
};

operations! {
    ExecutionGet = "controlPlane.execution.get", execution::GetInput => execution::GetOutput,
        query(Grant::ExecutionRead) {
            own_grant: Some(Grant::ExecutionReadOwn),
            route: Some("/v1/executions/{executionId}"),
            capability: CORE,
            grant_variations: &[GrantVariation::RequiredForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &[
                "summary/title", "summary/target", "calls/*/title", "calls/*/target",
                "summary/question", "summary/endUser",
                "calls/*/question", "calls/*/endUser",
                "execution/comments/*/text",
                "execution/text", "execution/message/sender", "execution/message/thread", "execution/cloudEvent",
                "values/*/deviations",
                "values/*/inputs",
                "values/*/native", "values/*/questions",
                "values/*/output",
            ],
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::PositionNotReached,
            ],
            example: || json!({ "executionId": EXECUTION }),
        }
    ExecutionList = "controlPlane.execution.list", execution::ListInput => execution::ListOutput,
        query(Grant::ExecutionRead) {
            own_grant: Some(Grant::ExecutionReadOwn),
            route: Some("/v1/executions"),
            capability: CORE,
            output_pii: &[
                "items/*/text", "items/*/summary/title", "items/*/summary/target",
                "items/*/summary/question", "items/*/summary/endUser",
            ],
            errors: &[Code::PositionNotReached],
            example: || json!({ "statuses": ["verified", "blocked"], "limit": 20 }),
        }
    TraceGet = "controlPlane.trace.get", trace::GetInput => trace::GetOutput,
        query(Grant::TraceRead) {
            own_grant: Some(Grant::TraceReadOwn),
            route: Some("/v1/executions/{executionId}/trace"),
            capability: AUDIT,
            grant_variations: &[GrantVariation::RequiredForOthers {
                member: "includePayloads",
                grant: Grant::TracePayloads,
            }],
            output_pii: &["entries/*/payload"],
            errors: &[
                Code::ExecutionNotFound,
                Code::ExecutionCorrupt,
                Code::Erased,
                Code::PositionNotReached,
            ],
            example: || json!({ "executionId": EXECUTION, "includePayloads": true }),
        }
}
