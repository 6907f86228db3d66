//! The event history of an aggregate and its invariants.

use contracts::{
    position::Position,
    record::{Head, Recorded},
    subject::AggregateId,
};

use crate::{
    Unavailable,
    stored::{Entry, Unreadable},
};

/// The required freshness of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Read {
    /// Reads from any replica. Fast, but may miss the latest events.
    Nearest,
    /// Reads up to the latest event on the stream's leader.
    Confirmed,
}

/// The maximum number of events in a page.
pub const PAGE_EVENTS_MAX: usize = 64;

/// The payload size at which a page is full. The last event may exceed it.
pub const PAGE_BYTES: usize = 512 * 1024;

/// A contiguous part of an aggregate's history, in order.
#[derive(Debug)]
pub struct Page {
    pub events: Vec<(Position, Recorded)>,
    /// Whether the leader had no events after these.
    pub is_last: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("the history of `{aggregate}` is corrupt: {fault}")]
    Corrupt {
        aggregate: AggregateId,
        fault: Fault,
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
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// How and where a history is corrupt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The versions are not consecutive from 1.
    Hole { expected: u64, found: u64 },
    /// An event does not contain the hash of its predecessor.
    Chain { version: u64 },
    /// Two different events have the same version: on the leader and a replica, in the archive and the live window,
    /// or within one stream.
    Forked { version: u64 },
}

impl std::fmt::Display for Fault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Hole { expected, found } => {
                write!(f, "expected version {expected}, found {found}")
            }
            Self::Chain { version } => {
                write!(f, "the hash chain is broken at version {version}")
            }
            Self::Forked { version } => write!(f, "version {version} was written twice"),
        }
    }
}

/// Decodes the events of an aggregate. `entries` must be in sequence order.
pub(crate) fn decoded(entries: Vec<Entry>) -> Result<Vec<(Position, Recorded)>, LoadError> {
    entries
        .into_iter()
        .map(|entry| match entry.recorded {
            Ok(recorded) => Ok((entry.position, recorded)),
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
pub fn check<'a>(events: impl IntoIterator<Item = &'a Recorded>) -> Result<(), Fault> {
    check_after(None, events)
}

/// Like [`check`], for events that follow `head`.
pub fn check_after<'a>(
    head: Option<&Head>,
    events: impl IntoIterator<Item = &'a Recorded>,
) -> Result<(), Fault> {
    let mut previous: Option<Head> = head.copied();
    for event in events {
        let expected = previous.map_or(1, |before| before.version + 1);
        let found = event.version();
        if previous.is_some_and(|before| found <= before.version) {
            return Err(Fault::Forked { version: found });
        }
        if found != expected {
            return Err(Fault::Hole { expected, found });
        }
        if event.attributes.prev_hash != previous.map(|before| before.hash) {
            return Err(Fault::Chain { version: found });
        }
        previous = Some(event.head());
    }
    Ok(())
}

/// Checks that the last stored event matches `head`, if both have the same version.
pub(crate) fn check_head(head: &Head, last: Option<&Recorded>) -> Result<(), Fault> {
    let stored = last.map(Recorded::head);
    if stored.is_some_and(|stored| stored.version == head.version && stored.hash != head.hash) {
        return Err(Fault::Forked {
            version: head.version,
        });
    }
    Ok(())
}
