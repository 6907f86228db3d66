//! Example inputs, one for each operation.
//!
//! Values that only a running system can provide are named constants. A test replaces them with real values, sends
//! each example, and validates the responses against the published schemas.

use serde_json::{Map, Value, json};

use super::OperationName;

/// The workspace that `controlplane up` creates.
pub const WORKSPACE: &str = "demo";

/// The principal who sends the examples.
pub const PERSON: &str = "jane";

pub const EXECUTION: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192";
pub const INTENT: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708193";
pub const PLAN: &str = "9da1d29b-0850-5fd2-a55b-3ab1e6140ced";
pub const BLOCK: &str = "1f0c4f0a-52c1-5d2b-a8a7-3b0f6a559c1e";
pub const INCIDENT: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192:1";

/// Digests of the plan and inputs that an approver reviewed.
pub const PLAN_HASH: &str = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
pub const INPUTS_DIGEST: &str = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae";

/// The completion token of a call. Only the worker that received the call has it.
pub const TOKEN: &str = "fcde2b2edba56bf408601fb721fe9b5c338d10ee429ea04fae5511b68fbf8fb9";

/// A placeholder signature from a different manifest. Each manifest needs its own.
pub const SIGNATURE: &str =
    "atvVDauWvs5fZ+rXnzdcY7jsI6Dq8mPQptukn0fCwflL4goCb+2sR5KMOKZHzHAljmtwBD38j4aMKY14DRJaAA==";

/// Returns an example input for the operation.
pub fn input(name: OperationName) -> Map<String, Value> {
    match written(name) {
        Value::Object(members) => members,
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Map::new()
        }
    }
}

#[expect(clippy::too_many_lines, reason = "one table, a row per operation")]
fn written(name: OperationName) -> Value {
    let run = format!("{EXECUTION}:1");
    match name {
        OperationName::IntentSubmit => json!({
            "workspaceId": WORKSPACE, "text": "Say hello", "draft": draft(), "start": "manual",
        }),
        OperationName::PlanCompile => json!({ "executionId": EXECUTION, "intentId": INTENT }),
        OperationName::PlanVerify => json!({ "executionId": EXECUTION, "planId": PLAN }),
        OperationName::ExecutionStart => json!({
            "executionId": EXECUTION, "planId": PLAN, "mode": "assist",
        }),
        OperationName::ExecutionApprove => json!({
            "executionId": EXECUTION, "stepId": "hello", "approvedBy": PERSON, "blockId": BLOCK,
            "planHash": PLAN_HASH, "inputsDigest": INPUTS_DIGEST, "note": "as we agreed",
        }),
        OperationName::ExecutionReject => json!({
            "executionId": EXECUTION, "stepId": "hello", "rejectedBy": PERSON, "blockId": BLOCK,
            "reason": "not today",
        }),
        OperationName::ExecutionCancel => json!({
            "executionId": EXECUTION, "cancelledBy": PERSON, "reason": "asked by mistake",
        }),
        OperationName::ExecutionPause => json!({
            "runId": run, "pausedBy": PERSON, "reason": "while the shop is closed",
        }),
        OperationName::ExecutionResume => json!({ "runId": run, "resumedBy": PERSON }),
        OperationName::ExecutionRetry => json!({
            "runId": run, "retriedBy": PERSON, "reason": "there is more time now",
        }),
        OperationName::ExecutionCorrect => json!({
            "executionId": EXECUTION, "stepId": "hello", "inputs": { "message": "good evening" },
            "reason": "it is late",
        }),
        OperationName::ExecutionSignal => json!({
            "executionId": EXECUTION, "name": "delivered", "data": { "door": 7 },
        }),
        OperationName::ExecutionComment => json!({
            "executionId": EXECUTION, "text": "the guest is at the door",
        }),
        OperationName::ExecutionCallerReport => json!({
            "executionId": EXECUTION, "state": "disconnected",
        }),
        OperationName::ExecutionResolve => json!({
            "executionId": EXECUTION, "stepId": "hello", "resolution": "done",
            "output": { "message": "hello" }, "reason": "it is in the guest book",
        }),
        OperationName::ExecutionAbort => json!({
            "runId": run, "abortedBy": PERSON, "reason": "it would be too late",
        }),
        OperationName::ExecutionShutdown => json!({
            "runId": run, "shutdownBy": PERSON, "reason": "over for today",
        }),
        OperationName::ExecutionCancelMany
        | OperationName::ExecutionPauseMany
        | OperationName::ExecutionRetryMany => json!({
            "executionIds": [EXECUTION], "reason": "the shop is closed",
        }),
        OperationName::ExecutionResumeMany => json!({ "executionIds": [EXECUTION] }),
        OperationName::StepReport => json!({
            "executionId": EXECUTION, "stepId": "hello", "token": TOKEN, "outcome": "completed",
            "output": { "message": "hello" },
        }),
        OperationName::SkillInstall | OperationName::SkillVerify => skill(),
        OperationName::SkillDisable => json!({
            "skillKey": "acme.notes", "disabledBy": PERSON, "reason": "it is replaced",
        }),
        OperationName::ExecutionGet | OperationName::PolicyExplain | OperationName::EvidenceGet => {
            json!({ "executionId": EXECUTION })
        }
        OperationName::ExecutionList => json!({ "statuses": ["verified", "blocked"], "limit": 20 }),
        OperationName::TraceGet => json!({ "executionId": EXECUTION, "includePayloads": true }),
        OperationName::SkillList | OperationName::ScheduleList => {
            json!({ "includeDisabled": true, "limit": 20 })
        }
        OperationName::ApprovalList | OperationName::PolicyList => json!({ "limit": 20 }),
        OperationName::IncidentList => json!({ "status": "open", "limit": 20 }),
        OperationName::IncidentResolve => json!({
            "incidentId": INCIDENT, "reason": "the sender is repaired",
        }),
        OperationName::ActionList => json!({ "text": "refund", "limit": 20 }),
        OperationName::PolicyActivate => json!({
            "bundle": { "policies": { "reads.cedar": READS } }, "activatedBy": PERSON,
        }),
        OperationName::NoticeSet => json!({
            "rules": [{ "on": ["approval.waits", "approval.expires"], "to": ["approvers"] }],
        }),
        OperationName::HoldPlace => json!({
            "scope": HELD, "reason": "it asks for everything twice",
        }),
        OperationName::HoldLift => json!({ "scope": HELD, "perSecond": 10 }),
        OperationName::ScheduleCreate => schedule(),
        OperationName::ScheduleDisable => json!({
            "scheduleId": "nightly-hello", "reason": "nobody is there at night",
        }),
        OperationName::NoticeTest => json!({ "destination": "approvers" }),
        OperationName::PolicyGet
        | OperationName::EvidenceCheckpoint
        | OperationName::HealthGet
        | OperationName::HoldList
        | OperationName::NoticeList => json!({}),
        OperationName::PolicySimulate => json!({
            "bundle": { "policies": { "reads.cedar": READS } }, "limit": 20,
        }),
    }
}

fn skill() -> Value {
    json!({
        "skillKey": "acme.notes", "version": "1.0.0", "artifactDigest": artifact(),
        "manifest": manifest(),
    })
}

fn schedule() -> Value {
    json!({
        "scheduleId": "nightly-hello", "cron": "30 2 * * MON-FRI", "timeZone": "Europe/Berlin",
        "text": "Say hello", "draft": draft(), "deadlineAfterMs": 3_600_000,
    })
}

/// A hold scope that covers everything one client requests.
const HELD: &str = "actor:nightly-import";

const READS: &str = "@id(\"reads-run-by-themselves\")\n@reason(\"reading changes nothing\")\n\
    permit (principal, action in Action::\"run\", resource)\n\
    when { resource.effect == Effect::\"read\" };\n";

pub(super) fn draft() -> Value {
    json!({ "steps": [
        { "id": "hello", "uses": "core.echo/echo", "with": { "message": "hello" } },
    ] })
}

fn artifact() -> String {
    format!("sha256:{PLAN_HASH}")
}

fn manifest() -> Value {
    json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": "acme.notes", "version": "1.0.0", "entryPoint": "nats:notes" },
        "publisher": { "id": "development", "provenance": "development" },
        "artifact": { "digest": artifact() },
        "compatibility": {
            "contractsSpec": { "minVersion": "1.0.0" },
            "controlPlaneFeature": { "minVersion": "1.0.0" },
        },
        "metadata": {
            "description": "notes of a team",
            "actions": {
                "add": {
                    "input": {
                        "type": "object",
                        "properties": { "text": { "type": "string" } },
                        "required": ["text"],
                    },
                    "output": { "type": "object" },
                    "effect": "write",
                    "risk": "low",
                },
            },
        },
        "signature": {
            "algorithm": "ed25519",
            "signature": SIGNATURE,
            "publicKey": "K8KACzMW4Akgn/11fasZzPCuhLx66QZU4egXEtJw9lM=",
        },
    })
}
