//! The read view of a task: the response of `controlPlane.task.get`.

use contracts::{
    ids::TaskId,
    operations::task::{DeclaredUse, TaskExecution, TaskRecord, TaskStep},
    task::{DeclaredStep, StandingEnd},
    time::Timestamp,
};

use super::{Declaration, Task};
use crate::{
    execution::{EffectiveStep, ExecutionState},
    record,
    trace::Payloads,
};

const PREVIEW_CHARS_MAX: usize = 200;

/// Returns the state of a task. `implicit_lifetime_ms` is how long an implicit task remembers a read.
pub fn record(
    task: &Task,
    id: TaskId,
    implicit_lifetime_ms: u64,
    payloads: Payloads,
    now: Timestamp,
) -> TaskRecord {
    let opened = task.access.opened.as_ref();
    let is_full = payloads == Payloads::Full;
    let disclosed = if is_full { opened } else { None };
    let declared_use = |it: &Declaration| DeclaredUse {
        step: DeclaredStep {
            with: if is_full { it.step.with.clone() } else { None },
            ..it.step.clone()
        },
        used: u32::try_from(it.used_by.len()).unwrap_or(u32::MAX),
    };
    let approvals = task.summary.approvals.iter();
    let active = approvals.filter(|it| {
        it.end(now).is_none_or(|end| end == StandingEnd::UsedUp) && !task.access.has_ended(now)
    });
    TaskRecord {
        task_id: id,
        status: task.access.status(now),
        reads: task.reads_within(id.is_implicit().then_some(implicit_lifetime_ms), now),
        standing_approvals: active.cloned().collect(),
        host_id: opened.map(|it| it.by.id.clone()),
        agent_id: opened.map(|it| it.agent_id.clone()),
        request: disclosed.map(|it| it.request.clone()),
        later_requests: (is_full && !task.continued.is_empty())
            .then(|| task.requests().skip(1).cloned().collect()),
        end_user: disclosed.and_then(|it| it.end_user.clone()),
        token_revoked: None,
        opened_at: opened.map(|it| it.opened_at),
        expires_at: opened.map(|it| it.expires_at),
        declared_steps: task
            .declared
            .as_ref()
            .map(|steps| steps.iter().map(declared_use).collect()),
    }
}

/// Returns an execution as an entry of its task's timeline. `mask` is applied to inputs before they are truncated.
pub fn execution(
    known: &ExecutionState,
    payloads: Payloads,
    mask: impl Fn(&mut serde_json::Value),
) -> TaskExecution {
    let record = record::record(known);
    let mut steps = record.steps.unwrap_or_default();
    steps.sort_by_key(|it| it.order);
    let steps = steps.into_iter().map(|step| {
        let effective = known.effective(&step.id);
        let facts = effective.and_then(|it| it.facts().or_else(|| it.planned_facts()));
        let task = facts.and_then(|it| it.task.as_ref());
        let inputs = if payloads == Payloads::Full {
            effective.and_then(|it| it.inputs().ok())
        } else {
            None
        };
        let mut reasons = step.reasons.unwrap_or_default();
        reasons.extend(effective.and_then(describe_correction));
        let block = effective.and_then(|it| it.state?.block.as_ref());
        let votes = block.into_iter().flat_map(|it| it.votes.values());
        reasons.extend(votes.map(|it| format!("approved by `{}`", it.by.id)));
        TaskStep {
            uses: format!("{}/{}", step.uses.key, step.action),
            step_id: step.id,
            status: step.status,
            reasons,
            origins: task.and_then(|it| it.origins.clone()).unwrap_or_default(),
            verdict: step.verdict,
            inputs_preview: inputs.map(|mut it| {
                mask(&mut it);
                excerpt(&it.to_string(), PREVIEW_CHARS_MAX)
            }),
            call: task.and_then(|it| it.call),
            declared: task.and_then(|it| it.declared).map(|_| true),
        }
    });
    TaskExecution {
        execution_id: known.id,
        created_at: record.created_at,
        status: record.status,
        mode: record.mode.unwrap_or_default(),
        steps: steps.collect(),
        summary: None,
        calls: None,
        may_have_been_done: record.may_have_been_done.map(|_| true),
        failure: record.failure.map(|it| it.message.unwrap_or(it.code)),
        subtask: known.requester().task.and_then(|it| it.subtask),
    }
}

/// Describes who corrected a step, and the untrusted values that the agent had planned to use.
fn describe_correction(step: EffectiveStep<'_>) -> Option<String> {
    let author = &step.state?.corrected.as_ref()?.by.id;
    // The origin of a value from another step is not known when the plan is evaluated.
    let planned = if step.planned.has_bindings() {
        None
    } else {
        step.planned_facts()
    };
    let origins = planned.and_then(|it| it.task.as_ref()?.origins.as_ref());
    let untrusted = origins
        .into_iter()
        .flatten()
        .find(|it| !it.origin.is_trusted());
    let original = untrusted.map(|it| format!("; in the original call, {}", it.describe()));
    Some(format!(
        "corrected by `{author}`{}",
        original.unwrap_or_default()
    ))
}

/// Returns the start of a text, with an ellipsis if it is longer.
pub fn excerpt(text: &str, chars_max: usize) -> String {
    let mut characters = text.chars();
    let mut start: String = characters.by_ref().take(chars_max).collect();
    start.extend(characters.next().map(|_| '…'));
    start
}
