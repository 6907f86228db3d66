//! Steps that are allowed to start but must wait for a slot of a concurrency limit.

use contracts::{
    events::{RULES_VERSION, executor::StepQueued},
    plan::PlanStep,
};

use super::Transition;
use crate::{
    execution::{
        context::Context,
        state::{ExecutionState, Run},
        step::Step,
    },
    slots,
};

/// Returns the transition of a step whose limit has no free slot, or `None` if the step can start.
pub(super) fn wait_for_slot(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Option<Transition> {
    let limit = slots::limit_of(known, step, context.catalogue)?;
    if (context.has_capacity)(&step.id, &limit.of) {
        return None;
    }
    if state.queued.as_ref().is_some_and(|it| it.limit == limit) {
        return Some(Transition::Idle);
    }
    let queued = StepQueued {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        limit,
        queued_at: context.now,
        catalogue: context.catalogue.sequence(),
        rules: RULES_VERSION,
    };
    Some(Transition::Advance(queued.into()))
}
