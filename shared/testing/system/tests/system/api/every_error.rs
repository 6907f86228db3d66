//! Triggers every problem code that a caller can trigger, over each transport. Every transport must return the same
//! code, its status and a complete problem.

use std::collections::BTreeMap;

use contracts::{
    event::EventName,
    position::{Position, Positions},
    problem::Code,
    registry::OperationName,
};
use edge::http::admission::Limits;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    api::{
        causes::{Cause, Request, cause, request},
        stalling::{OneTooMany, Stopped},
    },
    support::{
        stage::{Blocked, Stage, echo, intent},
        transports::{PATIENCE, Reply, TRACE_ID, TRACEPARENT, Transport, WORKSPACE},
    },
};

/// The executions that most requests refer to.
pub struct Around {
    pub blocked: Blocked,
    /// A high-risk execution, whose vote must include the plan hash.
    pub high: Blocked,
    pub completed: String,
    /// The IDs of an execution that is waiting for an external draft.
    pub awaiting: Value,
    pub report: Value,
    /// Responses that require a long wait or a suspended process, collected in advance.
    pub slow: BTreeMap<Code, Vec<(Transport, Reply)>>,
}

impl Around {
    async fn set(stage: &Stage) -> Self {
        let awaiting = stage.awaiting_draft().await;
        let mut slow = while_executor_is_suspended(stage).await;
        slow.insert(Code::RateLimited, one_too_many(stage).await);
        slow.insert(Code::LogUnavailable, without_a_log(stage).await);
        Self {
            blocked: stage.blocked(None).await,
            high: stage.blocked(Some("delete")).await,
            completed: stage.completed().await,
            awaiting,
            report: stage.accepted().await,
            slow,
        }
    }
}

#[tokio::test]
async fn every_code_that_a_caller_can_trigger_is_returned_over_each_transport() {
    let stage = Stage::set().await;
    stage.expire("gone").await;
    let mut around = Around::set(&stage).await;
    let mut never = Vec::new();
    for code in Code::ALL {
        match cause(&stage, &mut around, code).await {
            Cause::Request(request) => {
                let http = request.through(&stage, Transport::Http).await;
                complete(code, &http);
                let nats = request.through(&stage, Transport::Nats).await;
                complete(code, &nats);
                assert_eq!(lasting(&http), lasting(&nats), "{code}");
                let typed = request.through(&stage, Transport::Command).await;
                as_typed(code, &http, &typed);
            }
            Cause::Each(request) => {
                for transport in Transport::ALL {
                    check_response(code, transport, &request.through(&stage, transport).await);
                }
            }
            Cause::Bytes(content_type, bytes) => {
                let headers = [("traceparent", TRACEPARENT), ("content-type", content_type)];
                let operation = OperationName::IntentSubmit;
                let (plane, who) = (&stage.plane, "submitter");
                let http = plane.over_http(WORKSPACE, who, operation, &headers, bytes.clone());
                let http = http.await;
                complete(code, &http);
                let nats = plane.over_nats(WORKSPACE, who, operation, &headers, bytes);
                let nats = nats.await;
                complete(code, &nats);
                assert_eq!(http.body, nats.body, "{code}");
            }
            Cause::Only(why, replies) => {
                assert!(!why.is_empty() && !replies.is_empty(), "{code}");
                for (transport, reply) in replies {
                    check_response(code, transport, &reply);
                }
            }
            Cause::Never(why) => never.push((code, why)),
        }
    }
    let never: Vec<Code> = never.into_iter().map(|(code, _)| code).collect();
    assert_eq!(
        never,
        [
            Code::ForgedRequest,
            Code::OwnerUnknown,
            Code::ExecutionCorrupt,
            Code::Erased,
            Code::MayHaveBeenDone,
            Code::NotSupportedYet,
            Code::NotSigned,
            Code::Internal,
            Code::ServiceUnavailable,
            Code::TokenUnverifiable,
            Code::ContractsSpecVersionMissing,
            Code::ControlPlaneVersionMissing,
        ],
        "only these codes cannot be triggered by a caller, each for a stated reason"
    );
}

#[track_caller]
fn check_response(code: Code, transport: Transport, reply: &Reply) {
    match transport {
        Transport::Http | Transport::Nats => complete(code, reply),
        Transport::Command => as_typed(code, reply, reply),
    }
}

/// Checks that a problem matches the catalog and that all its other fields are present.
#[track_caller]
fn complete(code: Code, reply: &Reply) {
    let body = &reply.body;
    assert_eq!(reply.code(), code.as_str(), "{reply:#?}");
    assert_eq!(reply.status, code.http(), "{reply:#?}");
    assert_eq!(body["status"], code.http(), "{reply:#?}");
    assert_eq!(body["title"], code.title(), "{reply:#?}");
    assert_eq!(body["type"], format!("urn:control-plane:problem:{code}"));
    let detail = body["detail"].as_str().unwrap_or_default();
    assert!(!detail.is_empty(), "{reply:#?}");
    let instance = body["instance"].as_str().unwrap_or_default();
    assert!(instance.starts_with("/v1/"), "{code}: {reply:#?}");
    assert_eq!(body["traceId"], TRACE_ID, "{code}: {reply:#?}");
    let findings = body["findings"].as_array().cloned().unwrap_or_default();
    let needs_findings = matches!(
        code,
        Code::InvalidInput | Code::PlanRejected | Code::PolicyRefused | Code::BatchIncomplete
    );
    assert!(!needs_findings || !findings.is_empty(), "{reply:#?}");
    for finding in &findings {
        let path = finding["path"].as_str().unwrap();
        assert!(path.is_empty() || path.starts_with('/'), "{reply:#?}");
        assert!(!finding["code"].as_str().unwrap().is_empty(), "{reply:#?}");
        assert!(!finding["message"].as_str().unwrap().is_empty());
    }
    if matches!(code.http(), 429 | 503) {
        let wait: u64 = reply.headers["retry-after"].parse().unwrap();
        assert!(wait >= 1, "{reply:#?}");
    }
}

/// Checks that the CLI printed the same problem.
#[track_caller]
fn as_typed(code: Code, http: &Reply, typed: &Reply) {
    assert_eq!(typed.code(), code.as_str(), "{typed:#?}");
    assert_eq!(typed.status, code.http(), "{typed:#?}");
    assert_eq!(typed.body["title"], code.title(), "{typed:#?}");
    for member in ["detail", "findings"] {
        assert_eq!(http.body.get(member), typed.body.get(member), "{code}");
    }
}

/// Returns the body without `position`, which differs for each recorded request.
fn lasting(reply: &Reply) -> Value {
    let mut lasting = reply.body.clone();
    lasting.as_object_mut().unwrap().remove("position");
    lasting
}

/// Collects the problems that occur only while the executor is suspended: for a retry that has not started, a
/// report that has not been processed, and a vote after the deadline. Also includes the problems from
/// [`timeouts`].
async fn while_executor_is_suspended(stage: &Stage) -> BTreeMap<Code, Vec<(Transport, Reply)>> {
    let failed = stage.failed().await;
    let report = stage.accepted().await;
    let late = stage.blocked(Some("soon")).await;
    let executor = Stopped::the(&stage.plane.world, "executor");
    let mut caused = BTreeMap::new();

    let retry = json!({ "runId": failed, "retriedBy": "admin" });
    let operation = OperationName::ExecutionRetry;
    let next = stage.plane.ask("admin", operation, &retry).await;
    let pause = json!({ "runId": next.text("runId"), "pausedBy": "admin" });
    let pause = request("admin", OperationName::ExecutionPause, pause);
    caused.insert(Code::NotRunning, pause.through_all(stage).await);

    let operation = OperationName::StepReport;
    stage.plane.ask("reporter", operation, &report).await.ok();
    let mut other = report;
    other["output"] = json!({ "done": false });
    let other = request("reporter", operation, other);
    caused.insert(Code::AlreadyReported, other.through_all(stage).await);

    caused.extend(timeouts(stage).await);

    // This vote has the wrong plan hash, so it can never count. It is repeated until the rejection reports that
    // the approval has expired.
    let mut vote = late.approval("approver");
    vote["planHash"] = json!("0".repeat(64));
    let vote = request("approver", OperationName::ExecutionApprove, vote);
    let until = Instant::now() + PATIENCE;
    while vote.through(stage, Transport::Http).await.code() == Code::PlanHashMismatch.as_str() {
        assert!(Instant::now() < until, "the approval never expired");
    }
    caused.insert(Code::ApprovalExpired, vote.through_all(stage).await);
    drop(executor);
    caused
}

/// Sends requests that time out: one waits for a position that the log has not reached, and one waits for a plan
/// while the planner is suspended.
async fn timeouts(stage: &Stage) -> BTreeMap<Code, Vec<(Transport, Reply)>> {
    let planner = Stopped::the(&stage.plane.world, "planner");
    let ids = stage.submitted(&intent(&echo())).await;
    let compile = request("submitter", OperationName::PlanCompile, ids);
    let mut ahead = Positions::start();
    for stream in stage.plane.journal.streams() {
        let sequence = stage.plane.journal.last_sequence(stream).await.unwrap() + 1_000_000;
        ahead.advance(Position { stream, sequence });
    }
    let list = json!({ "atLeast": ahead.to_string() });
    let list = request("admin", OperationName::ExecutionList, list);
    let (pending, behind) = tokio::join!(compile.through_all(stage), list.through_all(stage));
    drop(planner);
    BTreeMap::from([
        (Code::OutcomePending, pending),
        (Code::PositionNotReached, behind),
    ])
}

/// Exhausts a principal's concurrent request limit, so that every transport rejects its next request.
async fn one_too_many(stage: &Stage) -> Vec<(Transport, Reply)> {
    let list = request("busy", OperationName::ExecutionList, json!({}));
    let limit = Limits::default().in_flight_per_principal_max;
    let until = Instant::now() + PATIENCE;
    let replies = loop {
        let places = OneTooMany::of(&stage.plane, "busy", limit).await;
        let replies = list.through_all(stage).await;
        if places.release().await {
            break replies;
        }
        assert!(Instant::now() < until, "the request slots always expired");
    };
    for (_, reply) in &replies {
        let detail = reply.body["detail"].as_str().unwrap();
        assert!(
            detail.contains(&format!("{limit} concurrent requests per principal")),
            "{reply:#?}"
        );
    }
    let until = Instant::now() + PATIENCE;
    while !list.through(stage, Transport::Http).await.is_answer() {
        assert!(
            Instant::now() < until,
            "the request slots were never released"
        );
    }
    replies
}

/// Submits an intent while the broker is suspended. An intent that is not stored is not acknowledged. When it is
/// retried with the same key after the broker resumes, it runs exactly once.
async fn without_a_log(stage: &Stage) -> Vec<(Transport, Reply)> {
    let submit = Request {
        key: Some("while nobody stores".to_owned()),
        ..request("submitter", OperationName::IntentSubmit, intent(&echo()))
    };
    let before = stage.completed().await;
    let broker = Stopped::the(&stage.plane.world, "nats-server");
    let (http, typed) = tokio::join!(
        submit.through(stage, Transport::Http),
        submit.through(stage, Transport::Command)
    );
    drop(broker);
    let until = Instant::now() + PATIENCE;
    let again = loop {
        let again = submit.through(stage, Transport::Http).await;
        if again.is_answer() {
            break again;
        }
        assert_eq!(again.code(), Code::LogUnavailable.as_str(), "{again:#?}");
        assert!(Instant::now() < until, "{again:#?}");
    };
    let execution = again.text("executionId");
    let over_nats = submit.through(stage, Transport::Nats).await;
    assert_eq!(over_nats.text("executionId"), execution);
    let completed = EventName::ExecutionCompleted;
    stage.plane.until(WORKSPACE, &execution, completed).await;
    for execution in [&execution, &before] {
        let names = stage.plane.names(WORKSPACE, execution).await;
        let received = names
            .iter()
            .filter(|name| **name == EventName::IntentReceived);
        assert_eq!(received.count(), 1, "{names:?}");
    }
    // A suspended broker delivers no requests, so there is no response over NATS.
    vec![(Transport::Http, http), (Transport::Command, typed)]
}
