//! The list of everything that was erased, from which `erase --repeat` erases it again after a restore.
//!
//! It has one JSON object per line, with a subset of the fields of `report erasures --json`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
    sync::Arc,
};

use contracts::{
    canonical::Digest,
    erasure::{ErasedSummary, Target, Tombstone},
    event::Event,
    events::workspace::ErasureRecorded,
    ids::{PrincipalId, WorkspaceId},
    subject::AggregateId,
    time::Timestamp,
};
use journal::{erased::PendingErasure, stored::Entry};
use serde::{Deserialize, Serialize};

/// The list's name in a data directory or an erased backup.
pub const FILE: &str = "erasures.jsonl";

#[derive(Default)]
pub struct ErasureList {
    pub(super) targets: BTreeMap<(WorkspaceId, Target), Arc<Origin>>,
    /// The names in the tombstones that omit one.
    names: BTreeMap<(WorkspaceId, Target), Names>,
    /// The erasures, by the hashes of their records.
    records: BTreeMap<Digest, Arc<Origin>>,
}

/// When, by whom and why a target was erased.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Origin {
    pub time: Timestamp,
    pub erased_by: String,
    pub reason: String,
}

/// The names in a tombstone, separated by commas.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Names {
    #[serde(skip_serializing_if = "Option::is_none")]
    requester: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    approved_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rejected_by: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Row {
    workspace: WorkspaceId,
    kind: String,
    id: String,
    #[serde(flatten)]
    origin: Origin,
    #[serde(flatten)]
    names: Names,
}

#[derive(Debug, thiserror::Error)]
#[error("line {0} is invalid: specify the `{FILE}` that an erasure wrote")]
pub struct InvalidLine(u64);

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "first erased at {} by {}: {}",
            self.time, self.erased_by, self.reason
        )
    }
}

impl Names {
    fn of(summary: &ErasedSummary) -> Self {
        let join = |names: &BTreeSet<PrincipalId>| {
            let names: Vec<_> = names.iter().map(PrincipalId::as_str).collect();
            (!names.is_empty()).then(|| names.join(", "))
        };
        let execution = summary.execution.as_ref();
        Self {
            requester: summary.requester.as_ref().map(ToString::to_string),
            approved_by: execution.and_then(|it| join(&it.approved_by)),
            rejected_by: execution.and_then(|it| join(&it.rejected_by)),
        }
    }

    fn contains(&self, name: &str) -> bool {
        let lists = [&self.requester, &self.approved_by, &self.rejected_by];
        let mut names = lists.into_iter().flatten().flat_map(|it| it.split(','));
        names.any(|it| it.trim() == name)
    }
}

impl ErasureList {
    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    /// Returns whether the first tombstone of a history omitted this name.
    pub(super) fn has_omitted(&self, history: &AggregateId, name: &PrincipalId) -> bool {
        self.names_of(history)
            .is_some_and(|it| !it.contains(name.as_str()))
    }

    pub(super) fn has_omitted_any(&self, history: &AggregateId) -> bool {
        self.names_of(history).is_some()
    }

    fn names_of(&self, history: &AggregateId) -> Option<&Names> {
        self.names
            .get(&(history.workspace().clone(), Target::of(history)?))
    }

    /// Adds the erasures that this log lost in a restore. Other backups may still contain their data.
    pub fn include(&mut self, earlier: &Self) {
        for (key, origin) in &earlier.targets {
            self.targets
                .entry(key.clone())
                .or_insert_with(|| Arc::clone(origin));
        }
        for (key, names) in &earlier.names {
            self.add_names(key.clone(), names.clone());
        }
    }

    /// Adds a record or a tombstone. The catalog must be read first.
    pub fn observe(&mut self, entry: &Entry) {
        if let Ok(recorded) = &entry.recorded
            && let Event::ErasureRecorded(record) = &recorded.event
        {
            self.add_record(
                recorded.subject.aggregate.workspace(),
                recorded.hash,
                record,
            );
        } else if let Some(stub) = entry.stub()
            && let Some(tombstone) = &stub.tombstone
        {
            self.add_tombstone(&stub.subject.aggregate, tombstone);
        }
    }

    /// Adds the histories of an erasure whose record has been observed.
    pub fn add_pending(&mut self, erasure: &PendingErasure) {
        for (prefix, note) in &erasure.tombstones {
            if let Ok(history) = AggregateId::from_prefix(prefix)
                && let Some(tombstone) = Tombstone::from_note(note)
            {
                self.add_tombstone(&history, &tombstone);
            }
        }
    }

    fn add_tombstone(&mut self, history: &AggregateId, tombstone: &Tombstone) {
        if let Some(target) = Target::of(history) {
            let workspace = history.workspace();
            self.add(workspace, [target], tombstone.record);
            self.add_names((workspace.clone(), target), Names::of(&tombstone.summary));
        }
    }

    fn add_names(&mut self, key: (WorkspaceId, Target), names: Names) {
        if names.contains(PrincipalId::OMITTED) {
            self.names.entry(key).or_insert(names);
        }
    }

    pub(super) fn add_record(
        &mut self,
        workspace: &WorkspaceId,
        hash: Digest,
        record: &ErasureRecorded,
    ) {
        let origin = Origin {
            time: record.erased_at,
            erased_by: record.erased_by.clone(),
            reason: record.reason.clone(),
        };
        self.records.insert(hash, Arc::new(origin));
        // A schedule's tombstone precedes its record in the catalog.
        self.add(
            workspace,
            record.schedules.iter().map(Target::schedule),
            hash,
        );
        self.add(
            workspace,
            record.messages.iter().copied().map(Target::Message),
            hash,
        );
    }

    fn add(
        &mut self,
        workspace: &WorkspaceId,
        targets: impl IntoIterator<Item = Target>,
        record: Digest,
    ) {
        if let Some(origin) = self.records.get(&record) {
            self.targets.extend(
                targets
                    .into_iter()
                    .map(|it| ((workspace.clone(), it), Arc::clone(origin))),
            );
        }
    }
}

impl FromStr for ErasureList {
    type Err = InvalidLine;

    fn from_str(text: &str) -> Result<Self, InvalidLine> {
        let mut list = Self::default();
        for (number, line) in (1..).zip(text.lines()).filter(|it| !it.1.trim().is_empty()) {
            let row: Row = serde_json::from_str(line).map_err(|_| InvalidLine(number))?;
            let target = format!("{}:{}", row.kind, row.id)
                .parse()
                .map_err(|_| InvalidLine(number))?;
            let key = (row.workspace, target);
            list.add_names(key.clone(), row.names);
            list.targets.insert(key, Arc::new(row.origin));
        }
        Ok(list)
    }
}

impl fmt::Display for ErasureList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (key, origin) in &self.targets {
            let (workspace, target) = key;
            let target = target.to_string();
            let (kind, id) = target.split_once(':').unwrap_or_default();
            let row = Row {
                workspace: workspace.clone(),
                kind: kind.to_owned(),
                id: id.to_owned(),
                origin: Origin::clone(origin),
                names: self.names.get(key).cloned().unwrap_or_default(),
            };
            writeln!(
                f,
                "{}",
                serde_json::to_string(&row).map_err(|_| fmt::Error)?
            )?;
        }
        Ok(())
    }
}
