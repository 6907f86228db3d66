//! The combined effects and data flow of a plan's steps.
//!
//! A step reads secrets if its action is labeled `secret` or its inputs reference a secret. Its output may then
//! contain the secret. It reads personal data if it has the label `personal`. It sends data externally if its
//! effect is external or it has the label `external` or `open-world`. It moves money if it has the money effect or
//! the label `money`.

use std::collections::{BTreeMap, BTreeSet};

use compiler::binding::{self, LocatedBinding, ReferenceTarget};
use contracts::{
    facts::{Amount, Facts, PlanFlow, StepFacts},
    ids::StepId,
    limit::Tally,
    manifest::{Effect, OPEN_WORLD},
    plan::{Plan, PlanStep},
};

pub fn analyze(plan: &Plan, facts: &BTreeMap<StepId, StepFacts>) -> PlanFlow {
    let any = |is: fn(&StepFacts) -> bool| facts.values().any(is);
    let sensitive = carrying_sensitive_data(plan, facts);
    PlanFlow {
        reads_secrets: any(reads_secrets),
        reads_personal_data: any(reads_personal_data),
        sends_outside: any(sends_externally),
        moves_money: any(StepFacts::moves_money),
        sensitive_data_leaves: plan.steps.iter().any(|step| {
            facts.get(&step.id).is_some_and(sends_externally)
                && (step.uses_secrets()
                    || sources(plan, step).iter().any(|source| match source {
                        Source::Step(id) => sensitive.contains(id),
                        Source::Unknown => !sensitive.is_empty(),
                    }))
        }),
    }
}

/// Returns the total amount that the plan's steps move, using `step` as the facts for step `id`. A compensation
/// step moves money back, so it counts only when it is itself being evaluated. Returns `None` if any amount is
/// unknown or the currencies differ.
pub fn total_amount(plan: &Facts, id: &StepId, step: &StepFacts) -> Option<Amount> {
    let others = match &step.other_payments {
        _ if step.undoes => Tally::default(),
        Some(current) => current.clone(),
        None => other_steps_total(plan, id),
    };
    if step.moves_money() {
        others.plus(&step.total()).amount
    } else {
        others.amount
    }
}

/// Returns the total that the plan's other steps move, as known at planning time.
pub fn other_steps_total(plan: &Facts, id: &StepId) -> Tally {
    let others = plan.steps.iter();
    let others = others.filter(|(other, it)| *other != id && !it.undoes && it.moves_money());
    others.fold(Tally::default(), |sum, (_, step)| sum.plus(&step.total()))
}

pub fn sends_externally(step: &StepFacts) -> bool {
    step.effect == Effect::External
        || step.labels.contains("external")
        || step.labels.contains(OPEN_WORLD)
}

pub fn reads_secrets(step: &StepFacts) -> bool {
    step.uses_secrets || step.labels.contains("secret")
}

pub fn reads_personal_data(step: &StepFacts) -> bool {
    step.labels.contains("personal")
}

/// Returns the steps whose outputs may contain secrets or personal data, either read directly or taken from other
/// steps' outputs.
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
            let takes = sources(plan, step).iter().any(|source| match source {
                Source::Step(id) => carrying.contains(id),
                Source::Unknown => !carrying.is_empty(),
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
    /// A binding that references no step. It is treated as referencing every step, although the compiler rejects
    /// such bindings.
    Unknown,
}

fn sources(plan: &Plan, step: &PlanStep) -> Vec<Source> {
    let original = step
        .undoes
        .as_ref()
        .and_then(|it| plan.step(it))
        .unwrap_or(step);
    if let Some(batch) = &original.batch {
        let list = compiler::batch::source(&batch.items).and_then(|it| Some(it.step()?.0.clone()));
        return binding::sources(step)
            .into_iter()
            .chain(list)
            .map(Source::Step)
            .collect();
    }
    let of_binding = |bound: LocatedBinding| match bound.binding {
        Ok(binding) => binding
            .references()
            .map(|reference| match &reference.target {
                ReferenceTarget::Output { step, .. } => Source::Step(step.clone()),
                ReferenceTarget::Param(_) | ReferenceTarget::Item(_) => Source::Unknown,
            })
            .collect(),
        Err(_) => vec![Source::Unknown],
    };
    binding::find(&step.with)
        .into_iter()
        .flat_map(of_binding)
        .collect()
}
