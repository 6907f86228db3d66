//! The event that records the result of a call.

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        task::{TaskCallRecorded, TaskResultRecorded},
    },
    task::{DataLabel, ResultValues},
    time::Timestamp,
};

use super::{Task, values};
use crate::execution::{Execution, StepState};

/// Returns the event that records the result of an awaited call, or `None` while its step can still complete.
pub fn result_event(
    task: &Task,
    call: &TaskCallRecorded,
    execution: &Execution,
    now: Timestamp,
) -> Option<Event> {
    let known = execution.valid_state();
    let step = known.and_then(|it| it.effective(&call.step_id));
    let state = step.and_then(|it| it.state);
    let is_running = state.is_some_and(|it| {
        !matches!(
            it.state,
            StepState::Completed { .. } | StepState::Failed { .. } | StepState::Skipped { .. }
        )
    });
    if is_running && known.is_some_and(|it| !it.is_finished()) {
        return None;
    }
    let is_unresolved = call.payment.is_some()
        && state
            .is_some_and(|it| it.output().is_none() && it.describe_unknown_attempts().is_some());
    if is_unresolved && task.unresolved.contains_key(&call.call.number) {
        return None;
    }
    // An output belongs to the call only if the step was not repeated, and no operator supplied it.
    let own = state.filter(|it| {
        let verdict = it
            .evaluation
            .as_ref()
            .and_then(|it| it.event.facts.task.as_ref());
        verdict.is_some_and(|it| it.call == Some(call.call.number)) && it.resolved.is_none()
    });
    let is_untrusted = call.labels.contains(&DataLabel::Untrusted);
    let values = own
        .and_then(|it| it.output())
        .map_or_else(ResultValues::default, |output| {
            let mut found = values::of_result(output, &call.trusted_outputs, is_untrusted);
            if call.fetches {
                found.links = values::links(output);
            }
            found
        });
    let event = TaskResultRecorded {
        task_id: call.task_id,
        call: call.call.number,
        values,
        is_unresolved,
        is_unpaid: call.payment.is_some()
            && state.is_some_and(|it| !it.may_have_taken_effect() && it.earlier_effects.is_empty()),
        recorded_at: now,
        rules: RULES_VERSION,
    };
    Some(event.into())
}
