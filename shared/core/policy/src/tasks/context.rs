//! The reasons that explain the values of `context.task`.

use contracts::{
    facts::StepFacts,
    manifest::Effect,
    plan::Verdict,
    task::{DataLabel, InputOrigin, RepeatedCall, TaskFacts},
};

use crate::{engine::Engine, flow};

/// The maximum number of values whose origin a verdict explains.
const EXPLAINED_MAX: usize = 3;

/// Adds what the task contributes to the reasons for a verdict. An approver reads it first, because it is the most specific.
pub(crate) fn with_task_reasons(
    engine: &Engine,
    step: &StepFacts,
    verdict: Verdict,
    general: Vec<String>,
) -> Vec<String> {
    let Some(task) = &step.task else {
        return general;
    };
    let is_relevant =
        verdict != Verdict::Autonomous && step.inputs_known && engine.reads_task(step);
    let specific = if is_relevant {
        value_reasons(step, task)
    } else {
        Vec::new()
    };
    if verdict != Verdict::Assist {
        return [general, specific].concat();
    }
    let is_unmarked = is_relevant
        && task.declared.is_some()
        && task.origins.is_none()
        && step.effect != Effect::Read;
    let unmarked = is_unmarked.then(|| "the task declared this step, but the action has no `sensitiveInputs`, so its targets cannot be checked".to_owned());
    uncovered_reasons(task)
        .chain(specific)
        .chain(general)
        .chain(unmarked)
        .collect()
}

/// Explains why no declared step or standing approval covers a step, if the cause is not the step itself.
fn uncovered_reasons(task: &TaskFacts) -> impl Iterator<Item = String> {
    let ended = "the task has ended, so its declared steps and standing approvals no longer apply";
    let ended = task.has_ended.then(|| ended.to_owned());
    ended
        .into_iter()
        .chain(task.repeats.map(RepeatedCall::describe))
        .chain(task.standing_end.map(|it| it.describe().to_owned()))
}

/// Explains the values of untrusted origin in a step, and the sensitive data that it could send out.
fn value_reasons(step: &StepFacts, task: &TaskFacts) -> Vec<String> {
    let untrusted = task
        .origins
        .iter()
        .flatten()
        .filter(|it| !it.origin.is_trusted());
    let mut reasons: Vec<_> = untrusted.map(InputOrigin::describe).collect();
    reasons.dedup();
    reasons.truncate(EXPLAINED_MAX);
    let sensitive = task
        .reads
        .iter()
        .filter(|it| it.label != DataLabel::Untrusted && flow::sends_externally(step));
    reasons.extend(sensitive.map(|it| {
        format!(
            "the task first read {} in {}",
            it.label.describe(),
            it.first.describe()
        )
    }));
    reasons
}
