//! The list of everything that was erased, from which `erase --repeat` erases it again after a restore.
//!
//! It has one JSON object per line, with a subset of the fields of `report erasures --json`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::Context as _;
use audit::report::erasures::REJECTED_MESSAGES;
use client::{failure::Failure, secrets::write_private};
use contracts::{
    events::workspace::ErasureRecorded,
    ids::WorkspaceId,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use serde::Deserialize;
use serde_json::json;

/// The list's name in a data directory or an erased backup.
pub const FILE: &str = "erasures.jsonl";

#[derive(Default)]
pub struct ErasureList {
    pub(super) histories: BTreeSet<AggregateId>,
    /// The time of each workspace's last erasure that deleted rejected inbox messages.
    pub(super) rejected_before: BTreeMap<WorkspaceId, Timestamp>,
}

impl ErasureList {
    pub(super) fn add_record(&mut self, workspace: &WorkspaceId, record: &ErasureRecorded) {
        if record.rejected_messages > 0 {
            self.rejected_before
                .insert(workspace.clone(), record.erased_at);
        }
    }

    pub fn read(file: &Path) -> Result<Self, Failure> {
        let mut list = Self::default();
        let text = terminal::input::read_normalized(file)?;
        for (number, line) in (1_u64..)
            .zip(text.lines())
            .filter(|it| !it.1.trim().is_empty())
        {
            list.add_line(line).ok_or_else(|| {
                Failure::Usage(format!(
                    "line {number} of `{}` is invalid: specify the `{FILE}` that `erase` wrote",
                    file.display()
                ))
            })?;
        }
        Ok(list)
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        #[derive(Deserialize)]
        struct Row {
            workspace: WorkspaceId,
            kind: String,
            id: Option<String>,
            time: Option<Timestamp>,
        }
        let Row {
            workspace,
            kind,
            id,
            time,
        } = serde_json::from_str(line).ok()?;
        let history = match kind.as_str() {
            "execution" => AggregateId::execution(workspace, id?.parse().ok()?),
            "task" => AggregateId::task(workspace, id?.parse().ok()?),
            REJECTED_MESSAGES => {
                let latest = self.rejected_before.entry(workspace).or_insert(time?);
                *latest = time?.max(*latest);
                return Some(());
            }
            _ => return None,
        };
        self.histories.insert(history);
        Some(())
    }

    pub fn write(&self, directory: &Path) -> anyhow::Result<()> {
        let histories = self
            .histories
            .iter()
            .filter(|it| it.kind() != AggregateKind::Incident);
        let histories = histories.map(
            |it| json!({ "workspace": it.workspace(), "kind": it.kind().as_str(), "id": it.id() }),
        );
        let rejected = self.rejected_before.iter().map(|(workspace, time)| json!({ "workspace": workspace, "kind": REJECTED_MESSAGES, "time": time }));
        let text: String = histories
            .chain(rejected)
            .map(|it| it.to_string() + "\n")
            .collect();
        write_private(&directory.join(FILE), text.as_bytes()).with_context(|| {
            format!("the data was erased, but `{FILE}` cannot be written: repeat the command")
        })
    }
}
