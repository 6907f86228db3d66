//! The units that can be erased.

use std::{borrow::Cow, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    ids::{ExecutionId, ScheduleId, TaskId, WorkspaceId},
    subject::{AggregateId, AggregateKind},
};

/// Data that is erased whole or not at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// An execution and its incidents.
    Execution(ExecutionId),
    /// An opened task and its executions.
    Task(TaskId),
    /// A rejected inbox message, by its sequence in the stream of rejections.
    Message(u64),
    /// Every definition that a schedule ID has had. Its runs are separate targets.
    Schedule(InlineScheduleId),
}

/// A [`ScheduleId`] padded with zeros to its maximum length, so that a [`Target`] needs no allocation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct InlineScheduleId([u8; 63]);

impl InlineScheduleId {
    #[expect(clippy::expect_used, reason = "the bytes were copied from a valid ID")]
    pub fn id(self) -> ScheduleId {
        let padded = String::from_utf8_lossy(&self.0);
        padded
            .trim_end_matches('\0')
            .parse()
            .expect("a valid schedule ID")
    }
}

impl fmt::Debug for InlineScheduleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.id(), f)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("invalid target: use `execution:ID`, `task:ID`, `schedule:ID` or `message:NUMBER`")]
pub struct InvalidTarget;

impl Target {
    pub fn schedule(id: &ScheduleId) -> Self {
        let mut padded = [0; 63];
        for (slot, byte) in padded.iter_mut().zip(id.as_str().bytes()) {
            *slot = byte;
        }
        Self::Schedule(InlineScheduleId(padded))
    }

    /// Returns `None` for a history that never ends, or that is only part of a target.
    pub fn of(history: &AggregateId) -> Option<Self> {
        if history.kind() == AggregateKind::Task {
            let id: TaskId = history.id().parse().ok()?;
            return (!id.is_implicit()).then_some(Self::Task(id));
        }
        if history.kind() == AggregateKind::Schedule {
            return Some(Self::schedule(&history.id().parse().ok()?));
        }
        if history.kind() != AggregateKind::Execution {
            return None;
        }
        history.execution_id().map(Self::Execution)
    }

    pub fn history(self, workspace: &WorkspaceId) -> Option<AggregateId> {
        match self {
            Self::Execution(id) => Some(AggregateId::execution(workspace.clone(), id)),
            Self::Task(id) => Some(AggregateId::task(workspace.clone(), id)),
            Self::Schedule(it) => Some(AggregateId::schedule(workspace.clone(), &it.id())),
            Self::Message(_) => None,
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Execution(id) => write!(f, "execution:{id}"),
            Self::Task(id) => write!(f, "task:{id}"),
            Self::Schedule(it) => write!(f, "schedule:{}", it.id()),
            Self::Message(sequence) => write!(f, "message:{sequence}"),
        }
    }
}

impl FromStr for Target {
    type Err = InvalidTarget;

    fn from_str(text: &str) -> Result<Self, InvalidTarget> {
        let target = match text.split_once(':') {
            Some(("execution", id)) => id.parse().ok().map(Self::Execution),
            Some(("task", id)) => id.parse().ok().map(Self::Task),
            Some(("schedule", id)) => id.parse().ok().as_ref().map(Self::schedule),
            Some(("message", sequence)) => sequence
                .parse()
                .ok()
                .filter(|it| *it > 0)
                .map(Self::Message),
            _ => None,
        };
        target.ok_or(InvalidTarget)
    }
}

impl Serialize for Target {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        crate::text::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::text::deserialize(deserializer)
    }
}

impl JsonSchema for Target {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "ErasureTarget".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "maxLength": 72,
            "anyOf": [
                {
                    "type": "string",
                    "pattern": "^((execution|task):[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|message:[1-9][0-9]{0,17})$",
                },
                { "type": "string", "pattern": "^schedule:[a-z0-9-]{1,63}$" },
            ],
        })
    }
}
