//! The decisions on requests about a task.

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        task::{SubtaskOpened, TaskApprovalRevoked, TaskClosed, TaskContinued, TaskDeclared},
    },
    facts::Actor,
    ids::{BlockId, TaskId},
    operations::task::TaskStatus,
    problem::Code,
    task::{DataLabel, DeclaredStep},
    time::Timestamp,
};

use super::Task;

const SUBTASKS_MAX: usize = 100;

/// The maximum number of declared steps, over all messages.
const STEPS_MAX: usize = 1000;

/// The limits for the user's messages in one task. Each sensitive value is searched for in all of them.
const REQUESTS_MAX: usize = 1000;
const REQUESTS_KIB_MAX: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("task `{0}` not found")]
    NotFound(TaskId),
    #[error(
        "the task has no standing approval `{0}`: it may have expired, and `task show` lists the current ones"
    )]
    ApprovalNotFound(BlockId),
    #[error("the task is {}: open a new one", .0.as_str())]
    Ended(TaskStatus),
    #[error("the task has reached the limit of {SUBTASKS_MAX} subtasks: open a new task")]
    TooManySubtasks,
    #[error(
        "the task has reached the limit of {REQUESTS_MAX} requests or {REQUESTS_KIB_MAX} KiB: open a new task"
    )]
    TooManyRequests,
    #[error("the task has reached the limit of {STEPS_MAX} declared steps: open a new task")]
    TooManySteps,
    #[error("the task has already declared its steps; other steps may require approval")]
    AlreadyDeclared,
    #[error(
        "the task has already read untrusted content, in {0}: declare steps before the first call"
    )]
    DeclaredTooLate(String),
}

impl Rejection {
    pub const fn code(&self) -> Code {
        match self {
            Self::NotFound(_) | Self::ApprovalNotFound(_) => Code::TaskNotFound,
            Self::Ended(_) | Self::TooManySubtasks | Self::TooManyRequests | Self::TooManySteps => {
                Code::TaskEnded
            }
            Self::AlreadyDeclared | Self::DeclaredTooLate(_) => Code::DeclarationClosed,
        }
    }
}

pub type Decision = Result<Vec<Event>, Rejection>;

fn require_open(task: &Task, id: TaskId, now: Timestamp) -> Result<(), Rejection> {
    match task.access.status(now) {
        TaskStatus::Open => Ok(()),
        TaskStatus::Implicit => Err(Rejection::NotFound(id)),
        status @ (TaskStatus::Closed | TaskStatus::Expired) => Err(Rejection::Ended(status)),
    }
}

fn require_room(task: &Task, steps: &[DeclaredStep]) -> Result<(), Rejection> {
    if task.declared.as_ref().map_or(0, Vec::len) + steps.len() > STEPS_MAX {
        return Err(Rejection::TooManySteps);
    }
    Ok(())
}

/// Adds a message of the user, and the steps that it asks for. Only the task's host may do that. Appends nothing if the
/// task has the same message or, with steps, if it repeats the latest one.
pub fn add_request(
    task: &Task,
    id: TaskId,
    (request, steps): (&str, &[DeclaredStep]),
    by: &Actor,
    now: Timestamp,
) -> Decision {
    if !task.access.is_host(by) {
        return Err(Rejection::NotFound(id));
    }
    require_open(task, id, now)?;
    let is_repeated = if steps.is_empty() {
        task.requests().any(|it| it == request)
    } else {
        let latest = task.continued.last();
        latest.is_some_and(|it| it.request == request && it.steps == steps)
    };
    if is_repeated {
        return Ok(Vec::new());
    }
    require_room(task, steps)?;
    let bytes = task.requests().map(String::len).sum::<usize>() + request.len();
    if task.requests().count() >= REQUESTS_MAX || bytes > REQUESTS_KIB_MAX * 1024 {
        return Err(Rejection::TooManyRequests);
    }
    let event = TaskContinued {
        task_id: id,
        by: by.clone(),
        request: request.to_owned(),
        steps: steps.to_vec(),
        continued_at: now,
        rules: RULES_VERSION,
    };
    Ok(vec![event.into()])
}

/// Opens a subtask, and assigns its number. Only the task's host may do that.
pub fn open_subtask(task: &Task, requested: SubtaskOpened) -> Decision {
    if !task.access.is_host(&requested.by) {
        return Err(Rejection::NotFound(requested.task_id));
    }
    if task.access.holder(&requested.token_hash).is_some() {
        return Ok(Vec::new());
    }
    require_open(task, requested.task_id, requested.opened_at)?;
    if task.access.subtasks.len() >= SUBTASKS_MAX {
        return Err(Rejection::TooManySubtasks);
    }
    let number = task.access.subtasks.last().map_or(1, |it| it.number + 1);
    Ok(vec![
        SubtaskOpened {
            number,
            ..requested
        }
        .into(),
    ])
}

/// Declares the task's steps. The host can add to them once after each later message. Appends nothing
/// if these steps are already declared.
pub fn declare(
    task: &Task,
    id: TaskId,
    steps: &[DeclaredStep],
    by: &Actor,
    now: Timestamp,
) -> Decision {
    if !task.access.includes(by) {
        return Err(Rejection::NotFound(id));
    }
    require_open(task, id, now)?;
    if task.declared_after.is_some() && task.last_declared == steps {
        return Ok(Vec::new());
    }
    let is_host = task.access.is_host(by);
    let follows_message = is_host && task.continued.len() > task.declared_after.unwrap_or(0);
    if !follows_message {
        if task.declared_after.is_some() {
            return Err(Rejection::AlreadyDeclared);
        }
        let mut reads = task.summary.reads.iter();
        if let Some(read) = reads.find(|it| it.label == DataLabel::Untrusted) {
            return Err(Rejection::DeclaredTooLate(read.first.describe()));
        }
    }
    require_room(task, steps)?;
    let event = TaskDeclared {
        task_id: id,
        by: by.clone(),
        steps: steps.to_vec(),
        declared_at: now,
        rules: RULES_VERSION,
    };
    Ok(vec![event.into()])
}

/// Revokes a standing approval. Appends nothing if it is already revoked.
pub fn revoke(
    task: &Task,
    id: TaskId,
    approval_id: BlockId,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    let mut summary = task.summary.clone();
    let approval = summary.approvals.iter_mut().find(|it| it.id == approval_id);
    let approval = approval.ok_or(Rejection::ApprovalNotFound(approval_id))?;
    if std::mem::replace(&mut approval.revoked, true) {
        return Ok(Vec::new());
    }
    let event = TaskApprovalRevoked {
        task_id: id,
        approval_id,
        by: by.clone(),
        summary,
        revoked_at: now,
        rules: RULES_VERSION,
    };
    Ok(vec![event.into()])
}

/// Closes a task, or resets an implicit one. Appends nothing if that would change nothing.
pub fn close(task: &Task, id: TaskId, by: &Actor, now: Timestamp) -> Decision {
    if task.head().is_none() {
        return Err(Rejection::NotFound(id));
    }
    let mut summary = task.summary.clone();
    for approval in &mut summary.approvals {
        approval.revoked = true;
    }
    let status = task.access.status(now);
    if status == TaskStatus::Implicit {
        summary.reads.clear();
    }
    if matches!(status, TaskStatus::Closed | TaskStatus::Implicit) && summary == task.summary {
        return Ok(Vec::new());
    }
    let event = TaskClosed {
        task_id: id,
        by: by.clone(),
        summary,
        closed_at: now,
        rules: RULES_VERSION,
    };
    Ok(vec![event.into()])
}
