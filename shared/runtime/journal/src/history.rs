//! The event history of an aggregate and its invariants.

use contracts::{
    position::Position,
    record::{Head, RecordedEvent},
    subject::AggregateId,
};

use crate::{
    Unavailable,
    erased::Stub,
    stored::{Entry, Unreadable},
};

/// The required freshness of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadConsistency {
    /// Reads from any replica. Fast, but may miss the latest events.
    Nearest,
    /// Reads up to the latest event on the stream's leader.
    Confirmed,
}

/// The maximum number of events in a page.
pub const PAGE_EVENTS_MAX: usize = 64;

/// The payload size at which a page is full. The last event may exceed it.
pub const PAGE_BYTES: usize = 512 * 1024;

/// A range of consecutive events from an aggregate's history, in order.
#[derive(Debug)]
pub struct Page {
    pub events: Vec<(Position, RecordedEvent)>,
    /// Whether this page ends with the latest event on the stream leader.
    pub is_last: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("the history of `{aggregate}` is corrupt: {fault}")]
    Corrupt {
        aggregate: AggregateId,
        fault: HistoryError,
    },
    #[error("cannot decode `{subject}`")]
    Unreadable {
        subject: String,
        #[source]
        source: Unreadable,
    },
    /// An event written by a newer version. It is valid, but reading it requires an upgrade.
    #[error("`{subject}` was written by a newer version: upgrade to read it")]
    Newer { subject: String },
    #[error("`{}` was erased", .0.subject.aggregate)]
    Erased(Box<Stub>),
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// How and where a history is corrupt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HistoryError {
    /// The versions are not consecutive from 1.
    VersionGap { expected: u64, found: u64 },
    /// An event does not contain the hash of its predecessor.
    BrokenChain { version: u64 },
    /// Two different events have the same version: on the leader and a replica, in the archive and the live stream,
    /// or within one stream.
    Forked { version: u64 },
}

impl std::fmt::Display for HistoryError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::VersionGap { expected, found } => {
                write!(f, "expected version {expected}, found {found}")
            }
            Self::BrokenChain { version } => {
                write!(f, "the hash chain is broken at version {version}")
            }
            Self::Forked { version } => write!(f, "version {version} was written twice"),
        }
    }
}

/// Decodes the events of an aggregate. `entries` must be in sequence order.
pub(crate) fn decode_entries(
    entries: Vec<Entry>,
) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
    entries
        .into_iter()
        .enumerate()
        .map(|(index, entry)| match entry.recorded {
            Ok(recorded) => Ok((entry.position, recorded)),
            // Histories are erased whole, so a stub after an event is an error.
            Err(Unreadable::Erased(stub)) if index == 0 => Err(LoadError::Erased(stub)),
            Err(error) if error.is_newer() => Err(LoadError::Newer {
                subject: entry.raw.subject,
            }),
            Err(source) => Err(LoadError::Unreadable {
                subject: entry.raw.subject,
                source,
            }),
        })
        .collect()
}

/// INVARIANT: versions are 1 … n, and each is chained to its predecessor. Returns the first violation, if any.
pub fn check<'a>(events: impl IntoIterator<Item = &'a RecordedEvent>) -> Result<(), HistoryError> {
    check_after(None, events)
}

/// Like [`check`], for events that follow `head`.
pub fn check_after<'a>(
    head: Option<&Head>,
    events: impl IntoIterator<Item = &'a RecordedEvent>,
) -> Result<(), HistoryError> {
    let mut previous: Option<Head> = head.copied();
    for event in events {
        let expected = previous.map_or(1, |before| before.version + 1);
        let found = event.version();
        if previous.is_some_and(|before| found <= before.version) {
            return Err(HistoryError::Forked { version: found });
        }
        if found != expected {
            return Err(HistoryError::VersionGap { expected, found });
        }
        if event.attributes.prev_hash != previous.map(|before| before.hash) {
            return Err(HistoryError::BrokenChain { version: found });
        }
        previous = Some(event.head());
    }
    Ok(())
}

/// Checks that the last stored event matches `head`, if both have the same version.
pub(crate) fn check_head(head: &Head, last: Option<&RecordedEvent>) -> Result<(), HistoryError> {
    let stored = last.map(RecordedEvent::head);
    if stored.is_some_and(|stored| stored.version == head.version && stored.hash != head.hash) {
        return Err(HistoryError::Forked {
            version: head.version,
        });
    }
    Ok(())
}
