//! The part of a walk that concerns erased histories.

use std::sync::Arc;

use contracts::{
    event::Event,
    position::{Position, StreamId},
    record::RecordedEvent,
    subject::AggregateKind,
};
use journal::{erased::Stub, stored::Entry};

use super::{Modification, Walk};
use crate::report::{DifferenceKind, EventLocation};

impl Walk {
    /// Collects the record of an erasure, and reports an event whose history was erased.
    pub(super) fn observe_erasure(&mut self, position: Position, recorded: &RecordedEvent) {
        let location = || EventLocation::of(position, &recorded.subject);
        if let Event::ErasureRecorded(event) = &recorded.event {
            let place = (self.findings.number(), location());
            self.findings
                .erasures
                .add_record(place, recorded.hash, Arc::clone(event));
        } else if self.histories.is_erased(&recorded.subject.aggregate) {
            self.findings.add_difference(
                location(),
                DifferenceKind::Erasure,
                "the event belongs to an erased history",
                Vec::new(),
            );
        }
    }

    pub(super) fn process_stub(
        &mut self,
        entry: &Entry,
        stub: &Stub,
        modification: Option<Modification>,
    ) {
        let aggregate = &stub.subject.aggregate;
        if entry.position.stream == StreamId::Catalogue {
            // Only schedules have stubs here, and no replayed decision depends on one.
            self.catalogues.set_end(entry.position.sequence);
        }
        if !self.selection.includes(aggregate) {
            return;
        }
        let location = EventLocation::of(entry.position, &stub.subject);
        self.report_modified(&location, modification);
        if stub.is_padding() {
            return;
        }
        let findings = &mut self.findings;
        findings.summary.events += 1;
        if let Some(tombstone) = &stub.tombstone {
            if !self.histories.begin_erased(aggregate) {
                return findings.add_difference(
                    location,
                    DifferenceKind::Erasure,
                    "the history has events before its tombstone",
                    Vec::new(),
                );
            }
            if aggregate.kind() == AggregateKind::Execution {
                findings.summary.executions += 1;
            } else {
                findings.summary.other_aggregates += 1;
            }
            if let Some(execution) = &tombstone.summary.execution {
                findings.tasks.add_votes(&execution.standing_votes);
            }
        }
        let place = (findings.number(), location.clone());
        match findings.erasures.add_stub(place, stub, &entry.raw.payload) {
            Ok(()) => findings.summary.erased += 1,
            Err(message) => {
                findings.add_difference(location, DifferenceKind::Erasure, message, Vec::new());
            }
        }
    }
}
