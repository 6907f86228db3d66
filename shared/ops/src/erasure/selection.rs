//! What an operator wants to erase.

use std::collections::{BTreeMap, BTreeSet};

use client::failure::Failure;
use contracts::{
    ids::WorkspaceId,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

use super::{
    list::ErasureList,
    scan::{History, Scan, is_implicit_task},
    search::{Found, Match, Search},
};

pub struct Selection {
    /// `None` selects all workspaces.
    pub workspace: Option<WorkspaceId>,
    /// Whether the operator chose the workspace. If not, a match elsewhere means that the erasure is incomplete.
    pub is_workspace_explicit: bool,
    /// Executions and tasks that must exist.
    pub named: BTreeSet<AggregateId>,
    /// The targets of earlier erasures. A restored log need not contain them all.
    pub repeated: ErasureList,
    pub search: Search,
    pub age: Option<Age>,
    /// The IDs of executions and tasks to keep.
    pub except: BTreeSet<String>,
    pub includes_unresolved: bool,
}

/// Selects data by the time of its last event.
#[derive(Clone, Copy)]
pub enum Age {
    Before(Timestamp),
    /// Older, at this time, than the retention period of its workspace.
    ExpiredAt(Timestamp),
}

/// Histories that are erased together or not at all.
pub(super) type Group<'a> = Vec<(&'a AggregateId, &'a History)>;

impl Selection {
    pub(super) fn includes(&self, workspace: &WorkspaceId) -> bool {
        self.workspace.as_ref().is_none_or(|it| it == workspace)
    }

    pub(super) fn cutoff(&self, workspace: &WorkspaceId, scan: &Scan) -> Option<Timestamp> {
        match self.age? {
            Age::Before(time) => Some(time),
            Age::ExpiredAt(now) => scan.retention.get(workspace)?.cutoff(now),
        }
    }

    /// Rejects an unknown workspace or ID, and an execution whose erasure would include more than was specified.
    pub(super) fn validate(&self, scan: &Scan) -> Result<(), Failure> {
        let unknown = |what: String| {
            Err(Failure::Usage(format!(
                "{what} not found: check the spelling and `--workspace`"
            )))
        };
        let ids: BTreeSet<_> = scan
            .histories
            .keys()
            .filter(|it| self.includes(it.workspace()))
            .map(AggregateId::id)
            .collect();
        if let Some(workspace) = self.workspace.as_ref().filter(|_| ids.is_empty()) {
            return unknown(format!("workspace `{workspace}`"));
        }
        if let Some(id) = self.except.iter().find(|it| !ids.contains(it.as_str())) {
            return unknown(id.clone());
        }
        if self.age.is_some()
            && !scan.histories.keys().any(|it| {
                self.includes(it.workspace()) && self.cutoff(it.workspace(), scan).is_some()
            })
        {
            return Err(Failure::Usage(
                "no retention period is set: run `retention set`, or specify `--before`".to_owned(),
            ));
        }
        for aggregate in &self.named {
            let (id, root) = (aggregate.id(), scan.root(aggregate));
            if !scan.histories.contains_key(aggregate) {
                return unknown(format!("`{aggregate}`"));
            }
            if !self.named.contains(root) {
                return Err(Failure::Usage(format!(
                    "execution {id} is part of a task, which can only be erased whole: specify `--task {}`",
                    root.id()
                )));
            }
        }
        Ok(())
    }

    /// Returns why a group is selected, regardless of its workspace, or `None` if it is not.
    pub(super) fn cause(
        &self,
        root: &AggregateId,
        group: &Group<'_>,
        scan: &Scan,
    ) -> Option<String> {
        if let Some(cutoff) = self.cutoff(root.workspace(), scan) {
            let is_old = group
                .iter()
                .all(|it| it.1.updated_at.is_some_and(|it| it < cutoff));
            (is_old && can_be_erased(root)).then(|| format!("its last event is before {cutoff}"))
        } else if self.named.contains(root) {
            Some("specified".to_owned())
        } else if group
            .iter()
            .any(|it| self.repeated.histories.contains(it.0))
        {
            Some("erased before the restore".to_owned())
        } else {
            best_match(group)
                .filter(|it| it.kind == Match::Whole)
                .map(|_| "contains a value".to_owned())
        }
    }
}

/// Groups the histories that still have content by their root.
pub(super) fn groups(scan: &Scan) -> BTreeMap<&AggregateId, Group<'_>> {
    let mut groups: BTreeMap<_, Group<'_>> = BTreeMap::new();
    for history in scan.histories.iter().filter(|it| !it.1.is_erased) {
        groups
            .entry(scan.root(history.0))
            .or_default()
            .push(history);
    }
    groups
}

pub(super) fn best_match<'a>(group: &Group<'a>) -> Option<&'a Found> {
    group.iter().filter_map(|it| it.1.found.as_ref()).max()
}

/// Returns whether a group with this root ever ends.
pub(super) fn can_be_erased(root: &AggregateId) -> bool {
    matches!(root.kind(), AggregateKind::Execution | AggregateKind::Task) && !is_implicit_task(root)
}
