//! What an erasure reports.

use contracts::{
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

/// Counts items by kind, in words.
pub fn totals(items: &[Item]) -> String {
    let total = |kind, noun| {
        count(
            items.iter().filter(|it| it.kind == kind).count() as u64,
            noun,
        )
    };
    let [executions, tasks] =
        [AggregateKind::Execution, AggregateKind::Task].map(|it| total(it.as_str(), it.as_str()));
    format!(
        "{executions}, {tasks} and {}",
        total(MESSAGE, "rejected inbox message")
    )
}
