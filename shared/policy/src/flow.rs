//! The combined effects of a plan's steps.
//!
//! A step reads secrets if its action is labelled `secret` or if its inputs name a secret. Its
//! output may then contain the secret. It reads personal data if it has the label `personal`. It
//! sends outside by its effect or the labels `external` and `open-world`, and moves money by its
//! effect or the label `money`.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{Amount, Facts, PlanFlow, StepFacts},
    ids::StepId,
    limit::Tally,
    manifest::{Effect, OPEN_WORLD},
    plan::Plan,
};
use domain::binding::{self, Bound, Place};
use serde_json::Value;

pub fn of(plan: &Plan, facts: &BTreeMap<StepId, StepFacts>) -> PlanFlow {
    let any = |is: fn(&StepFacts) -> bool| facts.values().any(is);
    let sensitive = carrying_sensitive_data(plan, facts);
    PlanFlow {
        reads_secrets: any(reads_secrets),
        reads_personal_data: any(reads_personal_data),
        sends_outside: any(sends_outside),
        moves_money: any(StepFacts::moves_money),
        sensitive_data_leaves: plan.steps.iter().any(|step| {
            facts.get(&step.id).is_some_and(sends_outside)
                && (step.uses_secrets()
                    || sources(&step.with).iter().any(|source| match source {
                        Source::Step(id) => sensitive.contains(id),
                        Source::Unclear => !sensitive.is_empty(),
                    }))
        }),
    }
}

/// The money that all steps of a plan move together, where `id` is as `step` describes it. What undoes
/// a step moves its money back and does not count, but for its own question. Returns `None` if any amount
/// is not known, or if they are in several currencies.
pub fn moved(plan: &Facts, id: &StepId, step: &StepFacts) -> Option<Amount> {
    let others = match &step.other_payments {
        _ if step.undoes => Tally::default(),
        Some(current) => current.clone(),
        None => planned_besides(plan, id),
    };
    if step.moves_money() {
        others.plus(&step.share()).amount
    } else {
        others.amount
    }
}

/// The money that the plan's other steps move, as far as it was known before the first one ran.
pub fn planned_besides(plan: &Facts, id: &StepId) -> Tally {
    let others = plan.steps.iter();
    let others = others.filter(|(other, it)| *other != id && !it.undoes && it.moves_money());
    others.fold(Tally::default(), |sum, (_, step)| sum.plus(&step.share()))
}

pub fn sends_outside(step: &StepFacts) -> bool {
    step.effect == Effect::External
        || step.labels.contains("external")
        || step.labels.contains(OPEN_WORLD)
}

fn reads_secrets(step: &StepFacts) -> bool {
    step.uses_secrets || step.labels.contains("secret")
}

fn reads_personal_data(step: &StepFacts) -> bool {
    step.labels.contains("personal")
}

/// The steps whose outputs may contain secrets or personal data, which they read themselves or took
/// from the outputs of other steps.
fn carrying_sensitive_data<'a>(
    plan: &'a Plan,
    facts: &BTreeMap<StepId, StepFacts>,
) -> BTreeSet<&'a StepId> {
    let mut carrying: BTreeSet<&StepId> = plan
        .steps
        .iter()
        .filter(|step| {
            facts
                .get(&step.id)
                .is_some_and(|step| reads_secrets(step) || reads_personal_data(step))
        })
        .map(|step| &step.id)
        .collect();
    loop {
        let before = carrying.len();
        for step in &plan.steps {
            let takes = sources(&step.with).iter().any(|source| match source {
                Source::Step(id) => carrying.contains(id),
                Source::Unclear => !carrying.is_empty(),
            });
            if takes {
                carrying.insert(&step.id);
            }
        }
        if carrying.len() == before {
            return carrying;
        }
    }
}

enum Source {
    Step(StepId),
    /// A binding that names no step counts as a binding to every step. The compiler lets no such
    /// binding through.
    Unclear,
}

fn sources(with: &Value) -> Vec<Source> {
    let of_binding = |bound: Bound| match bound.binding {
        Ok(binding) => binding
            .references()
            .map(|reference| match &reference.place {
                Place::Output { step, .. } => Source::Step(step.clone()),
                Place::Param(_) | Place::Item(_) => Source::Unclear,
            })
            .collect(),
        Err(_) => vec![Source::Unclear],
    };
    binding::find(with)
        .into_iter()
        .flat_map(of_binding)
        .collect()
}
