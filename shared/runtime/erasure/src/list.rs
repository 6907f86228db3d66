//! The list of everything that was erased, from which `erase --repeat` erases it again after a restore.
//!
//! It has one JSON object per line, with a subset of the fields of `report erasures --json`.

use std::{collections::BTreeMap, fmt, str::FromStr, sync::Arc};

use contracts::{
    canonical::Digest, erasure::Target, event::Event, events::workspace::ErasureRecorded,
    ids::WorkspaceId, subject::AggregateId, time::Timestamp,
};
use journal::{erased::PendingErasure, stored::Entry};
use serde::{Deserialize, Serialize};

/// The list's name in a data directory or an erased backup.
pub const FILE: &str = "erasures.jsonl";

#[derive(Default)]
pub struct ErasureList {
    pub(super) targets: BTreeMap<(WorkspaceId, Target), Arc<Origin>>,
    /// The erasures, by the hashes of their records.
    records: BTreeMap<Digest, Arc<Origin>>,
}

/// When, by whom and why a target was erased.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Origin {
    pub time: Timestamp,
    pub erased_by: String,
    pub reason: String,
}

#[derive(Serialize, Deserialize)]
struct Row {
    workspace: WorkspaceId,
    kind: String,
    id: String,
    #[serde(flatten)]
    origin: Origin,
}

#[derive(Debug, thiserror::Error)]
#[error("line {0} is invalid: specify the `{FILE}` that an erasure wrote")]
pub struct InvalidLine(u64);

impl ErasureList {
    /// Adds the erasures that this log lost in a restore. Other backups may still contain their data.
    pub fn include(&mut self, earlier: &Self) {
        for (key, origin) in &earlier.targets {
            self.targets
                .entry(key.clone())
                .or_insert_with(|| Arc::clone(origin));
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
            let history = &stub.subject.aggregate;
            self.add(history.workspace(), Target::of(history), tombstone.record);
        }
    }

    /// Adds the histories of an erasure whose record has been observed.
    pub fn add_pending(&mut self, erasure: &PendingErasure) {
        for prefix in erasure.tombstones.keys() {
            if let Ok(history) = AggregateId::from_prefix(prefix) {
                self.add(history.workspace(), Target::of(&history), erasure.record);
            }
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
            list.targets
                .insert((row.workspace, target), Arc::new(row.origin));
        }
        Ok(list)
    }
}

impl fmt::Display for ErasureList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((workspace, target), origin) in &self.targets {
            let target = target.to_string();
            let (kind, id) = target.split_once(':').unwrap_or_default();
            let row = Row {
                workspace: workspace.clone(),
                kind: kind.to_owned(),
                id: id.to_owned(),
                origin: Origin::clone(origin),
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
