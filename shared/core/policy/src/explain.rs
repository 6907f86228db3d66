//! Explains a verdict using only the recorded facts, the recorded verdict and the bundle.

use std::collections::BTreeMap;

use cedar_policy::Effect;
use contracts::{
    facts::{Actor, Facts, PlanFlow, StepFacts, StepVerdict, TextSignal},
    ids::StepId,
    plan::Mode,
};
use serde::Serialize;

use crate::{annotations::Annotations, engine::Engine, tier};

/// The explanation of the verdicts on a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    pub actor: Actor,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
    pub mode: Mode,
    pub signals: Vec<TextSignal>,
    pub flow: PlanFlow,
    pub steps: BTreeMap<StepId, StepExplanation>,
}

/// The explanation of the verdict on a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StepExplanation {
    pub verdict: StepVerdict,
    pub facts: StepFacts,
    /// The causes of the risk tier, strongest first.
    pub tier: Vec<tier::Cause>,
    pub policies: Vec<PolicyExplanation>,
    /// The IDs of the policies that were evaluated.
    pub considered: Vec<String>,
}

/// A policy that determined the verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyExplanation {
    pub id: String,
    /// Omitted if the given bundle has no such policy because the verdict came from a different bundle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<PolicyText>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyText {
    pub file: String,
    /// `permit` or `forbid`.
    pub effect: &'static str,
    pub annotations: Annotations,
    pub text: String,
}

/// Explains the verdicts on a plan, as recorded in `plan.verified`.
pub fn explain(
    engine: Option<&Engine>,
    facts: &Facts,
    verdicts: &BTreeMap<StepId, StepVerdict>,
) -> Explanation {
    Explanation {
        actor: facts.actor.clone(),
        channel: facts.channel.clone(),
        mode: facts.mode,
        signals: facts.signals.iter().copied().collect(),
        flow: facts.flow,
        steps: facts
            .steps
            .iter()
            .filter_map(|(id, step)| {
                let verdict = verdicts.get(id)?;
                Some((id.clone(), explain_step(engine, facts, step, verdict)))
            })
            .collect(),
    }
}

/// Explains the verdict on a step, given the facts that it was based on. The verdict may be from a re-evaluation.
pub fn explain_step(
    engine: Option<&Engine>,
    plan_facts: &Facts,
    step: &StepFacts,
    verdict: &StepVerdict,
) -> StepExplanation {
    let policies: Vec<PolicyExplanation> = verdict
        .policy_ids
        .iter()
        .map(|id| PolicyExplanation {
            id: id.clone(),
            policy: engine.and_then(|engine| policy_text(engine, id)),
        })
        .collect();
    let mut causes = tier::causes_of_call(plan_facts, step, !verdict.lowered_by.is_empty());
    // The facts of a whole batch contain no budget usage.
    let unknown_totals = if step.batch.is_none() {
        engine.map(|engine| engine.undeterminable_totals(step))
    } else {
        None
    };
    causes.extend(tier::cause_from_limits(&unknown_totals.unwrap_or_default()));
    for PolicyExplanation { id, policy } in &policies {
        let declared_risk = policy.as_ref().and_then(|policy| policy.annotations.risk);
        causes.extend(declared_risk.map(|tier| tier::Cause {
            tier: tier.min(verdict.tier),
            because: format!("policy `{id}` sets this risk"),
        }));
    }
    causes.sort_by_key(|cause| std::cmp::Reverse(cause.tier));
    StepExplanation {
        verdict: verdict.clone(),
        facts: step.clone(),
        tier: causes,
        policies,
        considered: engine
            .map(|engine| engine.applicable_policies(&step.uses.key, &step.action))
            .unwrap_or_default()
            .into_iter()
            .map(str::to_owned)
            .collect(),
    }
}

fn policy_text(engine: &Engine, id: &str) -> Option<PolicyText> {
    let Some(policy) = engine.policies.get(id) else {
        return policy_text(
            engine.pending.as_ref()?,
            id.strip_suffix(crate::pending::SUFFIX)?,
        );
    };
    Some(PolicyText {
        file: policy.file.clone(),
        effect: match policy.effect {
            Effect::Permit => "permit",
            Effect::Forbid => "forbid",
        },
        annotations: policy.annotations.clone(),
        text: policy.text.clone(),
    })
}
