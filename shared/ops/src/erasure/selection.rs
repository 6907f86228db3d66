//! What an operator wants to erase.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use audit::report::erasures::REJECTED_MESSAGES;
use client::failure::Failure;
use contracts::{
    ids::WorkspaceId,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use serde::Deserialize;

use super::{
    scan::{History, Scan, is_implicit_task},
    search::{Match, Search},
};

pub struct Selection {
    pub workspace: WorkspaceId,
    /// Executions and tasks that must exist.
    pub named: BTreeSet<AggregateId>,
    pub repeated: Repeated,
    pub search: Search,
    /// Selects the executions and tasks whose last event is older.
    pub before: Option<Timestamp>,
    /// The IDs of executions and tasks to keep.
    pub except: BTreeSet<String>,
    pub includes_unresolved: bool,
}

/// The targets of earlier erasures. A restored log need not contain them all.
#[derive(Default)]
pub struct Repeated {
    pub(super) histories: BTreeSet<AggregateId>,
    /// The time of the last erasure that deleted rejected inbox messages.
    pub(super) rejected_before: Option<Timestamp>,
}

/// Histories that are erased together or not at all.
pub(super) type Group<'a> = Vec<(&'a AggregateId, &'a History)>;

impl Repeated {
    /// Reads the output of `report erasures --json`.
    pub fn read(file: &Path, workspace: &WorkspaceId) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        struct Row {
            time: Timestamp,
            workspace: WorkspaceId,
            kind: String,
            id: Option<String>,
        }
        let mut repeated = Self::default();
        let text = terminal::input::read_normalized(file)?;
        for (number, line) in (1_u64..)
            .zip(text.lines())
            .filter(|it| !it.1.trim().is_empty())
        {
            let error = |problem: &str| {
                Failure::Usage(format!("line {number} of `{}` {problem}", file.display()))
            };
            let invalid = || error("is invalid: specify the output of `report erasures --json`");
            let row: Row = serde_json::from_str(line).map_err(|_| invalid())?;
            if row.workspace != *workspace {
                return Err(error(&format!(
                    "belongs to workspace `{}`: use one file per workspace, and specify `--workspace`",
                    row.workspace
                )));
            }
            let id = row.id.unwrap_or_default();
            let aggregate = match row.kind.as_str() {
                REJECTED_MESSAGES => {
                    repeated.rejected_before = repeated.rejected_before.max(Some(row.time));
                    continue;
                }
                "execution" => id
                    .parse()
                    .ok()
                    .map(|it| AggregateId::execution(row.workspace, it)),
                "task" => id
                    .parse()
                    .ok()
                    .map(|it| AggregateId::task(row.workspace, it)),
                _ => None,
            };
            repeated.histories.insert(aggregate.ok_or_else(invalid)?);
        }
        Ok(repeated)
    }
}

impl Selection {
    /// Rejects an unknown workspace or ID, and an execution whose erasure would include more than was specified.
    pub(super) fn validate(&self, scan: &Scan) -> Result<(), Failure> {
        let workspace = &self.workspace;
        let unknown = |what: String| {
            Err(Failure::Usage(format!(
                "{what} not found in workspace `{workspace}`: check the ID and `--workspace`"
            )))
        };
        if scan.histories.is_empty() {
            return Err(Failure::Usage(format!(
                "workspace `{workspace}` has no events: check `--workspace`"
            )));
        }
        let ids: BTreeSet<_> = scan.histories.keys().map(AggregateId::id).collect();
        if let Some(id) = self.except.iter().find(|it| !ids.contains(it.as_str())) {
            return unknown(id.clone());
        }
        for aggregate in &self.named {
            let (id, root) = (aggregate.id(), scan.root(aggregate));
            if !scan.histories.contains_key(aggregate) {
                return unknown(format!("{} {id}", aggregate.kind().as_str()));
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

    /// Returns why a group is selected, or `None` if it is not.
    pub(super) fn cause(&self, root: &AggregateId, group: &Group<'_>) -> Option<String> {
        let is_old = |(_, it): &(_, &History)| {
            it.updated_at
                .zip(self.before)
                .is_some_and(|(at, before)| at < before)
        };
        if self.named.contains(root) {
            Some("specified".to_owned())
        } else if group
            .iter()
            .any(|it| self.repeated.histories.contains(it.0))
        {
            Some("erased before the restore".to_owned())
        } else if can_be_erased(root) && group.iter().all(is_old) {
            Some("older than `--before`".to_owned())
        } else {
            location_of(group, Match::Whole).map(|it| format!("found in {it}"))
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

pub(super) fn location_of<'a>(group: &Group<'a>, wanted: Match) -> Option<&'a String> {
    group
        .iter()
        .filter_map(|it| it.1.found.as_ref())
        .find(|it| it.0 == wanted)
        .map(|it| &it.1)
}

/// Returns whether a group with this root ever ends.
pub(super) fn can_be_erased(root: &AggregateId) -> bool {
    matches!(root.kind(), AggregateKind::Execution | AggregateKind::Task) && !is_implicit_task(root)
}
