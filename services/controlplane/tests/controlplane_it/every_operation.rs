//! Every operation over every transport: the same request gets the same response or the same rejection.

mod rejections;

use std::{collections::BTreeSet, time::Duration};

use contracts::{
    problem::Code,
    registry::{Kind, OperationName, RESOURCES},
};
use serde_json::{Value, json};

use self::rejections::refused;
use crate::{
    causes::yearly,
    conformance::check_answer,
    operations::raised,
    stage::{Blocked, Stage, assisted, bundle, echo, installation, intent, manifest},
    transports::{Door, Said, TRACE_ID, WORKSPACE, shape},
};

/// An ID that no object has.
const NOBODY: &str = "0198f3b1-0000-7000-8000-000000000000";

/// A request, both as API input and as CLI arguments.
struct Request {
    who: &'static str,
    input: Value,
    key: Option<&'static str>,
    /// The arguments of the dedicated CLI command, if the operation has one.
    words: Option<Vec<String>>,
}

impl Request {
    fn of(who: &'static str, input: Value) -> Self {
        Self {
            who,
            input,
            key: None,
            words: None,
        }
    }

    fn typed(self, words: &[&str]) -> Self {
        let words = words.iter().map(|word| (*word).to_owned()).collect();
        Self {
            words: Some(words),
            ..self
        }
    }

    fn under(self, key: &'static str) -> Self {
        Self {
            key: Some(key),
            ..self
        }
    }

    async fn through(&self, stage: &Stage, door: Door, operation: OperationName) -> Said {
        let doors = &stage.doors;
        if let (Door::Command, Some(words)) = (door, &self.words) {
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            return doors.typed(WORKSPACE, self.who, operation, &words).await;
        }
        let (who, input, key) = (self.who, &self.input, self.key);
        doors
            .through(door, WORKSPACE, who, operation, input, key)
            .await
    }
}

/// An execution and files shared by the requests of all transports.
struct Shown {
    /// An execution that is pending approval, so that it does not change.
    blocked: Blocked,
    files: tempfile::TempDir,
    /// A position that includes everything done so far.
    position: String,
}

impl Shown {
    async fn set(stage: &Stage) -> Self {
        let blocked = stage.blocked(None).await;
        let get = OperationName::ExecutionGet;
        let asked = json!({ "executionId": blocked.execution });
        let said = stage.doors.ask("admin", get, &asked).await;
        let files = tempfile::tempdir().unwrap();
        let write = |name: &str, value: &Value| {
            std::fs::write(files.path().join(name), value.to_string()).unwrap();
        };
        write("manifest.json", &json!(manifest("1.0.0")));
        write("bundle.json", &json!(bundle()));
        write("rules.json", &rules());
        Self {
            blocked,
            position: said.text("position"),
            files,
        }
    }

    fn file(&self, name: &str) -> String {
        self.files.path().join(name).to_str().unwrap().to_owned()
    }
}

/// Prepares a valid request for one transport. If a command can be executed only once, each transport gets its own
/// object. Repeatable commands and queries are the same for all transports.
#[expect(clippy::too_many_lines, reason = "the match lists every operation")]
async fn in_order(stage: &Stage, shown: &Shown, operation: OperationName, door: Door) -> Request {
    let (at_least, execution) = (shown.position.as_str(), shown.blocked.execution.as_str());
    match operation {
        OperationName::IntentSubmit => submission(door),
        OperationName::PlanCompile => {
            let mut input = stage.awaiting_draft().await;
            input["draft"] = echo();
            input["plannerModel"] = json!("a-model");
            Request::of("submitter", input)
        }
        OperationName::PlanVerify => Request::of("submitter", stage.judged(intent(&echo())).await),
        OperationName::ExecutionStart => {
            let input = stage.judged(assisted()).await;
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
            let words = [
                "execution",
                "pause",
                &blocked.execution,
                "--reason",
                "later",
            ];
            Request::of("admin", input).typed(&words)
        }
        OperationName::ExecutionResume => {
            let blocked = stage.blocked(None).await;
            let pause = json!({ "runId": blocked.run, "pausedBy": "admin" });
            let paused = OperationName::ExecutionPause;
            stage.doors.ask("admin", paused, &pause).await.ok();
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
            let words = [
                "execution",
                "correct",
                &execution,
                "only",
                "--inputs",
                r#"{"how":"gently"}"#,
                "--reason",
                "it is fragile",
            ];
            Request::of("approver", input).typed(&words)
        }
        OperationName::ExecutionSignal => {
            let execution = stage.awaiting_signal().await;
            let input = json!({ "executionId": execution, "name": "go", "data": { "door": 7 } });
            let words = [
                "execution",
                "signal",
                &execution,
                "go",
                "--data",
                r#"{"door":7}"#,
            ];
            Request::of("submitter", input).typed(&words)
        }
        OperationName::ExecutionComment => {
            let execution = stage.blocked(None).await.execution;
            let input = json!({ "executionId": execution, "text": "it is urgent" });
            let words = ["execution", "comment", &execution, "it is urgent"];
            Request::of("submitter", input).typed(&words)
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
            let words = [
                "execution",
                "resolve",
                &execution,
                "only",
                "--done",
                "--output",
                r#"{"done":true}"#,
                "--reason",
                "it is on the desk",
            ];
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
                let paused = OperationName::ExecutionPause;
                stage.doors.ask("admin", paused, &pause).await.ok();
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
            let incident = raised(&stage.doors.world, &execution).await;
            let input = json!({ "incidentId": incident, "reason": "repaired" });
            let words = ["incident", "resolve", &incident, "--reason", "repaired"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::IncidentList => {
            let input = json!({ "atLeast": at_least, "limit": 20, "executionId": execution });
            let words = [
                "incident",
                "list",
                "--resolved",
                "--execution",
                execution,
                "--at-least",
                at_least,
            ];
            Request::of("admin", input).typed(&words)
        }
        OperationName::HealthGet => Request::of("admin", json!({})),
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
            let words = [
                "skill",
                "disable",
                "test.desk",
                "--only",
                "1.0.0",
                "--reason",
                "old",
            ];
            Request::of("admin", input).typed(&words)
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
        OperationName::NoticeList => Request::of("admin", json!({})).typed(&["notice", "list"]),
        OperationName::HoldPlace => {
            // Each transport places the hold again.
            let lifted = json!({ "scope": "actor:batch" });
            let _ = stage
                .doors
                .ask("admin", OperationName::HoldLift, &lifted)
                .await;
            let input = json!({ "scope": "actor:batch", "reason": "a bad day" });
            let words = ["hold", "place", "--actor", "batch", "--reason", "a bad day"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::HoldLift => {
            let placed = json!({ "scope": "actor:batch" });
            let placed = stage.doors.ask("admin", OperationName::HoldPlace, &placed);
            placed.await.ok();
            let input = json!({ "scope": "actor:batch", "perSecond": 10 });
            let words = ["hold", "lift", "--actor", "batch", "--rate", "10"];
            Request::of("admin", input).typed(&words)
        }
        OperationName::HoldList => Request::of("admin", json!({})).typed(&["hold", "list"]),
        OperationName::ScheduleCreate => {
            // Each transport creates the schedule again.
            let disable = OperationName::ScheduleDisable;
            let named = json!({ "scheduleId": "every-year" });
            let _ = stage.doors.ask("submitter", disable, &named).await;
            let words = [
                "schedule",
                "create",
                "every-year",
                "Say hello",
                "--cron",
                "0 0 1 1 *",
            ];
            let draft = echo().to_string();
            let words = [&words[..], &["--draft", &draft]].concat();
            Request::of("submitter", yearly("every-year")).typed(&words)
        }
        OperationName::ScheduleDisable => {
            let create = OperationName::ScheduleCreate;
            let yearly = yearly("every-year");
            stage.doors.ask("submitter", create, &yearly).await.ok();
            let input = json!({ "scheduleId": "every-year", "reason": "once is enough" });
            let words = [
                "schedule",
                "disable",
                "every-year",
                "--reason",
                "once is enough",
            ];
            Request::of("submitter", input).typed(&words)
        }
        OperationName::ScheduleList => {
            let input = json!({ "includeDisabled": true, "limit": 500 });
            // Until the list reflects the last disabled schedule, consecutive responses may differ.
            let is_current = async || {
                let listed = stage.doors.ask("admin", operation, &input).await;
                listed.ok()["items"][0]["disabledAt"].is_string()
            };
            let waiting = async { while !is_current().await {} };
            let waited = tokio::time::timeout(Duration::from_secs(30), waiting).await;
            waited.expect("the list never showed the schedule as disabled");
            Request::of("admin", input).typed(&["schedule", "list", "--disabled"])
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
            let words = [
                "execution",
                "list",
                "--at-least",
                at_least,
                "--limit",
                "3",
                "--status",
                "blocked",
            ];
            Request::of("admin", input).typed(&words)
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
            let words = [
                "approvals",
                "--execution",
                execution,
                "--at-least",
                at_least,
            ];
            Request::of("approver", input).typed(&words)
        }
    }
}

fn rules() -> Value {
    json!({ "rules": [{ "on": ["execution.failed"], "to": ["nobody"] }] })
}

/// Returns an intent with an idempotency key specific to the transport. [`one_key_is_one_execution`] also sends it
/// over the other transports.
fn submission(door: Door) -> Request {
    let key = match door {
        Door::Http => "http",
        Door::Nats => "nats",
        Door::Command => "command",
    };
    let draft = echo().to_string();
    let words = [
        "intent",
        "submit",
        "look after it",
        "--draft",
        &draft,
        "--key",
        key,
    ];
    Request::of("submitter", intent(&echo()))
        .under(key)
        .typed(&words)
}

/// Returns a response without the fields that depend on the time of the request.
fn lasting(body: &Value) -> Value {
    let mut lasting = body.clone();
    for member in ["position", "checkpoint"] {
        lasting.as_object_mut().unwrap().remove(member);
    }
    // The services keep working between the requests, so their figures change.
    let services = lasting.get_mut("services").and_then(Value::as_array_mut);
    for service in services.into_iter().flatten() {
        for figure in ["connections", "waiting", "underWay", "behind"] {
            service.as_object_mut().unwrap().remove(figure);
        }
    }
    lasting
}

#[tokio::test]
async fn every_operation_returns_the_same_response_over_every_transport() {
    let stage = Stage::set().await;
    let shown = Shown::set(&stage).await;
    for operation in OperationName::ALL {
        let mut first: Option<Said> = None;
        for door in Door::ALL {
            let request = in_order(&stage, &shown, operation, door).await;
            let said = request.through(&stage, door, operation).await;
            let members = said.ok().as_object().unwrap();
            assert!(!members.is_empty(), "{operation:?} through {door:?}");
            let Some(first) = &first else {
                first = Some(said);
                continue;
            };
            let (one, other) = (shape(&lasting(&first.body)), shape(&lasting(&said.body)));
            assert_eq!(one, other, "{operation:?} through {door:?}");
            if door == Door::Nats {
                assert_eq!(first.status, said.status, "{operation:?}");
            }
            // `skill.verify` checks the signature again for each request, and service health changes constantly.
            let changes = matches!(
                operation,
                OperationName::SkillVerify | OperationName::HealthGet
            );
            if operation.entry().kind == Kind::Query && !changes {
                assert_eq!(lasting(&first.body), lasting(&said.body), "{operation:?}");
            }
        }
    }
    for operation in OperationName::ALL {
        let (request, code) = refused(&shown, operation);
        refused_alike(&stage, operation, &request, code).await;
        // A finding reports the path of the invalid input.
        let nonsense = Request::of(request.who, json!({ "nonsense": 7 }));
        if code != Code::Forbidden {
            let said = refused_alike(&stage, operation, &nonsense, Code::InvalidInput).await;
            let findings = said.body["findings"].as_array().unwrap();
            let at = |path: &str| findings.iter().any(|finding| finding["path"] == path);
            assert!(at("/nonsense"), "{operation:?}: {said:#?}");
        }
    }
    one_key_is_one_execution(&stage).await;
    let events = stage.doors.check_events().await;
    assert!(events.len() > 25, "{events:#?}");
}

/// Checks that a key returns the same execution over every transport, whichever transport sent it first.
async fn one_key_is_one_execution(stage: &Stage) {
    for first in Door::ALL {
        let mut ids = BTreeSet::new();
        for door in Door::ALL {
            let mut request = submission(first);
            // Without `words`, the CLI sends exactly `input`.
            request.words = None;
            let said = request
                .through(stage, door, OperationName::IntentSubmit)
                .await;
            assert_eq!(
                said.status, 200,
                "{first:?}, again through {door:?}: {said:#?}"
            );
            ids.insert(said.text("executionId"));
        }
        assert_eq!(ids.len(), 1, "{first:?}: {ids:?}");
    }
}

/// Sends a request over all transports and checks that they reject it with the same problem.
async fn refused_alike(
    stage: &Stage,
    operation: OperationName,
    request: &Request,
    code: Code,
) -> Said {
    let http = request.through(stage, Door::Http, operation).await;
    assert_eq!(http.code(), code.as_str(), "{operation:?}: {http:#?}");
    assert_eq!(http.status, code.http(), "{http:#?}");
    let nats = request.through(stage, Door::Nats, operation).await;
    assert_eq!(lasting(&http.body), lasting(&nats.body), "{operation:?}");
    assert_eq!(http.status, nats.status);
    assert_eq!(http.body["traceId"], TRACE_ID, "{operation:?}: {http:#?}");
    let typed = request.through(stage, Door::Command, operation).await;
    for member in ["title", "status", "detail", "code", "findings"] {
        assert_eq!(
            http.body.get(member),
            typed.body.get(member),
            "{operation:?}: `{member}` of {http:#?} and {typed:#?}"
        );
    }
    http
}

/// A GET of a resource path returns the same response as the underlying query.
#[tokio::test]
async fn every_resource_returns_the_same_response_as_its_query() {
    let stage = Stage::set().await;
    let shown = Shown::set(&stage).await;
    let queries = RESOURCES
        .iter()
        .filter(|resource| resource.operation.entry().kind == Kind::Query);
    let mut asked = 0;
    for resource in queries {
        let execution = shown.blocked.execution.as_str();
        let hash = bundle().hash().unwrap().to_string();
        let (mut path, mut input) = (resource.path.to_owned(), json!({}));
        input["atLeast"] = json!(shown.position);
        for member in resource.path_parameters() {
            let id = if *member == "hash" { &hash } else { execution };
            path = path.replace(&format!("{{{member}}}"), id);
            input[member] = json!(id);
        }
        let operation = resource.operation;
        let named = stage.doors.ask("admin", operation, &input).await;
        let path = format!("{path}?atLeast={}", shown.position);
        let at_path = stage.doors.get(WORKSPACE, "admin", &path).await;
        assert_eq!(lasting(named.ok()), lasting(at_path.ok()), "{path}");
        check_answer(operation, &at_path.body);
        asked += 1;
    }
    assert!(asked > 5, "{asked}");
}

/// `/v1/me` is not an operation: it needs no grant, and over NATS the subject already identifies the caller.
#[tokio::test]
async fn the_callers_identity_is_available_only_over_http() {
    let stage = Stage::set().await;
    for (who, grant) in [
        ("approver", "execution.approve"),
        ("reporter", "step.report"),
    ] {
        let me = stage.doors.get(WORKSPACE, who, "/v1/me").await;
        assert_eq!(me.ok()["id"], who);
        assert_eq!(me.body["workspace"], WORKSPACE);
        let grants = me.body["grants"].as_array().unwrap();
        assert!(grants.contains(&json!(grant)), "{me:#?}");
    }
    assert!(contracts::registry::routing::operation("me").is_none());
    assert!(contracts::registry::routing::operation("inbox.refused").is_none());
}
