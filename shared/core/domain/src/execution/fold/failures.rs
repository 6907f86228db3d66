//! Determines whether a step's last failed attempt stops the run.

use std::sync::Arc;

use contracts::{
    events::{
        executor::{FailureCode, StepFailed},
        intake::Resolution,
    },
    ids::{RunId, StepId},
};
use serde_json::json;

use crate::execution::{
    state::{Run, Stop},
    step::{Step, StepState},
};

/// Applies the step's `onFailure` or its batch's `maxFailures`, and returns why the run stops, if it does.
pub(super) fn apply(run: &mut Run, event: &StepFailed) -> Option<Stop> {
    let plan = &run.evaluated.compiled.plan;
    let id = &event.step_id;
    let planned = plan.step(id)?;
    let note = if let Some(((_, batch), item)) = run.batch_of(planned).zip(planned.item.as_ref()) {
        let max = plan.step(&item.batch)?.batch.as_ref()?.max_failures;
        if batch.failed(&run.steps).count() <= max as usize {
            return None;
        }
        format!(
            "batch `{}` exceeded its `maxFailures` of {max}: ",
            item.batch
        )
    } else if run.may_continue(planned, run.steps.get(id)?) {
        mark_continued(run.steps.get_mut(id)?);
        return None;
    } else if planned.continues_on_failure {
        "`onFailure` did not apply because the outcome was unknown: ".to_owned()
    } else {
        String::new()
    };
    let detail = event.error_message.as_deref().unwrap_or("no message");
    Some(Stop {
        code: FailureCode::StepFailed,
        step: Some(id.clone()),
        message: format!(
            "{note}step `{id}` failed with `{}`: {detail}",
            event.error_code
        ),
    })
}

/// Applies `onFailure` after an operator has confirmed that a failed step had no effect. Returns whether the run continues.
pub(super) fn confirm(run: &mut Run, id: &StepId) -> bool {
    let planned = run.evaluated.compiled.plan.step(id);
    if planned
        .zip(run.steps.get(id))
        .is_some_and(|(planned, state)| run.tolerates_failed_item(planned, state))
    {
        return true;
    }
    if !planned.is_some_and(|it| it.continues_on_failure) {
        return false;
    }
    let Some(step) = run.steps.get_mut(id) else {
        return false;
    };
    mark_continued(step);
    step.continued.is_some()
}

/// Makes a failure the step's result.
pub(super) fn mark_continued(step: &mut Step) {
    if let StepState::Failed { code, message, .. } = &step.state {
        step.continued = Some(Arc::new(
            json!({ "code": code, "message": message.as_deref().unwrap_or_default() }),
        ));
        // Only a read can have an unknown outcome here, and it has no effect to resolve.
        step.unknown_outcomes.clear();
    }
}

/// Returns whether a retry of `failed_run` continues without an item. As for a single step with `onFailure`, that is
/// the case if it was resolved as not done, unless it has been corrected since.
pub(super) fn stays_failed(run: &Run, id: &StepId, failed_run: RunId) -> bool {
    let item = run.evaluated.compiled.plan.step(id).zip(run.steps.get(id));
    item.is_some_and(|(planned, state)| {
        state
            .resolved_after(failed_run)
            .is_some_and(|it| it.resolution == Resolution::NotDone)
            && state.resolved_during.is_none()
            && state.before_correction.is_none()
            && run.tolerates_failed_item(planned, state)
    })
}
