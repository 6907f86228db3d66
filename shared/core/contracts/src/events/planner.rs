//! Events written by the planner while it turns an intent into a plan.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    ids::{DraftId, ExecutionId, Pin, PlanId, SkillKey},
    plan::{Finding, Plan},
    time::Timestamp,
};

payload! {
    /// A draft was requested from an external planner.
    DraftRequested {
        execution_id: ExecutionId,
        /// The attempt number, starting at 1. At most five drafts are accepted.
        attempt: u32,
        requested_at: Timestamp,
        expires_at: Timestamp,
    }

    PlanCompiled {
        execution_id: ExecutionId,
        plan_id: PlanId,
        compiled_at: Timestamp,
        step_count: u32,
        /// The SHA-256 digest of the plan's canonical JSON.
        deterministic_hash: Digest,
        plan: Plan,
        /// The skills that the plan uses, each pinned to a version and manifest digest.
        pins: Vec<Pin>,
        source: PlanSource,
        compiler_version: u32,
        /// Likely mistakes that do not prevent the plan from running.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        warnings: Vec<Finding>,
        /// The log position of the catalog that the plan was compiled against.
        catalogue: u64,
        #[serde(rename = "factsdigest")]
        facts_digest: Digest,
    }

    PlanRejected {
        execution_id: ExecutionId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plan_id: Option<PlanId>,
        rejected_at: Timestamp,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reasons: Option<Vec<String>>,
        cause: RejectionCause,
        findings: Vec<Finding>,
        /// Whether the rejection ends the execution. If not, the execution waits for another draft.
        #[serde(rename = "final")]
        is_final: bool,
        /// The log position of the catalog that the decision was based on. Omitted if no draft was received.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        catalogue: Option<u64>,
        #[serde(rename = "factsdigest", default, skip_serializing_if = "Option::is_none")]
        facts_digest: Option<Digest>,
    }
}

/// The source of a plan's draft.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    rename_all = "camelCase",
    rename_all_fields = "camelCase",
    tag = "kind"
)]
pub enum PlanSource {
    /// The draft was included in the intent.
    Intent,
    /// A playbook of an installed skill, with the intent's parameters.
    Playbook {
        skill: SkillKey,
        name: String,
        /// The digest of the playbook's canonical JSON.
        digest: Digest,
        params_digest: Digest,
    },
    /// A draft from an external planner.
    Draft { draft_id: DraftId },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RejectionCause {
    Compile,
    DraftTimeout,
    Policy,
}
