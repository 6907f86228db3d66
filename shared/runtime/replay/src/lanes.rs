//! Parallel replay. A `Lane` is a thread that runs one [`Walk`] over the aggregates of a subset of shards.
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
    export::Omitted,
    findings::Findings,
    report::{DifferenceKind, EventLocation},
    signed_checkpoint::CheckpointVerifier,
    walk::{Modification, Walk},
};

/// The capacity of each `Lane`'s queue, in batches: the next batch to process, and one that is being sent.
const BATCHES_MAX: usize = 2;

/// A message with its number in read order.
type NumberedMessage = (u64, FlaggedMessage);

/// A message, and any evidence that it was modified.
type FlaggedMessage = (Entry, Option<Modification>);

pub struct Lanes {
    /// The [`Walk`] on the caller's thread. It processes the catalog, or everything if `parallel_max` is 0.
    primary: Walk,
    completeness: Completeness,
    checkpoint_verifier: Option<CheckpointVerifier>,
    reached: BTreeMap<StreamId, u64>,
    processed: u64,
    parallel_max: usize,
    parallel: Vec<Lane>,
}

/// Which streams are expected to have no missing sequence numbers: none, only the catalog, or all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Completeness {
    Nothing,
    Catalogue,
    Everything,
}

struct Lane {
    sender: Sender<Vec<NumberedMessage>>,
    batch: Vec<NumberedMessage>,
    walk: JoinHandle<Findings>,
}

impl Lanes {
    /// Sets up a replay on up to `lanes_max` threads. If `lanes_max` is 0, everything runs on the caller's thread.
    pub fn new(first: Walk, whole: Completeness, lanes_max: usize) -> Self {
        Self {
            primary: first,
            completeness: whole,
            checkpoint_verifier: None,
            reached: BTreeMap::new(),
            processed: 0,
            parallel_max: lanes_max,
            parallel: Vec::new(),
        }
    }

    /// Requires the log to match a signed checkpoint.
    pub fn require_checkpoint(&mut self, checkpoint: &Checkpoint) {
        self.checkpoint_verifier = Some(CheckpointVerifier::new(checkpoint));
    }

    /// Records that `sequence` is the last sequence number of the catalog stream.
    pub fn set_catalogue_end(&mut self, sequence: u64) {
        self.primary.set_catalogue_end(sequence);
    }

    pub fn lanes_max(&self) -> usize {
        self.parallel_max
    }

    /// Processes the next messages of a stream. The whole catalog must come first.
    pub async fn process(&mut self, entries: Vec<Entry>) {
        let entries = entries.into_iter().map(|entry| (entry, None));
        self.process_flagged(entries.collect()).await;
    }

    /// Processes messages that a check other than the hash chain may already have flagged as modified.
    pub async fn process_flagged(&mut self, entries: Vec<FlaggedMessage>) {
        for (entry, modification) in entries {
            self.enqueue(entry, modification);
        }
        self.flush().await;
    }

    /// Processes a message, or adds it to the batch of its `Lane` until the next [`Self::flush`].
    pub fn enqueue(&mut self, entry: Entry, modification: Option<Modification>) {
        self.processed += 1;
        self.check_gap(entry.position);
        if let Some(verifier) = &mut self.checkpoint_verifier {
            verifier.observe(&entry);
        }
        if entry.position.stream == StreamId::Catalogue || self.parallel_max == 0 {
            self.primary.process(self.processed, &entry, modification);
            return;
        }
        if self.parallel.is_empty() {
            self.parallel = (0..self.parallel_max)
                .map(|_| Lane::spawn(self.primary.fork()))
                .collect();
        }
        let lane = lane_of(&entry.raw.subject, self.parallel.len());
        let Some(lane) = self.parallel.get_mut(lane) else {
            unreachable!("every message belongs to a lane");
        };
        lane.batch.push((self.processed, (entry, modification)));
    }

    /// Accounts for events of which only the hashes are known.
    pub fn skip(&mut self, omitted: &Omitted) {
        self.primary.findings.omitted += omitted.events();
        let stream = omitted.first.stream;
        for (sequence, leaf) in (omitted.first.sequence..).zip(&omitted.leaves) {
            let position = Position { stream, sequence };
            self.check_gap(position);
            if stream == StreamId::Catalogue {
                self.primary.set_catalogue_end(sequence);
            }
            if let Some(verifier) = &mut self.checkpoint_verifier {
                verifier.observe_leaf(position, *leaf);
            }
        }
    }

    /// Sends each `Lane` its batch.
    pub async fn flush(&mut self) {
        for lane in &mut self.parallel {
            if !lane.batch.is_empty() {
                let batch = std::mem::take(&mut lane.batch);
                // Sending fails only if the receiving thread has panicked. [`Self::finish`] propagates that panic.
                let _ = lane.sender.send(batch).await;
            }
        }
    }

    /// Reports missing messages. Nothing is ever deleted from a stream, so its sequence numbers have no gaps.
    fn check_gap(&mut self, position: Position) {
        let Position { stream, sequence } = position;
        let required = match stream {
            StreamId::Catalogue => Completeness::Catalogue,
            StreamId::Log(_) => Completeness::Everything,
        };
        if self.completeness < required {
            return;
        }
        let expected = self.reached.insert(stream, sequence).unwrap_or(0) + 1;
        if sequence > expected {
            let primary = Position {
                stream,
                sequence: expected,
            };
            let last = sequence - 1;
            let message = format!(
                "`{}` is missing sequence numbers {expected} to {last}",
                stream.name()
            );
            let findings = &mut self.primary.findings;
            findings.set_current(self.processed);
            findings.add_difference(
                EventLocation::without_event(primary, ""),
                DifferenceKind::Missing,
                message,
                Vec::new(),
            );
        }
    }

    /// Waits for all threads and returns their findings, starting with those about the log as a whole.
    pub async fn finish(mut self) -> Vec<Findings> {
        for (position, message) in self
            .checkpoint_verifier
            .into_iter()
            .flat_map(CheckpointVerifier::finish)
        {
            let location = EventLocation::without_event(position, "");
            let findings = &mut self.primary.findings;
            findings.add_difference(location, DifferenceKind::Checkpoint, message, Vec::new());
        }
        let mut found = vec![self.primary.finish()];
        for Lane { sender, walk, .. } in self.parallel {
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
    fn spawn(mut walk: Walk) -> Self {
        let (sender, mut receiver) = channel::<Vec<NumberedMessage>>(BATCHES_MAX);
        let walk = spawn_blocking(move || {
            while let Some(batch) = receiver.blocking_recv() {
                for (number, (entry, modification)) in batch {
                    walk.process(number, &entry, modification);
                }
            }
            walk.finish()
        });
        Self {
            sender,
            batch: Vec::new(),
            walk,
        }
    }
}

/// Returns the index of the `Lane` that processes a message. It depends only on the subject's shard token, so all
/// messages of an aggregate go to the same thread, even if their subjects cannot be parsed.
fn lane_of(subject: &str, lanes: usize) -> usize {
    let shard = subject.split('.').nth(3).unwrap_or_default();
    let mut hasher = std::hash::DefaultHasher::new();
    hasher.write(shard.as_bytes());
    let lanes = u64::try_from(lanes).unwrap_or(1).max(1);
    usize::try_from(hasher.finish() % lanes).unwrap_or(0)
}
