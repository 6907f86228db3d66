//! Adds to a verdict the identity of each effect that [`domain::repeats`] guards.

use std::sync::Arc;

use compiler::binding::{self, BindingForms};
use contracts::{
    batch::item_inputs,
    event::Event,
    facts::{Amount, StepFacts},
    ids::Fingerprint,
    plan::{PlanStep, Verdict},
};
use domain::{catalogue::Catalogue, execution::ExecutionState};
use serde_json::Value;

use crate::{effect::Action, tasks::call::caller_repeats};

pub(super) fn identify(verdict: &mut Event, known: &ExecutionState, catalogue: &Catalogue) {
    if !known.rules.guard_repeats() {
        return;
    }
    let effects = Effects { known, catalogue };
    if let Event::PlanVerified(event) = verdict {
        let steps = known.effective_steps().map(|it| it.planned);
        let literal = steps.filter(|it| !it.has_bindings() && it.batch.is_none());
        let ids = literal.filter_map(|step| {
            let facts = event
                .facts
                .steps
                .get(&step.id)
                .filter(|it| effects.is_guarded(step, it))?;
            let inputs = binding::resolve_constants(BindingForms::All, &step.with);
            Some((
                step.id.clone(),
                effects.of_call(facts, &inputs, facts.amount.as_ref()),
            ))
        });
        let ids = ids.collect();
        Arc::make_mut(event).effects = ids;
    } else if let Event::StepJudged(event) = verdict
        && let Some(step) = known.effective(&event.step_id)
        && effects.is_guarded(step.planned, &event.facts)
        && let Ok(inputs) = step.inputs()
    {
        let event = Arc::make_mut(event);
        if step.planned.batch.is_none() {
            event.effect_id =
                Some(effects.of_call(&event.facts, &inputs, event.facts.amount.as_ref()));
        } else if event.verdict.verdict != Verdict::Blocked {
            event.item_effects = effects.of_items(&event.facts, &inputs);
        }
    }
}

struct Effects<'a> {
    known: &'a ExecutionState,
    catalogue: &'a Catalogue,
}

impl Effects<'_> {
    fn is_guarded(&self, step: &PlanStep, facts: &StepFacts) -> bool {
        let is_exempt =
            step.undoes.is_some() || (caller_repeats(self.known, step) && !facts.moves_money());
        facts.is_consequential() && !is_exempt
    }

    fn of_call(&self, facts: &StepFacts, inputs: &Value, amount: Option<&Amount>) -> Fingerprint {
        let workspace = &self.known.workspace;
        let settings = self
            .catalogue
            .active_policy(workspace)
            .map(|it| &it.bundle.tasks);
        let action = Action::of(facts, workspace, self.catalogue, settings);
        Fingerprint::of(action.similar_key(self.known.rules, inputs, amount))
    }

    fn of_items(&self, facts: &StepFacts, inputs: &Value) -> Vec<Fingerprint> {
        let amounts = facts.batch.as_ref().map_or(&[][..], |it| &it.amounts);
        let items = item_inputs(inputs).iter().enumerate();
        let effects = items.map(|(index, inputs)| {
            let amount = facts
                .amount
                .as_ref()
                .zip(amounts.get(index).filter(|it| **it != 0));
            let amount = amount.map(|(total, minor)| Amount {
                minor: *minor,
                ..total.clone()
            });
            self.of_call(facts, inputs, amount.as_ref())
        });
        effects.collect()
    }
}
