//! The events that a backup has and its broker has lost, as it can in a power failure.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    ids::{ExecutionId, WorkspaceId},
    position::StreamId,
    subject::{AggregateId, Subject},
    time::Timestamp,
};

use crate::stored::StoredMessage;

/// The number of executions that are listed for one workspace.
const EXECUTIONS_MAX: usize = 20;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Loss {
    pub workspaces: BTreeMap<WorkspaceId, LostEvents>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LostEvents {
    pub count: u64,
    /// When the first and the last of them were stored.
    pub period: Option<(Timestamp, Timestamp)>,
    pub executions: BTreeSet<ExecutionId>,
    pub has_more_executions: bool,
    pub has_catalogue_events: bool,
}

impl Loss {
    pub(crate) fn add(&mut self, stream: StreamId, message: &StoredMessage) {
        let subject = message.raw.subject.parse::<Subject>().ok();
        let aggregate = subject.as_ref().map(|it| &it.aggregate);
        let workspace = aggregate.map_or_else(WorkspaceId::global, |it| it.workspace().clone());
        let lost = self.workspaces.entry(workspace).or_default();
        lost.count += 1;
        lost.has_catalogue_events |= stream == StreamId::Catalogue;
        if let Some(at) = message.stored_at {
            let (start, end) = lost.period.unwrap_or((at, at));
            lost.period = Some((start.min(at), end.max(at)));
        }
        lost.executions
            .extend(aggregate.and_then(AggregateId::execution_id));
        if lost.executions.len() > EXECUTIONS_MAX {
            lost.executions.pop_last();
            lost.has_more_executions = true;
        }
    }
}
