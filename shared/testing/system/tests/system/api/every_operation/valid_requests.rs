//! For each operation, a request that succeeds.

use std::time::Duration;

use contracts::registry::OperationName;
use serde_json::json;

use super::{Request, Shown, rules, submission};
use crate::{
    api::causes::yearly,
    cli::{correction, resolution},
    commands::operations::raised,
    support::{
        stage::{Stage, assisted, bundle, echo, installation, intent, manifest},
        transports::Transport,
    },
};

/// Prepares a valid request for one transport. If a command can be executed only once, each transport gets its own
/// object. Repeatable commands and queries are the same for all transports.
#[expect(clippy::too_many_lines, reason = "the match lists every operation")]
pub async fn valid(
    stage: &Stage,
    shown: &Shown,
    operation: OperationName,
    transport: Transport,
) -> Request {
    let (at_least, execution) = (shown.position.as_str(), shown.blocked.execution.as_str());
    match operation {
        OperationName::IntentSubmit => submission(transport),
        OperationName::PlanCompile => {
            let mut input = stage.awaiting_draft().await;
            input["draft"] = echo();
            input["plannerModel"] = json!("a-model");
            Request::of("submitter", input)
        }
        OperationName::PlanVerify => {
            Request::of("submitter", stage.verified(intent(&echo())).await)
        }
        OperationName::ExecutionStart => {
            let input = stage.verified(assisted()).await;
            let execution = input["executionId"].as_str().unwrap().to_owned();
            Request::of("submitter", input).typed(&["execution", "start", &execution])
        }
        OperationName::ExecutionApprove => {
            let blocked = stage.blocked(None).await;
            let mut input = blocked.approval("approver");
            input["note"] = json!("fine");
            let id = &blocked.execution;
            let words = ["execution", "approve", id, "--yes", "--note", "fine"];
            Request::of("approver", input).typed(&words)
        }
        OperationName::ExecutionReject => {
            let blocked = stage.blocked(None).await;
            let mut input = blocked.approval("approver");
            let vote = input.as_object_mut().unwrap();
            let by = vote.remove("approvedBy").unwrap();
            vote.insert("rejectedBy".to_owned(), by);
            vote.insert("reason".to_owned(), json!("no"));
            let id = &blocked.execution;
            let words = ["execution", "reject", id, "--yes", "--reason", "no"];
            Request::of("approver", input).typed(&words)
        }
        OperationName::ExecutionCancel => {
            let id = stage.blocked(None).await.execution;
            let input = json!({ "executionId": id, "cancelledBy": "admin", "reason": "enough" });
            let words = ["execution", "cancel", &id, "--reason", "enough"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::ExecutionPause => {
            let blocked = stage.blocked(None).await;
            let input = json!({ "runId": blocked.run, "pausedBy": "admin", "reason": "later" });
            let id = &blocked.execution;
            let words = ["execution", "pause", id, "--reason", "later"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::ExecutionResume => {
            let blocked = stage.blocked(None).await;
            let pause = json!({ "runId": blocked.run, "pausedBy": "admin" });
            stage
                .plane
                .admin(OperationName::ExecutionPause, &pause)
                .await;
            let input = json!({ "runId": blocked.run, "resumedBy": "admin" });
            let words = ["execution", "resume", &blocked.execution];
            Request::of("admin", input).typed(&words)
        }
        OperationName::ExecutionRetry => {
            let run = stage.failed().await;
            let execution = run.split(':').next().unwrap().to_owned();
            let input = json!({ "runId": run, "retriedBy": "admin", "reason": "it is open" });
            let words = ["execution", "retry", &execution, "--reason", "it is open"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::ExecutionCorrect => {
            let execution = stage.blocked(None).await.execution;
            let input = json!({
                "executionId": execution, "stepId": "only", "inputs": { "how": "gently" },
                "reason": "it is fragile",
            });
            let words = correction(&execution, "only", r#"{"how":"gently"}"#, "it is fragile");
            Request::of("approver", input).typed(&words)
        }
        OperationName::ExecutionSignal => {
            let execution = stage.awaiting_signal().await;
            let input = json!({ "executionId": execution, "name": "go", "data": { "door": 7 } });
            let data = input["data"].to_string();
            let words = ["execution", "signal", &execution, "go", "--data", &data];
            Request::of("submitter", input).typed(&words)
        }
        OperationName::ExecutionComment => {
            let execution = stage.blocked(None).await.execution;
            let input = json!({ "executionId": execution, "text": "it is urgent" });
            let words = ["execution", "comment", &execution, "it is urgent"];
            Request::of("submitter", input).typed(&words)
        }
        OperationName::CallAuthorize => {
            stage.install_local_tools().await;
            Request::of("submitter", crate::support::stage::local_call())
        }
        OperationName::CallReport => {
            stage.install_local_tools().await;
            let call = crate::support::stage::local_call();
            let allowed = stage
                .plane
                .ask("submitter", OperationName::CallAuthorize, &call)
                .await;
            let input = json!({ "executionId": allowed.text("executionId"), "token": call["token"], "outcome": "completed" });
            Request::of("submitter", input)
        }
        OperationName::ExecutionCallerReport => {
            let execution = stage.blocked(None).await.execution;
            let input = json!({ "executionId": execution, "state": "disconnected" });
            Request::of("submitter", input)
        }
        OperationName::ExecutionResolve => {
            let run = stage.failed().await;
            let execution = run.split(':').next().unwrap().to_owned();
            let input = json!({
                "executionId": execution, "stepId": "only", "resolution": "done",
                "output": { "done": true }, "reason": "it is on the desk", "runId": run,
            });
            let done = ["--done", "--output", r#"{"done":true}"#];
            let words = resolution(&execution, "only", &done, "it is on the desk");
            Request::of("admin", input).typed(&words)
        }
        OperationName::ExecutionAbort => {
            let run = stage.blocked(None).await.run;
            let input = json!({ "runId": run, "abortedBy": "admin", "reason": "enough" });
            Request::of("admin", input)
        }
        OperationName::ExecutionShutdown => {
            let run = stage.blocked(None).await.run;
            let input = json!({ "runId": run, "shutdownBy": "admin", "reason": "enough" });
            Request::of("admin", input)
        }
        OperationName::ExecutionCancelMany
        | OperationName::ExecutionPauseMany
        | OperationName::ExecutionResumeMany => {
            let blocked = stage.blocked(None).await;
            if operation == OperationName::ExecutionResumeMany {
                let pause = json!({ "runId": blocked.run, "pausedBy": "admin" });
                stage
                    .plane
                    .admin(OperationName::ExecutionPause, &pause)
                    .await;
            }
            Request::of("admin", json!({ "executionIds": [blocked.execution] }))
        }
        OperationName::ExecutionRetryMany => {
            let run = stage.failed().await;
            let execution = run.split(':').next().unwrap();
            Request::of("admin", json!({ "executionIds": execution }))
        }
        OperationName::IncidentResolve => {
            let execution = stage.blocked(None).await.execution;
            let incident = raised(&stage.plane.world, &execution).await;
            let input = json!({ "incidentId": incident, "reason": "repaired" });
            let words = ["incident", "resolve", &incident, "--reason", "repaired"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::IncidentList => {
            let input = json!({ "atLeast": at_least, "limit": 20, "executionId": execution });
            Request::of("admin", input)
                .typed(&["incident", "list", "--resolved"])
                .typed(&["--execution", execution, "--at-least", at_least])
        }
        OperationName::HealthGet => Request::of("admin", json!({})),
        OperationName::QuestionAnswer => Request::of("submitter", stage.questioned().await),
        OperationName::StepReport => Request::of("reporter", stage.accepted().await),
        OperationName::SkillInstall => {
            let file = shown.file("manifest.json");
            let words = ["skill", "install", &file];
            Request::of("admin", installation(&manifest("1.0.0"))).typed(&words)
        }
        OperationName::SkillDisable => {
            let input = json!({
                "skillKey": "test.desk", "disabledBy": "admin", "version": "1.0.0",
                "reason": "old",
            });
            Request::of("admin", input)
                .typed(&["skill", "disable", "test.desk"])
                .typed(&["--only", "1.0.0", "--reason", "old"])
        }
        OperationName::PolicyActivate => {
            let file = shown.file("bundle.json");
            let input = json!({ "bundle": bundle() });
            Request::of("admin", input).typed(&["policy", "activate", &file])
        }
        OperationName::PolicyGet => Request::of("admin", json!({})).typed(&["policy", "get"]),
        OperationName::PolicyList => {
            Request::of("admin", json!({ "limit": 20 })).typed(&["policy", "list"])
        }
        OperationName::PolicySimulate => {
            let file = shown.file("bundle.json");
            let input = json!({ "bundle": bundle(), "executionId": execution, "limit": 200 });
            let words = ["policy", "simulate", &file, "--execution", execution];
            Request::of("admin", input).typed(&words)
        }
        OperationName::NoticeSet => {
            let file = shown.file("rules.json");
            Request::of("admin", rules()).typed(&["notice", "set", &file])
        }
        OperationName::NoticeTest => {
            // The operator's file has no such destination, which is a valid result and not an error.
            Request::of("admin", json!({ "destination": "nobody" }))
        }
        OperationName::BackupRequire => {
            Request::of("admin", json!({})).typed(&["backup", "--require"])
        }
        OperationName::RetentionSet => {
            Request::of("admin", json!({ "keepMs": 86_400_000 })).typed(&["retention", "set", "1d"])
        }
        OperationName::ErasurePreview => {
            Request::of("admin", json!({ "containing": ["absent@example.com"] }))
        }
        OperationName::ErasureRequest => {
            Request::of("admin", erasure_request("privacy", execution))
        }
        OperationName::ErasureCancel => {
            // Only the first transport finds the name unused.
            let _ = stage
                .plane
                .ask(
                    "admin",
                    OperationName::ErasureRequest,
                    &erasure_request("withdrawn", execution),
                )
                .await;
            Request::of("admin", json!({ "name": "withdrawn" })).typed(&[
                "erasure",
                "cancel",
                "withdrawn",
            ])
        }
        OperationName::ErasureList => Request::of("admin", json!({})).typed(&["erasure", "list"]),
        OperationName::RetentionGet => {
            Request::of("admin", json!({})).typed(&["retention", "show"])
        }
        OperationName::RetentionHold => Request::of("admin", json!({ "name": "case" })).typed(&[
            "retention",
            "hold",
            "case",
            "--all",
        ]),
        OperationName::RetentionRelease => {
            let input = json!({ "name": "case" });
            stage
                .plane
                .admin(OperationName::RetentionHold, &input)
                .await;
            Request::of("admin", input).typed(&["retention", "release", "case"])
        }
        OperationName::NoticeList => Request::of("admin", json!({})).typed(&["notice", "list"]),
        OperationName::HoldPlace => {
            // Each transport places the hold again.
            let lifted = json!({ "scope": "actor:batch" });
            let _ = stage
                .plane
                .ask("admin", OperationName::HoldLift, &lifted)
                .await;
            let input = json!({ "scope": "actor:batch", "reason": "a bad day" });
            let words = ["hold", "place", "--actor", "batch", "--reason", "a bad day"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::HoldLift => {
            let placed = json!({ "scope": "actor:batch" });
            stage.plane.admin(OperationName::HoldPlace, &placed).await;
            let input = json!({ "scope": "actor:batch", "perSecond": 10 });
            let words = ["hold", "lift", "--actor", "batch", "--rate", "10"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::HoldList => Request::of("admin", json!({})).typed(&["hold", "list"]),
        OperationName::AccessList => Request::of("admin", json!({ "kind": "restore" })),
        OperationName::WorkspaceCreate => {
            let name = format!("over-{transport:?}").to_lowercase();
            let token = contracts::canonical::Digest::of(name.as_bytes());
            let input = json!({ "name": name, "adminId": "ada", "adminToken": token });
            Request::of(crate::support::transports::ROOT, input)
        }
        OperationName::WorkspaceList => {
            Request::of(crate::support::transports::ROOT, json!({ "limit": 1 }))
        }
        OperationName::PrincipalAdd => {
            let id = format!("added-over-{transport:?}");
            Request::of("admin", json!({ "principalId": id, "type": "agent" }))
        }
        OperationName::PrincipalChange => {
            let id = format!("added-over-{transport:?}");
            Request::of("admin", json!({ "principalId": id, "roles": ["viewer"] }))
        }
        OperationName::PrincipalRotate | OperationName::PrincipalRevoke => {
            let id = format!("added-over-{transport:?}");
            Request::of("admin", json!({ "principalId": id }))
        }
        OperationName::ConnectionStart => {
            let skill = stage.install_personal_tool().await;
            Request::of(
                "submitter",
                json!({ "skill": skill, "redirectUri": "https://example.com/accounts" }),
            )
        }
        OperationName::ConnectionAdd => {
            let skill = stage.install_personal_tool().await;
            Request::of(
                "submitter",
                json!({ "skill": skill, "key": "my-own-key", "hosts": ["both"] }),
            )
        }
        OperationName::ConnectionRevoke => {
            let skill = stage.install_personal_tool().await;
            let input = json!({ "skill": skill, "key": "my-own-key" });
            stage
                .plane
                .admin(OperationName::ConnectionAdd, &input)
                .await;
            Request::of("admin", json!({ "skill": skill }))
        }
        OperationName::ConnectionDecline => {
            let skill = stage.install_personal_tool().await;
            let execution = contracts::registry::examples::EXECUTION;
            Request::of(
                "submitter",
                json!({ "skill": skill, "executionId": execution }),
            )
        }
        OperationName::ConnectionList => Request::of("submitter", json!({})),
        OperationName::PrincipalReinstate => {
            let input = json!({ "principalId": "acme:7f1c" });
            stage
                .plane
                .admin(OperationName::PrincipalRevoke, &input)
                .await;
            Request::of("admin", input).typed(&["user", "reinstate", "acme:7f1c"])
        }
        OperationName::PrincipalGet => Request::of(
            "admin",
            json!({ "principalId": "viewer", "atLeast": at_least }),
        ),
        OperationName::PrincipalList => Request::of("admin", json!({ "includeRevoked": true })),
        OperationName::TaskOpen => {
            let input = json!({ "agentId": "desktop-agent", "request": "Say hello" });
            Request::of("agent-host", input).typed(&[
                "task",
                "open",
                "Say hello",
                "--agent",
                "desktop-agent",
            ])
        }
        OperationName::TaskSubtaskOpen | OperationName::TaskClose => {
            let id = stage.task().await["taskId"].take();
            let verb = if operation == OperationName::TaskClose {
                "close"
            } else {
                "subtask"
            };
            Request::of("agent-host", json!({ "taskId": id })).typed(&[
                "task",
                verb,
                id.as_str().unwrap(),
            ])
        }
        OperationName::TaskContinue => {
            let id = stage.task().await["taskId"].take();
            let input = json!({ "taskId": id, "request": "Say more" });
            Request::of("agent-host", input).typed(&[
                "task",
                "continue",
                id.as_str().unwrap(),
                "Say more",
            ])
        }
        OperationName::TaskConfirm => {
            let (_, execution, question) = stage.waiting_call().await;
            let input =
                json!({ "executionId": execution, "questionId": question, "confirmed": true });
            Request::of("agent-host", input).typed(&["task", "confirm", &execution, &question])
        }
        OperationName::TaskDeclare => {
            let id = stage.task().await["taskId"].take();
            let input =
                json!({ "taskId": id, "steps": [{ "uses": "core.echo/echo", "times": 2 }] });
            Request::of("agent-host", input).typed(&[
                "task",
                "declare",
                id.as_str().unwrap(),
                "core.echo/echo=2",
            ])
        }
        OperationName::TaskGet => Request::of("admin", json!({ "taskId": shown.task })).typed(&[
            "task",
            "show",
            &shown.task,
        ]),
        OperationName::TaskApprovalList => Request::of("admin", json!({ "limit": 20 })),
        OperationName::OverviewGet => Request::of("admin", json!({ "per": "month" })),
        OperationName::BatchPreview => Request::of(
            "admin",
            json!({ "tool": "core.wait/wait", "file": "bXMKMTAKMjAK" }),
        ),
        OperationName::PolicyPrepare => Request::of("admin", json!({ "rules": [{ "ask": "*" }] })),
        OperationName::PolicyCheck => Request::of("admin", json!({ "bundle": bundle() })),
        OperationName::TaskList => {
            Request::of("admin", json!({ "limit": 20 })).typed(&["task", "list"])
        }
        OperationName::TaskApprovalRevoke => {
            let input = stage.standing_approval().await;
            let ids = ["taskId", "approvalId"].map(|it| input[it].as_str().unwrap());
            Request::of("approver", input.clone())
                .typed(&["task", "revoke"])
                .typed(&ids)
        }
        OperationName::ScheduleCreate => {
            // Each transport creates the schedule again.
            let disable = OperationName::ScheduleDisable;
            let named = json!({ "scheduleId": "every-year" });
            let _ = stage.plane.ask("submitter", disable, &named).await;
            Request::of("submitter", yearly("every-year"))
                .typed(&["schedule", "create", "every-year", "Say hello"])
                .typed(&["--cron", "0 0 1 1 *", "--draft", &echo().to_string()])
        }
        OperationName::ScheduleDisable => {
            let create = OperationName::ScheduleCreate;
            let yearly = yearly("every-year");
            stage.plane.ask("submitter", create, &yearly).await.ok();
            let input = json!({ "scheduleId": "every-year", "reason": "once is enough" });
            Request::of("submitter", input)
                .typed(&["schedule", "disable", "every-year"])
                .typed(&["--reason", "once is enough"])
        }
        OperationName::ScheduleList => {
            let input = json!({ "includeDisabled": true, "limit": 500 });
            // Until the list reflects the last disabled schedule, consecutive responses may differ.
            let is_current = async || {
                let listed = stage.plane.ask("admin", operation, &input).await;
                listed.ok()["items"][0]["disabledAt"].is_string()
            };
            let waiting = async { while !is_current().await {} };
            let waited = tokio::time::timeout(Duration::from_secs(30), waiting).await;
            waited.expect("the list never showed the schedule as disabled");
            Request::of("admin", input).typed(&["schedule", "list", "--disabled"])
        }
        OperationName::EventList => {
            let input = json!({ "upTo": at_least, "executionId": execution, "limit": 500 });
            Request::of("admin", input)
        }
        OperationName::EvidenceCheckpoint => {
            Request::of("admin", json!({})).typed(&["evidence", "checkpoint"])
        }
        OperationName::EvidenceGet => {
            let input = json!({ "executionId": execution });
            Request::of("admin", input).typed(&["evidence", "get", execution])
        }
        OperationName::ExecutionGet => {
            let input = json!({ "executionId": execution });
            Request::of("admin", input).typed(&["execution", "get", execution])
        }
        OperationName::ExecutionList => {
            let input = json!({ "atLeast": at_least, "limit": 3, "statuses": ["blocked"] });
            Request::of("admin", input)
                .typed(&["execution", "list", "--at-least", at_least])
                .typed(&["--limit", "3", "--status", "blocked"])
        }
        OperationName::TraceGet => {
            let input = json!({ "executionId": execution, "includePayloads": true });
            let words = ["trace", "get", execution, "--payloads"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::PolicyExplain => {
            let input = json!({ "executionId": execution, "stepId": "only" });
            let words = ["policy", "explain", execution, "only"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::SkillList => {
            let input = json!({ "atLeast": at_least, "limit": 100, "includeDisabled": true });
            let words = ["skill", "list", "--all", "--at-least", at_least];
            Request::of("admin", input).typed(&words)
        }
        OperationName::SkillVerify => {
            let file = shown.file("manifest.json");
            let words = ["skill", "verify", &file];
            Request::of("admin", installation(&manifest("1.0.0"))).typed(&words)
        }
        OperationName::ActionList => {
            let input = json!({ "text": "desk", "limit": 100 });
            Request::of("submitter", input).typed(&["skill", "actions", "desk"])
        }
        OperationName::ApprovalList => {
            let input = json!({
                "atLeast": at_least, "limit": 500, "all": false, "executionId": execution,
            });
            Request::of("approver", input)
                .typed(&["approvals", "--execution", execution])
                .typed(&["--at-least", at_least])
        }
    }
}

fn erasure_request(name: &str, execution: &str) -> serde_json::Value {
    json!({ "name": name, "targets": [format!("execution:{execution}")], "reason": "Privacy" })
}
