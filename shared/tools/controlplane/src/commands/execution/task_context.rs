//! What an approver or operator should know about the task of an execution.

use client::api::Api;
use contracts::{
    operations::{
        execution::ExecutionRecord,
        task::{GetInput, GetOutput, TaskRecord},
    },
    registry::OperationName,
};
use terminal::screen::Screen;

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

/// Returns a warning for each standing approval that still covers other calls of the execution's actions.
pub fn standing_warnings(
    screen: Screen,
    task: &TaskRecord,
    execution: &ExecutionRecord,
) -> Vec<String> {
    let covering = task.standing_approvals.iter().filter(|approval| {
        let mut steps = execution.steps.iter().flatten();
        approval.uses_left > 0
            && steps.any(|it| (&it.uses, &it.action) == (&approval.uses, &approval.action))
    });
    let warnings = covering.map(|it| {
        screen.waiting(&format!(
            "warning: a standing approval still covers other calls of `{}`: end it with `task revoke {} {}`",
            it.action, task.task_id, it.id
        ))
    });
    warnings.collect()
}
