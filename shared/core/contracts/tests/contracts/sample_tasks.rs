//! The sample payloads of a task's events.

use contracts::event::EventName;
use serde_json::{Value, json};

use super::sample_documents::{AT, BLOCK, EXECUTION, LATER, ada, digest, grace, pin};

pub const TASK: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708197";

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the caller passes only task events"
)]
pub fn fields(event: EventName) -> Value {
    let hash = digest(&json!("token"));
    let steps = json!([{ "uses": "support.desk/refund", "times": 2, "with": { "order": "7" } }]);
    let call = json!({ "number": 1, "executionId": EXECUTION, "uses": "support.desk/refund" });
    let summary = json!({
        "calls": 1,
        "reads": [{ "label": "untrusted", "first": call, "lastAt": AT }],
        "approvals": [{
            "id": BLOCK, "executionId": EXECUTION, "stepId": "refund", "approvers": [grace()], "uses": pin(),
            "action": "refund", "vary": ["note"], "covers": "0a1b", "amountMax": { "minor": 500, "currency": "EUR" },
            "wasDeclared": true,
            "policyIds": ["refunds"], "ruleDigest": hash, "catalogue": 17, "usesLeft": 9, "expiresAt": LATER, "revoked": true,
        }],
    });
    let mut fields = match event {
        EventName::TaskOpened => json!({
            "by": ada(), "agentId": "helper", "agentNameSince": 3, "request": "Refund order 7", "endUser": "customer-17",
            "steps": steps, "confirm": "host", "tokenHash": hash, "openedAt": AT, "expiresAt": LATER,
        }),
        EventName::TaskContinued => {
            json!({ "by": ada(), "request": "Also refund order 8", "steps": steps, "continuedAt": AT })
        }
        EventName::SubtaskOpened => json!({
            "number": 1, "by": ada(), "agentId": "helper", "agentNameSince": 3, "description": "Find the order",
            "tokenHash": hash, "openedAt": AT,
        }),
        EventName::TaskDeclared => json!({ "by": ada(), "steps": steps, "declaredAt": AT }),
        EventName::TaskApprovalRevoked => {
            json!({ "approvalId": BLOCK, "by": grace(), "summary": summary, "revokedAt": AT })
        }
        EventName::TaskClosed => json!({ "by": ada(), "summary": summary, "closedAt": AT }),
        EventName::TaskCallRecorded => json!({
            "call": call, "stepId": "refund", "key": "2c3d", "labels": ["untrusted"], "mayPlant": true, "runsInCaller": true, "declared": 0,
            "standing": BLOCK, "payment": "1a2b", "identity": "1a2b", "clears": "1a2b", "trustedOutputs": { "/id": "id:refund" }, "supplied": ["4e5f"], "summary": summary,
            "store": "store:desk", "chosen": ["3a4b"], "fetches": true, "guessed": ["5c6d"], "recordedAt": AT,
        }),
        EventName::TaskValuesAttempted => {
            json!({ "executionId": EXECUTION, "values": ["0e1f"], "steps": { "refund": "1a2b" }, "recordedAt": AT })
        }
        _ => json!({
            "call": 1, "isUnpaid": true, "isUnresolved": true,
            "values": { "trusted": [{ "exact": "6a7b", "loose": "8c9d" }], "mentioned": ["0e1f"] },
            "recordedAt": AT,
        }),
    };
    fields["taskId"] = json!(TASK);
    fields
}
