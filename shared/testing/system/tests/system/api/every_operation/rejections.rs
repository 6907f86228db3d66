//! For each operation, a request that is rejected and changes nothing.

use contracts::{problem::Code, registry::OperationName};
use serde_json::json;

use super::{NOBODY, Request, Shown, rules};
use crate::{
    api::causes::yearly,
    cli::{correction, resolution},
    support::{
        stage::{installation, manifest},
        transports::WORKSPACE,
    },
};

/// Returns a request that is rejected and changes nothing, and the expected error code.
#[expect(clippy::too_many_lines, reason = "one match arm per operation")]
pub fn refused(shown: &Shown, operation: OperationName) -> (Request, Code) {
    let run = format!("{NOBODY}:1");
    let execution = shown.blocked.execution.as_str();
    match operation {
        OperationName::IntentSubmit => {
            let input = json!({ "workspaceId": WORKSPACE, "text": "something else" });
            let words = ["intent", "submit", "something else", "--key", "http"];
            let request = Request::of("submitter", input).under("http").typed(&words);
            (request, Code::IdempotencyConflict)
        }
        OperationName::PlanCompile => {
            let input = json!({ "executionId": NOBODY, "intentId": NOBODY });
            (Request::of("submitter", input), Code::IntentNotFound)
        }
        OperationName::PlanVerify => {
            let input = json!({ "executionId": execution, "planId": NOBODY });
            (Request::of("submitter", input), Code::PlanNotFound)
        }
        OperationName::ExecutionStart => {
            let input = json!({ "executionId": NOBODY, "planId": NOBODY });
            (Request::of("submitter", input), Code::ExecutionNotFound)
        }
        OperationName::ExecutionApprove => {
            let mut input = shown.blocked.approval("approver");
            input["planHash"] = json!("0".repeat(64));
            (Request::of("approver", input), Code::PlanHashMismatch)
        }
        OperationName::ExecutionReject => {
            let input = json!({
                "executionId": execution, "stepId": "another", "rejectedBy": "approver",
                "reason": "no",
            });
            (Request::of("approver", input), Code::StepNotFound)
        }
        OperationName::ExecutionCancel => {
            let input = json!({ "executionId": NOBODY, "cancelledBy": "admin" });
            let words = ["execution", "cancel", NOBODY];
            let request = Request::of("admin", input).typed(&words);
            (request, Code::ExecutionNotFound)
        }
        OperationName::ExecutionPause => {
            let input = json!({ "runId": run, "pausedBy": "admin" });
            (Request::of("admin", input), Code::RunNotFound)
        }
        OperationName::ExecutionResume => {
            let input = json!({ "runId": shown.blocked.run, "resumedBy": "admin" });
            let words = ["execution", "resume", execution];
            (Request::of("admin", input).typed(&words), Code::NotPaused)
        }
        OperationName::ExecutionRetry => {
            let input = json!({ "runId": shown.blocked.run, "retriedBy": "admin" });
            let words = ["execution", "retry", execution];
            (Request::of("admin", input).typed(&words), Code::NotFailed)
        }
        OperationName::ExecutionCorrect => {
            let input = json!({
                "executionId": execution, "stepId": "none", "inputs": {}, "reason": "why not",
            });
            let words = correction(execution, "none", "{}", "why not");
            let request = Request::of("approver", input).typed(&words);
            (request, Code::StepNotFound)
        }
        OperationName::ExecutionSignal => {
            let input = json!({ "executionId": NOBODY, "name": "go" });
            let words = ["execution", "signal", NOBODY, "go"];
            let request = Request::of("submitter", input).typed(&words);
            (request, Code::ExecutionNotFound)
        }
        OperationName::QuestionAnswer => {
            let input = json!({ "executionId": NOBODY, "questionId": "q1" });
            (Request::of("submitter", input), Code::ExecutionNotFound)
        }
        OperationName::ExecutionComment => {
            let input = json!({ "executionId": NOBODY, "text": "it is urgent" });
            let words = ["execution", "comment", NOBODY, "it is urgent"];
            let request = Request::of("submitter", input).typed(&words);
            (request, Code::ExecutionNotFound)
        }
        OperationName::CallAuthorize => {
            let mut input = crate::support::stage::local_call();
            input["executionId"] = json!(NOBODY);
            (Request::of("submitter", input), Code::ExecutionNotFound)
        }
        OperationName::CallReport => {
            let input =
                json!({ "executionId": NOBODY, "token": "0".repeat(64), "outcome": "completed" });
            (Request::of("submitter", input), Code::ExecutionNotFound)
        }
        OperationName::ExecutionCallerReport => {
            let input = json!({ "executionId": NOBODY, "state": "collected" });
            (Request::of("submitter", input), Code::ExecutionNotFound)
        }
        OperationName::ExecutionResolve => {
            let input = json!({
                "executionId": execution, "stepId": "only", "resolution": "not_done",
                "reason": "it is not there",
            });
            let words = resolution(execution, "only", &["--not-done"], "it is not there");
            (Request::of("admin", input).typed(&words), Code::NotFailed)
        }
        OperationName::ExecutionAbort => {
            let input = json!({ "runId": shown.blocked.run, "abortedBy": "somebody" });
            (Request::of("admin", input), Code::ActorMismatch)
        }
        OperationName::ExecutionShutdown => {
            let input = json!({ "runId": run, "shutdownBy": "admin" });
            (Request::of("admin", input), Code::RunNotFound)
        }
        OperationName::ExecutionCancelMany
        | OperationName::ExecutionPauseMany
        | OperationName::ExecutionResumeMany
        | OperationName::ExecutionRetryMany => {
            let input = json!({ "executionIds": [execution], "by": "somebody" });
            (Request::of("admin", input), Code::ActorMismatch)
        }
        OperationName::IncidentResolve => {
            let incident = format!("{NOBODY}:1");
            let request = Request::of("admin", json!({ "incidentId": incident }));
            let request = request.typed(&["incident", "resolve", &incident]);
            (request, Code::IncidentNotFound)
        }
        OperationName::IncidentList => {
            let request = Request::of("admin", json!({ "limit": 100_000, "status": "open" }));
            let request = request.typed(&["incident", "list", "--limit", "100000"]);
            (request, Code::InvalidInput)
        }
        OperationName::StepReport => {
            let input = json!({
                "executionId": execution, "stepId": "only", "token": "0".repeat(64),
                "outcome": "completed", "output": {},
            });
            (Request::of("reporter", input), Code::TokenInvalid)
        }
        OperationName::SkillInstall => {
            let mut input = installation(&manifest("7.0.0"));
            input["artifactDigest"] = json!("sha256:cd");
            (Request::of("admin", input), Code::ArtifactDigestMismatch)
        }
        OperationName::SkillDisable => {
            let input = json!({ "skillKey": "test.nothing", "disabledBy": "admin" });
            let words = ["skill", "disable", "test.nothing"];
            let request = Request::of("admin", input).typed(&words);
            (request, Code::SkillNotFound)
        }
        OperationName::PolicyActivate | OperationName::PolicySimulate => {
            let input = json!({ "bundle": { "policies": { "a.cedar": "permit (" } } });
            (Request::of("admin", input), Code::PolicyRefused)
        }
        OperationName::PolicyGet => {
            let hash = "0".repeat(64);
            let request = Request::of("admin", json!({ "hash": hash }));
            let request = request.typed(&["policy", "get", &hash]);
            (request, Code::PolicyNotFound)
        }
        OperationName::PolicyList => {
            let request = Request::of("admin", json!({ "limit": 100_000 }));
            let request = request.typed(&["policy", "list", "--limit", "100000"]);
            (request, Code::InvalidInput)
        }
        OperationName::NoticeSet => {
            let request = Request::of("submitter", rules());
            let words = ["notice", "set", &shown.file("rules.json")];
            (request.typed(&words), Code::Forbidden)
        }
        OperationName::NoticeTest => {
            let input = json!({ "destination": "nobody" });
            let request = Request::of("viewer", input).typed(&["notice", "test", "nobody"]);
            (request, Code::Forbidden)
        }
        OperationName::RetentionSet
        | OperationName::RetentionGet
        | OperationName::EventList
        | OperationName::BackupRequire => (Request::of("viewer", json!({})), Code::Forbidden),
        OperationName::ErasurePreview | OperationName::ErasureRequest => (
            Request::of("admin", json!({ "targets": ["everything"] })),
            Code::InvalidInput,
        ),
        OperationName::ErasureCancel | OperationName::ErasureList => (
            Request::of("admin", json!({ "name": "none" })),
            Code::ErasureNotFound,
        ),
        OperationName::RetentionHold => (
            Request::of("admin", json!({ "name": "case", "executionIds": [NOBODY] })),
            Code::ExecutionNotFound,
        ),
        OperationName::RetentionRelease => (
            Request::of("admin", json!({ "name": "none" })),
            Code::HoldNotFound,
        ),
        OperationName::NoticeList => {
            let request = Request::of("viewer", json!({}));
            (request.typed(&["notice", "list"]), Code::Forbidden)
        }
        OperationName::HoldPlace => {
            let input = json!({ "scope": "skill:test.nothing" });
            let words = ["hold", "place", "--skill", "test.nothing"];
            let request = Request::of("admin", input).typed(&words);
            (request, Code::SkillNotFound)
        }
        OperationName::HoldLift => {
            let request = Request::of("admin", json!({ "scope": "all" }));
            (
                request.typed(&["hold", "lift", "--all"]),
                Code::HoldNotFound,
            )
        }
        OperationName::HoldList => {
            let request = Request::of("reporter", json!({}));
            (request.typed(&["hold", "list"]), Code::Forbidden)
        }
        OperationName::PrincipalAdd => {
            let input = json!({ "principalId": "viewer", "type": "agent" });
            (Request::of("admin", input), Code::PrincipalExists)
        }
        OperationName::PrincipalChange | OperationName::PrincipalRotate => {
            let input = json!({ "principalId": "viewer" });
            (Request::of("admin", input), Code::PrincipalUnchangeable)
        }
        OperationName::ConnectionStart => {
            let input =
                json!({ "skill": "nothing", "redirectUri": "https://example.com/accounts" });
            (Request::of("submitter", input), Code::SkillNotFound)
        }
        OperationName::ConnectionAdd | OperationName::ConnectionRevoke => (
            Request::of("submitter", json!({ "skill": "nothing" })),
            Code::SkillNotFound,
        ),
        OperationName::ConnectionDecline => {
            let input = json!({ "skill": "nothing", "executionId": contracts::registry::examples::EXECUTION });
            (Request::of("submitter", input), Code::SkillNotFound)
        }
        OperationName::ConnectionList => (Request::of("reporter", json!({})), Code::Forbidden),
        OperationName::PrincipalRevoke
        | OperationName::PrincipalReinstate
        | OperationName::PrincipalGet => {
            let input = json!({ "principalId": "nobody" });
            (Request::of("admin", input), Code::PrincipalNotFound)
        }
        OperationName::PrincipalList
        | OperationName::AccessList
        | OperationName::WorkspaceCreate
        | OperationName::WorkspaceList => (Request::of("submitter", json!({})), Code::Forbidden),
        OperationName::TaskOpen => {
            let input = json!({ "agentId": "viewer", "request": "Say hello" });
            (Request::of("agent-host", input), Code::PrincipalNotFound)
        }
        OperationName::TaskSubtaskOpen | OperationName::TaskGet | OperationName::TaskClose => (
            Request::of("agent-host", json!({ "taskId": NOBODY })),
            Code::TaskNotFound,
        ),
        OperationName::TaskApprovalList => (
            Request::of("admin", json!({ "cursor": "invalid" })),
            Code::InvalidInput,
        ),
        OperationName::OverviewGet => (
            Request::of("admin", json!({ "timeZone": "Europe/Nowhere" })),
            Code::InvalidInput,
        ),
        OperationName::BatchPreview => (
            Request::of("admin", json!({ "tool": "core.wait/wait", "file": "" })),
            Code::InvalidInput,
        ),
        OperationName::PolicyPrepare => (Request::of("admin", json!({})), Code::InvalidInput),
        OperationName::PolicyCheck => (
            Request::of("admin", json!({ "bundle": {}, "tests": "cases: []" })),
            Code::InvalidInput,
        ),
        OperationName::TaskList => {
            let request = Request::of("admin", json!({ "limit": 100_000 }));
            (
                request.typed(&["task", "list", "--limit", "100000"]),
                Code::InvalidInput,
            )
        }
        OperationName::TaskContinue => {
            let input = json!({ "taskId": NOBODY, "request": "Say more" });
            (Request::of("agent-host", input), Code::TaskNotFound)
        }
        OperationName::TaskConfirm => {
            let input = json!({ "executionId": NOBODY, "questionId": NOBODY, "confirmed": true });
            (Request::of("agent-host", input), Code::ExecutionNotFound)
        }
        OperationName::TaskDeclare => {
            let input = json!({ "taskId": shown.task, "steps": [] });
            (Request::of("submitter", input), Code::TaskNotFound)
        }
        OperationName::TaskApprovalRevoke => {
            let input = json!({ "taskId": shown.task, "approvalId": NOBODY });
            (Request::of("approver", input), Code::TaskNotFound)
        }
        OperationName::ScheduleCreate => {
            let mut input = yearly("every-year");
            input["timeZone"] = json!("Europe/Berln");
            (Request::of("submitter", input), Code::InvalidInput)
        }
        OperationName::ScheduleDisable => {
            let request = Request::of("admin", json!({ "scheduleId": "nobody-made-it" }));
            let words = ["schedule", "disable", "nobody-made-it"];
            (request.typed(&words), Code::ScheduleNotFound)
        }
        OperationName::ScheduleList => {
            let request = Request::of("reporter", json!({ "limit": 500 }));
            (request.typed(&["schedule", "list"]), Code::Forbidden)
        }

        OperationName::EvidenceCheckpoint | OperationName::HealthGet => {
            (Request::of("reporter", json!({})), Code::Forbidden)
        }
        OperationName::EvidenceGet => {
            let input = json!({ "executionId": NOBODY });
            let words = ["evidence", "get", NOBODY];
            let request = Request::of("admin", input).typed(&words);
            (request, Code::ExecutionNotFound)
        }
        OperationName::ExecutionGet => {
            let input = json!({ "executionId": NOBODY });
            let words = ["execution", "get", NOBODY];
            let request = Request::of("admin", input).typed(&words);
            (request, Code::ExecutionNotFound)
        }
        OperationName::ExecutionList => {
            let words = ["execution", "list", "--limit", "100000"];
            let request = Request::of("admin", json!({ "limit": 100_000 })).typed(&words);
            (request, Code::InvalidInput)
        }
        OperationName::TraceGet => {
            let input = json!({ "executionId": execution, "includePayloads": true });
            let words = ["trace", "get", execution, "--payloads"];
            let request = Request::of("reporter", input).typed(&words);
            (request, Code::Forbidden)
        }
        OperationName::PolicyExplain => {
            let input = json!({ "executionId": execution, "stepId": "another" });
            let words = ["policy", "explain", execution, "another"];
            let request = Request::of("admin", input).typed(&words);
            (request, Code::StepNotFound)
        }
        OperationName::SkillList => {
            let input = json!({ "limit": 100, "offset": 7, "cursor": "nonsense" });
            (Request::of("admin", input), Code::InvalidInput)
        }
        OperationName::SkillVerify => {
            let request = Request::of("reporter", installation(&manifest("1.0.0")));
            (request, Code::Forbidden)
        }
        OperationName::ActionList => {
            let request = Request::of("submitter", json!({ "limit": 100_000 }));
            let request = request.typed(&["skill", "actions", "--limit", "100000"]);
            (request, Code::InvalidInput)
        }
        OperationName::ApprovalList => {
            let request = Request::of("reporter", json!({}));
            (request.typed(&["approvals"]), Code::Forbidden)
        }
    }
}
