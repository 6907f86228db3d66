//! The plan of the measured executions: steps that echo their input.

use contracts::{canonical::Digest, ids::WorkspaceId};
use serde_json::{Value, json};

/// The entry point that the worker serves.
pub const ENTRY_POINT: &str = "bench-echo";

const SKILL: &str = "bench.echo";

/// The size of the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Size {
    /// Number of steps per execution
    #[arg(long, default_value_t = Self::default().steps, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub steps: u16,
    /// KiB of padding added to each step's input and output
    #[arg(long, value_name = "KIB", default_value_t = 0, value_parser = clap::value_parser!(u16).range(..1024))]
    pub payload_kib: u16,
}

impl Default for Size {
    fn default() -> Self {
        Self {
            steps: 5,
            payload_kib: 0,
        }
    }
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum StepLayout {
    /// Run the steps one after another
    Sequence,
    /// Run all steps concurrently
    Parallel,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum StepRunner {
    /// Run the steps in the executor
    Builtin,
    /// Run the steps in a worker process, over NATS
    Nats,
}

/// Returns the request body used for every submission.
pub fn body(workspace: &WorkspaceId, size: Size, layout: StepLayout, runner: StepRunner) -> Value {
    let action = match runner {
        StepRunner::Builtin => "core.echo/echo".to_owned(),
        StepRunner::Nats => format!("{SKILL}/echo"),
    };
    let id = |number: u16| format!("step-{number}");
    let filler = " and".repeat(usize::from(size.payload_kib) * 256);
    let steps: Vec<Value> = (1..=size.steps)
        .map(|number| {
            let needs: Vec<String> = match layout {
                StepLayout::Sequence if number > 1 => vec![id(number - 1)],
                StepLayout::Sequence | StepLayout::Parallel => Vec::new(),
            };
            let message = format!("this is what step {number} says{filler}");
            let inputs = json!({ "message": message });
            json!({ "id": id(number), "uses": action, "needs": needs, "with": inputs })
        })
        .collect();
    json!({
        "workspaceId": workspace,
        "text": "Say five things",
        "draft": { "steps": steps },
    })
}

/// Returns the digest of the skill's only file.
pub fn artifact() -> String {
    format!("sha256:{}", Digest::of(SKILL.as_bytes()))
}

/// Returns the unsigned manifest of the skill that the worker serves.
pub fn manifest(publisher: &str, provenance: &str) -> Value {
    let message = json!({
        "type": "object",
        "properties": { "message": { "type": "string" } },
        "required": ["message"],
        "additionalProperties": false,
    });
    json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": SKILL, "version": "1.0.0", "entryPoint": format!("nats:{ENTRY_POINT}") },
        "publisher": { "id": publisher, "provenance": provenance },
        "artifact": {
            "digest": artifact(),
            "files": [{ "path": "worker", "digest": artifact(), "size": SKILL.len() }],
        },
        "compatibility": {
            "contractsSpec": { "minVersion": "1.0.0" },
            "controlPlaneFeature": { "minVersion": "1.0.0" },
            "requiredCapabilities": [{ "key": "control-plane.core" }],
        },
        "metadata": {
            "description": "says what it is told",
            "actions": {
                "echo": {
                    "description": "says what it is told",
                    "input": message,
                    "output": message,
                    "effect": "read",
                    "risk": "low",
                },
            },
        },
    })
}
