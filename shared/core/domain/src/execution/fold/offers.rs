//! Offers of a step to its caller, and the caller's claims.

use std::sync::Arc;

use contracts::{
    events::{executor::StepOffered, intake::StepClaimed},
    hold::PROPAGATION_DELAY_MAX,
    time::Timestamp,
};

use super::{legal::FoldResult, steps::runnable_step};
use crate::execution::{state::ExecutionState, step::Offer};

pub(super) fn offered(known: &mut ExecutionState, event: &Arc<StepOffered>) -> FoldResult {
    let planned = known.compiled().and_then(|it| it.plan.step(&event.step_id));
    let runs_in_caller = planned.is_some_and(|it| it.runs_in_caller);
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    if !runs_in_caller || !step.is_waiting_to_start() || step.open_block().is_some() {
        return Err("the step is not waiting for its caller".to_owned());
    }
    step.clear_delay();
    step.offer = Some(Offer {
        offered: Arc::clone(event),
        claim: None,
    });
    Ok(())
}

pub(super) fn claimed(known: &mut ExecutionState, event: &Arc<StepClaimed>) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    let offer = step.offer.as_mut();
    let offer = offer.filter(|it| it.valid_claim(event.claimed_at).is_none());
    offer.ok_or("the step is not waiting for a claim")?.claim = Some(Arc::clone(event));
    // The task may have read more data, or a budget window may have ended, while the caller was away.
    if let Some(evaluation) = &mut step.evaluation
        && u128::from(event.claimed_at.since_ms(evaluation.event.judged_at))
            > PROPAGATION_DELAY_MAX.as_millis()
    {
        evaluation.until = evaluation.until.and(Some(Timestamp::from_millis(0)));
    }
    Ok(())
}
