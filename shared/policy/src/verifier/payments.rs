//! The total money moved by one execution's effects, based on their current inputs.

use contracts::{facts::StepFacts, ids::StepId, limit::Tally};
use domain::{
    catalogue::Catalogue,
    execution::{EffectiveStep, ExecutionState, Step},
};

use crate::{facts, flow};

/// Returns the sum of all payments other than the current one of step `id`, including those from earlier runs.
/// Returns `None` if the plan's facts give the same sum.
pub(super) fn other_payments_total(
    known: &ExecutionState,
    id: &StepId,
    catalogue: &Catalogue,
) -> Option<Tally> {
    let planned = &known.evaluated_plan()?.verdict.facts;
    let is_late = |step: &StepFacts| step.moves_money() && !step.inputs_known;
    if !planned.steps.values().any(is_late) && known.steps()?.values().all(Step::runs_as_planned) {
        return None;
    }
    let mut sum = Tally::default();
    for step in known.effective_steps() {
        if step.planned.undoes.is_some()
            || !step.planned_facts().is_some_and(StepFacts::moves_money)
        {
            continue;
        }
        let earlier = step.completed_effects().iter().map(|effect| Tally {
            count: 1,
            unsummed: effect.amount.is_none(),
            amount: effect.amount.clone(),
        });
        let is_other = step.planned.id != *id && !step.is_skipped();
        let times = u32::from(is_other) + step.state.map_or(0, |it| it.unknown_effects);
        let current = (0..times).map(|_| step_share(known, step, catalogue));
        sum = earlier
            .chain(current)
            .fold(sum, |sum, more| sum.plus(&more));
    }
    (sum != flow::other_steps_total(planned, id)).then_some(sum)
}

fn step_share(known: &ExecutionState, step: EffectiveStep<'_>, catalogue: &Catalogue) -> Tally {
    let unevaluated = || {
        let (plan, inputs) = (&known.compiled()?.plan, step.inputs().ok()?);
        facts::for_step(
            known.rules,
            plan,
            &step.planned.id,
            &inputs,
            &known.workspace,
            catalogue,
        )
        .ok()
    };
    let current = step.facts().map(StepFacts::share);
    let current = current.or_else(|| Some(unevaluated()?.share()));
    // The amount may be a literal even if other inputs are unknown.
    current
        .or_else(|| Some(step.planned_facts()?.share()))
        .unwrap_or_default()
}
