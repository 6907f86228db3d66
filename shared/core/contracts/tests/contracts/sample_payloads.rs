//! A payload for each event as this build writes it, with every possible field. The sample for a new event is
//! generated from it. Committed samples never change.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "`fields` matches every event; each function below it handles only its own subset"
)]

use contracts::event::EventName;
use serde_json::{Map, Value, json};

use super::sample_documents::{
    AT, BLOCK, DRAFT, EVENT, EXECUTION, INCARNATION, INSTALLATION, INTENT, LATER, ada, approval,
    bundle, digest, draft, facts, finding, grace, inputs, manifest, pin, plan, plan_id, report,
    run_id, step_facts, step_verdict,
};

const FINGERPRINT: &str = "0123456789abcdef0123456789abcdef";

/// Adds the fields common to all decisions that are based on the catalog.
fn on_facts(payload: Value) -> Value {
    let catalogue = json!({ "catalogue": 17, "factsdigest": digest(&facts()) });
    merged(payload, catalogue)
}

fn of_execution(payload: Value) -> Value {
    merged(json!({ "executionId": EXECUTION }), payload)
}

fn of_run(payload: Value) -> Value {
    merged(of_execution(json!({ "runId": run_id() })), payload)
}

fn of_step(payload: Value) -> Value {
    merged(of_run(json!({ "stepId": "refund" })), payload)
}

fn of_skill(payload: Value) -> Value {
    let skill = json!({ "skillKey": "support.desk", "version": "1.4.0" });
    merged(skill, payload)
}

fn of_bundle(payload: Value) -> Value {
    merged(json!({ "hash": digest(&bundle()) }), payload)
}

fn merged(first: Value, second: Value) -> Value {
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

fn requests(event: EventName) -> Value {
    match event {
        EventName::IntentReceived => of_execution(json!({
            "intentId": INTENT,
            "receivedAt": AT,
            "epoch": AT,
            "requestId": FINGERPRINT,
            "actorId": "ada@example.org",
            "channelKey": "chat",
            "actor": ada(),
            "text": "Refund order A-1009, please — it arrived broken.",
            "metadata": { "playbook": "refund", "params": { "orderId": "A-1009", "ratio": 0.5 } },
            "draft": draft(),
            "requestDigest": digest(&draft()),
            "start": "auto",
            "mode": "autonomous",
            "deadlineAt": LATER,
            "schedule": { "id": "nightly", "at": AT, "after": EXECUTION },
            "repeats": { "executionId": EXECUTION, "outcome": "rejected" },
            "confirmation": { "method": "always", "prefix": "npm install" },
        })),
        EventName::PlanDrafted => of_execution(json!({
            "draftId": DRAFT,
            "draft": draft(),
            "plannerModel": "example-model-1",
            "promptDigest": "5".repeat(64),
            "declined": "no action can book a flight",
            "by": ada(),
            "draftedAt": AT,
        })),
        EventName::PlanVerificationRequested => of_execution(json!({
            "planId": plan_id(),
            "by": ada(),
            "requestedAt": AT,
        })),
        EventName::ExecutionStartRequested => of_execution(json!({
            "planId": plan_id(),
            "mode": "assist",
            "by": ada(),
            "requestedAt": AT,
        })),
        EventName::ExecutionApproved => of_step(json!({
            "blockId": BLOCK,
            "by": grace(),
            "planHash": digest(&plan()),
            "inputsDigest": digest(&inputs()),
            "note": "checked with the warehouse",
            "standing": { "uses": 10, "forMs": 3_600_000, "vary": ["note"] },
            "approvedAt": AT,
        })),
        EventName::StepAnswered => of_step(json!({
            "blockId": BLOCK, "inputsDigest": digest(&inputs()), "confirmed": true, "endUser": "customer-17",
            "channel": "host", "by": ada(), "answeredAt": AT,
        })),
        EventName::ExecutionRejected => of_step(json!({
            "blockId": BLOCK,
            "by": grace(),
            "planHash": digest(&plan()),
            "inputsDigest": digest(&inputs()),
            "reason": "already refunded",
            "rejectedAt": AT,
        })),
        EventName::StepReported => of_step(json!({
            "attempt": 1,
            "outcome": "failed",
            "output": { "refundId": "R-7" },
            "error": "the bank refused",
            "errorCode": "CARD_DECLINED",
            "retryable": true,
            "mayHaveBeenDone": true,
            "by": ada(),
            "reportedAt": AT,
        })),
        EventName::CancelRequested => of_execution(json!({
            "by": ada(),
            "reason": "the customer changed her mind",
            "requestedAt": AT,
        })),
        EventName::Paused => of_run(json!({
            "by": ada(),
            "reason": "stocktaking",
            "pausedAt": AT,
        })),
        EventName::Resumed => of_run(json!({ "by": ada(), "resumedAt": AT })),
        EventName::RetryRequested => of_run(json!({
            "by": ada(),
            "reason": "the bank is back",
            "from": "refund",
            "confirmed": ["refund"],
            "dropped": ["refund-3"],
            "compensations": ["refund-undo"],
            "requestedAt": AT,
        })),
        other => unreachable!("`{other}` is not a request event"),
    }
}

/// Returns the payload of an event that users or clients send to a running execution.
fn interventions(event: EventName) -> Value {
    match event {
        EventName::StepResolved => of_step(json!({
            "resolution": "done",
            "output": { "refundId": "R-7" },
            "by": grace(),
            "reason": "the refund is in the bank's statement",
            "resolvedAt": AT,
        })),
        EventName::StepCorrected => of_step(json!({
            "inputs": { "amount": 20 },
            "by": grace(),
            "reason": "the lamp was cheaper",
            "correctedAt": AT,
        })),
        EventName::StepReopened => of_step(json!({ "by": grace(), "reopenedAt": AT })),
        EventName::ExecutionSignalled => of_execution(json!({
            "name": "delivered",
            "data": { "door": 7 },
            "by": ada(),
            "signalledAt": AT,
        })),
        EventName::QuestionAsked => of_step(json!({
            "attempt": 2, "questionId": "q1", "kind": "elicitation", "request": { "message": "Which room?" },
            "askedAt": AT, "expiresAt": LATER,
        })),
        EventName::QuestionAnswered => of_step(json!({
            "questionId": "q1", "response": { "action": "decline" }, "by": ada(), "answeredAt": AT,
        })),
        EventName::ExecutionCommented => of_execution(json!({
            "text": "the customer called again",
            "by": ada(),
            "commentedAt": AT,
        })),
        EventName::StepCompared => of_execution(json!({
            "stepId": "refund", "blockId": EXECUTION, "alikeCount": 2, "sentCount": 1, "rejectionCount": 1, "comparedAt": AT,
        })),
        EventName::CallerReported => of_execution(json!({
            "state": "collected",
            "requestId": FINGERPRINT,
            "by": ada(),
            "reportedAt": AT,
        })),
        other => unreachable!("`{other}` is not sent to a running execution"),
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

fn plans(event: EventName) -> Value {
    match event {
        EventName::DraftRequested => of_execution(json!({
            "attempt": 1,
            "requestedAt": AT,
            "expiresAt": LATER,
        })),
        EventName::PlanCompiled => on_facts(of_execution(json!({
            "planId": plan_id(),
            "compiledAt": AT,
            "stepCount": 2,
            "warnings": [{ "path": "/steps/1", "code": "STEP_UNREACHABLE", "message": "the step can never run" }],
            "deterministicHash": digest(&plan()),
            "plan": plan(),
            "pins": [pin()],
            "source": {
                "kind": "playbook",
                "skill": "support.desk",
                "name": "refund",
                "digest": digest(&draft()),
                "paramsDigest": digest(&inputs()),
            },
            "compilerVersion": 1,
        }))),
        EventName::PlanRejected => on_facts(of_execution(json!({
            "planId": plan_id(),
            "rejectedAt": AT,
            "reasons": ["no such skill"],
            "cause": "compile",
            "findings": [finding()],
            "final": true,
        }))),
        EventName::PlanVerified => on_facts(of_execution(json!({
            "planId": plan_id(),
            "verdict": "assist",
            "requiresApproval": true,
            "riskTier": "high",
            "steps": { "refund": step_verdict() },
            "facts": facts(),
            "effects": { "refund": FINGERPRINT },
            "policyVersion": digest(&bundle()),
            "engineVersion": "cedar-4.14.1",
            "verifiedAt": AT,
        }))),
        EventName::StepJudged => on_facts(of_step(merged(
            step_verdict(),
            json!({
                "answers": 6,
                "inputsDigest": digest(&inputs()),
                "facts": step_facts(),
                "counts": ["refundsPerDay"],
                "excludesStanding": true,
                "effectId": FINGERPRINT,
                "itemEffects": [FINGERPRINT],
                "excludesBatch": true,
                "countsAsAutomatic": true,
                "loweredBy": ["rule-1"],
                "waived": approval(),
                "confirmation": "prompt",
                "confirmable": "host",
                "deniedBy": ["rule-2"],
                "causes": [{ "code": "rule_denies", "rule": 2, "ruleId": "5f1c0a9e77b2" }],
                "policyVersion": digest(&bundle()),
                "engineVersion": "cedar-4.14.1",
                "judgedAt": AT,
            }),
        ))),
        other => unreachable!("`{other}` is not a plan event"),
    }
}

#[expect(clippy::too_many_lines, reason = "one arm for each kind of event")]
fn runs(event: EventName) -> Value {
    match event {
        EventName::ExecutionStarted => of_run(json!({
            "planId": plan_id(),
            "mode": "autonomous",
            "startedAt": AT,
        })),
        EventName::ExecutionHeld => on_facts(of_run(json!({
            "held": [{
                "hold": {
                    "scope": "skill:support.desk",
                    "placedBy": "ada@example.org",
                    "placedAt": AT,
                    "reason": "under review",
                },
                "steps": ["reply"],
            }],
            "sessions": { "reply": FINGERPRINT },
            "heldAt": AT,
        }))),
        EventName::StepProposed => on_facts(of_step(json!({
            "inputs": inputs(),
            "inputsDigest": digest(&inputs()),
            "reason": "inputs_known",
            "repeats": { "executionId": EXECUTION, "outcome": "unknown" },
            "proposedAt": AT,
        }))),
        EventName::StepBlocked => on_facts(of_step(json!({
            "blockedAt": AT,
            "item": "refund-3",
            "connection": used_connection(),
            "reason": "moves money",
            "blockId": BLOCK,
            "session": FINGERPRINT,
            "planHash": digest(&plan()),
            "inputsDigest": digest(&inputs()),
            "approval": approval(),
            "expiresAt": LATER,
        }))),
        EventName::StepStarted => on_facts(of_step(json!({
            "startedAt": AT,
            "attempt": 2,
            "takeover": true,
            "mayHaveRun": true,
            "batchApproval": BLOCK,
            "session": FINGERPRINT,
            "connection": used_connection(),
            "owner": INCARNATION,
            "idempotencyKey": digest(&json!([EXECUTION, "refund", "run", 0, 0])),
            "pin": pin(),
            "inputsDigest": digest(&inputs()),
            "tokenHash": digest(&json!("token")),
            "timeoutAt": LATER,
        }))),
        EventName::StepAccepted => of_step(json!({
            "attempt": 2,
            "acceptedAt": AT,
            "expiresAt": LATER,
        })),
        EventName::StepCompleted => of_step(json!({
            "completedAt": AT,
            "attempt": 2,
            "output": { "refundId": "R-7", "fee": 0.25, "lines": [1, -2, null, true] },
            "outputDigest": digest(&json!({
                "refundId": "R-7", "fee": 0.25, "lines": [1, -2, null, true],
            })),
            "native": { "content": [{ "type": "text", "text": "refunded" }] },
            "deviations": [finding()],
        })),
        EventName::StepFailed => of_step(json!({
            "failedAt": AT,
            "attempt": 2,
            "errorCode": "TIMEOUT",
            "errorMessage": "no answer within 30 s",
            "polled": { "output": { "ready": false } },
            "retryable": true,
            "outcome": "unknown",
            "nextAttemptAt": LATER,
            "unsent": true,
            "unavailable": { "retryAfterMs": 2000, "waitMs": 30000 },
            "native": { "isError": true },
        })),
        EventName::StepSkipped => on_facts(of_step(
            json!({ "reason": "not needed", "isConditionFalse": true, "skippedAt": AT }),
        )),
        EventName::StepCompensated => of_step(json!({
            "reason": "a later step failed",
            "compensatedAt": AT,
        })),
        EventName::ExecutionStopping => on_facts(of_step(json!({
            "code": "SKILL_UNAVAILABLE",
            "cause": "`support.desk` was disabled",
            "stoppingAt": AT,
        }))),
        EventName::ExecutionCompleted => of_run(json!({
            "completedAt": AT,
            "outcome": "succeeded",
        })),
        EventName::ExecutionFailed => on_facts(of_step(json!({
            "failedAt": AT,
            "errorCode": "SKILL_UNAVAILABLE",
            "errorMessage": "skill `acme.refunds` is not available any more",
            "problem": { "attempts": 3 },
        }))),
        other => unreachable!("`{other}` is not a run event"),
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

fn used_connection() -> Value {
    json!({ "connectionId": BLOCK, "user": "ada@example.org", "account": "ada", "connectedAt": AT })
}
