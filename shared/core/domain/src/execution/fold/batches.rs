//! The events that start, finish and reopen a batch.

use std::sync::Arc;

use compiler::binding::memory_size;
use contracts::{
    events::{
        executor::{BatchFinished, BatchStarted, EffectOutcome},
        intake::RetryRequested,
    },
    ids::StepId,
    operations::execution::DroppedItem,
};
use serde_json::Value;

use super::{
    failures::mark_continued,
    legal::{FoldResult, active_run, last_run},
    steps::runnable_step,
};
use crate::execution::{
    influence::Influence,
    state::{ExecutionState, Run},
    step::{Step, StepState},
};

pub(super) fn started(known: &mut ExecutionState, event: &BatchStarted) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    let is_evaluated = step
        .evaluation
        .as_ref()
        .is_some_and(|it| it.event.inputs_digest == event.inputs_digest);
    let is_waiting = is_evaluated && step.is_waiting_to_start() && step.open_block().is_none();
    match &mut step.batch {
        Some(batch) if is_waiting && !batch.has_started && batch.size == Some(event.items) => {
            batch.start();
        }
        Some(_) | None => return Err("no batch with this list is waiting to start".to_owned()),
    }
    step.clear_delay();
    Ok(())
}

pub(super) fn finished(known: &mut ExecutionState, event: &BatchFinished) -> FoldResult {
    let mut step = runnable_step(known, event.run_id, &event.step_id)?.clone();
    let run = active_run(known, event.run_id)?;
    let batch = step
        .batch
        .as_ref()
        .filter(|it| it.has_started && it.is_drained() && step.state == StepState::Pending);
    let batch = batch.ok_or("the step is not a running batch whose items have all finished")?;
    let Some(size) = batch.size else {
        unreachable!("a batch starts only once its list is known")
    };
    let items = || (0..size).map(|index| batch.item(index, &run.steps));
    // A principal that changed an item has also influenced the steps that read the batch.
    for influence in items().flatten().flat_map(|it| &it.influences) {
        if step
            .influences
            .iter()
            .all(|it: &Arc<Influence>| it.by != influence.by)
        {
            step.influences.push(Arc::clone(influence));
        }
    }
    let output: Value = items()
        .map(|it| it.and_then(Step::output).cloned().unwrap_or_default())
        .collect();
    let output = Arc::new(output);
    step.state = if let Some(message) = batch.describe_failures(&run.steps) {
        StepState::Failed {
            code: "ITEMS_FAILED".to_owned(),
            message: Some(message),
            outcome: EffectOutcome::NotDone,
        }
    } else {
        StepState::Completed {
            weight: memory_size(&output),
            output: Arc::clone(&output),
            deviations: 0,
            was_repeated: false,
        }
    };
    let failed: Vec<_> = batch.failed(&run.steps).map(|it| it.0.clone()).collect();
    if !failed.is_empty()
        && let Some(batch) = &mut step.batch
    {
        batch.partial_output = Some(output);
    }
    run.steps.insert(event.step_id.clone(), step);
    for id in failed.iter().chain([&event.step_id]) {
        run.steps.entry(id.clone()).and_modify(mark_continued);
    }
    Ok(())
}

/// Reopens a batch that continued after failed items, so that the next run retries them.
pub(super) fn reopen(run: &mut Run, id: &StepId) -> FoldResult {
    let step = run.steps.get(id).filter(|it| it.continued.is_some());
    let batch = step
        .and_then(|it| it.batch.as_ref())
        .ok_or("the batch has no failed items")?;
    let ids: Vec<_> = batch
        .failed(&run.steps)
        .map(|it| it.0)
        .chain([id])
        .cloned()
        .collect();
    for id in ids {
        run.steps.entry(id).and_modify(|it| it.continued = None);
    }
    run.steps
        .entry(id.clone())
        .and_modify(|it| it.state = StepState::Pending);
    Ok(())
}

pub(super) fn drop_items(known: &mut ExecutionState, event: &RetryRequested) -> FoldResult {
    for id in &event.dropped {
        let item = known
            .item_ref(id)
            .filter(|it| known.may_drop(it))
            .ok_or_else(|| format!("`{id}` cannot be dropped"))?;
        let reason = event.reason.as_deref().unwrap_or("it failed").to_owned();
        last_run(known, event.run_id)?.drop_item(
            &item,
            DroppedItem {
                step_id: id.clone(),
                by: event.by.id.clone(),
                reason,
            },
        );
    }
    Ok(())
}
