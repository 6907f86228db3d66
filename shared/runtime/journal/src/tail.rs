//! Live, ordered tailing of the log, without acknowledgments.

use async_trait::async_trait;
use contracts::{event::EventName, position::StreamId, subject::AggregateId};

use crate::{Unavailable, stored::Entry};

/// The part of the log to follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// All execution streams and the catalog.
    Everything,
    /// A single stream.
    Stream(StreamId),
    /// The events of one aggregate.
    Aggregate(AggregateId),
    /// The same, for a wait that starts at an event which was just written or read. Such waits share one consumer, so a
    /// position beyond the end may not be rejected.
    Outcome(AggregateId),
    /// The live events of these types, across all aggregates. Events that are archived before they are read are
    /// skipped.
    Live(Vec<EventName>),
}

/// Entries in sequence order within each stream, without gaps or duplicates. The tail resumes automatically after a
/// lost connection, and pauses while it is not being read.
#[async_trait]
pub trait Tail: Send {
    /// Waits for the next entry. Cancel-safe.
    async fn next(&mut self) -> Entry;

    /// Waits for at least one entry, then returns up to `max` entries that have already arrived. Cancel-safe.
    async fn next_batch(&mut self, max: usize) -> Vec<Entry>;
}

#[derive(Debug, thiserror::Error)]
pub enum TailError {
    /// The position does not exist in this log. Either it comes from another log's checkpoint, or the end of the
    /// stream was lost with its server.
    #[error("cannot follow `{stream}` after sequence {after}: the stream ends at {end}")]
    BeyondEnd {
        stream: String,
        after: u64,
        end: u64,
    },
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}
