//! Steps that run in their caller. An allowed step is offered, the caller claims it, and only then does it start. Holds,
//! votes and policy are therefore checked when the tool is about to run, however long the caller was away.

use contracts::{
    events::{
        RULES_VERSION,
        executor::{FailureCode, StepOffered},
    },
    plan::PlanStep,
    time::Timestamp,
};

use super::Transition;
use crate::{
    execution::{
        attempt_outcome::WORKER_WAIT_MS,
        context::{Context, StopReason},
        intake::{CLAIM_MS, JOIN_WINDOW_MS, is_interrupted},
        state::{ExecutionState, Run},
        step::Step,
    },
    slots,
};

/// Returns the transition of a step that has no valid claim, or `None` if the step can start.
pub(super) fn wait_for_caller(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Option<Transition> {
    let now = context.now;
    let (expires_at, turn_until) = match &state.offer {
        _ if !step.runs_in_caller => return None,
        Some(offer) if offer.valid_claim(now).is_some() => return None,
        Some(offer) if offer.offered.turn_until.is_none_or(|until| now < until) => {
            return Some(Transition::Idle);
        }
        // The caller has missed its turn, so the next execution in the queue gets the slot.
        Some(offer) => (offer.offered.expires_at, None),
        None => {
            // An approval can arrive long after the agent has stopped waiting. An interrupted call must not lose
            // its use of a declared step or a standing approval while the user responds.
            let keeps_use = is_interrupted(state) && state.relies_on_task();
            let wait_ms = if state.block.is_some() || keeps_use {
                JOIN_WINDOW_MS
            } else {
                WORKER_WAIT_MS
            };
            let limit = slots::limit_of(known, step, context.catalogue);
            let until = now.plus_ms(wait_ms);
            let until = task_expiry(state).map_or(until, |it| until.min(it.max(now)));
            (until, limit.map(|_| now.plus_ms(CLAIM_MS).min(until)))
        }
    };
    let offered = StepOffered {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        offered_at: now,
        expires_at,
        turn_until,
        catalogue: context.catalogue.sequence(),
        rules: RULES_VERSION,
    };
    Some(Transition::Advance(offered.into()))
}

fn task_expiry(state: &Step) -> Option<Timestamp> {
    state
        .evaluation
        .as_ref()?
        .event
        .facts
        .task
        .as_ref()?
        .expires_at
}

/// Stops a step that only a revoked caller could run.
pub(super) fn check_caller(
    known: &ExecutionState,
    step: &PlanStep,
    context: &Context<'_>,
) -> Option<StopReason> {
    let principals = context.catalogue.principals();
    (step.runs_in_caller && principals.is_revoked(&known.workspace, known.requester())).then(|| {
        let message = format!(
            "step `{}` runs in its caller, which has been revoked",
            step.id
        );
        StopReason::of_step(FailureCode::PolicyBlocked, &step.id, message)
    })
}

/// Returns the time at which an open offer next needs a decision.
pub(in crate::execution) fn offer_due_at(run: &Run, state: &Step) -> Option<Timestamp> {
    let offer = state.open_offer()?;
    let due = match offer.offered.turn_until {
        Some(until) if !run.paused => until,
        Some(_) | None => offer.offered.expires_at,
    };
    Some(
        offer
            .claim
            .as_ref()
            .map_or(due, |claim| due.max(claim.expires_at)),
    )
}

pub(super) fn check_expiry(step: &PlanStep, state: &Step, now: Timestamp) -> Option<StopReason> {
    let offer = state
        .open_offer()
        .filter(|it| it.valid_claim(now).is_none())?;
    (now >= offer.offered.expires_at).then(|| {
        let deadline = if task_expiry(state).is_some_and(|it| now >= it) {
            " before the task expired"
        } else {
            ""
        };
        let message = format!(
            "step `{}` was allowed, but its caller did not return to run it{deadline}",
            step.id
        );
        StopReason::of_step(FailureCode::DeadlineExceeded, &step.id, message)
    })
}
