//! Example inputs, one for each operation.
//!
//! Values that only a running system can provide are named constants. A test replaces them with real values, sends
//! each example, and validates the responses against the published schemas.

use serde_json::{Map, Value, json};

use super::OperationName;

/// The workspace that `controlplane up` creates.
pub const WORKSPACE: &str = "demo";

/// The principal who sends the examples.
pub const PRINCIPAL: &str = "jane";

pub const EXECUTION: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192";
pub const INTENT: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708193";
pub const PLAN: &str = "9da1d29b-0850-5fd2-a55b-3ab1e6140ced";
pub const BLOCK: &str = "1f0c4f0a-52c1-5d2b-a8a7-3b0f6a559c1e";
pub const TASK: &str = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708194";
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
    match (name.entry().example)() {
        Value::Object(fields) => fields,
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Map::new()
        }
    }
}

pub(super) fn skill() -> Value {
    json!({
        "skillKey": "acme.notes", "version": "1.0.0", "artifactDigest": artifact(),
        "manifest": manifest(),
    })
}

pub(super) fn schedule() -> Value {
    json!({
        "scheduleId": "nightly-hello", "cron": "30 2 * * MON-FRI", "timeZone": "Europe/Berlin",
        "text": "Say hello", "draft": draft(), "deadlineAfterMs": 3_600_000,
    })
}

/// A hold scope that covers everything one client requests.
pub(super) const HOLD_SCOPE: &str = "actor:nightly-import";

pub(super) const READ_POLICY: &str = "@id(\"reads-run-by-themselves\")\n@reason(\"reading changes nothing\")\n\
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
