//! Steps that only wait for a duration, a date or a signal.

use compiler::skills::{
    EntryPoint,
    builtins::{DATE_MS_MAX, DATE_SKILL, signal_ms, wait_ms, wait_until},
};
use contracts::{
    events::{
        RULES_VERSION,
        executor::{FailureCode, StepCompleted},
        intake::ExecutionSignalled,
    },
    facts::value_digest,
    plan::PlanStep,
    time::Timestamp,
};
use serde_json::{Value, json};

use super::Transition;
use crate::{
    catalogue::Catalogue,
    execution::{
        attempt_outcome::{self, Failure},
        context::{Context, StopReason},
        state::{ExecutionState, Run},
        step::Attempt,
    },
};

/// Returns a stop reason if a `core.date` step has an invalid or too distant date.
pub(super) fn check_date(step: &PlanStep, inputs: &Value, now: Timestamp) -> Option<StopReason> {
    if step.uses.key.as_str() != DATE_SKILL || step.batch.is_some() {
        return None;
    }
    let cause = match wait_until(inputs) {
        Ok(until) if until.since_ms(now) <= DATE_MS_MAX => return None,
        Ok(until) => format!("{until} is more than 366 days away: use a schedule"),
        Err(message) => message,
    };
    Some(StopReason::of_step(
        FailureCode::StepFailed,
        &step.id,
        format!("step `{}` cannot wait: {cause}", step.id),
    ))
}

/// Returns the entry point of a step's skill, if the skill is known.
fn entry_point<'a>(
    known: &ExecutionState,
    step: &PlanStep,
    catalogue: &'a Catalogue,
) -> Option<&'a EntryPoint> {
    let skill = catalogue.skill(&known.workspace, &step.uses)?;
    Some(&skill.entry_point)
}

/// Returns the time at which a started timer completes or a `core.signal` times out.
pub fn wait_ends_at(known: &ExecutionState, step: &PlanStep, started_at: Timestamp) -> Timestamp {
    let inputs = known.effective_for(step).inputs().ok();
    let ms = if awaits_signal(step) {
        inputs.map(|inputs| signal_ms(&inputs))
    } else if step.uses.key.as_str() == DATE_SKILL {
        inputs
            .and_then(|it| wait_until(&it).ok())
            .map(|until| until.since_ms(started_at))
    } else {
        inputs.and_then(|inputs| wait_ms(&inputs))
    };
    started_at.plus_ms(ms.unwrap_or(0))
}

/// Returns whether a step only waits for a timer or a signal. No process owns such a step or takes it over.
/// Comparing skill keys is enough, because the `core.*` keys are reserved.
pub fn is_wait_only(step: &PlanStep) -> bool {
    matches!(step.uses.key.as_str(), "core.wait" | DATE_SKILL) || awaits_signal(step)
}

/// Returns whether the executor sends no call for a step, so that no executor owns its attempts.
pub fn needs_no_call(step: &PlanStep) -> bool {
    is_wait_only(step) || step.runs_in_caller
}

pub fn awaits_signal(step: &PlanStep) -> bool {
    step.uses.key.as_str() == "core.signal"
}

/// Finishes a waiting step once its time has elapsed or its signal has arrived.
pub(super) fn finish_wait(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    attempt: &Attempt,
    context: &Context<'_>,
) -> Transition {
    let ends_at = wait_ends_at(known, step, attempt.started_at);
    let is_in_time =
        |it: &&ExecutionSignalled| it.signalled_at <= ends_at || !known.rules.ignore_late_signals();
    let signal = awaits_signal(step).then(|| received_signal(known, step).filter(is_in_time));
    let output = match signal {
        Some(Some(signal)) => json!({ "data": signal.data }),
        Some(None) | None if context.now < ends_at => return Transition::Idle,
        Some(None) => {
            let Some(state) = run.steps.get(&step.id) else {
                return Transition::Idle;
            };
            let failure = Failure::no_signal(ends_at.since_ms(attempt.started_at));
            let number = attempt.number;
            let now = context.now;
            return Transition::Exclusive(attempt_outcome::failed(
                known, run, step, state, number, &failure, now,
            ));
        }
        None => json!({ "waitedMs": ends_at.since_ms(attempt.started_at) }),
    };
    Transition::Finished(
        StepCompleted {
            execution_id: known.id,
            run_id: run.id(known.id),
            step_id: step.id.clone(),
            completed_at: context.now,
            attempt: attempt.number,
            output_digest: value_digest(&output),
            output,
            native: None,
            deviations: Vec::new(),
            rules: RULES_VERSION,
        }
        .into(),
    )
}

/// Returns the signal that a step is waiting for, if it has arrived.
fn received_signal<'a>(
    known: &'a ExecutionState,
    step: &PlanStep,
) -> Option<&'a ExecutionSignalled> {
    let name = known.effective_for(step).signal_name()?;
    known.signals.get(&name).map(AsRef::as_ref)
}

pub(in crate::execution) fn is_ownerless(
    known: &ExecutionState,
    step: &PlanStep,
    catalogue: &Catalogue,
) -> bool {
    is_wait_only(step) && entry_point(known, step, catalogue).is_some_and(EntryPoint::is_wait_only)
}
