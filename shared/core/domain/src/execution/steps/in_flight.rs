//! Attempts that have started: when another process takes one over, when its tool receives a cancellation, and how
//! one ends without a response.

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        executor::{EffectOutcome, FailureCode, StepFailed, StepStarted},
    },
    ids::StepId,
    plan::PlanStep,
    step_error::StepError,
    time::Timestamp,
};

use super::{
    Transition, finish_from_report, is_ownerless, needs_no_call, timed_out, waiting::finish_wait,
};
use crate::execution::{
    attempt_outcome::{self, Failure},
    context::{CatalogueReadSet, Context},
    state::{ExecutionState, Run, Stop},
    step::{Attempt, StepState},
};

pub(super) fn drive_in_flight(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    attempt: &Attempt,
    context: &Context<'_>,
) -> Transition {
    if is_ownerless(known, step, context.catalogue) {
        return finish_wait(known, run, step, attempt, context);
    }
    if !is_abandoned(step, attempt, context) {
        // Leave the attempt to the process that started it, which will store the result.
        return Transition::Idle;
    }
    let Some(state) = run.steps.get(&step.id) else {
        return Transition::Idle;
    };
    if context.now >= attempt.timeout_at {
        return timed_out(known, run, step, state, attempt.number, context);
    }
    if run.repeat_needs_confirmation(step, known.rules) {
        // The lost call may have taken effect, so another call requires confirmation.
        let failure = Failure::call_lost();
        let now = context.now;
        let number = attempt.number;
        return Transition::Exclusive(attempt_outcome::failed(
            known, run, step, state, number, &failure, now,
        ));
    }
    Transition::Advance(take_over(known, run, step, attempt, context))
}

/// Returns whether no process is running the attempt anymore. This is the case if the broker redelivered the
/// attempt's trigger event to this process, the owning process let the attempt time out, or this process lost track
/// of its own attempt. An attempt that runs in its caller is abandoned when it times out.
fn is_abandoned(step: &PlanStep, attempt: &Attempt, context: &Context<'_>) -> bool {
    if step.runs_in_caller {
        return context.now >= attempt.timeout_at;
    }
    let step = &step.id;
    if attempt.owner == context.owner {
        return !(context.in_flight)(step, attempt.number);
    }
    let was_redelivered = attempt
        .trigger
        .is_some_and(|trigger| context.fresh_triggers.contains(&trigger));
    // This process's clock may be ahead, so the broker's timer must also have fired.
    was_redelivered
        || (context.now >= attempt.timeout_at && (context.overdue)(step, attempt.number))
}

/// Takes over an abandoned attempt: this process repeats the call with the same idempotency key. This does not
/// count as a retry. The executor sends the call only if no hold or other change has outdated the attempt.
fn take_over(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    attempt: &Attempt,
    context: &Context<'_>,
) -> Event {
    let number = attempt.number + 1;
    let read = CatalogueReadSet {
        policy_version: None,
        skill_enabled: None,
    };
    StepStarted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        started_at: context.now,
        attempt: number,
        takeover: true,
        may_have_run: false,
        batch_approval: None,
        session: run.steps.get(&step.id).and_then(|it| it.session.clone()),
        connection: run.steps.get(&step.id).and_then(|it| it.connection.clone()),
        owner: context.owner,
        idempotency_key: known.effective_for(step).idempotency_key(),
        pin: step.uses.clone(),
        inputs_digest: attempt.inputs_digest,
        token_hash: (context.token_hash)(&step.id, number),
        timeout_at: context.now.plus_ms(step.timeout_ms),
        catalogue: context.catalogue.sequence(),
        facts_digest: read.digest(),
        rules: RULES_VERSION,
    }
    .into()
}

/// Returns the running calls of a cancelled execution whose tools must be notified.
pub fn calls_to_cancel(known: &ExecutionState) -> Vec<(&PlanStep, &Attempt)> {
    let Some((run, _)) = known
        .run()
        .zip(known.stop_with_code(FailureCode::Cancelled))
    else {
        return Vec::new();
    };
    let may_stop = |step: &PlanStep| {
        let facts = run.step_facts(&step.id);
        step.undoes.is_none() && !needs_no_call(step) && facts.is_some_and(|it| !it.must_finish())
    };
    run.active_steps()
        .filter_map(|(step, state)| Some((step, state.attempt()?)))
        .filter(|it| may_stop(it.0))
        .collect()
}

/// Finishes an attempt that no other process will finish while the run is stopping.
pub(in crate::execution) fn finish_while_stopping(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    stopping: &Stop,
    context: &Context<'_>,
) -> Option<Event> {
    let code = stopping.code.as_str();
    let state = run.steps.get(&step.id)?;
    if let Some(event) = finish_from_report(known, run, step, context) {
        return Some(event);
    }
    match &state.state {
        StepState::Started(attempt) if is_ownerless(known, step, context.catalogue) => {
            Some(abandoned(
                known,
                run,
                &step.id,
                attempt.number,
                code,
                EffectOutcome::NotDone,
                context.now,
            ))
        }
        StepState::Started(attempt) if is_abandoned(step, attempt, context) => Some(abandoned(
            known,
            run,
            &step.id,
            attempt.number,
            StepError::Abandoned.as_str(),
            EffectOutcome::Unknown,
            context.now,
        )),
        StepState::Accepted {
            attempt,
            expires_at,
        } if known.awaits_item_report(step, state) => (context.now >= *expires_at).then(|| {
            attempt_outcome::failed(
                known,
                run,
                step,
                state,
                *attempt,
                &Failure::timed_out(),
                context.now,
            )
        }),
        StepState::Accepted { attempt, .. } => Some(abandoned(
            known,
            run,
            &step.id,
            *attempt,
            code,
            EffectOutcome::Unknown,
            context.now,
        )),
        StepState::Started(_)
        | StepState::Pending
        | StepState::Proposed { .. }
        | StepState::RetryWait { .. }
        | StepState::Completed { .. }
        | StepState::Failed { .. }
        | StepState::Skipped { .. } => None,
    }
}

/// Returns the failure event for an attempt that is not retried because the run is stopping.
fn abandoned(
    known: &ExecutionState,
    run: &Run,
    step: &StepId,
    attempt: u32,
    code: &str,
    outcome: EffectOutcome,
    now: Timestamp,
) -> Event {
    StepFailed {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        failed_at: now,
        attempt,
        error_code: code.to_owned(),
        error_message: None,
        retryable: false,
        outcome,
        next_attempt_at: None,
        unsent: false,
        unavailable: None,
        polled: None,
        native: None,
        rules: RULES_VERSION,
    }
    .into()
}
