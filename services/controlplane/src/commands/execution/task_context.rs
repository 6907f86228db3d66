//! What an approver or operator should know about the task of an execution.

use client::api::Api;
use contracts::{
    operations::{
        execution::ExecutionRecord,
        intent::CALLER_CHANNEL,
        task::{GetInput, GetOutput, TaskRecord, TaskStatus},
    },
    registry::OperationName,
};
use terminal::screen::{Screen, truncate_text};

const REQUEST_CHARS_MAX: usize = 300;

/// Returns the execution's task, or `None` if it has none or the caller cannot read it.
pub async fn fetch(api: &Api, execution: &ExecutionRecord) -> Option<TaskRecord> {
    let input = GetInput {
        task_id: Some(execution.task_id?),
        principal_id: None,
        limit: Some(1),
        cursor: None,
        at_least: None,
    };
    let output: GetOutput = api.call(OperationName::TaskGet, &input).await.ok()?;
    Some(output.task)
}

pub const fn has_ended(task: &TaskRecord) -> bool {
    matches!(task.status, TaskStatus::Closed | TaskStatus::Expired)
}

/// Returns the user's first and latest message, and a warning if the task has ended.
pub fn request_lines(
    screen: Screen,
    task: &TaskRecord,
    execution: &ExecutionRecord,
) -> Vec<String> {
    let latest = task.later_requests.iter().flatten().next_back();
    let requests = task
        .request
        .iter()
        .chain(latest)
        .filter(|it| !it.is_empty());
    let mut lines: Vec<_> = requests
        .map(|it| screen.labeled("prompt", &truncate_text(it, REQUEST_CHARS_MAX)))
        .collect();
    if has_ended(task) {
        let runs_in_caller = execution.channel_key.as_deref() == Some(CALLER_CHANNEL);
        lines.push(screen.waiting(if runs_in_caller {
            "warning: the task has ended, so its agent can no longer run the call"
        } else {
            "warning: the task has ended; an approved step still runs, but its agent will not receive the result"
        }));
    }
    lines
}

/// Returns a warning for each standing approval that still covers other calls of the execution's actions.
pub fn standing_warnings(
    screen: Screen,
    task: &TaskRecord,
    execution: &ExecutionRecord,
) -> Vec<String> {
    let covering = task.standing_approvals.iter().filter(|approval| {
        let mut steps = execution.steps.iter().flatten();
        steps.any(|it| (&it.uses, &it.action) == (&approval.uses, &approval.action))
    });
    let warnings = covering.map(|it| {
        screen.waiting(&format!(
            "warning: a standing approval still covers other calls of `{}`: end it with `task revoke {} {}`",
            it.action, task.task_id, it.id
        ))
    });
    warnings.collect()
}
