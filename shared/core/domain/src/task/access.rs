//! The tokens of a task, and when they stop working.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    canonical::Digest,
    confirmation::ConfirmationMethod,
    event::Event,
    events::task::{SubtaskOpened, TaskOpened},
    facts::{Actor, ActorType},
    ids::PrincipalId,
    operations::task::TaskStatus,
    record::{Head, RecordedEvent},
    task::TaskScope,
    time::Timestamp,
};

/// The number of calls after which a task ends. It bounds the history that a process must load.
pub const CALLS_MAX: u64 = 10_000;

/// The part of a task's state that authentication needs.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TaskAccess {
    pub head: Option<Head>,
    /// `None` for an implicit task.
    pub opened: Option<Arc<TaskOpened>>,
    pub subtasks: Vec<Arc<SubtaskOpened>>,
    is_closed: bool,
    calls: u64,
}

impl TaskAccess {
    #[must_use]
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event affects a token"
    )]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        match &recorded.event {
            Event::TaskOpened(event) => self.opened = Some(Arc::clone(event)),
            Event::SubtaskOpened(event) => self.subtasks.push(Arc::clone(event)),
            Event::TaskClosed(_) => self.is_closed = true,
            Event::TaskCallRecorded(event) => self.calls = event.summary.calls,
            _ => {}
        }
        self.head = Some(recorded.head());
        self
    }

    pub fn status(&self, now: Timestamp) -> TaskStatus {
        match &self.opened {
            None => TaskStatus::Implicit,
            Some(_) if self.is_closed => TaskStatus::Closed,
            Some(it) if now >= it.expires_at || self.calls >= CALLS_MAX => TaskStatus::Expired,
            Some(_) => TaskStatus::Open,
        }
    }

    pub fn has_ended(&self, now: Timestamp) -> bool {
        self.status(now).has_ended()
    }

    /// Returns the actor, without grants, that the token with this hash acts as.
    pub fn holder(&self, hash: &Digest) -> Option<Actor> {
        let opened = self.opened.as_ref()?;
        if opened.token_hash == *hash {
            return self.agent();
        }
        let subtask = self.subtasks.iter().find(|it| it.token_hash == *hash)?;
        Some(agent(
            opened,
            &subtask.agent_id,
            subtask.agent_name_since,
            Some(subtask.number),
        ))
    }

    /// Returns the actor, without grants, that the task's first token acts as.
    pub fn agent(&self) -> Option<Actor> {
        let opened = self.opened.as_ref()?;
        Some(agent(
            opened,
            &opened.agent_id,
            opened.agent_name_since,
            None,
        ))
    }

    /// Returns how the end user confirms waiting calls, if the host has allowed that.
    pub fn confirmation(&self) -> Option<ConfirmationMethod> {
        self.opened.as_ref()?.confirm.map(Into::into)
    }

    /// Returns whether the caller opened the task.
    pub fn is_host(&self, caller: &Actor) -> bool {
        self.opened.as_ref().is_some_and(|it| caller.owns(&it.by))
    }

    /// Returns whether the caller opened the task, or has one of its tokens.
    pub fn includes(&self, caller: &Actor) -> bool {
        let own = self.opened.as_ref().zip(caller.task);
        self.is_host(caller) || own.is_some_and(|(it, scope)| it.task_id == scope.id)
    }
}

fn agent(
    task: &TaskOpened,
    id: &PrincipalId,
    name_since: Option<u64>,
    subtask: Option<u32>,
) -> Actor {
    Actor {
        kind: ActorType::Agent,
        id: id.clone(),
        grants: BTreeSet::new(),
        via: Some(task.by.id.clone()),
        name_since: name_since.max(task.by.name_since),
        client: None,
        task: Some(TaskScope {
            id: task.task_id,
            subtask,
        }),
    }
}
