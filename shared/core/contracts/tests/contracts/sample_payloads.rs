//! A payload for each event as this build writes it, with every possible field. The sample for a new event is
//! generated from it. Committed samples never change.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "`fields` matches every event; each function below it handles only its own subset"
)]

use contracts::event::EventName;
use serde_json::{Map, Value, json};

use super::{
    sample_documents::{
        AT, BLOCK, EVENT, EXECUTION, INSTALLATION, LATER, ada, bundle, digest, draft, facts, grace,
        manifest, report, run_id,
    },
    sample_executions::{interventions, plans, requests, runs},
};

pub const FINGERPRINT: &str = "0123456789abcdef0123456789abcdef";

/// Adds the fields common to all decisions that are based on the catalog.
pub fn on_facts(payload: Value) -> Value {
    let catalogue = json!({ "catalogue": 17, "factsdigest": digest(&facts()) });
    merged(payload, catalogue)
}

pub fn of_execution(payload: Value) -> Value {
    merged(json!({ "executionId": EXECUTION }), payload)
}

pub fn of_run(payload: Value) -> Value {
    merged(of_execution(json!({ "runId": run_id() })), payload)
}

pub fn of_step(payload: Value) -> Value {
    merged(of_run(json!({ "stepId": "refund" })), payload)
}

fn of_skill(payload: Value) -> Value {
    let skill = json!({ "skillKey": "support.desk", "version": "1.4.0" });
    merged(skill, payload)
}

fn of_bundle(payload: Value) -> Value {
    merged(json!({ "hash": digest(&bundle()) }), payload)
}

pub fn merged(first: Value, second: Value) -> Value {
    let mut fields: Map<String, Value> = serde_json::from_value(first).unwrap();
    fields.extend(serde_json::from_value::<Map<_, _>>(second).unwrap());
    Value::Object(fields)
}

pub fn payload(event: EventName) -> Value {
    merged(fields(event), json!({ "rules": 1 }))
}

#[expect(clippy::too_many_lines, reason = "one arm for each kind of event")]
fn fields(event: EventName) -> Value {
    match event {
        EventName::IntentReceived
        | EventName::PlanDrafted
        | EventName::PlanVerificationRequested
        | EventName::ExecutionStartRequested
        | EventName::StepAnswered
        | EventName::ExecutionApproved
        | EventName::ExecutionRejected
        | EventName::StepReported
        | EventName::CancelRequested
        | EventName::Paused
        | EventName::Resumed
        | EventName::RetryRequested => requests(event),
        EventName::StepResolved
        | EventName::StepCorrected
        | EventName::StepReopened
        | EventName::ExecutionSignalled
        | EventName::ExecutionCommented
        | EventName::QuestionAsked
        | EventName::QuestionAnswered
        | EventName::StepCompared
        | EventName::CallerReported => interventions(event),
        EventName::SkillInstallRequested
        | EventName::SkillDisabled
        | EventName::SkillInstalled
        | EventName::SkillRejected
        | EventName::PolicyActivationRequested
        | EventName::PolicyActivated
        | EventName::PolicyRefused
        | EventName::HoldPlaced
        | EventName::HoldLifted
        | EventName::IncidentRaised
        | EventName::IncidentResolved => catalogue(event),
        EventName::ErasureRecorded
        | EventName::ErasureRequested
        | EventName::ErasureCancelled
        | EventName::ErasureCompleted
        | EventName::RetentionChanged => erasure(event),
        EventName::BackupWaitSet => {
            json!({ "acceptedUntil": AT, "by": ada(), "reason": "Storage outage", "setAt": AT })
        }
        EventName::WorkspaceCreated => json!({
            "adminId": "ada", "adminTokenHash": "5e".repeat(32), "by": ada(), "createdAt": AT,
        }),
        EventName::NoticesSet | EventName::NoticeTestRequested | EventName::NoticesReported => {
            notices(event)
        }
        EventName::BudgetUpdated => budget(),
        EventName::ScheduleCreated | EventName::ScheduleDisabled => schedules(event),
        EventName::PrincipalAdded
        | EventName::PrincipalChanged
        | EventName::PrincipalTokensChanged
        | EventName::ConnectionChanged
        | EventName::PrincipalRevoked => principals(event),
        EventName::StepOffered => {
            of_step(json!({ "offeredAt": AT, "expiresAt": AT, "turnUntil": AT, "catalogue": 17 }))
        }
        EventName::StepClaimed => of_step(json!({
            "tokenHash": "fcde2b2edba56bf408601fb721fe9b5c338d10ee429ea04fae5511b68fbf8fb9", "by": ada(),
            "claimedAt": AT, "callDigest": digest(&json!("call")), "expiresAt": AT,
        })),
        EventName::BatchStarted => of_step(json!({
            "items": 3, "inputsDigest": "fcde2b2edba56bf408601fb721fe9b5c338d10ee429ea04fae5511b68fbf8fb9",
            "startedAt": AT, "catalogue": 17,
        })),
        EventName::BatchFinished => {
            of_step(json!({ "completed": 2, "failed": 1, "finishedAt": AT }))
        }
        EventName::ConnectionRequested => of_step(json!({
            "need": { "user": "ada@example.org", "skill": "support.desk", "mustConnect": true, "hosts": ["portal"] },
            "requestedAt": AT, "expiresAt": AT, "catalogue": 17,
        })),
        EventName::StepQueued => of_step(json!({
            "limit": { "of": "support.desk", "max": 2 }, "session": FINGERPRINT, "queuedAt": AT, "catalogue": 17,
        })),
        EventName::TaskOpened
        | EventName::TaskContinued
        | EventName::SubtaskOpened
        | EventName::TaskDeclared
        | EventName::TaskApprovalRevoked
        | EventName::TaskClosed
        | EventName::TaskCallRecorded
        | EventName::TaskValuesAttempted
        | EventName::TaskResultRecorded => super::sample_tasks::fields(event),
        EventName::RepeatsUpdated => json!({
            "calls": [{ "executionId": EXECUTION, "stepId": "refund", "since": AT }], "failedAt": AT,
            "successors": [{ "executionId": EXECUTION, "stepId": "refund-again", "since": AT }],
            "updatedAt": AT,
        }),
        EventName::SlotsUpdated => json!({
            "limit": { "of": "support.desk", "max": 2 },
            "holders": [{ "executionId": EXECUTION, "call": { "stepId": "refund", "version": 7 }, "since": AT }],
            "updatedAt": AT,
        }),
        EventName::ApproversChanged => of_step(json!({
            "blockId": BLOCK, "added": [{ "principal": "ada" }], "removed": [{ "grant": "team.finance" }],
            "changedAt": AT, "catalogue": 17,
        })),
        EventName::VoteLapsed => of_step(json!({
            "blockId": BLOCK, "voter": "grace@example.org", "cause": "revoked", "lapsedAt": AT, "catalogue": 17,
            "approver": "ada",
        })),
        EventName::DraftRequested
        | EventName::PlanCompiled
        | EventName::PlanRejected
        | EventName::PlanVerified
        | EventName::StepJudged => plans(event),
        EventName::ExecutionStarted
        | EventName::ExecutionHeld
        | EventName::StepProposed
        | EventName::StepBlocked
        | EventName::StepStarted
        | EventName::StepAccepted
        | EventName::StepCompleted
        | EventName::StepFailed
        | EventName::StepSkipped
        | EventName::StepCompensated
        | EventName::ExecutionStopping
        | EventName::ExecutionCompleted
        | EventName::ExecutionFailed => runs(event),
    }
}

fn notices(event: EventName) -> Value {
    match event {
        EventName::NoticesSet => json!({
            "notices": [{ "on": ["approval.waits", "execution.failed"], "to": ["approvers"] }],
            "by": ada(),
            "setAt": AT,
        }),
        EventName::NoticeTestRequested => json!({
            "destination": "approvers",
            "by": ada(),
            "requestedAt": AT,
        }),
        EventName::NoticesReported => json!({
            "answers": 1,
            "destinations": [{
                "name": "approvers",
                "kind": "webhook",
                "state": "failing",
                "error": "it answers 500 Internal Server Error",
                "since": AT,
            }],
            "reportedAt": AT,
        }),
        other => unreachable!("`{other}` is not a notification event"),
    }
}

fn schedules(event: EventName) -> Value {
    match event {
        EventName::ScheduleCreated => json!({
            "scheduleId": "nightly",
            "workspaceId": "acme",
            "cron": "30 2 * * MON-FRI",
            "timeZone": "Europe/Berlin",
            "text": "Refund what came back yesterday",
            "metadata": { "playbook": "refund", "params": { "ratio": 0.5 } },
            "draft": draft(),
            "start": "auto",
            "mode": "autonomous",
            "deadlineAfterMs": 3_600_000,
            "overlap": "skip",
            "catchUpMs": 86_400_000,
            "restored": true,
            "by": ada(),
            "createdBy": ada(),
            "createdAt": AT,
        }),
        EventName::ScheduleDisabled => json!({
            "scheduleId": "nightly",
            "workspaceId": "acme",
            "by": ada(),
            "reason": "refunds are made at once now",
            "disabledAt": AT,
        }),
        other => unreachable!("`{other}` is not a schedule event"),
    }
}

fn catalogue(event: EventName) -> Value {
    let verdict = of_bundle(json!({
        "findings": [{ "path": "/policies/reads.cedar", "code": "UNUSED", "message": "never met" }],
        "engineVersion": "cedar-4.14.1",
    }));
    let hold = json!({ "scope": "skill:support.desk", "by": ada(), "reason": "under review" });
    match event {
        EventName::SkillInstallRequested => of_skill(json!({
            "installationId": INSTALLATION,
            "artifactDigest": "sha256:0f1e",
            "manifest": manifest(),
            "loweringReason": "the tool only reads",
            "by": ada(),
            "requestedAt": AT,
        })),
        EventName::SkillDisabled => of_skill(json!({
            "by": ada(),
            "reason": "replaced by 1.5.0",
            "disabledAt": AT,
        })),
        EventName::SkillInstalled => of_skill(json!({
            "installationId": INSTALLATION,
            "installedAt": AT,
            "publisher": "acme-support",
            "provenance": "internal",
            "manifestDigest": digest(&manifest()),
            "trustDigest": digest(&bundle()["trust"]),
            "report": report(),
            "catalogue": 17,
        })),
        EventName::SkillRejected => of_skill(json!({
            "installationId": INSTALLATION,
            "rejectedAt": AT,
            "reason": "PUBLISHER_UNTRUSTED",
            "provenance": "internal",
            "manifestDigest": digest(&manifest()),
            "issues": report()["issues"],
            "trustDigest": digest(&bundle()["trust"]),
            "report": report(),
            "catalogue": 17,
        })),
        EventName::PolicyActivationRequested => of_bundle(json!({
            "bundle": bundle(),
            "message": "Allow small refunds",
            "by": ada(),
            "requestedAt": AT,
        })),
        EventName::PolicyActivated => merged(verdict, json!({ "activatedAt": AT })),
        EventName::PolicyRefused => merged(verdict, json!({ "refusedAt": AT })),
        EventName::HoldPlaced => merged(
            hold,
            json!({ "placedAt": AT, "restore": { "backupTakenAt": AT, "restoredAt": AT, "cut": "v1.00-1f4.c-9" } }),
        ),
        EventName::HoldLifted => merged(
            hold,
            json!({ "liftedAt": AT, "perSecond": 20, "revocation": 1, "goOn": true }),
        ),
        EventName::IncidentRaised => json!({
            "code": "POISON_MESSAGE",
            "cause": "its payload is not that of an event",
            "about": format!("acme/execution/{EXECUTION}"),
            "eventId": EVENT,
            "service": "executor",
            "raisedAt": AT,
        }),
        EventName::IncidentResolved => json!({
            "code": "POISON_MESSAGE",
            "by": ada(),
            "reason": "the writer was replaced",
            "resolvedAt": AT,
        }),
        other => unreachable!("`{other}` is not a catalog event"),
    }
}

fn budget() -> Value {
    let share = json!({ "count": 1, "amount": { "minor": 2450, "currency": "EUR" } });
    json!({
        "name": "refunds",
        "window": "2026-03-02",
        "change": { "reserved": { "executionId": EXECUTION, "stepId": "refund", "number": 0, "share": share } },
        "reserved": share,
        "imported": { contracts::canonical::Digest::of(b"refunds").to_string(): share },
        "updatedAt": AT,
    })
}

fn principals(event: EventName) -> Value {
    let permissions = json!({
        "roles": ["worker"], "grants": ["team.finance"], "effectiveGrants": ["step.report", "team.finance"],
    });
    let token = |name: &str| json!({ "hash": digest(&json!(name)), "notAfter": LATER });
    let specific = match event {
        EventName::PrincipalAdded => json!({
            "type": "service", "source": "api", "permissions": permissions, "tokens": [token("first")], "addedAt": AT,
            "declaredAt": AT,
        }),
        EventName::PrincipalChanged => json!({ "permissions": permissions, "changedAt": AT }),
        EventName::ConnectionChanged => json!({
            "skill": "support.desk", "changedAt": AT,
            "connection": {
                "id": "0193a4c2-7d10-7c3e-8a51-6f2b9e0d4c17", "account": "ada@example.org",
                "hosts": [{ "id": "portal", "nameSince": 9 }], "connectedAt": AT,
            },
        }),
        EventName::PrincipalTokensChanged => json!({
            "issued": [token("third")], "updated": [token("second")], "revoked": [digest(&json!("first"))],
            "changedAt": AT,
        }),
        _ => json!({ "reason": "left the company", "revokedAt": AT }),
    };
    let by = merged(grace(), json!({ "nameSince": 12 }));
    merged(
        json!({ "principalId": "ada@example.org", "by": by }),
        specific,
    )
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the caller selects the events"
)]
fn erasure(event: EventName) -> Value {
    match event {
        EventName::ErasureRequested => json!({
            "name": "privacy-12", "targets": ["message:7"], "includeUnresolved": false, "by": ada(),
            "names": [{ "bytes": 3, "hash": "0".repeat(64) }], "remains": [{ "kind": "tombstone", "count": 1 }],
            "reason": "Request 12", "requestedAt": AT,
        }),
        EventName::ErasureCancelled => {
            json!({ "name": "privacy-12", "by": ada(), "reason": "Withdrawn", "cancelledAt": AT })
        }
        EventName::ErasureCompleted => json!({ "records": [5, 6], "completedAt": AT }),
        EventName::RetentionChanged => json!({
            "change": { "keepMs": 86_400_000 }, "by": ada(), "reason": "Company policy", "changedAt": AT,
        }),
        _ => json!({
            "basis": "request", "fulfilled": ["message:7"], "erasedBy": "ada", "reason": "Request 12",
            "executions": 2, "tasks": 1, "schedules": ["nightly"], "tombstones": 4, "messages": [7], "deleteBy": AT,
            "oldest": "controlPlane.acme.task.25.id", "signer": "control-plane+00000000+key", "erasedAt": AT,
        }),
    }
}
