//! The `controlPlane.plan.*` operations, which compile and verify plans.

use serde_json::{Map, Value};

use crate::{
    canonical::Digest,
    ids::{ExecutionId, IntentId, PlanId},
    plan::{RiskTier, Verdict},
    position::Positions,
    time::Timestamp,
};

pub const DECLINE_CHARS_MAX: usize = 1000;

message! {
    /// `controlPlane.plan.compile`: Submits a draft to an execution that is waiting for one. If `draft` is omitted,
    /// the operation waits until the plan is compiled and returns it.
    input CompileInput {
        execution_id: ExecutionId,
        intent_id: IntentId,
    }, optional {
        /// The model that wrote the draft, recorded for auditing.
        planner_model: String,
        /// The SHA-256 digest of the request to that model, recorded for auditing.
        prompt_digest: Digest,
        draft: Map<String, Value>,
        /// Instead of `draft`, the reason why the intent cannot be planned. The execution is rejected, so the response is
        /// `PLAN_REJECTED` with the finding `DRAFT_DECLINED`.
        #[schemars(extend("minLength" = 1, "maxLength" = DECLINE_CHARS_MAX))]
        decline: String,
    }

    output CompileOutput {
        plan_id: PlanId,
        compiled_at: Timestamp,
        step_count: u32,
        /// The SHA-256 digest of the plan's canonical JSON.
        deterministic_hash: Digest,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.plan.verify`: Re-evaluates a plan against the active policy before it starts.
    input VerifyInput {
        execution_id: ExecutionId,
        plan_id: PlanId,
    }, optional {
        /// The bundle that the caller expects to be active. The request is rejected if a different bundle is
        /// active.
        policy_version: String,
    }

    output VerifyOutput {
        verdict: Verdict,
        requires_approval: bool,
        verified_at: Timestamp,
    }, optional {
        blocked_reasons: Vec<String>,
        risk_tier: RiskTier,
        /// The hash of the active bundle. Omitted if no policy is active, in which case the plan is blocked.
        policy_version: Digest,
        plan_hash: Digest,
        position: Positions,
    }
}
