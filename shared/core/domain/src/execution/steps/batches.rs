//! Decides when a batch starts, requests approval again, and finishes.

use contracts::{
    batch::item_inputs,
    event::Event,
    events::{
        RULES_VERSION,
        executor::{BatchFinished, BatchStarted, FailureCode, StepBlocked},
    },
    plan::PlanStep,
};
use serde_json::Value;

use super::{Transition, block_id};
use crate::execution::{
    context::{Context, StopReason},
    state::{ExecutionState, Run},
    step::Step,
};

pub(super) fn started(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    inputs: &Value,
    context: &Context<'_>,
) -> Event {
    BatchStarted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        items: u32::try_from(item_inputs(inputs).len()).unwrap_or(u32::MAX),
        inputs_digest: known.rules.inputs_digest(inputs),
        started_at: context.now,
        catalogue: context.catalogue.sequence(),
        rules: RULES_VERSION,
    }
    .into()
}

/// Turns an item's approval request into one for the rest of its batch, unless the item needs its own approval.
pub(super) fn widen_request(
    run: &Run,
    step: &PlanStep,
    state: &Step,
    request: &StepBlocked,
) -> Option<StepBlocked> {
    let parent = run.approving_batch(step, state, run.verdict(&step.id)?)?;
    let id = &step.item.as_ref()?.batch;
    let lapse = parent
        .lapse
        .as_ref()
        .map(|it| format!("the earlier approval lapsed because {}; ", it.describe()));
    let facts = parent
        .evaluation
        .iter()
        .flat_map(|it| &it.event.facts.batch);
    let reasons: Vec<_> = [request.reason.clone()]
        .into_iter()
        .chain(facts.flat_map(|it| it.task_warnings(id)))
        .collect();
    Some(StepBlocked {
        step_id: id.clone(),
        block_id: block_id(request.execution_id, id, parent.blocks + 1),
        inputs_digest: parent.evaluation.as_ref()?.event.inputs_digest,
        item: Some(step.id.clone()),
        reason: format!(
            "the batch has started, and this vote covers its remaining items; {}`{}` requires approval: {}",
            lapse.unwrap_or_default(),
            step.id,
            reasons.join("; ")
        ),
        ..request.clone()
    })
}

/// Returns the last transition of a batch, once all its items have finished. Failed items stop the run, so that they
/// can be retried.
pub(super) fn finish(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    context: &Context<'_>,
) -> Option<Transition> {
    let batch = run
        .steps
        .get(&step.id)?
        .batch
        .as_ref()
        .filter(|it| it.is_drained())?;
    if batch
        .failed(&run.steps)
        .any(|(_, item)| !run.may_continue(step, item))
    {
        let note = if step.continues_on_failure {
            "`onFailure` did not apply because an outcome was unknown: "
        } else {
            ""
        };
        let Some(failures) = batch.describe_failures(&run.steps) else {
            unreachable!("a drained batch with a failed item can describe it")
        };
        let message = format!("{note}when batch `{}` ended, {failures}", step.id);
        return Some(Transition::Stop(StopReason::of_step(
            FailureCode::StepFailed,
            &step.id,
            message,
        )));
    }
    let Some(progress) = batch.progress(&run.steps) else {
        unreachable!("the list of a drained batch is known")
    };
    let event = BatchFinished {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        completed: progress.completed,
        failed: progress.failed,
        finished_at: context.now,
        rules: RULES_VERSION,
    };
    Some(Transition::Finished(event.into()))
}
