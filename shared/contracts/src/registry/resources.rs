//! REST-style resource paths, offered as an alternative to `/v1/<operation>`. They use the same handlers.

use super::operations::OperationName;

/// A resource path for an operation. Commands use `POST` and queries use `GET`.
#[derive(Debug)]
pub struct Resource {
    pub operation: OperationName,
    /// The path. Names in braces are input fields.
    pub path: &'static str,
}

impl Resource {
    /// Returns the input fields that are path parameters.
    pub fn in_path(&self) -> &'static [&'static str] {
        if self.path.contains("{stepId}") {
            &["executionId", "stepId"]
        } else if self.path.contains("{executionId}") {
            &["executionId"]
        } else if self.path.contains("{runId}") {
            &["runId"]
        } else if self.path.contains("{incidentId}") {
            &["incidentId"]
        } else if self.path.contains("{hash}") {
            &["hash"]
        } else {
            &[]
        }
    }
}

const fn at(path: &'static str, operation: OperationName) -> Resource {
    Resource { operation, path }
}

pub static RESOURCES: [Resource; 29] = [
    at("/v1/intents", OperationName::IntentSubmit),
    at("/v1/executions", OperationName::ExecutionList),
    at("/v1/executions/{executionId}", OperationName::ExecutionGet),
    at(
        "/v1/executions/{executionId}/trace",
        OperationName::TraceGet,
    ),
    at(
        "/v1/executions/{executionId}/policy",
        OperationName::PolicyExplain,
    ),
    at(
        "/v1/executions/{executionId}/evidence",
        OperationName::EvidenceGet,
    ),
    at(
        "/v1/executions/{executionId}/start",
        OperationName::ExecutionStart,
    ),
    at(
        "/v1/executions/{executionId}/approve",
        OperationName::ExecutionApprove,
    ),
    at(
        "/v1/executions/{executionId}/reject",
        OperationName::ExecutionReject,
    ),
    at(
        "/v1/executions/{executionId}/cancel",
        OperationName::ExecutionCancel,
    ),
    at(
        "/v1/executions/{executionId}/steps/{stepId}/correct",
        OperationName::ExecutionCorrect,
    ),
    at(
        "/v1/executions/{executionId}/signal",
        OperationName::ExecutionSignal,
    ),
    at(
        "/v1/executions/{executionId}/comment",
        OperationName::ExecutionComment,
    ),
    at(
        "/v1/executions/{executionId}/steps/{stepId}/report",
        OperationName::StepReport,
    ),
    at(
        "/v1/executions/{executionId}/steps/{stepId}/resolve",
        OperationName::ExecutionResolve,
    ),
    at("/v1/runs/{runId}/pause", OperationName::ExecutionPause),
    at("/v1/runs/{runId}/resume", OperationName::ExecutionResume),
    at("/v1/runs/{runId}/retry", OperationName::ExecutionRetry),
    at("/v1/runs/{runId}/abort", OperationName::ExecutionAbort),
    at(
        "/v1/runs/{runId}/shutdown",
        OperationName::ExecutionShutdown,
    ),
    at("/v1/approvals", OperationName::ApprovalList),
    at("/v1/incidents", OperationName::IncidentList),
    at(
        "/v1/incidents/{incidentId}/resolve",
        OperationName::IncidentResolve,
    ),
    at("/v1/health", OperationName::HealthGet),
    at("/v1/skills", OperationName::SkillList),
    at("/v1/actions", OperationName::ActionList),
    at("/v1/checkpoint", OperationName::EvidenceCheckpoint),
    at("/v1/policies", OperationName::PolicyList),
    at("/v1/policies/{hash}", OperationName::PolicyGet),
];
