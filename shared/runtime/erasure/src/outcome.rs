//! What an erasure reports.

use std::{collections::BTreeMap, fmt};

use contracts::{
    events::workspace::ErasureRecorded,
    ids::WorkspaceId,
    subject::{AggregateId, AggregateKind},
    wording::count,
};
use serde::Serialize;

/// The kind of a rejected inbox message.
pub(super) const MESSAGE: &str = "message";

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    pub erased: Vec<Item>,

    /// What was selected, but cannot be erased.
    pub kept: Vec<Item>,
    /// What was excluded, matched only partially, is not due yet, or has no content in this log.
    pub skipped: Vec<Item>,
    /// The number of earlier erased executions and tasks that a restored log does not have.
    pub absent: u64,
    /// The number of histories and messages that were already unreadable, and whose bytes are also deleted.
    pub hidden: u64,
    /// The number of requested targets that are erased.
    #[serde(skip)]
    pub fulfilled: u64,
}

#[derive(Debug, Clone, Serialize)]
pub struct Item {
    pub workspace: WorkspaceId,
    pub kind: &'static str,
    pub id: String,
    pub reason: String,
    /// The location and surroundings of a search value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<String>,
}

impl Item {
    pub(super) fn of(aggregate: &AggregateId, reason: impl Into<String>) -> Self {
        Self {
            workspace: aggregate.workspace().clone(),
            kind: aggregate.kind().as_str(),
            id: aggregate.id().to_owned(),
            reason: reason.into(),
            found: None,
        }
    }
}

impl Outcome {
    /// Removes the search values, so that the outcome can be kept as a record.
    pub fn remove_content(&mut self) {
        for item in [&mut self.erased, &mut self.kept, &mut self.skipped]
            .into_iter()
            .flatten()
        {
            item.found = None;
        }
    }
}

/// The number of items of each kind.
#[derive(Debug, Default)]
pub struct Totals(BTreeMap<&'static str, u64>);

impl Totals {
    pub fn add_items(&mut self, items: &[Item]) {
        for item in items {
            self.add(item.kind, 1);
        }
    }

    pub fn add_record(&mut self, record: &ErasureRecorded) {
        self.add(AggregateKind::Execution.as_str(), record.executions);
        self.add(AggregateKind::Task.as_str(), record.tasks);
        self.add(
            AggregateKind::Schedule.as_str(),
            record.schedules.len() as u64,
        );
        self.add(MESSAGE, record.messages.len() as u64);
    }

    fn add(&mut self, kind: &'static str, number: u64) {
        *self.0.entry(kind).or_default() += number;
    }

    fn get(&self, kind: &str) -> u64 {
        self.0.get(kind).copied().unwrap_or_default()
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = |kind: AggregateKind| count(self.get(kind.as_str()), kind.as_str());
        write!(
            f,
            "{}, {}",
            total(AggregateKind::Execution),
            total(AggregateKind::Task)
        )?;
        if self.get(AggregateKind::Schedule.as_str()) > 0 {
            write!(f, ", {}", total(AggregateKind::Schedule))?;
        }
        write!(
            f,
            " and {}",
            count(self.get(MESSAGE), "rejected inbox message")
        )
    }
}

/// Counts items by kind, in words.
pub fn totals(items: &[Item]) -> String {
    let mut totals = Totals::default();
    totals.add_items(items);
    totals.to_string()
}
