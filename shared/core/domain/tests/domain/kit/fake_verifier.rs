//! A fake verifier whose verdicts the test sets for each policy and step.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    facts::{
        ApprovalRule, Deputy, Eligible, FACTS_VERSION, Facts, PlanFlow, StepFacts, StepVerdict,
    },
    ids::{PrincipalId, StepId},
    manifest::{DeclaredRisk, Effect},
    plan::{Plan, PlanStep, RiskTier, Verdict},
};
use domain::execution::verification::PlanEvaluation;

use super::actors::{HOUR, actor};

/// The verdicts that a test has set, by policy and step. All other steps run automatically.
#[derive(Clone, Default)]
pub struct FakeVerifier {
    by_policy: BTreeMap<(Digest, StepId), FakeVerdict>,
}

#[derive(Clone)]
pub struct FakeVerdict {
    pub verdict: Verdict,
    pub tier: RiskTier,
    pub approval: Option<ApprovalRule>,
}

pub fn autonomous() -> FakeVerdict {
    FakeVerdict {
        verdict: Verdict::Autonomous,
        tier: RiskTier::Low,
        approval: None,
    }
}

/// A verdict that requires one approval within an hour.
pub fn assist() -> FakeVerdict {
    FakeVerdict {
        verdict: Verdict::Assist,
        tier: RiskTier::Medium,
        approval: Some(rule(1)),
    }
}

pub fn blocked() -> FakeVerdict {
    FakeVerdict {
        verdict: Verdict::Blocked,
        tier: RiskTier::Blocked,
        approval: None,
    }
}

pub fn rule(quorum: u32) -> ApprovalRule {
    ApprovalRule {
        edit_and_approve: false,
        lists: [].into(),
        quorum,
        eligible: [Eligible::Grant("execution.approve".to_owned())].into(),
        expires_after_ms: u64::try_from(HOUR).unwrap(),
        plan_hash_required: false,
        deputies: [].into(),
    }
}

impl FakeVerdict {
    pub fn quorum(mut self, quorum: u32) -> Self {
        self.approval = Some(rule(quorum));
        self
    }

    /// Raises the risk to high, with the approval rule that the default policy requires.
    pub fn high(mut self) -> Self {
        self.tier = RiskTier::High;
        self.approval = Some(ApprovalRule {
            plan_hash_required: true,
            ..rule(1)
        });
        self
    }

    /// Adds a deputy to the approval rule.
    pub fn or(mut self, deputy: Deputy) -> Self {
        self.approval.as_mut().unwrap().deputies.insert(deputy);
        self
    }

    /// Makes this user the only eligible approver.
    pub fn by(mut self, person: &str) -> Self {
        let only: PrincipalId = person.parse().unwrap();
        self.approval = Some(ApprovalRule {
            eligible: [Eligible::Principal(only)].into(),
            ..rule(1)
        });
        self
    }
}

impl FakeVerifier {
    pub fn set(&mut self, policy: Digest, step: &str, verdict: FakeVerdict) {
        self.by_policy
            .insert((policy, step.parse().unwrap()), verdict);
    }

    /// Returns the verdict for a step. Without a policy, every step is blocked.
    pub fn step(&self, policy: Option<Digest>, step: &StepId, dynamic: bool) -> StepVerdict {
        let verdict = match policy {
            None => blocked(),
            Some(policy) => self
                .by_policy
                .get(&(policy, step.clone()))
                .cloned()
                .unwrap_or_else(autonomous),
        };
        StepVerdict {
            verdict: verdict.verdict,
            tier: verdict.tier,
            reasons: match verdict.verdict {
                Verdict::Autonomous => Vec::new(),
                Verdict::Assist => vec!["a human decides".to_owned()],
                Verdict::Blocked => vec!["forbidden".to_owned()],
            },
            policy_ids: Vec::new(),
            approval: verdict.approval,
            dynamic,
            excludes_standing: false,
            excludes_batch: false,
            counts_as_automatic: false,
            lowered_by: Vec::new(),
            confirmation: None,
            confirmable: None,
            waived: None,
            denied_by: Vec::new(),
            causes: Vec::new(),
        }
    }

    pub fn plan(&self, policy: Option<Digest>, plan: &Plan) -> PlanEvaluation {
        let steps: BTreeMap<StepId, StepVerdict> = plan
            .steps
            .iter()
            .map(|step| {
                (
                    step.id.clone(),
                    self.step(policy, &step.id, step.has_bindings()),
                )
            })
            .collect();
        let verdict = steps.values().map(|step| step.verdict).max();
        let tier = steps.values().map(|step| step.tier).max();
        PlanEvaluation {
            facts: facts(plan),
            verdict: verdict.unwrap_or(Verdict::Blocked),
            requires_approval: verdict == Some(Verdict::Assist),
            risk_tier: tier.unwrap_or(RiskTier::Blocked),
            steps,
        }
    }
}

fn facts(plan: &Plan) -> Facts {
    Facts {
        version: FACTS_VERSION,
        actor: actor("sam"),
        channel: None,
        mode: contracts::plan::Mode::Autonomous,
        signals: BTreeSet::new(),
        sightings: Vec::new(),
        flow: PlanFlow::default(),
        steps: plan
            .steps
            .iter()
            .map(|step| (step.id.clone(), step_facts(step, !step.has_bindings())))
            .collect(),
    }
}

pub fn step_facts(step: &PlanStep, inputs_known: bool) -> StepFacts {
    StepFacts {
        batch: None,
        batch_size: None,
        max_polls: None,
        task: None,
        other_payments: None,
        requires_approval: false,
        bundle_labels: BTreeSet::new(),
        lost_grants: BTreeSet::new(),
        drafter: None,
        doubtful_inputs: BTreeSet::new(),
        bundle_inputs: BTreeMap::new(),
        flow: None,
        uses: step.uses.clone(),
        action: step.action.clone(),
        publisher: "acme".to_owned(),
        effect: if step.action.as_str().starts_with("pay") {
            Effect::Money
        } else {
            Effect::Write
        },
        declared_risk: DeclaredRisk::Low,
        labels: BTreeSet::new(),
        uses_secrets: step.uses_secrets(),
        undoes: step.undoes.is_some(),
        inputs_known,
        amount: None,
        unread_amount: Vec::new(),
        signals: BTreeSet::new(),
        sightings: Vec::new(),
        inputs: BTreeMap::new(),
        time: None,
        limits: BTreeMap::new(),
    }
}
