//! Events written by the verifier: verdicts on plans and steps, and the results of skill installation and policy
//! activation requests.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    bundle::BundleFinding,
    canonical::Digest,
    facts::{Facts, StepFacts, StepVerdict},
    ids::{
        ExecutionId, Fingerprint, InstallationId, PlanId, RunId, SkillKey, SkillVersion, StepId,
    },
    limit::{BudgetChange, Tally},
    manifest::{VerificationIssue, VerificationReport},
    plan::{RiskTier, Verdict},
    time::Timestamp,
};

payload! {
    /// The verdict on a plan. It is also recorded for blocked plans.
    PlanVerified {
        execution_id: ExecutionId,
        plan_id: PlanId,
        verdict: Verdict,
        requires_approval: bool,
        risk_tier: RiskTier,
        steps: BTreeMap<StepId, StepVerdict>,
        facts: Facts,
        /// Identifies the effect of each payment, message or irreversible call whose inputs are known.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        effects: BTreeMap<StepId, Fingerprint>,
        /// The hash of the active bundle. Omitted if no policy is active, in which case the plan is denied.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        policy_version: Option<Digest>,
        engine_version: String,
        verified_at: Timestamp,
        catalogue: u64,
        #[serde(rename = "factsdigest")]
        facts_digest: Digest,
    }

    /// A step was re-evaluated because its inputs became known or the policy changed.
    StepJudged {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        /// The version of the `execution.step.proposed` event that this event responds to.
        answers: u64,
        inputs_digest: Digest,
        /// The new verdict with its reasons, risk tier and approval rule, as top-level fields of the event.
        #[serde(flatten)]
        verdict: StepVerdict,
        facts: StepFacts,
        /// Identifies the effect of a payment, a message or an irreversible call.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        effect_id: Option<Fingerprint>,
        /// The same for each item of a batch that is not denied, so that a rejection or a failure covers those that never start.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        item_effects: Vec<Fingerprint>,
        /// The budgets that the step now counts against, because this verdict allows it to start.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        counts: BTreeSet<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        policy_version: Option<Digest>,
        engine_version: String,
        judged_at: Timestamp,
        catalogue: u64,
        #[serde(rename = "factsdigest")]
        facts_digest: Digest,
    }

    /// A budget total changed. The event contains the complete new total, so the latest event is sufficient to
    /// evaluate a step.
    BudgetUpdated {
        /// The name of the budget in the policy bundle's `limits`.
        name: String,
        /// The time window: an hour, day or month.
        window: String,
        change: BudgetChange,
        /// The sum of all reservations that have not been released.
        reserved: Tally,
        /// Totals that earlier releases stored outside the log, keyed by ID. They also count against the budget.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        imported: BTreeMap<Digest, Tally>,
        updated_at: Timestamp,
    }

    SkillInstalled {
        installation_id: InstallationId,
        skill_key: SkillKey,
        version: SkillVersion,
        installed_at: Timestamp,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        publisher: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        provenance: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        manifest_digest: Option<Digest>,
        /// The digest of the trust configuration that the skill was verified against.
        trust_digest: Digest,
        report: VerificationReport,
        catalogue: u64,
    }

    SkillRejected {
        installation_id: InstallationId,
        skill_key: SkillKey,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<SkillVersion>,
        rejected_at: Timestamp,
        reason: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        provenance: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        manifest_digest: Option<Digest>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        issues: Option<Vec<VerificationIssue>>,
        trust_digest: Digest,
        report: VerificationReport,
        catalogue: u64,
    }

    PolicyActivated {
        hash: Digest,
        findings: Vec<BundleFinding>,
        engine_version: String,
        activated_at: Timestamp,
    }

    PolicyRefused {
        hash: Digest,
        findings: Vec<BundleFinding>,
        engine_version: String,
        refused_at: Timestamp,
    }
}

impl PlanVerified {
    /// Returns the initial verdict on a step. A batch item has the verdict of its batch.
    pub fn step(&self, id: &StepId) -> Option<&StepVerdict> {
        self.steps
            .get(id)
            .or_else(|| self.steps.get(self.facts.planned(id)?.0))
    }
}
