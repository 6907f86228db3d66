//! The total money moved by one execution's effects, based on their current inputs.

use std::collections::BTreeMap;

use contracts::{batch::item_inputs, facts::StepFacts, ids::StepId, limit::Tally};
use domain::{
    catalogue::Catalogue,
    execution::{EffectiveStep, ExecutionState, Step},
};
use serde_json::Value;

use crate::{facts, flow};

/// Returns the sum of the execution's payments, excluding the current run of step `id` but including earlier runs
/// of any step. Returns `None` if the plan's facts give the same sum.
pub(super) fn other_payments_total(
    execution: &ExecutionState,
    id: &StepId,
    later: &BTreeMap<StepId, Tally>,
    catalogue: &Catalogue,
) -> Option<Tally> {
    let planned = &execution.evaluated_plan()?.verdict.facts;
    let has_unresolved_payment = |step: &StepFacts| step.moves_money() && !step.inputs_known;
    if !planned.steps.values().any(has_unresolved_payment)
        && execution.steps()?.values().all(Step::runs_as_planned)
    {
        return None;
    }
    let mut sum = Tally::default();
    for step in execution.effective_steps() {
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
        if step.planned.batch.is_some() {
            sum = sum.plus(&batch_share(execution, step, id, later));
            continue;
        }
        if step.planned.item.is_some() && !is_counted_separately(step, id) {
            continue;
        }
        let is_other = step.planned.id != *id && !step.is_skipped();
        let times = u32::from(is_other) + step.state.map_or(0, |it| it.unknown_effects);
        let current = (0..times).map(|_| step_share(execution, step, catalogue));
        sum = earlier
            .chain(current)
            .fold(sum, |sum, more| sum.plus(&more));
    }
    (sum != flow::other_steps_total(planned, id)).then_some(sum)
}

/// Returns whether a batch item is excluded from its batch's total, because it is being evaluated or has changed.
fn is_counted_separately(item: EffectiveStep<'_>, evaluated: &StepId) -> bool {
    item.planned.id == *evaluated || item.state.is_some_and(|it| !it.runs_as_planned())
}

/// Returns the total of a batch, or its upper bound while the list is unknown.
fn batch_share(
    execution: &ExecutionState,
    batch: EffectiveStep<'_>,
    evaluated: &StepId,
    later: &BTreeMap<StepId, Tally>,
) -> Tally {
    if batch.planned.id == *evaluated || batch.is_skipped() {
        return Tally::default();
    }
    let separate = execution
        .effective_steps()
        .filter(|it| it.planned.undoes.is_none() && is_counted_separately(*it, evaluated));
    let own = separate
        .filter_map(|it| it.planned.item.as_ref())
        .filter(|it| it.batch == batch.planned.id);
    let current = batch
        .state
        .and_then(|it| it.batch_total(own.map(|it| it.index)));
    current
        .or_else(|| later.get(&batch.planned.id).cloned())
        .or_else(|| Some(batch.planned_facts()?.total()))
        .unwrap_or_default()
}

/// Returns the totals of the batches that have a known list but no verdict on it, for the verdict on `evaluated`. An item
/// reuses the totals from the verdict on its batch, so that its own verdict takes constant time.
pub(super) fn later_batches(
    execution: &ExecutionState,
    evaluated: &StepId,
    catalogue: &Catalogue,
) -> BTreeMap<StepId, Tally> {
    if let Some(item) = execution.item_ref(evaluated) {
        let facts = execution
            .step(&item.batch)
            .and_then(|it| it.evaluation.as_ref()?.event.facts.batch.as_ref());
        return facts.map(|it| it.later_batches.clone()).unwrap_or_default();
    }
    let batches = execution.effective_steps().filter(|it| {
        it.planned.batch.is_some()
            && it.planned.id != *evaluated
            && it.planned_facts().is_some_and(StepFacts::moves_money)
            && it.state.is_some_and(|it| it.evaluation.is_none())
    });
    let totals = batches.filter_map(|batch| {
        let inputs = batch.inputs().ok()?;
        let mut items = item_inputs(&inputs).iter().filter(|it| !it.is_null());
        let total = items.try_fold(Tally::default(), |sum, it| {
            Some(sum.plus(&share_with(execution, batch, it, catalogue)?))
        })?;
        Some((batch.planned.id.clone(), total))
    });
    totals.collect()
}

/// Returns what a step would pay with these inputs.
fn share_with(
    execution: &ExecutionState,
    step: EffectiveStep<'_>,
    inputs: &Value,
    catalogue: &Catalogue,
) -> Option<Tally> {
    let plan = &execution.compiled()?.plan;
    let mut facts = facts::for_step(
        execution.rules,
        plan,
        &step.planned.id,
        inputs,
        &execution.workspace,
        catalogue,
    )
    .ok()?;
    // The plan's facts include the labels of the policy bundle.
    facts
        .labels
        .extend(step.planned_facts()?.bundle_labels.iter().cloned());
    Some(facts.share())
}

fn step_share(execution: &ExecutionState, step: EffectiveStep<'_>, catalogue: &Catalogue) -> Tally {
    let current = step.facts().map(StepFacts::share);
    let current = current.or_else(|| share_with(execution, step, &step.inputs().ok()?, catalogue));
    // Fall back to the plan's facts, which contain the amount if it is a literal, even if other inputs are
    // unknown.
    current
        .or_else(|| Some(step.planned_facts()?.share()))
        .unwrap_or_default()
}
