//! Each modification is replayed twice: once as it is, and once with the hash chain recomputed. The hash chain
//! detects the first case. Only re-deriving the decisions detects the second.

use std::sync::Arc;

use contracts::{
    event::{
        Event,
        EventName::{
            self, ExecutionApproved, ExecutionCompleted, ExecutionStarted, IntentReceived,
            PlanCompiled, PlanVerified, PolicyActivated, PolicyActivationRequested, StepBlocked,
            StepCompleted, StepJudged, StepStarted,
        },
        Service,
    },
    record::{Cause, seal},
    subject::{AggregateId, AggregateKind},
};
use replay::{
    Report,
    report::{
        Difference,
        DifferenceKind::{self, Chain, Decision, Illegal, Outcome, Request, Version, Vote},
    },
};
use serde_json::{Value, json};

use crate::{
    cases,
    copies::{Copy, decode, header, recorded, subject},
    deciders::{aggregate_id, workspace},
};

struct Case {
    copy: Copy,
    refund: AggregateId,
    policy: AggregateId,
}

impl Case {
    async fn new() -> Self {
        let (copy, id) = cases::exported_refund().await;
        copy.replay_with_exit_code(0).await;
        Self {
            copy,
            refund: aggregate_id(id),
            policy: AggregateId::policy(workspace()),
        }
    }

    /// Checks that replay detects a modification. `what` and `by` specify how it must be reported once the hash
    /// chain has been recomputed.
    async fn check(
        &self,
        event: EventName,
        change: impl FnOnce(&mut Value),
        what: DifferenceKind,
        by: &str,
    ) {
        let is_policy = event.aggregate() == AggregateKind::Policy;
        let aggregate = if is_policy {
            &self.policy
        } else {
            &self.refund
        };
        let mut copy = self.copy.clone();
        let version = copy.change(aggregate, event, change);

        let as_is = copy.replay_with_exit_code(1).await;
        let chain = of_kind(&as_is, Chain);
        assert_eq!(chain.len(), 1, "{as_is}");
        assert_eq!(chain[0].place.id, aggregate.id());
        assert_eq!(chain[0].place.version, version);

        copy.reseal();
        let resealed = copy.replay_with_exit_code(1).await;
        assert!(of_kind(&resealed, Chain).is_empty(), "{resealed}");
        let named = of_kind(&resealed, what).into_iter().filter(|found| {
            found.place.id == aggregate.id()
                && found.place.version == version
                && (found.message.contains(by)
                    || found.changes.iter().any(|change| change.path == by))
        });
        assert_eq!(named.count(), 1, "{resealed}");
    }

    /// Checks that a modified field of a decision is reported at its own path.
    async fn check_decision(&self, event: EventName, path: &str, value: impl Into<Value>) {
        let change = set(path, value.into());
        self.check(event, change, Decision, path).await;
    }

    /// Checks that a modified field of the vote is reported with an error code.
    async fn check_vote(&self, path: &str, value: impl Into<Value>, code: &str) {
        let change = set(path, value.into());
        self.check(ExecutionApproved, change, Vote, code).await;
    }
}

/// Returns a change that replaces the value at `path`.
fn set(path: &str, value: Value) -> impl FnOnce(&mut Value) {
    move |event| *event.pointer_mut(path).unwrap() = value
}

fn of_kind(report: &Report, kind: DifferenceKind) -> Vec<&Difference> {
    let differences = report.differences.iter();
    differences.filter(|found| found.what == kind).collect()
}

#[tokio::test]
async fn a_modified_verdict_is_detected() {
    let case = Case::new().await;
    for event in [PlanVerified, StepJudged] {
        case.check_decision(event, "/verdict", "autonomous").await;
    }
}

#[tokio::test]
async fn a_modified_fact_is_detected() {
    let case = Case::new().await;
    let (effect, amount) = ("/facts/steps/refund/effect", "/facts/amount/minor");
    case.check_decision(PlanVerified, effect, "read").await;
    case.check_decision(StepJudged, amount, 1).await;
}

#[tokio::test]
async fn a_modified_plan_is_detected() {
    let case = Case::new().await;
    let path = "/plan/steps/0/with/orderId";
    case.check_decision(PlanCompiled, path, "A-1").await;
}

#[tokio::test]
async fn a_modified_hash_is_detected() {
    let case = Case::new().await;
    case.check_decision(PlanCompiled, "/deterministicHash", "0".repeat(64))
        .await;
}

/// The vote is attributed to principals who may not vote. If it were attributed to an eligible approver, only the
/// real voter would notice.
#[tokio::test]
async fn a_modified_approver_is_detected() {
    let case = Case::new().await;
    case.check_vote("/by/id", "ada", "REQUESTER_CANNOT_APPROVE")
        .await;
    let eve = json!({ "type": "user", "id": "eve", "grants": [] });
    case.check_vote("/by", eve, "NOT_ELIGIBLE").await;
}

#[tokio::test]
async fn a_late_vote_and_a_vote_on_another_plan_are_detected() {
    let case = Case::new().await;
    case.check_vote("/planHash", "0".repeat(64), "PLAN_HASH_MISMATCH")
        .await;
    let late = "2031-01-01T00:00:00.000Z";
    case.check_vote("/approvedAt", late, "APPROVAL_EXPIRED")
        .await;
}

#[tokio::test]
async fn a_modified_idempotency_key_is_detected() {
    let case = Case::new().await;
    case.check_decision(StepStarted, "/idempotencyKey", "0".repeat(64))
        .await;
}

#[tokio::test]
async fn a_modified_byte_in_a_policy_bundle_is_detected() {
    let case = Case::new().await;
    let change = |event: &mut Value| {
        let policy = &mut event["bundle"]["policies"]["reads.cedar"];
        let text = policy.as_str().unwrap();
        *policy = json!(text.replacen("read-only", "Read-only", 1));
    };
    case.check(PolicyActivationRequested, change, Request, "/hash")
        .await;
}

#[tokio::test]
async fn a_modified_submission_and_a_modified_output_are_detected() {
    let case = Case::new().await;
    let change = set("/text", json!("please refund order A-1"));
    case.check(IntentReceived, change, Request, "/requestDigest")
        .await;
    let change = set("/output/paid/minor", json!(1));
    case.check(StepCompleted, change, Outcome, "/outputDigest")
        .await;
}

#[tokio::test]
async fn a_substituted_bundle_does_not_match_the_recorded_verdicts() {
    let Case {
        mut copy, policy, ..
    } = Case::new().await;
    let bundle = contracts::bundle::Bundle::default();
    let hash = json!(bundle.hash().unwrap());
    copy.change(&policy, PolicyActivationRequested, |event| {
        event["bundle"] = json!(bundle);
        event["hash"] = hash.clone();
    });
    copy.change(&policy, PolicyActivated, set("/hash", hash));
    copy.reseal();

    let report = copy.replay().await;

    let verdicts = report.differences.iter().filter(|found| {
        found.place.event == PlanVerified.as_str()
            && found
                .changes
                .iter()
                .any(|change| change.path == "/policyVersion")
    });
    assert_eq!(verdicts.count(), 2, "{report}");
}

/// The history diverges at one event, and every event is sealed correctly.
#[tokio::test]
async fn a_forged_vote_is_detected() {
    let case = Case::new().await;
    let mut copy = case.copy.clone();
    let before = recorded(copy.line(&case.refund, StepBlocked));
    let mut vote = decode(copy.line(&case.refund, ExecutionApproved));
    if let Event::ExecutionApproved(vote) = &mut vote {
        let vote = Arc::make_mut(vote);
        vote.by.id = "mallory".parse().unwrap();
        vote.by.grants.clear();
    }
    let trace = Cause {
        traceparent: before.attributes.traceparent.clone(),
        ..Cause::default()
    };
    let (head, time) = (before.head(), before.time());
    let sealed = seal(
        &case.refund,
        Some(&head),
        vote,
        Service::Intake,
        &trace,
        time,
    );
    copy.substitute(&sealed.unwrap().0);

    let report = copy.replay_with_exit_code(1).await;
    assert_eq!(of_kind(&report, Vote).len(), 1, "{report}");
}

#[tokio::test]
async fn decisions_under_unsupported_versions_are_listed_and_not_rederived() {
    let case = Case::new().await;
    for (event, path, value, names) in [
        (StepStarted, "/rules", json!(0), "rules version 0"),
        (
            PlanCompiled,
            "/compilerVersion",
            json!(7),
            "compiler version 7",
        ),
        (
            PlanVerified,
            "/engineVersion",
            json!("policy-9"),
            "`policy-9`",
        ),
    ] {
        let mut copy = case.copy.clone();
        copy.change(&case.refund, event, set(path, value));
        copy.reseal();

        let report = copy.replay_with_exit_code(2).await;
        assert_eq!(report.summary.not_rederived, 1);
        assert!(report.not_rederived[0].reason.contains(names), "{report}");
    }
}

#[tokio::test]
async fn an_event_from_a_newer_binary_is_listed_with_its_successors() {
    let case = Case::new().await;
    let mut copy = case.copy.clone();
    let line = copy.line(&case.refund, StepJudged);
    let version = subject(line).version;
    line.subject = line
        .subject
        .replace("execution.step.judged", "execution.step.judged.v2");
    line.check = None;

    let report = copy.replay_with_exit_code(2).await;
    let last = copy.lines.iter().map(|line| line.subject.clone());
    let later = last
        .filter(|text| text.starts_with(case.refund.prefix()))
        .count() as u64;
    assert_eq!(report.summary.not_rederived, later - version + 1);
}

#[tokio::test]
async fn a_removed_event_and_an_event_after_the_final_one_are_detected() {
    let case = Case::new().await;
    let mut copy = case.copy.clone();
    let line = copy.line(&case.refund, StepBlocked).clone();
    copy.lines.retain(|other| *other != line);
    copy.reseal();
    let report = copy.replay().await;
    assert_eq!(of_kind(&report, Version).len(), 1, "{report}");

    let mut copy = case.copy.clone();
    let end = copy.line(&case.refund, ExecutionCompleted).clone();
    let mut after = copy.line(&case.refund, ExecutionStarted).clone();
    let version = subject(&end).version + 1;
    after.subject = format!("{}.{version}.execution.started", case.refund.prefix());
    copy.push(after);
    copy.reseal();
    let report = copy.replay().await;
    let illegal = of_kind(&report, Illegal);
    assert_eq!(illegal.len(), 1, "{report}");
    assert_eq!(illegal[0].place.version, version);
}

#[tokio::test]
async fn modified_headers_are_detected() {
    let case = Case::new().await;
    let id = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708196";
    let trace = "00-1af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    for (name, value, what) in [
        ("ce-id", id, DifferenceKind::Id),
        ("ce-time", "2029-01-01T00:00:00.000Z", DifferenceKind::Time),
        ("ce-source", "/control-plane/intake", DifferenceKind::Writer),
        ("ce-causationid", id, DifferenceKind::Id),
        ("traceparent", trace, DifferenceKind::Header),
    ] {
        let mut copy = case.copy.clone();
        let line = copy.line(&case.refund, StepStarted);
        *header(line, name).unwrap() = value.to_owned();
        copy.reseal();

        let report = copy.replay_with_exit_code(1).await;
        assert!(!of_kind(&report, what).is_empty(), "{name}: {report}");
    }
}
