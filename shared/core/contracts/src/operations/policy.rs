//! The `controlPlane.policy.*` operations, which manage policy bundles and explain or simulate verdicts.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::bounds::LIMIT_MAX;
use crate::{
    bundle::{Bundle, BundleFinding},
    canonical::Digest,
    facts::{ApprovalRule, StepVerdict},
    ids::{ExecutionId, PrincipalId, SkillKey, StepId},
    plan::{RiskTier, Verdict},
    position::Positions,
    time::Timestamp,
};

/// The maximum length of an activation's message.
pub const MESSAGE_CHARS_MAX: usize = 300;

message! {
    /// `controlPlane.policy.explain`: Explains the latest verdict on a plan or step.
    input ExplainInput {
        execution_id: ExecutionId,
    }, optional {
        /// The step to explain. If omitted, the whole plan is explained.
        step_id: StepId,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ExplainOutput {
        verdict: Verdict,
        risk_tier: RiskTier,
        /// The hash of the bundle, or `none` if no policy was active, in which case the plan is blocked.
        policy_version: String,
    }, optional {
        reasons: Vec<String>,
        step_id: StepId,
        /// The policies that determined the verdict.
        policies: Vec<DecidingPolicy>,
        /// The facts that the policies evaluated.
        facts: Map<String, Value>,
        /// The approval rule for each step that requires approval.
        approvals: BTreeMap<StepId, ApprovalRule>,
        /// The result of re-evaluating the recorded facts against the recorded policy now.
        reevaluation: Reevaluation,
        /// The version of the policy engine that produced the verdict.
        engine_version: String,
        /// The log position of the catalog (installed skills and active policy) that the verdict was based on.
        catalogue: u64,
        position: Positions,
    }

    /// The result of checking that the same policy and facts still produce the same verdict.
    output Reevaluation {
    }, optional {
        /// Whether the result is unchanged. Omitted if this cannot be determined; see `reason`.
        same: bool,
        /// The new verdict, if it differs.
        verdict: Verdict,
        risk_tier: RiskTier,
        /// The steps whose verdict differs.
        steps: Vec<StepId>,
        /// The version of the policy engine used for the re-evaluation.
        engine_version: String,
        /// The reason the result could not be determined.
        reason: String,
    }

    output DecidingPolicy {
        id: String,
    }, optional {
        /// The policy's effect: `permit` or `forbid`.
        effect: String,
        /// The bundle file that contains the policy.
        file: String,
        /// The steps whose verdict the policy determined.
        steps: Vec<StepId>,
        /// The policy's Cedar source.
        text: String,
        annotations: BTreeMap<String, String>,
    }

    /// `controlPlane.policy.activate`: Activates a policy bundle. Not in the reference contract.
    input ActivateInput {
        bundle: Bundle,
    }, optional {
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        activated_by: PrincipalId,
        /// The hash of the bundle that this one replaces. If another is active, the request is rejected.
        based_on: Digest,
        /// What the bundle changes, and why: one line for the policy history. It is kept permanently.
        #[schemars(length(min = 1, max = MESSAGE_CHARS_MAX))]
        message: String,
    }

    output ActivateOutput {
        /// The SHA-256 digest of the bundle's canonical JSON.
        hash: Digest,
        status: BundleStatus,
        findings: Vec<BundleFinding>,
        activated_at: Timestamp,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.policy.list`: Lists bundle activation requests, newest first, with the requester and the
    /// period in which each bundle was active. A bundle appears once per request. Not in the reference contract.
    input ListInput {
    }, optional {
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<BundleSummary>,
        /// The total number of matching items, regardless of `limit`.
        total: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        position: Positions,
    }

    output BundleSummary {
        /// The SHA-256 digest of the bundle's canonical JSON.
        hash: Digest,
        status: BundleState,
        requested_at: Timestamp,
        requested_by: PrincipalId,
    }, optional {
        /// The time the verifier accepted or rejected the bundle. An accepted bundle became active at this time.
        answered_at: Timestamp,
        /// The time another bundle replaced this one.
        replaced_at: Timestamp,
        /// The message of the request.
        message: String,
    }

    /// `controlPlane.policy.get`: Returns a bundle as it was submitted. Not in the reference contract.
    input GetInput {
    }, optional {
        /// The hash of the bundle. Defaults to the active bundle.
        hash: Digest,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output GetOutput {
        summary: BundleSummary,
        bundle: Bundle,
        /// The reasons the bundle was rejected.
        findings: Vec<BundleFinding>,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.policy.simulate`: Evaluates past plans against a different bundle, newest first, using the
    /// facts recorded with their verdicts. Budget usage is computed from the recorded steps, as that bundle would
    /// have counted them. This is a dry run: it affects no decisions and stores nothing. Not in the reference
    /// contract.
    input SimulateInput {
        bundle: Bundle,
    }, optional {
        /// Simulates only this execution.
        execution_id: ExecutionId,
        /// Simulates only executions whose plan uses this skill.
        skill_key: SkillKey,
        /// Simulates only executions created at or after this time.
        created_from: Timestamp,
        /// Simulates only executions created before this time.
        created_to: Timestamp,
        /// The maximum number of executions to examine. Fewer are examined if the simulation takes too long.
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response. Use the same bundle and filters.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output SimulateOutput {
        /// The SHA-256 digest of the bundle's canonical JSON.
        hash: Digest,
        /// The number of executions that were re-evaluated.
        judged: u32,
        /// The number of re-evaluated executions whose result is provisional. They have steps whose inputs were
        /// never known, because they depend on steps that did not run. Such steps could receive a stricter verdict
        /// when re-evaluated before they start.
        provisional: u32,
        /// The executions whose verdict would change.
        changed: Vec<ChangedVerdict>,
        /// The executions that have a verdict but could not be re-evaluated.
        not_judged: Vec<NotJudged>,
    }, optional {
        /// The cursor for older executions. Omitted if there are none.
        next_cursor: String,
        position: Positions,
    }

    output ChangedVerdict {
        execution_id: ExecutionId,
        created_at: Timestamp,
        /// The direction of the change. It is `looser` if any step's verdict is looser.
        change: Change,
        /// The recorded verdict, which is that of the strictest step.
        was: Ruling,
        now: Ruling,
        /// The steps whose verdict would change.
        steps: BTreeMap<StepId, ChangedStep>,
    }

    output Ruling {
        verdict: Verdict,
        risk_tier: RiskTier,
    }

    /// A step's recorded and simulated verdicts. If the step was re-evaluated, the later verdict is used.
    output ChangedStep {
        was: StepVerdict,
        now: StepVerdict,
    }, optional {
        /// The call and its actual outcome, in plain words.
        call: super::summary::CallSummary,
    }

    output NotJudged {
        execution_id: ExecutionId,
        reason: String,
    }
}

/// How a different bundle would change a verdict.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// A blocked step would be allowed, or an approval would need fewer approvers, accept different approvers, or
    /// stay open longer.
    Looser,
    Stricter,
}

/// The status of a bundle.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum BundleState {
    /// The verifier has not processed the request yet.
    Requested,
    Active,
    /// Another bundle has since been activated.
    Replaced,
    Refused,
}

impl BundleState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Requested => "requested",
            Self::Active => "active",
            Self::Replaced => "replaced",
            Self::Refused => "refused",
        }
    }
}

/// The result of an activation request.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum BundleStatus {
    Activated,
    Refused,
}
