//! Checks the targets that a caller specifies.

use contracts::{
    erasure::Target,
    ids::WorkspaceId,
    problem::{Code, Problem},
};
use domain::erasure::opened_task;
use journal::{Journal, history::LoadError};

pub enum Lookup {
    Found,
    Erased,
    Invalid(Problem),
}

/// Rejects a mistyped ID, and an execution whose erasure would include more than was specified.
pub async fn look_up(
    journal: &dyn Journal,
    workspace: &WorkspaceId,
    target: Target,
) -> Result<Lookup, LoadError> {
    let invalid = |code, detail: String| Ok(Lookup::Invalid(Problem::new(code, detail)));
    if let Target::Message(sequence) = target {
        let next = journal
            .rejections(workspace, sequence.saturating_sub(1), 1)
            .await?;
        if next.first().is_none_or(|it| it.0 != sequence) {
            return invalid(
                Code::ErasureNotFound,
                format!("`{target}` not found: use the number that `erasure search` lists"),
            );
        }
    }
    let Some(history) = target.history(workspace) else {
        return Ok(Lookup::Found);
    };
    if Target::of(&history).is_none() {
        return invalid(
            Code::TaskNotFound,
            format!("`{target}` is not an opened task: specify its executions"),
        );
    }
    let page = match journal.page(&history, None).await {
        Err(LoadError::Erased(_)) => return Ok(Lookup::Erased),
        Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. }) => return Ok(Lookup::Found),
        page => page?,
    };
    let Some((_, first)) = page.events.first() else {
        let code = match target {
            Target::Task(_) => Code::TaskNotFound,
            Target::Schedule(_) => Code::ScheduleNotFound,
            Target::Execution(_) | Target::Message(_) => Code::ExecutionNotFound,
        };
        return invalid(
            code,
            format!(
                "`{target}` not found: check the ID, the workspace, and the prefix `execution:`, `task:` or `schedule:`"
            ),
        );
    };
    match opened_task(first) {
        Some(task) => invalid(
            Code::InvalidInput,
            format!(
                "`{target}` is part of a task, which can only be erased whole: specify `task:{}`",
                task.id()
            ),
        ),
        None => Ok(Lookup::Found),
    }
}
