//! How to trigger each problem code: with a request, a malformed body, or a stopped process.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "`cause` matches the codes exhaustively, and each helper handles only its own group"
)]

use contracts::{
    event::EventName, problem::Code, registry::OperationName, schedule::SCHEDULES_MAX,
};
use futures::future::join_all;
use serde_json::{Value, json};

use crate::{
    api::every_error::Around,
    support::{
        stage::{Stage, assisted, desk, echo, foreign, installation, intent, manifest},
        transports::{Reply, Transport, WORKSPACE},
    },
};

const NOBODY: &str = "0198f3b1-0000-7000-8000-000000000000";

/// How to trigger a code.
pub enum Cause {
    /// A request that is the same for every transport.
    Request(Request),
    /// A request whose problem has different details for each transport.
    Each(Request),
    /// A content type and a body that the CLI never sends.
    Bytes(&'static str, Vec<u8>),
    /// The reason why only some transports can trigger the code, and their responses.
    Only(&'static str, Vec<(Transport, Reply)>),
    /// The reason why no caller can trigger the code.
    Never(&'static str),
}

pub struct Request {
    pub who: &'static str,
    pub operation: OperationName,
    pub input: Value,
    pub key: Option<String>,
}

pub fn request(who: &'static str, operation: OperationName, input: Value) -> Request {
    Request {
        who,
        operation,
        input,
        key: None,
    }
}

fn caused(who: &'static str, operation: OperationName, input: Value) -> Cause {
    Cause::Request(request(who, operation, input))
}

impl Request {
    pub async fn through(&self, stage: &Stage, transport: Transport) -> Reply {
        let key = self.key.as_deref();
        let (who, operation, input) = (self.who, self.operation, &self.input);
        let plane = &stage.plane;
        plane
            .through(transport, WORKSPACE, who, operation, input, key)
            .await
    }

    /// Sends the request over all transports concurrently, because each response is slow.
    pub async fn through_all(&self, stage: &Stage) -> Vec<(Transport, Reply)> {
        let send = async |transport| (transport, self.through(stage, transport).await);
        join_all(Transport::ALL.map(send)).await
    }
}

/// Sets up the preconditions for a code and returns how to trigger it.
#[expect(clippy::too_many_lines, reason = "the match lists every code")]
pub async fn cause(stage: &Stage, around: &mut Around, code: Code) -> Cause {
    if let Some(replies) = around.slow.remove(&code) {
        return Cause::Only("requires a delay or a suspended process", replies);
    }
    match code {
        Code::InvalidInput
        | Code::InvalidJson
        | Code::TooDeep
        | Code::InvalidIdempotencyKey
        | Code::BodyTooLarge
        | Code::UnsupportedMediaType
        | Code::NotFound
        | Code::MethodNotAllowed
        | Code::AnswerTooLarge
        | Code::BatchIncomplete => of_transport(stage, code).await,
        Code::Unauthenticated
        | Code::Forbidden
        | Code::ActorMismatch
        | Code::WorkspaceMismatch
        | Code::IntentNotFound
        | Code::ExecutionNotFound
        | Code::StepNotFound
        | Code::PlanNotFound
        | Code::RunNotFound
        | Code::SkillNotFound
        | Code::IncidentNotFound
        | Code::HoldNotFound
        | Code::ScheduleNotFound
        | Code::PolicyNotFound => of_access_and_lookup(around, code),
        Code::WorkspaceExists => {
            let input =
                json!({ "name": WORKSPACE, "adminId": "ada", "adminToken": "5e".repeat(32) });
            caused(
                crate::support::transports::ROOT,
                OperationName::WorkspaceCreate,
                input,
            )
        }
        Code::VersionConflict => {
            let rules = json!([{ "on": ["incident.raised"], "to": ["nobody"] }]);
            let input = json!({ "rules": rules, "basedOn": "0".repeat(64) });
            caused("admin", OperationName::NoticeSet, input)
        }
        Code::PrincipalNotFound => caused(
            "admin",
            OperationName::PrincipalRevoke,
            json!({ "principalId": "nobody" }),
        ),
        Code::ConnectionFailed => {
            let input = json!({ "skill": stage.install_personal_tool().await, "hosts": ["both"] });
            caused("viewer", OperationName::ConnectionAdd, input)
        }
        Code::PrincipalExists => {
            let input = json!({ "principalId": "viewer", "type": "user", "roles": ["viewer"] });
            caused("admin", OperationName::PrincipalAdd, input)
        }
        Code::PrincipalUnchangeable => caused(
            "admin",
            OperationName::PrincipalRotate,
            json!({ "principalId": "viewer" }),
        ),
        Code::TaskNotFound => caused("admin", OperationName::TaskGet, json!({ "taskId": NOBODY })),
        Code::TaskEnded => {
            let task = json!({ "taskId": stage.task().await["taskId"] });
            stage.plane.admin(OperationName::TaskClose, &task).await;
            caused("agent-host", OperationName::TaskSubtaskOpen, task)
        }
        Code::DeclarationClosed => {
            let (declare, id) = (
                OperationName::TaskDeclare,
                stage.task().await["taskId"].take(),
            );
            stage
                .plane
                .ask("agent-host", declare, &json!({ "taskId": id, "steps": [] }))
                .await
                .ok();
            caused(
                "agent-host",
                declare,
                json!({ "taskId": id, "steps": [{ "uses": "core.echo/echo" }] }),
            )
        }
        Code::StandingNotPossible => {
            let mut vote = around.blocked.approval("approver");
            vote["standing"] = json!({});
            caused("approver", OperationName::ExecutionApprove, vote)
        }
        Code::ScheduleExists | Code::TooManySchedules => of_schedules(stage, code).await,
        Code::IdempotencyConflict
        | Code::AlreadyStarted
        | Code::ExecutionEnded
        | Code::NotAwaitingDraft
        | Code::DraftRequired
        | Code::NotVerified
        | Code::ModeNotPermitted
        | Code::PlanRejected
        | Code::PolicyNotActive
        | Code::PolicyRefused => of_plans(stage, around, code).await,
        Code::RunEnded
        | Code::NotPaused
        | Code::NotFailed
        | Code::RetryNotPermitted
        | Code::StepNotInFlight
        | Code::TokenInvalid => of_runs(stage, around, code).await,
        Code::NotSupportedYet => {
            Cause::Never("applies only to drafts that an earlier release rejected")
        }
        Code::AlreadySignalled => {
            let execution = stage.awaiting_signal().await;
            let signal = OperationName::ExecutionSignal;
            let mut input = json!({ "executionId": execution, "name": "go", "data": 1 });
            stage.plane.ask("submitter", signal, &input).await.ok();
            input["data"] = json!(2);
            caused("submitter", signal, input)
        }
        Code::MayNotResolve | Code::NothingToResolve | Code::AlreadyResolved => {
            of_resolutions(stage, code).await
        }
        Code::NotEligible
        | Code::RequesterCannotApprove
        | Code::NoOpenBlock
        | Code::PlanHashRequired
        | Code::PlanHashMismatch
        | Code::InputsDigestMismatch => of_votes(stage, around, code).await,
        Code::SkillVersionConflict
        | Code::SignatureInvalid
        | Code::SignatureMissing
        | Code::SignatureExpired
        | Code::ManifestInvalid
        | Code::SchemaVersionInvalid
        | Code::PublisherUntrusted
        | Code::KeyUntrusted
        | Code::ProvenanceUntrusted
        | Code::ArtifactDigestMismatch
        | Code::ContractsSpecTooOld
        | Code::ContractsSpecTooNew
        | Code::ControlPlaneTooOld
        | Code::ControlPlaneTooNew
        | Code::CapabilityMissing => of_skills(code),
        Code::ContractsSpecVersionMissing | Code::ControlPlaneVersionMissing => {
            Cause::Never("this build always reports its versions")
        }
        Code::ExecutionCorrupt => {
            Cause::Never("callers cannot write events: the intake tests forge a history")
        }
        Code::ErasureNotFound => caused(
            "admin",
            OperationName::ErasureCancel,
            json!({ "name": "none" }),
        ),
        Code::Erased => Cause::Never("requires an erasure: covered by the erasure tests"),
        Code::MayHaveBeenDone => {
            Cause::Never("requires a payment whose response is lost: covered by the core tests")
        }
        Code::ForgedRequest => {
            Cause::Never("requires a signed-in browser: covered by the projector tests")
        }
        Code::NotSigned => Cause::Never("requires an unsigned log: covered by the projector tests"),
        Code::Internal => Cause::Never("indicates a failure in the control plane itself"),
        Code::ServiceUnavailable => {
            Cause::Never("requires an unavailable service: covered by the gateway tests")
        }
        Code::TokenUnverifiable => {
            Cause::Never("requires an unavailable identity provider: covered by the intake tests")
        }
        Code::OwnerUnknown => {
            Cause::Never("requires an identity provider: covered by the intake tests")
        }
        Code::NotRunning
        | Code::AlreadyReported
        | Code::ApprovalExpired
        | Code::PositionNotReached
        | Code::OutcomePending
        | Code::RateLimited
        | Code::LogUnavailable => panic!("{code} was not triggered, or was requested twice"),
    }
}

async fn of_transport(stage: &Stage, code: Code) -> Cause {
    let json = "application/json";
    match code {
        Code::InvalidInput => caused(
            "submitter",
            OperationName::IntentSubmit,
            json!({ "workspaceId": WORKSPACE, "txt": 7, "mode": "reckless" }),
        ),
        Code::InvalidJson => Cause::Bytes(json, b"nonsense".to_vec()),
        Code::TooDeep => {
            let deep = format!("{}1{}", "[".repeat(100), "]".repeat(100));
            Cause::Bytes(json, format!("{{\"text\":{deep}}}").into_bytes())
        }
        Code::InvalidIdempotencyKey => {
            let submit = OperationName::IntentSubmit;
            Cause::Request(Request {
                key: Some("x".repeat(256)),
                ..request("submitter", submit, intent(&echo()))
            })
        }
        Code::BodyTooLarge => {
            let many = format!("{{\"metadata\":{{\"x\":[{}1]}}}}", "1,".repeat(20_000));
            Cause::Bytes(json, many.into_bytes())
        }
        Code::UnsupportedMediaType => Cause::Bytes("text/xml", b"<text/>".to_vec()),
        Code::NotFound => {
            // An unknown operation has no responder on NATS, and the CLI never requests one.
            let admin = stage.plane.person(WORKSPACE, "admin");
            let subject = format!("cp.api.{WORKSPACE}.admin.weather.get");
            let answer = admin.guest.request(&subject, &[], b"{}".to_vec()).await;
            assert!(answer.is_none(), "{answer:?}");
            let reply = stage.plane.get(WORKSPACE, "admin", "/v1/weather.get").await;
            Cause::Only("NATS has no responder", vec![(Transport::Http, reply)])
        }
        Code::MethodNotAllowed => {
            let path = "/v1/intent.submit";
            let reply = stage.plane.get(WORKSPACE, "submitter", path).await;
            assert_eq!(reply.headers["allow"], "POST");
            Cause::Only("only HTTP has methods", vec![(Transport::Http, reply)])
        }
        Code::AnswerTooLarge => {
            let mut input = intent(&echo());
            input["metadata"] = json!({ "x": "x".repeat(1_042_000) });
            let ids = stage.submitted(&input).await;
            let input = json!({ "executionId": ids["executionId"], "includePayloads": true });
            let call = request("admin", OperationName::TraceGet, input);
            call.through(stage, Transport::Http).await.ok();
            call.through(stage, Transport::Command).await.ok();
            let reply = call.through(stage, Transport::Nats).await;
            Cause::Only(
                "only NATS messages have a size limit",
                vec![(Transport::Nats, reply)],
            )
        }
        _ => {
            let batch = "application/cloudevents-batch+json";
            let (plane, body) = (&stage.plane, b"[{}]".to_vec());
            let reply = plane.post("submitter", "/v1/events", batch, body).await;
            Cause::Only("only HTTP accepts batches", vec![(Transport::Http, reply)])
        }
    }
}

fn of_access_and_lookup(around: &Around, code: Code) -> Cause {
    let execution = around.blocked.execution.as_str();
    match code {
        // HTTP rejects the token and NATS rejects the subject, so the two problems have different details.
        Code::Unauthenticated => {
            Cause::Each(request("gone", OperationName::ExecutionList, json!({})))
        }
        Code::Forbidden => caused("viewer", OperationName::IntentSubmit, intent(&echo())),
        Code::ActorMismatch => {
            let mut input = intent(&echo());
            input["actorId"] = json!("ada");
            caused("submitter", OperationName::IntentSubmit, input)
        }
        Code::WorkspaceMismatch => {
            let mut input = intent(&echo());
            input["workspaceId"] = json!("elsewhere");
            caused("submitter", OperationName::IntentSubmit, input)
        }
        Code::IntentNotFound => {
            let input = json!({ "executionId": execution, "intentId": NOBODY });
            caused("submitter", OperationName::PlanCompile, input)
        }
        Code::ExecutionNotFound => {
            let input = json!({ "executionId": NOBODY });
            caused("admin", OperationName::TraceGet, input)
        }
        Code::StepNotFound => {
            let mut vote = around.blocked.approval("approver");
            vote["stepId"] = json!("another");
            caused("approver", OperationName::ExecutionApprove, vote)
        }
        Code::PlanNotFound => {
            let input = json!({ "executionId": execution, "planId": NOBODY });
            caused("submitter", OperationName::ExecutionStart, input)
        }
        Code::RunNotFound => {
            let input = json!({ "runId": format!("{execution}:2"), "abortedBy": "admin" });
            caused("admin", OperationName::ExecutionAbort, input)
        }
        Code::IncidentNotFound => {
            let input = json!({ "incidentId": format!("{execution}:1") });
            caused("admin", OperationName::IncidentResolve, input)
        }
        Code::HoldNotFound => {
            let input = json!({ "scope": "all" });
            caused("admin", OperationName::HoldLift, input)
        }
        Code::ScheduleNotFound => {
            let input = json!({ "scheduleId": "nobody-made-it" });
            caused("admin", OperationName::ScheduleDisable, input)
        }
        Code::PolicyNotFound => {
            let input = json!({ "hash": "0".repeat(64) });
            caused("admin", OperationName::PolicyGet, input)
        }
        _ => {
            let input = json!({ "skillKey": "test.nothing", "disabledBy": "admin" });
            caused("admin", OperationName::SkillDisable, input)
        }
    }
}

/// Returns the definition of a schedule that runs once a year.
pub fn yearly(id: &str) -> Value {
    json!({ "scheduleId": id, "cron": "0 0 1 1 *", "text": "Say hello", "draft": echo() })
}

async fn of_schedules(stage: &Stage, code: Code) -> Cause {
    let create = OperationName::ScheduleCreate;
    let count = if code == Code::ScheduleExists {
        1
    } else {
        SCHEDULES_MAX
    };
    for number in 0..count {
        let schedule = yearly(&format!("number-{number}"));
        stage.plane.ask("submitter", create, &schedule).await.ok();
    }
    let mut another = yearly("number-0");
    another["text"] = json!("Say goodbye");
    if code == Code::TooManySchedules {
        another = yearly("one-too-many");
    }
    caused("submitter", create, another)
}

async fn of_plans(stage: &Stage, around: &Around, code: Code) -> Cause {
    match code {
        Code::IdempotencyConflict => {
            let submit = OperationName::IntentSubmit;
            let call = Request {
                key: Some("once".to_owned()),
                ..request("submitter", submit, intent(&echo()))
            };
            call.through(stage, Transport::Http).await.ok();
            let input = json!({ "workspaceId": WORKSPACE, "text": "something else" });
            Cause::Request(Request { input, ..call })
        }
        Code::AlreadyStarted | Code::ModeNotPermitted => {
            let mut input = stage.verified(assisted()).await;
            let start = OperationName::ExecutionStart;
            if code == Code::AlreadyStarted {
                stage.plane.ask("submitter", start, &input).await.ok();
                input["mode"] = json!("observe");
            } else {
                input["mode"] = json!("autonomous");
            }
            caused("submitter", start, input)
        }
        Code::ExecutionEnded => {
            let input = json!({ "executionId": around.completed, "cancelledBy": "admin" });
            caused("admin", OperationName::ExecutionCancel, input)
        }
        Code::NotAwaitingDraft => {
            let mut input = stage.submitted(&assisted()).await;
            let execution = input["executionId"].as_str().unwrap();
            let blocked = EventName::StepBlocked;
            stage.plane.until(WORKSPACE, execution, blocked).await;
            input["draft"] = echo();
            caused("submitter", OperationName::PlanCompile, input)
        }
        Code::DraftRequired => {
            let input = around.awaiting.clone();
            caused("submitter", OperationName::PlanCompile, input)
        }
        Code::NotVerified => {
            let input = json!({ "executionId": around.awaiting["executionId"] });
            caused("admin", OperationName::PolicyExplain, input)
        }
        Code::PlanRejected => {
            let mut draft = echo();
            draft["steps"][0]["needs"] = json!(["nothing"]);
            let input = stage.submitted(&intent(&draft)).await;
            caused("submitter", OperationName::PlanCompile, input)
        }
        Code::PolicyNotActive => {
            let mut input = stage.verified(intent(&echo())).await;
            input["policyVersion"] = json!("0".repeat(64));
            caused("submitter", OperationName::PlanVerify, input)
        }
        _ => {
            let input = json!({ "bundle": { "policies": { "a.cedar": "permit (" } } });
            caused("admin", OperationName::PolicyActivate, input)
        }
    }
}

async fn of_runs(stage: &Stage, around: &Around, code: Code) -> Cause {
    match code {
        Code::RunEnded => {
            let run = format!("{}:1", around.completed);
            let input = json!({ "runId": run, "pausedBy": "admin" });
            caused("admin", OperationName::ExecutionPause, input)
        }
        Code::NotPaused => {
            let input = json!({ "runId": around.blocked.run, "resumedBy": "admin" });
            caused("admin", OperationName::ExecutionResume, input)
        }
        Code::NotFailed => {
            let input = json!({ "runId": around.blocked.run, "retriedBy": "admin" });
            caused("admin", OperationName::ExecutionRetry, input)
        }
        Code::RetryNotPermitted => {
            let blocked = stage.blocked(None).await;
            let cancel = json!({ "executionId": blocked.execution, "cancelledBy": "admin" });
            let (plane, failed) = (&stage.plane, EventName::ExecutionFailed);
            plane.admin(OperationName::ExecutionCancel, &cancel).await;
            plane.until(WORKSPACE, &blocked.execution, failed).await;
            let input = json!({ "runId": blocked.run, "retriedBy": "admin" });
            caused("admin", OperationName::ExecutionRetry, input)
        }
        Code::StepNotInFlight => {
            let mut draft = desk("briefly");
            let retry = json!({ "maxAttempts": 3, "backoffMs": 600_000, "backoffMsMax": 600_000 });
            draft["steps"][0]["retry"] = retry;
            let execution = stage.run_draft(&draft, EventName::StepFailed).await;
            let mut report = stage.report(&execution);
            report["outcome"] = json!("failed");
            report.as_object_mut().unwrap().remove("output");
            caused("reporter", OperationName::StepReport, report)
        }
        _ => {
            let mut report = around.report.clone();
            report["token"] = json!("0".repeat(64));
            caused("reporter", OperationName::StepReport, report)
        }
    }
}

async fn of_resolutions(stage: &Stage, code: Code) -> Cause {
    let resolve = OperationName::ExecutionResolve;
    let failed = EventName::ExecutionFailed;
    let not_done = |execution: &str, step: &str| {
        json!({
            "executionId": execution, "stepId": step, "resolution": "not_done",
            "reason": "it is not there",
        })
    };
    match code {
        Code::MayNotResolve => {
            let mut input = intent(&desk("fail"));
            input["mode"] = json!("assist");
            let blocked = EventName::StepBlocked;
            let (execution, block) = &stage.run_until("alone", &input, blocked).await;
            let vote = json!({
                "executionId": execution, "stepId": "only", "planHash": block["planHash"],
            });
            let approve = OperationName::ExecutionApprove;
            stage.plane.ask("approver", approve, &vote).await.ok();
            stage.plane.until(WORKSPACE, execution, failed).await;
            caused("alone", resolve, not_done(execution, "only"))
        }
        Code::NothingToResolve => {
            let mut draft = desk("fail");
            let next = json!({ "id": "next", "uses": "core.echo/echo", "needs": ["only"] });
            draft["steps"].as_array_mut().unwrap().push(next);
            let execution = stage.run_draft(&draft, failed).await;
            caused("admin", resolve, not_done(&execution, "next"))
        }
        _ => {
            let run = stage.failed().await;
            let mut input = not_done(run.split(':').next().unwrap(), "only");
            input["runId"] = json!(run);
            stage.plane.ask("admin", resolve, &input).await.ok();
            input["resolution"] = json!("done");
            caused("admin", resolve, input)
        }
    }
}

async fn of_votes(stage: &Stage, around: &Around, code: Code) -> Cause {
    let approve = OperationName::ExecutionApprove;
    let mut vote = around.blocked.approval("approver");
    match code {
        Code::NotEligible => {
            let vote = stage.blocked(Some("named")).await.approval("approver");
            return caused("approver", approve, vote);
        }
        Code::RequesterCannotApprove => {
            let blocked = stage.blocked_for("both", None).await;
            return caused("both", approve, blocked.approval("both"));
        }
        Code::PlanHashRequired => {
            vote = around.high.approval("approver");
            vote.as_object_mut().unwrap().remove("planHash");
        }
        Code::NoOpenBlock => vote["blockId"] = json!(NOBODY),
        Code::PlanHashMismatch => vote["planHash"] = json!("0".repeat(64)),
        _ => vote["inputsDigest"] = json!("0".repeat(64)),
    }
    caused("approver", approve, vote)
}

/// Returns a request to install a skill whose only defect is the one for this code. The skills were signed with
/// Node.js.
fn of_skills(code: Code) -> Cause {
    let name = match code {
        Code::SkillVersionConflict => {
            let mut other = installation(&manifest("1.0.0"));
            other["manifest"]["skill"]["entryPoint"] = json!("nats:other");
            return caused("admin", OperationName::SkillInstall, other);
        }
        Code::SignatureInvalid => "signature: zeros (rsa2048)",
        Code::SignatureMissing => "unsigned",
        Code::SignatureExpired => "expired long ago",
        Code::ManifestInvalid => "entry point \"weather\"",
        Code::SchemaVersionInvalid => "schema version 2.0.0",
        Code::PublisherUntrusted => "another publisher",
        Code::KeyUntrusted => "a stranger's RSA key under a trusted name",
        Code::ProvenanceUntrusted => "another provenance",
        Code::ArtifactDigestMismatch => "another artifact",
        Code::ContractsSpecTooOld => "contracts too old",
        Code::ContractsSpecTooNew => "contracts too new",
        Code::ControlPlaneTooOld => "control plane too old",
        Code::ControlPlaneTooNew => "control plane too new",
        _ => "no such capability",
    };
    caused("admin", OperationName::SkillInstall, foreign(name))
}
