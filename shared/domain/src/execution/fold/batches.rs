//! The events that start and finish a batch.

use std::sync::Arc;

use compiler::binding::memory_size;
use contracts::events::executor::{BatchFinished, BatchStarted, EffectOutcome};
use serde_json::Value;

use super::{
    failures::mark_continued,
    legal::{FoldResult, active_run},
    steps::runnable_step,
};
use crate::execution::{
    influence::Influence,
    state::ExecutionState,
    step::{Step, StepState},
};

pub(super) fn started(known: &mut ExecutionState, event: &BatchStarted) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    let is_evaluated = step
        .evaluation
        .as_ref()
        .is_some_and(|it| it.event.inputs_digest == event.inputs_digest);
    let is_waiting = is_evaluated && step.is_waiting_to_start() && step.open_block().is_none();
    let batch = step
        .batch
        .as_mut()
        .filter(|it| is_waiting && !it.has_started && it.size == Some(event.items));
    batch
        .ok_or("no batch with this list is waiting to start")?
        .has_started = true;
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
    let items = || (0..batch.size.unwrap_or(0)).map(|index| batch.item(index, &run.steps));
    // Whoever changed an item has also influenced the steps that read the batch.
    for influence in items().flatten().flat_map(|it| &it.influences) {
        if step
            .influences
            .iter()
            .all(|it: &Arc<Influence>| it.by != influence.by)
        {
            step.influences.push(Arc::clone(influence));
        }
    }
    step.state = if let Some(message) = batch.describe_failures(&run.steps) {
        StepState::Failed {
            code: "ITEMS_FAILED".to_owned(),
            message: Some(message),
            outcome: EffectOutcome::NotDone,
        }
    } else {
        let output: Value = items()
            .map(|it| it.and_then(Step::output).cloned().unwrap_or_default())
            .collect();
        StepState::Completed {
            weight: memory_size(&output),
            output: Arc::new(output),
            deviations: 0,
            was_repeated: false,
        }
    };
    let failed: Vec<_> = batch.failed(&run.steps).map(|it| it.0.clone()).collect();
    run.steps.insert(event.step_id.clone(), step);
    for id in failed.iter().chain([&event.step_id]) {
        run.steps.entry(id.clone()).and_modify(mark_continued);
    }
    Ok(())
}
