//! The risk tier of a step: the highest of the tiers implied by its effect, the risk that its publisher declares,
//! its facts, and the `@risk` of the deciding policies.

use std::collections::BTreeSet;

use contracts::{
    facts::{Facts, Sighting, StepFacts},
    manifest::{DeclaredRisk, Effect},
    plan::RiskTier,
};
use serde::Serialize;

use crate::{
    dependencies::InputFact,
    engine::{Engine, Ruling},
    flow, reclassification, request,
};

/// A minimum risk tier for a step, with the reason for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cause {
    pub tier: RiskTier,
    pub because: String,
}

impl Cause {
    fn new(tier: RiskTier, because: impl Into<String>) -> Self {
        Self {
            tier,
            because: because.into(),
        }
    }
}

/// Returns the minimum tier for an effect, regardless of policies and inputs.
pub const fn for_effect(effect: Effect) -> RiskTier {
    match effect {
        Effect::Read | Effect::Write => RiskTier::Low,
        Effect::External | Effect::Money => RiskTier::Medium,
        Effect::Irreversible => RiskTier::High,
    }
}

pub const fn for_declared_risk(risk: DeclaredRisk) -> RiskTier {
    match risk {
        DeclaredRisk::Low => RiskTier::Low,
        DeclaredRisk::Medium => RiskTier::Medium,
        DeclaredRisk::High => RiskTier::High,
    }
}

/// Returns the minimum tier that an action's declaration implies.
pub(crate) fn for_declaration(step: &StepFacts) -> RiskTier {
    for_effect(step.effect).max(for_declared_risk(step.declared_risk))
}

/// Like [`causes_from_facts`], for a call whose declared risk may have been lowered.
pub(crate) fn causes_of_call(facts: &Facts, step: &StepFacts, is_lowered: bool) -> Vec<Cause> {
    if is_lowered {
        causes_from_facts(facts, &reclassification::lowered(step.clone()))
    } else {
        causes_from_facts(facts, step)
    }
}

/// Returns the causes that follow from the facts alone, without policies. Never empty.
pub fn causes_from_facts(facts: &Facts, step: &StepFacts) -> Vec<Cause> {
    let mut causes = vec![
        Cause::new(
            for_effect(step.effect),
            format!("its effect is `{}`", request::effect(step.effect)),
        ),
        Cause::new(
            for_declared_risk(step.declared_risk),
            format!(
                "its publisher declares the risk `{}`",
                request::risk(step.declared_risk)
            ),
        ),
    ];
    for label in ["external", "money"] {
        if step.labels.contains(label) {
            causes.push(Cause::new(
                RiskTier::Medium,
                format!("it is labeled `{label}`"),
            ));
        }
    }
    if step.uses_secrets {
        causes.push(Cause::new(RiskTier::Medium, "it receives a secret"));
    }
    if !step.unread_amount.is_empty() {
        causes.push(Cause::new(RiskTier::High, "its amount cannot be read"));
    } else if step.moves_money() && step.inputs_known && step.amount.is_none() {
        causes.push(Cause::new(
            RiskTier::High,
            "it moves an unspecified amount of money",
        ));
    }
    if facts.flow_for(step).sensitive_data_leaves && flow::sends_externally(step) {
        causes.push(Cause::new(
            RiskTier::High,
            "the plan sends data derived from secrets or personal data to an external system",
        ));
    }
    if !facts.signals.is_empty() {
        causes.push(Cause::new(
            RiskTier::High,
            "the intent's text contains a risk signal",
        ));
    }
    if !step.signals.is_empty() {
        causes.push(Cause::new(
            RiskTier::High,
            "its inputs contain a risk signal",
        ));
    }
    // Block the step, because an approver cannot review invisible content.
    if text_signals(facts, step).any(|sighting| sighting.unreadable) {
        causes.push(Cause::new(
            RiskTier::Blocked,
            "the request contains a hidden message",
        ));
    }
    causes
}

/// Returns a high-risk cause if a budget total is unknown, because the budget might be exhausted.
pub(crate) fn cause_from_limits(unknown_totals: &BTreeSet<InputFact>) -> Option<Cause> {
    let because = "its policies depend on a budget whose total is unknown";
    (!unknown_totals.is_empty()).then(|| Cause::new(RiskTier::High, because))
}

/// Returns the signals in the intent's text, followed by those in the step's inputs.
pub(crate) fn text_signals<'a>(
    facts: &'a Facts,
    step: &'a StepFacts,
) -> impl Iterator<Item = &'a Sighting> {
    facts.sightings.iter().chain(&step.sightings)
}

/// Returns the causes that follow from the `@risk` of the deciding policies. The tier of a policy that depends on
/// unknown facts is capped at `high`, because such a policy must not block the step.
pub(crate) fn causes_from_policies(engine: &Engine, ruling: &Ruling) -> Vec<Cause> {
    let of = |id: &String| {
        let tier = engine.policies.get(id)?.annotations.risk?;
        Some(Cause::new(tier, format!("policy `{id}` sets this risk")))
    };
    let definite = ruling.definite.iter().filter_map(of);
    let uncertain = ruling.provisional.union(&ruling.constraining);
    let provisional = uncertain.filter_map(of).map(|cause| Cause {
        tier: cause.tier.min(RiskTier::High),
        ..cause
    });
    definite.chain(provisional).collect()
}

pub(crate) fn highest(causes: &[Cause]) -> RiskTier {
    causes
        .iter()
        .map(|cause| cause.tier)
        .max()
        .unwrap_or(RiskTier::Low)
}
