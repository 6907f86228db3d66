//! The risk of a step. It is the strongest of the risks that follow from its effect, its
//! publisher's declaration, the facts, and the `@risk` of the deciding policies.

use std::collections::BTreeSet;

use contracts::{
    facts::{Facts, Sighting, StepFacts},
    manifest::{DeclaredRisk, Effect},
    plan::RiskTier,
};
use serde::Serialize;

use crate::{
    dependence::InputFact,
    engine::{Engine, Ruling},
    flow, request,
};

/// A cause that gives a step at least this tier.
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

/// The tier that an effect alone gives a step, whatever policies and inputs say.
pub const fn of_effect(effect: Effect) -> RiskTier {
    match effect {
        Effect::Read | Effect::Write => RiskTier::Low,
        Effect::External | Effect::Money => RiskTier::Medium,
        Effect::Irreversible => RiskTier::High,
    }
}

pub const fn of_declared_risk(risk: DeclaredRisk) -> RiskTier {
    match risk {
        DeclaredRisk::Low => RiskTier::Low,
        DeclaredRisk::Medium => RiskTier::Medium,
        DeclaredRisk::High => RiskTier::High,
    }
}

/// The causes that follow from the facts, without policies. Never empty.
pub fn of_facts(facts: &Facts, step: &StepFacts) -> Vec<Cause> {
    let mut causes = vec![
        Cause::new(
            of_effect(step.effect),
            format!("its effect is `{}`", request::effect(step.effect)),
        ),
        Cause::new(
            of_declared_risk(step.declared_risk),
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
                format!("it is labelled `{label}`"),
            ));
        }
    }
    if step.uses_secrets {
        causes.push(Cause::new(RiskTier::Medium, "it is given a secret"));
    }
    if !step.unread_amount.is_empty() {
        causes.push(Cause::new(
            RiskTier::High,
            "the amount that it declares cannot be read",
        ));
    } else if step.moves_money() && step.inputs_known && step.amount.is_none() {
        causes.push(Cause::new(
            RiskTier::High,
            "it moves an amount of money that is not stated",
        ));
    }
    if facts.flow.sensitive_data_leaves && flow::sends_outside(step) {
        causes.push(Cause::new(
            RiskTier::High,
            "the plan sends outside what comes from secrets or personal data",
        ));
    }
    if !facts.signals.is_empty() {
        causes.push(Cause::new(
            RiskTier::High,
            "the text of the intent carries a risk signal",
        ));
    }
    if !step.signals.is_empty() {
        causes.push(Cause::new(
            RiskTier::High,
            "a text among its inputs carries a risk signal",
        ));
    }
    // Nobody can approve what nobody can read.
    if said_by_texts(facts, step).any(|sighting| sighting.unreadable) {
        causes.push(Cause::new(
            RiskTier::Blocked,
            "a text says something that no reader sees",
        ));
    }
    causes
}

/// A limit that cannot be told might be used up.
pub(crate) fn of_limits(blind: &BTreeSet<InputFact>) -> Option<Cause> {
    let because = "a limit that policies on it read cannot be told";
    (!blind.is_empty()).then(|| Cause::new(RiskTier::High, because))
}

/// The signals in the text of the intent, and then those in the step's inputs.
pub(crate) fn said_by_texts<'a>(
    facts: &'a Facts,
    step: &'a StepFacts,
) -> impl Iterator<Item = &'a Sighting> {
    facts.sightings.iter().chain(&step.sightings)
}

/// The causes that follow from the deciding policies. A policy that rests on unknown facts gives
/// `high` at most, because it may not block.
pub(crate) fn of_policies(engine: &Engine, ruling: &Ruling) -> Vec<Cause> {
    let of = |id: &String| {
        let tier = engine.policies.get(id)?.annotations.risk?;
        Some(Cause::new(tier, format!("policy `{id}` says so")))
    };
    let settled = ruling.settled.iter().filter_map(of);
    let unsettled = ruling.unsettled.iter().filter_map(of).map(|cause| Cause {
        tier: cause.tier.min(RiskTier::High),
        ..cause
    });
    settled.chain(unsettled).collect()
}

pub(crate) fn strongest(causes: &[Cause]) -> RiskTier {
    causes
        .iter()
        .map(|cause| cause.tier)
        .max()
        .unwrap_or(RiskTier::Low)
}
