//! Explains how an execution finished or why it is stopping, and how an operator can recover.

use contracts::{
    batch::list_order,
    events::{executor::FailureCode, intake::Resolution},
    operations::{
        execution::{ExecutionRecord, StepStatus, StepSummary},
        explanation::{Explained, Standing},
    },
    plan::{Mode, Status},
    registry::OperationName,
    wording::count,
};
use serde_json::Value;

use super::{build_explanation, explain_step, trim_period, with_next_action};
use crate::record::confirmation::was_declined;

pub(super) fn explain_finished(record: &ExecutionRecord) -> Explained {
    let at = record.updated_at;
    let failure = record.failure.as_ref();
    let message = failure
        .and_then(|it| it.message.as_deref())
        .map(trim_period);
    let reason_text = message.map_or_else(String::new, |message| format!(": {message}"));
    let code = failure.map_or("", |failure| failure.code.as_str());
    let ended = |kind, text| Explained {
        since: Some(at),
        ..build_explanation(kind, text)
    };
    match record.status {
        Status::Completed if record.mode == Some(Mode::Observe) => ended(
            Standing::Observed,
            format!(
                "The plan was evaluated at {at}. No steps run in mode `observe`.{}",
                describe_provisional(record)
            ),
        ),
        Status::Corrupt => with_next_action(
            ended(
                Standing::Corrupt,
                format!("The history has been corrupt since {at}{reason_text}."),
            ),
            "Processing has stopped. See the execution's incident.",
            [OperationName::IncidentList],
        ),
        Status::Rejected => with_next_action(
            ended(
                Standing::Rejected,
                format!("The plan was rejected at {at}{reason_text}."),
            ),
            "Fix the cause, then submit the intent again.",
            [OperationName::IntentSubmit],
        ),
        Status::Failed if was_declined(record) => ended(
            Standing::Failed,
            "The call was not run, because the end user did not confirm it.".to_owned(),
        ),
        Status::Failed => explain_failed(
            record,
            ended(
                Standing::Failed,
                format!(
                    "Failed with `{code}` at {at}{reason_text}.{}{}{}",
                    describe_partial_results(record),
                    describe_compensated(record),
                    describe_uncompensated(record)
                ),
            ),
        ),
        Status::Received
        | Status::AwaitingDraft
        | Status::Drafted
        | Status::Compiled
        | Status::Verified
        | Status::Running
        | Status::Blocked
        | Status::Paused
        | Status::Stopping
        | Status::Completed => ended(
            Standing::Completed,
            format!(
                "Completed at {at}{}.{}{}{}",
                describe_skipped(record),
                describe_partial_results(record),
                describe_repeated(record),
                describe_earlier_effects(record)
            ),
        ),
    }
}

/// Returns a sentence that names the selected steps, or an empty string if there are none.
fn list_steps(
    record: &ExecutionRecord,
    label: &str,
    is_selected: fn(&StepSummary) -> bool,
) -> String {
    let steps = record.steps.iter().flatten().filter(|it| is_selected(it));
    let names: Vec<_> = steps.map(|it| format!("`{}`", it.id)).collect();
    if names.is_empty() {
        return String::new();
    }
    format!(" {label}: {}.", names.join(", "))
}

/// Lists the steps whose inputs a preview could not evaluate.
fn describe_provisional(record: &ExecutionRecord) -> String {
    list_steps(
        record,
        "Provisional verdicts, which can change once the plan runs",
        |it| it.provisional.is_some(),
    )
}

/// Describes each batch, and each failure after which the run continued.
fn describe_partial_results(record: &ExecutionRecord) -> String {
    let steps = record
        .steps
        .iter()
        .flatten()
        .filter(|it| it.item_of.is_none());
    let sentences = steps.filter_map(|step| match &step.batch {
        Some(batch) => Some(format!(
            " Batch `{}` has {}.{}",
            step.id,
            batch.describe(),
            describe_unlisted_items(record, step).unwrap_or_default()
        )),
        None => step.continued.and(step.error_code.as_ref()).map(|code| {
            format!(
                " Step `{}` failed with `{code}`, and the run continued.",
                step.id
            )
        }),
    });
    sentences.collect()
}

/// States what happened to the items that the record omits. Someone who submits the remaining work needs to know.
fn describe_unlisted_items(record: &ExecutionRecord, batch: &StepSummary) -> Option<String> {
    let progress = batch
        .batch
        .as_ref()
        .filter(|it| it.compensated == 0 && it.failed + it.remaining > 0)?;
    let listed = record
        .steps
        .iter()
        .flatten()
        .filter(|it| it.undoes.is_none() && it.item_of.as_ref() == Some(&batch.id));
    let last = listed
        .clone()
        .map(|it| &it.id)
        .max_by_key(|it| list_order(it))?;
    let omitted = (progress.completed as usize).saturating_sub(
        listed
            .filter(|it| it.status == StepStatus::Completed)
            .count(),
    );
    (omitted > 0).then(|| {
        format!(
            " The list of steps omits {}: every unlisted item before `{last}` has completed, unless it was dropped or \
             its condition was false. No later item has started.",
            count(omitted as u64, "completed item")
        )
 })
}

/// Lists the steps that a failed execution has compensated.
fn describe_compensated(record: &ExecutionRecord) -> String {
    list_steps(record, "Compensated", |it| {
        it.status == StepStatus::Compensated && it.item_of.is_none()
    })
}

/// Lists the completed writes of a failed execution that were not compensated.
fn describe_uncompensated(record: &ExecutionRecord) -> String {
    let steps = record.steps.iter().flatten();
    let may_be_reversed = |id| {
        let mut steps = record.steps.iter().flatten();
        steps.any(|it| it.undoes.as_ref() == Some(id) && it.may_have_been_done.is_some())
    };
    let done = steps.filter(|step| {
        step.item_of.is_none() && step.has_lasting_effect() && !may_be_reversed(&step.id)
    });
    let name = |step: &StepSummary| {
        let is_earlier = step.status != StepStatus::Completed;
        let which = if step.batch.is_some() {
            "items of "
        } else if is_earlier {
            "an earlier run of "
        } else {
            ""
        };
        format!("{which}`{}`", step.id)
    };
    let done: Vec<String> = done.map(name).collect();
    if done.is_empty() {
        return String::new();
    }
    format!(" Completed and not compensated: {}.", done.join(", "))
}

/// Lists the steps of a completed execution that had already taken effect before `retry --from` reran them. Those
/// earlier effects remain, because only a failed run is rolled back.
fn describe_earlier_effects(record: &ExecutionRecord) -> String {
    list_steps(
        record,
        "Effects of earlier runs were not compensated, so check them manually",
        |it| it.earlier_effects.is_some(),
    )
}

/// Lists the writes of a completed execution that were repeated after an unknown outcome.
fn describe_repeated(record: &ExecutionRecord) -> String {
    list_steps(
        record,
        "Repeated after an unknown outcome",
        StepSummary::is_repeated_write,
    )
}

/// Summarizes the skipped steps of a completed execution. Includes the reason for only one step, preferably a step
/// with a `when` condition. The other reasons appear in the step summaries.
fn describe_skipped(record: &ExecutionRecord) -> String {
    let steps = record.steps.iter().flatten();
    let steps = steps.filter(|step| {
        step.item_of.is_none() && step.undoes.is_none() && step.earlier_effects.is_none()
    });
    let skipped = steps.filter_map(|step| Some((step, step.skipped_because.as_deref()?)));
    let skipped: Vec<_> = skipped.collect();
    let first = skipped.iter().min_by_key(|(step, _)| step.when.is_none());
    let Some((StepSummary { id, .. }, reason_text)) = first else {
        return String::new();
    };
    let others = match skipped.len() - 1 {
        0 => String::new(),
        others => format!(" and {}", count(others as u64, "other step")),
    };
    format!(
        ", skipping step `{id}`{others}: {}",
        trim_period(reason_text)
    )
}

/// Returns whether a retry would resume the plan of a failed execution.
fn may_resume(record: &ExecutionRecord) -> bool {
    let code = record
        .failure
        .as_ref()
        .map(|it| Value::from(it.code.as_str()));
    let code = code.and_then(|it| serde_json::from_value::<FailureCode>(it).ok());
    let has_run = |step: &StepSummary| step.attempts > 0 || step.status == StepStatus::Completed;
    let mut steps = record.steps.iter().flatten();
    code.is_some_and(FailureCode::may_retry) && !steps.any(|it| it.undoes.is_some() && has_run(it))
}

fn resubmit_advice(record: &ExecutionRecord) -> &'static str {
    // A late report on such a step is rejected, so only an incident shows it.
    let was_passed_over = |it: &StepSummary| {
        it.resolved.is_some() && (it.continued.is_some() || it.status == StepStatus::Skipped)
    };
    if record.steps.iter().flatten().any(was_passed_over) {
        "The execution cannot be retried. Before you submit the intent again, check for an `OUTCOME_CONTRADICTED` incident."
    } else {
        "The execution cannot be retried. Submit the intent again if it is still needed."
    }
}

fn lacks_skill(record: &ExecutionRecord) -> bool {
    let code = record.failure.as_ref().map(|it| it.code.as_str());
    code == Some(FailureCode::SkillUnavailable.as_str())
}

fn retry_advice(
    record: &ExecutionRecord,
    step: Option<&StepSummary>,
    is_batch: bool,
) -> &'static str {
    if record.unchecked.is_some() {
        "Fix the cause, then retry the execution. Its remaining steps may have run before the restore, so the retry stops at \
         each one until you resolve it."
    } else if is_batch {
        "Fix the cause, then retry the execution. Only the failed and remaining items run. To give up on a failed item, drop it when you retry."
    } else if step.is_some_and(|it| it.uses.key.as_str() == compiler::skills::builtins::FAIL_SKILL)
    {
        "The plan failed deliberately. Fix the cause, then retry from the step whose result must change."
    } else {
        "Fix the cause, then retry the execution. Completed steps are not repeated."
    }
}

fn explain_failed(record: &ExecutionRecord, failed: Explained) -> Explained {
    let cause = record.failure.as_ref().and_then(|it| it.step_id.as_ref());
    let step = record
        .steps
        .iter()
        .flatten()
        .find(|it| Some(&it.id) == cause);
    let is_batch = step.is_some_and(|it| {
        it.batch.as_ref().is_some_and(|it| it.failed > 0) || it.item_of.is_some()
    });
    let unknown_item = record
        .may_have_been_done
        .iter()
        .flatten()
        .find(|_| is_batch);
    let failed = Explained {
        step_id: unknown_item.or(cause).cloned(),
        ..failed
    };
    if record.unfinished_compensations.is_some() {
        let advice = if may_resume(record) {
            "The rollback is incomplete. A retry that does not specify a step resumes the plan instead of \
             finishing the rollback."
        } else {
            "The rollback is incomplete."
        };
        return with_next_action(failed, advice, []);
    }
    let was_repeated = |it: &StepSummary| it.status == StepStatus::Compensated && it.attempts > 1;
    let is_completed = |it: &StepSummary| it.status == StepStatus::Completed;
    let all_completed = record
        .steps
        .as_ref()
        .is_some_and(|it| it.iter().all(is_completed));
    match record.may_retry {
        Some(true) if all_completed => with_next_action(
            failed,
            "Every step has completed since. A retry repeats nothing, and marks the execution as completed.",
            [OperationName::ExecutionRetry],
        ),
        Some(true) if record.collected_at.is_some() => with_next_action(
            failed,
            "The caller has received the failure and may have resubmitted the request. Check whether it did \
             before you resolve or retry the execution.",
            [
                OperationName::ExecutionResolve,
                OperationName::ExecutionRetry,
            ],
        ),
        Some(true) if record.may_have_been_done.is_some() => with_next_action(
            failed,
            "Check whether the step took effect, and resolve it. Unless you disable resuming, the plan then \
             continues without repeating completed steps.",
            [
                OperationName::ExecutionResolve,
                OperationName::ExecutionRetry,
            ],
        ),
        Some(true) if lacks_skill(record) => with_next_action(
            failed,
            "A retry needs the same version of the tool, so undo its change or removal first. Otherwise, submit only the \
             remaining work.",
            [OperationName::ExecutionRetry, OperationName::IntentSubmit],
        ),
        Some(true) => with_next_action(
            failed,
            retry_advice(
                record,
                step,
                is_batch && step.is_some_and(|it| it.status != StepStatus::Completed),
            ),
            [OperationName::ExecutionRetry],
        ),
        Some(false) | None if record.may_have_been_done.is_some() => with_next_action(
            failed,
            "The execution cannot be retried. Check the step with the unknown outcome and record the \
             result. Then submit only the remaining work.",
            [OperationName::ExecutionResolve, OperationName::IntentSubmit],
        ),
        Some(false) | None if !describe_uncompensated(record).is_empty() => with_next_action(
            failed,
            "The execution cannot be retried. A new intent would repeat the completed steps, so submit only \
             the remaining work, or reverse them manually.",
            [OperationName::IntentSubmit],
        ),
        Some(false) | None if record.steps.iter().flatten().any(was_repeated) => with_next_action(
            failed,
            "The execution cannot be retried. A compensated step had several attempts, so check that none \
             of them is still in effect before you submit the intent again.",
            [OperationName::IntentSubmit],
        ),
        Some(false) | None => with_next_action(
            failed,
            resubmit_advice(record),
            [OperationName::IntentSubmit],
        ),
    }
}

/// Explains a compensation that a failed execution left unfinished. The suggested operations apply to this step.
pub(super) fn explain_unfinished_compensation(
    record: &ExecutionRecord,
    step: &StepSummary,
) -> Option<Explained> {
    let mut unfinished = record.unfinished_compensations.iter().flatten();
    let compensated_id = step.undoes.as_ref()?;
    let is_unfinished = unfinished.any(|id| *id == step.id);
    if !is_unfinished || step.may_have_been_done.is_some() {
        return None;
    }
    let causes = [&step.skipped_because, &step.error_message, &step.error_code];
    let cause = causes.into_iter().find_map(Option::as_deref);
    let description = match cause {
        Some(cause) => format!(
            "did not reverse `{compensated_id}` during the rollback: {}",
            trim_period(cause)
        ),
        None => format!("has not reversed `{compensated_id}`"),
    };
    let target = record
        .steps
        .iter()
        .flatten()
        .find(|it| it.id == *compensated_id)?;
    let explained = explain_step(Standing::Failed, step, &description, None, None);
    if target.may_have_been_done.is_some() {
        // Suggest no operation, because a retry cannot succeed until the other step is resolved.
        let next = format!(
            "First resolve `{compensated_id}` without resuming. If it took effect, retry from this step. If you \
             reversed the effect manually, resolve it as done instead."
        );
        return Some(with_next_action(explained, &next, []));
    }
    let retry = if target.status == StepStatus::Completed
        && target
            .resolved
            .as_ref()
            .is_some_and(|it| it.resolution == Resolution::Done)
    {
        format!(
            "Retry from this step to run it with the output supplied when `{compensated_id}` was resolved"
        )
    } else {
        "Retry from this step to run it again".to_owned()
    };
    Some(with_next_action(
        explained,
        &format!("{retry}. If you reversed the effect manually, resolve it as done instead."),
        [
            OperationName::ExecutionRetry,
            OperationName::ExecutionResolve,
        ],
    ))
}

pub(super) fn explain_stopping(record: &ExecutionRecord) -> Explained {
    let reason_text = record.stopping.as_ref();
    let message = reason_text
        .and_then(|it| it.message.as_deref())
        .map(trim_period);
    let reason_text = message.map_or_else(String::new, |message| format!(": {message}"));
    let is_rollback_step =
        |step: &StepSummary| step.undoes.is_some() && step.status != StepStatus::Skipped;
    let description = if record.steps.iter().flatten().any(is_rollback_step) {
        "Rolling back"
    } else {
        "Stopping"
    };
    build_explanation(Standing::Stopping, format!("{description}{reason_text}."))
}

pub(super) fn explain_unknown_outcome(
    record: &ExecutionRecord,
    step: &StepSummary,
) -> Option<Explained> {
    let unknown = step.may_have_been_done.as_ref()?;
    let explained = Explained {
        since: Some(unknown.since),
        ..explain_step(
            Standing::InDoubt,
            step,
            trim_period(&unknown.message),
            None,
            None,
        )
    };
    if step.may_resolve == Some(true) {
        let consequence = match (step.undoes.is_some(), record.status == Status::Stopping) {
            (false, _) if !describe_compensated(record).is_empty() => "",
            (false, true)
                if record
                    .stopping
                    .as_ref()
                    .is_none_or(|it| it.code != FailureCode::StepFailed.as_str()) =>
            {
                ""
            }
            (false, true) => {
                " If it did, the plan may resume: cancel the execution first to continue the rollback."
            }
            (true, true) => " If it did not, retry from this step after the rollback has finished.",
            (true, false) => " If it did not, the compensation then runs again.",
            (false, false) if record.unfinished_compensations.is_some() && may_resume(record) => {
                " This may resume the plan, unless you disable resuming."
            }
            (false, false) => "",
        };
        return Some(with_next_action(
            explained,
            &format!("Check whether the step took effect, and resolve it.{consequence}"),
            [OperationName::ExecutionResolve],
        ));
    }
    if step.status == StepStatus::Blocked {
        return Some(with_next_action(
            explained,
            "Check whether the step took effect before you approve repeating it. If it did, cancel the \
             execution and then resolve the step.",
            [OperationName::ExecutionCancel],
        ));
    }
    Some(with_next_action(
        explained,
        "Check whether the step took effect. Its worker can still report the outcome.",
        [OperationName::StepReport],
    ))
}

/// Explains an operator's resolution of a step. It is always shown, regardless of later events.
pub(super) fn explain_resolution(step: &StepSummary) -> Option<Explained> {
    let resolved = step.resolved.as_ref()?;
    let description = match resolved.resolution {
        Resolution::Done => "was done",
        Resolution::NotDone => "was not done",
        Resolution::Retry => "should be repeated, although it may already have taken effect",
    };
    let id = &step.id;
    let by = &resolved.by;
    let at = resolved.at;
    let reason = trim_period(&resolved.reason);
    let has_completed = matches!(step.status, StepStatus::Completed | StepStatus::Compensated);
    let later = if has_completed && resolved.resolution != Resolution::Done {
        if step.attempts > 1 {
            " The step ran again later and completed."
        } else {
            " Its worker later reported that it had succeeded."
        }
    } else {
        ""
    };
    let text = format!("`{by}` reported at {at} that step `{id}` {description}: {reason}.{later}");
    Some(Explained {
        step_id: Some(id.clone()),
        since: Some(at),
        ..build_explanation(Standing::Resolved, text)
    })
}
