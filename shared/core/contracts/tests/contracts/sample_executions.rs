//! The sample payloads of an execution's events.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the caller passes only the events that each function handles"
)]

use contracts::event::EventName;
use serde_json::{Value, json};

use super::{
    sample_documents::{
        AT, BLOCK, DRAFT, EXECUTION, INCARNATION, INTENT, LATER, ada, approval, bundle, digest,
        draft, facts, finding, grace, inputs, pin, plan, plan_id, step_facts, step_verdict,
    },
    sample_payloads::{FINGERPRINT, merged, of_execution, of_run, of_step, on_facts},
};

pub fn requests(event: EventName) -> Value {
    match event {
        EventName::IntentReceived => of_execution(json!({
            "intentId": INTENT,
            "receivedAt": AT,
            "epoch": AT,
            "requestId": FINGERPRINT,
            "localClient": FINGERPRINT,
            "localEnvironment": FINGERPRINT,
            "actorId": "ada@example.org",
            "channelKey": "chat",
            "cloudEvent": { "source": "/shop", "id": "order-4711" },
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
pub fn interventions(event: EventName) -> Value {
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

pub fn plans(event: EventName) -> Value {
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
pub fn runs(event: EventName) -> Value {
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
        "restoredAt": AT,
        }))),
        other => unreachable!("`{other}` is not a run event"),
    }
}

fn used_connection() -> Value {
    json!({ "connectionId": BLOCK, "user": "ada@example.org", "account": "ada", "connectedAt": AT })
}
