//! What a host has reported about the confirmation of a call.

use contracts::{
    confirmation::{ConfirmationMethod, ReportedConfirmation},
    events::intake::StepReported,
    facts::StepVerdict,
    operations::execution::ExecutionRecord,
    step_error::StepError,
};

use crate::execution::{ExecutionState, Step};

/// Returns the confirmation that replaces a step's approval under `verdict`.
pub(super) fn summarize(
    known: &ExecutionState,
    step: Option<&Step>,
    verdict: Option<&StepVerdict>,
) -> Option<ReportedConfirmation> {
    if let Some(answer) = step.and_then(|it| it.block.as_ref()?.answer.as_ref()) {
        return Some(ReportedConfirmation {
            method: answer.channel.into(),
            reported_by: answer.by.id.clone(),
            is_confirmed: Some(answer.confirmed),
        });
    }
    let method = verdict?.confirmation?;
    Some(ReportedConfirmation {
        method,
        reported_by: known.requester().via.clone()?,
        is_confirmed: is_confirmed(method, step),
    })
}

/// Returns whether an execution is a call that its end user did not confirm. That failure needs nobody's attention.
pub fn was_declined(record: &ExecutionRecord) -> bool {
    let Some([step]) = record.steps.as_deref() else {
        return false;
    };
    let answer = step.confirmation.as_ref().and_then(|it| it.is_confirmed);
    record.may_have_been_done.is_none() && answer == Some(false)
}

/// Gives a declined call its own error code, so that lists of failures and bulk retries can omit it.
pub(super) fn set_failure_code(record: &mut ExecutionRecord) {
    if was_declined(record)
        && let Some(failure) = &mut record.failure
    {
        StepError::NotConfirmed
            .as_str()
            .clone_into(&mut failure.code);
    }
}

/// Returns whether the report on a call shows that the end user confirmed it, or `None` if it shows neither.
pub fn answer_in(report: &StepReported) -> Option<bool> {
    let error = report.error_code.as_deref().and_then(StepError::parse);
    if error == Some(StepError::NotRun) {
        return None;
    }
    Some(error != Some(StepError::NotConfirmed))
}

/// Only the host's report shows the answer to a prompt. An operator's resolution shows at most that the call ran.
fn is_confirmed(method: ConfirmationMethod, step: Option<&Step>) -> Option<bool> {
    let answer = step.and_then(|step| match step.last_report() {
        Some(report) => answer_in(report),
        // A completed step no longer has its report.
        None => step.was_reported.then_some(true),
    });
    answer.or((method != ConfirmationMethod::Prompt).then_some(true))
}
