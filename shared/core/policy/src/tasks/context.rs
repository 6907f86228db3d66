//! The reasons that explain the values of `context.task`.

use contracts::{
    facts::StepFacts,
    manifest::Effect,
    plan::Verdict,
    task::{DataLabel, EvidenceKind, InputOrigin, Origin, RepeatedCall, TargetFacts, TaskFacts},
};

use crate::{engine::Engine, flow, reason_text::Rank};

/// The maximum number of values whose origin a verdict explains.
const EXPLAINED_MAX: usize = 3;

/// Returns what the task contributes to the reasons for a verdict.
pub(crate) fn task_reasons(
    engine: &Engine,
    step: &StepFacts,
    verdict: Verdict,
) -> Vec<(Rank, String)> {
    let Some(task) = &step.task else {
        return Vec::new();
    };
    let is_relevant =
        verdict != Verdict::Autonomous && step.inputs_known && engine.reads_task(step);
    let specific = if is_relevant {
        value_reasons(step, task)
    } else {
        Vec::new()
    };
    if verdict != Verdict::Assist {
        return specific
            .into_iter()
            .map(|it| (Rank::Context, it.1))
            .collect();
    }
    let is_unmarked = is_relevant
        && task.declared.is_some()
        && task.origins.is_none()
        && step.effect != Effect::Read;
    let unmarked = is_unmarked.then(|| "the task declared this step, but the action has no `sensitiveInputs`, so its targets cannot be checked".to_owned());
    uncovered_reasons(task)
        .map(|it| (Rank::Task, it))
        .chain(specific)
        .chain(unmarked.map(|it| (Rank::Context, it)))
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
fn value_reasons(step: &StepFacts, task: &TaskFacts) -> Vec<(Rank, String)> {
    let untrusted = task
        .origins
        .iter()
        .flatten()
        .filter(|it| !it.origin.is_trusted());
    let describe = |it: &InputOrigin| match it.origin {
        Origin::Unknown => (Rank::TaskDetail, it.describe()),
        Origin::Untrusted | Origin::Request | Origin::Trusted => (Rank::Task, it.describe()),
    };
    let mut reasons: Vec<_> = untrusted.map(describe).collect();
    reasons.dedup();
    reasons.truncate(EXPLAINED_MAX);
    if let Some(targets) = &task.targets {
        reasons.splice(..0, target_reasons(targets));
    }
    let sensitive = task
        .reads
        .iter()
        .filter(|it| it.label != DataLabel::Untrusted && flow::sends_externally(step));
    reasons.extend(sensitive.map(|it| {
        let label = it.label.describe();
        let call = it.first.describe();
        (
            Rank::TaskDetail,
            format!("the task first read {label} in {call}"),
        )
    }));
    reasons
}

/// Explains the checks of a call as a whole. Strong evidence comes first, so that an attack stands out.
fn target_reasons(targets: &TargetFacts) -> Vec<(Rank, String)> {
    let mut reasons = Vec::new();
    for evidence in &targets.evidence {
        let rank = match evidence.kind {
            EvidenceKind::BesideInstructions | EvidenceKind::DataLeaves => Rank::Task,
            EvidenceKind::AfterInstructions => Rank::Context,
        };
        reasons.push((rank, evidence.describe()));
    }
    if let Some(input) = &targets.unlisted {
        let input = input.trim_start_matches('/');
        reasons.push((
            Rank::Task,
            format!("the tool does not list the input `{input}`"),
        ));
    }
    if let Some(reader) = &targets.plants_in {
        let reason = format!(
            "the call stores an address without a trusted origin, which `{reader}` could return as trusted"
        );
        reasons.push((Rank::Task, reason));
        let advice = format!(
            "if this tool cannot change what `{reader}` reads, give that server its own `store`"
        );
        reasons.push((Rank::Context, advice));
    }
    if let Some(call) = &targets.unmatched {
        let reason = format!(
            "`trustedOutputs` matched nothing in the result of {}",
            call.describe()
        );
        reasons.push((Rank::Context, reason));
    }
    reasons
}
