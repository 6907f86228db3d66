//! What follows from approving or rejecting a step.

use contracts::{
    facts::{Amount, StepFacts},
    operations::approval::{ApprovalImpact, RejectionEffect, RelatedStep},
    plan::PlanStep,
    task::Evidence,
    wording::format_money,
};

use crate::execution::ExecutionState;

const RELATED_STEPS_MAX: usize = 20;

/// Describes a vote on `step`. `budgets` is left empty, because their thresholds come from the active policy.
pub fn of(execution: &ExecutionState, step: &PlanStep) -> ApprovalImpact {
    let effective = execution.effective_for(step);
    let facts = effective.facts();
    let on_rejection = if step.undoes.is_some() {
        RejectionEffect::SkipsCompensation
    } else if execution
        .item_ref(&step.id)
        .is_some_and(|it| execution.may_drop(&it))
    {
        RejectionEffect::DropsItem
    } else {
        RejectionEffect::StopsExecution
    };
    let next = execution
        .effective_steps()
        .filter(|it| !it.is_skipped())
        .map(|it| it.planned)
        .filter(|it| {
            it.undoes.is_none()
                && it.item.is_none()
                && it.needs.iter().chain(&it.after).any(|id| *id == step.id)
        });
    let stopped_run = if on_rejection == RejectionEffect::StopsExecution {
        execution.run()
    } else {
        None
    };
    let compensations = stopped_run.into_iter().flat_map(|run| {
        // The compensations of a batch's items exist only once the rollback reaches them.
        let has_completed_items = |id| {
            let progress = run
                .steps
                .get(id)
                .and_then(|it| it.batch.as_ref()?.progress(&run.steps));
            progress.is_some_and(|it| it.completed > 0)
        };
        let planned = run
            .evaluated
            .compiled
            .plan
            .steps
            .iter()
            .filter(|it| it.item.is_none());
        planned.filter(move |it| {
            run.is_unfinished_compensation(&it.id)
                || it.undoes.as_ref().is_some_and(has_completed_items)
        })
    });
    let batch = effective
        .state
        .and_then(|it| it.batch.as_ref())
        .zip(execution.steps());
    ApprovalImpact {
        on_rejection,
        next_steps: related(next),
        compensations: related(compensations),
        budgets: Vec::new(),
        compensates: step.undoes.clone(),
        // An implicit task does not track values.
        origins: facts.and_then(|it| {
            it.task
                .as_ref()
                .filter(|task| !task.id.is_implicit())?
                .origins
                .clone()
        }),
        evidence: facts
            .map(|it| evidence(it).to_vec())
            .filter(|it| !it.is_empty()),
        item_amounts: facts
            .and_then(item_amounts)
            .map(|it| it.map(|amount| format_money(&amount)).collect()),
        untrusted_items: facts.and_then(|it| Some(it.batch.as_ref()?.untrusted_items())),
        repeated_items: facts.and_then(|it| Some(it.batch.as_ref()?.repeated_items())),
        uncovered_items: batch.map(|(batch, steps)| batch.uncovered_items(steps).collect()),
    }
}

/// Returns the signs that a step follows an injection, strongest first.
pub fn evidence(facts: &StepFacts) -> &[Evidence] {
    let targets = facts.task.as_ref().and_then(|it| it.targets.as_ref());
    targets.map_or(&[], |it| &it.evidence)
}

/// Returns the amount of each item of a batch, if the total is known.
pub fn item_amounts(facts: &StepFacts) -> Option<impl Iterator<Item = Amount>> {
    let batch = facts.batch.as_ref().filter(|it| !it.amounts.is_empty())?;
    let currency = &batch.total.amount.as_ref()?.currency;
    Some(batch.amounts.iter().map(|&minor| Amount {
        minor,
        currency: currency.clone(),
    }))
}

fn related<'a>(steps: impl Iterator<Item = &'a PlanStep>) -> Vec<RelatedStep> {
    let describe = |it: &PlanStep| RelatedStep {
        step_id: it.id.clone(),
        uses: format!("{}/{}", it.uses.key, it.action),
    };
    steps.take(RELATED_STEPS_MAX).map(describe).collect()
}
