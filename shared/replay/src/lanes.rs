//! Runs several walks in parallel, each over the aggregates of a subset of shards.
//!
//! Aggregates are independent of each other, except for the catalog. The catalog is therefore read first, and every
//! lane has all of it.
//!
//! Memory use is bounded: a lane with [`BATCHES_MAX`] queued batches applies backpressure to its sender.

use std::{collections::BTreeMap, hash::Hasher as _, panic::resume_unwind};

use contracts::position::{Position, StreamId};
use domain::evidence::checkpoint::Checkpoint;
use journal::stored::Entry;
use tokio::{
    sync::mpsc::{Sender, channel},
    task::{JoinHandle, spawn_blocking},
};

use crate::{
    findings::Findings,
    report::{Place, What},
    signed::Signed,
    walk::{Changed, Walk},
};

/// The number of batches queued per lane: the next batch, and one more during the handoff.
const BATCHES_MAX: usize = 2;

/// A message with its number in read order.
type Numbered = (u64, Known);

/// A message, and any evidence that it was modified.
type Known = (Entry, Option<Changed>);

pub struct Lanes {
    /// The walk over the catalog, or over everything if there are no lanes.
    first: Walk,
    whole: Whole,
    signed: Option<Signed>,
    reached: BTreeMap<StreamId, u64>,
    taken: u64,
    beside_max: usize,
    beside: Vec<Lane>,
}

/// Which streams are expected to have no gaps: none, only the catalog, or all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Whole {
    Nothing,
    Catalogue,
    Everything,
}

struct Lane {
    sender: Sender<Vec<Numbered>>,
    filling: Vec<Numbered>,
    walk: JoinHandle<Findings>,
}

impl Lanes {
    /// Creates the walks. If `lanes_max` is 0, everything runs on the caller's thread.
    pub fn new(first: Walk, whole: Whole, lanes_max: usize) -> Self {
        Self {
            first,
            whole,
            signed: None,
            reached: BTreeMap::new(),
            taken: 0,
            beside_max: lanes_max,
            beside: Vec::new(),
        }
    }

    /// Requires the log to match a signed checkpoint.
    pub fn must_hold(&mut self, checkpoint: &Checkpoint) {
        self.signed = Some(Signed::new(checkpoint));
    }

    /// Records that the catalog extends to `sequence`.
    pub fn catalogue_ends(&mut self, sequence: u64) {
        self.first.catalogue_ends(sequence);
    }

    pub fn lanes_max(&self) -> usize {
        self.beside_max
    }

    /// Processes the next messages of a stream. The whole catalog must come first.
    pub async fn take(&mut self, entries: Vec<Entry>) {
        let entries = entries.into_iter().map(|entry| (entry, None));
        self.take_known(entries.collect()).await;
    }

    /// Processes messages that a check other than the hash chain may already have flagged as modified.
    pub async fn take_known(&mut self, entries: Vec<Known>) {
        for (entry, changed) in entries {
            self.taken += 1;
            self.no_gap(entry.position);
            if let Some(signed) = &mut self.signed {
                signed.take(&entry);
            }
            if entry.position.stream == StreamId::Catalogue || self.beside_max == 0 {
                self.first.take(self.taken, &entry, changed);
                continue;
            }
            if self.beside.is_empty() {
                self.beside = (0..self.beside_max)
                    .map(|_| Lane::along(self.first.beside()))
                    .collect();
            }
            let lane = lane_of(&entry.raw.subject, self.beside.len());
            if let Some(lane) = self.beside.get_mut(lane) {
                lane.filling.push((self.taken, (entry, changed)));
            }
        }
        for lane in &mut self.beside {
            if !lane.filling.is_empty() {
                let batch = std::mem::take(&mut lane.filling);
                // Sending fails only if the lane has panicked, which is reported when it is joined.
                let _ = lane.sender.send(batch).await;
            }
        }
    }

    /// Reports missing messages. Nothing is ever deleted from a stream, so its sequence numbers have no gaps.
    fn no_gap(&mut self, position: Position) {
        let Position { stream, sequence } = position;
        let asked = match stream {
            StreamId::Catalogue => Whole::Catalogue,
            StreamId::Log(_) => Whole::Everything,
        };
        if self.whole < asked {
            return;
        }
        let due = self.reached.insert(stream, sequence).unwrap_or(0) + 1;
        if sequence > due {
            let first = Position {
                stream,
                sequence: due,
            };
            let last = sequence - 1;
            let why = format!(
                "`{}` is missing sequence numbers {due} to {last}",
                stream.name()
            );
            let findings = &mut self.first.findings;
            findings.at(self.taken);
            findings.differs(Place::nowhere(first, ""), What::Missing, why, Vec::new());
        }
    }

    /// Returns the findings of all walks, starting with those about the log as a whole.
    pub async fn finish(mut self) -> Vec<Findings> {
        for (position, why) in self.signed.into_iter().flat_map(Signed::finish) {
            let place = Place::nowhere(position, "");
            let findings = &mut self.first.findings;
            findings.differs(place, What::Checkpoint, why, Vec::new());
        }
        let mut found = vec![self.first.finish()];
        for Lane { sender, walk, .. } in self.beside {
            drop(sender);
            match walk.await {
                Ok(findings) => found.push(findings),
                Err(panicked) => resume_unwind(panicked.into_panic()),
            }
        }
        found
    }
}

impl Lane {
    fn along(mut walk: Walk) -> Self {
        let (sender, mut receiver) = channel::<Vec<Numbered>>(BATCHES_MAX);
        let walk = spawn_blocking(move || {
            while let Some(batch) = receiver.blocking_recv() {
                for (number, (entry, changed)) in batch {
                    walk.take(number, &entry, changed);
                }
            }
            walk.finish()
        });
        Self {
            sender,
            filling: Vec::new(),
            walk,
        }
    }
}

/// Selects a message's lane. All messages of an aggregate go to the same lane, even if their subjects cannot be
/// parsed.
fn lane_of(subject: &str, lanes: usize) -> usize {
    let shard = subject.split('.').nth(3).unwrap_or_default();
    let mut hasher = std::hash::DefaultHasher::new();
    hasher.write(shard.as_bytes());
    let lanes = u64::try_from(lanes).unwrap_or(1).max(1);
    usize::try_from(hasher.finish() % lanes).unwrap_or(0)
}
