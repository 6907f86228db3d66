//! The report of erasures. `erase --repeat` reads its JSON form.

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    erasure::ErasedSummary,
    event::Event,
    events::workspace::ErasureRecorded,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
};
use journal::erased::Stub;

use super::{Cells, RowSource, cell, period::Period};

pub(super) const COLUMNS: [&str; 13] = [
    "kind",
    "id",
    "basis",
    "erased_by",
    "reason",
    "requester",
    "created_at",
    "updated_at",
    "status",
    "task_id",
    "actions",
    "approved_by",
    "rejected_by",
];

#[derive(Default)]
pub(super) struct Erasures {
    /// The records of erasures, by event hash.
    records: BTreeMap<Digest, RecordedEvent>,
    /// The erased schedules, by the hash of their record, which follows them in the catalog.
    schedules: BTreeMap<Digest, Vec<(AggregateId, ErasedSummary)>>,
}

impl RowSource for Erasures {
    fn apply(&mut self, recorded: &RecordedEvent, period: &Period) -> Vec<Cells> {
        let Event::ErasureRecorded(record) = &recorded.event else {
            return Vec::new();
        };
        self.records.insert(recorded.hash, recorded.clone());
        let cells = |sequence: &u64| {
            vec![
                "message".to_owned(),
                sequence.to_string(),
                record.basis.as_str().to_owned(),
                record.erased_by.clone(),
                record.reason.clone(),
            ]
        };
        let mut rows: Vec<_> = record.messages.iter().map(cells).map(padded).collect();
        for (schedule, summary) in self.schedules.remove(&recorded.hash).unwrap_or_default() {
            rows.push(history_cells(&schedule, &summary, record, period));
        }
        rows
    }

    fn apply_stub(&mut self, stub: &Stub, period: &Period) -> Option<(&RecordedEvent, Cells)> {
        let aggregate = &stub.subject.aggregate;
        if aggregate.kind() == AggregateKind::Incident {
            return None;
        }
        let tombstone = stub.tombstone.as_ref()?;
        if aggregate.kind() == AggregateKind::Schedule {
            let schedules = self.schedules.entry(tombstone.record).or_default();
            schedules.push((aggregate.clone(), tombstone.summary.clone()));
            return None;
        }
        let recorded = self.records.get(&tombstone.record)?;
        let summary = &tombstone.summary;
        let Event::ErasureRecorded(record) = &recorded.event else {
            return None;
        };
        Some((recorded, history_cells(aggregate, summary, record, period)))
    }
}

fn history_cells(
    aggregate: &AggregateId,
    summary: &ErasedSummary,
    record: &ErasureRecorded,
    period: &Period,
) -> Cells {
    let mut cells = vec![
        aggregate.kind().as_str().to_owned(),
        aggregate.id().to_owned(),
        record.basis.as_str().to_owned(),
        record.erased_by.clone(),
        record.reason.clone(),
        cell(summary.requester.as_ref()),
        period.format(summary.created_at),
        period.format(summary.updated_at),
    ];
    if let Some(it) = &summary.execution {
        let actions = it.actions.iter().map(|(action, verdicts)| {
            format!("{action} ({})", list(verdicts.iter().map(|it| it.as_str())))
        });
        cells.extend([
            if it.has_unknown_outcome {
                "outcome_unknown".to_owned()
            } else {
                it.status.to_string()
            },
            cell(it.task),
            list(actions),
            list(&it.approved_by),
            list(&it.rejected_by),
        ]);
    }
    padded(cells)
}

/// Returns whether the stub has the tombstone of a history with events in the period.
pub(super) fn was_active(stub: &Stub, period: &Period) -> bool {
    let summary = stub.tombstone.as_ref().map(|it| &it.summary);
    summary.is_some_and(|it| period.overlaps(it.created_at, it.updated_at))
}

fn list(items: impl IntoIterator<Item: ToString>) -> String {
    items
        .into_iter()
        .map(|it| it.to_string())
        .collect::<Vec<_>>()
        .join(", ")
}

fn padded(mut cells: Cells) -> Cells {
    cells.resize(COLUMNS.len(), String::new());
    cells
}
