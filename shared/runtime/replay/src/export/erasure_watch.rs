//! Detects an erasure that was recorded while the live log was being read.
//!
//! Such a read contains stubs without their tombstone, or tombstones without their record. So does a log that was
//! tampered with. A second read distinguishes them: it includes the whole erasure, but repeats the tampering.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    event::Event,
    position::{Position, StreamId},
    subject::AggregateId,
};
use journal::{erased::Stub, stored::Entry};

/// Expired data is erased in consecutive batches, each of which can interrupt a read of a large log.
const RESTARTS_MAX: u32 = 4;

#[derive(Debug, thiserror::Error)]
#[error(
    "data was erased while the log was being read, so the result is incomplete: try again, with `--output` for an \
     export or a report"
)]
pub struct Interrupted;

/// Observes consecutive reads of a log, each of which starts with the catalog.
#[derive(Default)]
pub struct ErasureWatch {
    read: Read,
    /// The stub that interrupted the previous read.
    previous: Option<Position>,
    restarts: u32,
    ignores_records: bool,
}

#[derive(Default)]
struct Read {
    records: BTreeSet<Digest>,
    /// The first tombstone of each record that has not been read. A schedule's tombstone precedes its record.
    awaited: BTreeMap<Digest, Position>,
    /// The last version of each erased history that has further stubs.
    open: BTreeMap<AggregateId, u64>,
    /// The first stub that lacks its tombstone or its record.
    uncovered: Option<Position>,
}

impl ErasureWatch {
    /// For a read whose filter can omit the records of erasures.
    pub fn without_records() -> Self {
        Self {
            ignores_records: true,
            ..Self::default()
        }
    }

    pub fn observe(&mut self, entry: &Entry) -> Result<(), Interrupted> {
        if let Some(stub) = entry.stub() {
            self.observe_stub(entry.position, stub);
        } else if let Ok(recorded) = &entry.recorded
            && matches!(recorded.event, Event::ErasureRecorded(_))
        {
            self.read.records.insert(recorded.hash);
            self.read.awaited.remove(&recorded.hash);
        }
        if entry.position.stream == StreamId::Catalogue {
            self.check()
        } else {
            self.require_records()
        }
    }

    /// Checks that no tombstone still awaits its record. Call it at the end of a read.
    pub fn require_records(&mut self) -> Result<(), Interrupted> {
        let unrecorded = std::mem::take(&mut self.read.awaited).into_values().min();
        self.read.uncovered = self.read.uncovered.or(unrecorded);
        self.check()
    }

    /// Prepares for another read. Returns false if the last one was not interrupted, or too many were.
    pub fn restart(&mut self) -> bool {
        if self.check().is_ok() || self.restarts == RESTARTS_MAX {
            return false;
        }
        self.restarts += 1;
        self.previous = std::mem::take(&mut self.read).uncovered;
        true
    }

    fn check(&self) -> Result<(), Interrupted> {
        if self.read.uncovered.is_some() && self.read.uncovered != self.previous {
            return Err(Interrupted);
        }
        Ok(())
    }

    fn observe_stub(&mut self, position: Position, stub: &Stub) {
        if stub.is_padding() {
            return;
        }
        let read = &mut self.read;
        let history = &stub.subject.aggregate;
        if let Some(tombstone) = &stub.tombstone {
            read.open.insert(history.clone(), tombstone.history.events);
            if !self.ignores_records && !read.records.contains(&tombstone.record) {
                read.awaited.entry(tombstone.record).or_insert(position);
            }
        }
        match read.open.get(history) {
            None => read.uncovered = read.uncovered.or(Some(position)),
            Some(last) if *last == stub.subject.version => {
                read.open.remove(history);
            }
            Some(_) => {}
        }
    }
}
