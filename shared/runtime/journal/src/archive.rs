//! The archive: immutable long-term storage for the events of executions (`shared/docs/internals/event-log.md`,
//! "Archive"). This module defines the format and when a window may be archived. [`crate::jetstream::Archiver`]
//! writes the archive, and every journal reads it.
//!
//! * A *window* is an aligned block of sequences in one execution stream. The boundaries are fixed, so all
//!   archivers write identical bytes and can safely run concurrently.
//! * A *part* contains the events of one aggregate in one window, exactly as stored. It is immutable.
//! * A *seal* lists the parts of a window. A window is archived once its seal exists and all its parts have been
//!   read back from the leader and verified against the log.
//!
//! Every message is archived verbatim, even if no version can decode it, so no message can block archiving. An
//! event that does not continue its aggregate's archived history (a duplicate version, a gap or a broken chain) is
//! set *aside*. Readers load it with the aggregate and so detect the corruption. A message whose subject has no
//! aggregate and version is a *stray*, visible only to readers of the whole stream.
//!
//! * [`part`]: splits the events of a window into parts
//! * [`seal`]: the list of a window's parts and a digest of its events
//!
//! Parts and seals are messages in the broker. A log that has a storage uses these instead:
//!
//! * [`segment`]: a file with the events of one window
//! * [`index`]: the windows that contain each aggregate

use std::time::Duration;

use contracts::position::StreamId;

use crate::Unavailable;

pub(crate) mod index;
pub(crate) mod part;
pub(crate) mod seal;
pub(crate) mod segment;

/// The subject prefixes of parts and seals.
pub(crate) const PARTS_ROOT: &str = "cp.archive";
pub(crate) const SEALS_ROOT: &str = "cp.sealed";

/// The number of sequences that are archived together as one [`Window`], fixed when the log is created. An archiver
/// keeps one window in memory, and the window's seal lists up to this many archive objects in one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowSize(u64);

/// The maximum window size. Purging such a window blocks its stream for about 10 ms (1.2 µs per event), and a
/// window of typical events uses about 11 MB.
const WINDOW_EVENTS_MAX: u64 = 8_192;

impl WindowSize {
    pub const DEFAULT: Self = Self(WINDOW_EVENTS_MAX);

    /// Creates a window size from 1 to 8,192.
    pub const fn try_new(events: u64) -> Option<Self> {
        if events >= 1 && events <= WINDOW_EVENTS_MAX {
            Some(Self(events))
        } else {
            None
        }
    }

    pub const fn get(self) -> u64 {
        self.0
    }

    pub const fn window(self, index: u64) -> Window {
        Window {
            index,
            first: index * self.0 + 1,
            last: (index + 1) * self.0,
        }
    }

    /// Returns the window that contains a sequence. Sequences start at 1.
    pub const fn window_of(self, sequence: u64) -> Window {
        self.window(sequence.saturating_sub(1) / self.0)
    }
}

/// An aligned block of sequences in one stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// The zero-based window index.
    pub index: u64,
    pub first: u64,
    pub last: u64,
}

/// The retention rule for an execution stream. The newest `events` events, and all events younger than `age`, are
/// not purged from the stream even if they are already archived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LiveWindow {
    events: u64,
    age: Duration,
}

/// The minimum age of an event before it may be purged. Once a version is purged, the optimistic concurrency check
/// for that version succeeds again. This limit is therefore twice the five minutes after which a loaded state is
/// too stale to append to (`shared/docs/internals/event-log.md`, "Appending").
pub const LIVE_AGE_MIN: Duration = Duration::from_mins(10);

/// Once this many newer events follow an event in its stream, the event may be purged after only [`LIVE_AGE_MIN`].
/// Otherwise broker memory and purge time would grow with the hourly event rate.
pub const EARLY_PURGE_EVENTS: u64 = 1_000_000;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLiveWindow {
    #[error("archiving must leave at least one event in the live stream")]
    Events,
    #[error("the minimum age for archiving must be at least {} s", LIVE_AGE_MIN.as_secs())]
    Age,
}

impl LiveWindow {
    /// The default retention. A broker uses about 8 MB for the subjects of retained events that are older than an
    /// hour.
    pub const DEFAULT: Self = Self {
        events: 100_000,
        age: Duration::from_hours(1),
    };

    pub fn try_new(events: u64, age: Duration) -> Result<Self, InvalidLiveWindow> {
        if events == 0 {
            // Retain at least one event, because a fully purged stream would be indistinguishable from an empty
            // one.
            return Err(InvalidLiveWindow::Events);
        }
        if age < LIVE_AGE_MIN && cfg!(not(feature = "failpoints")) {
            return Err(InvalidLiveWindow::Age);
        }
        Ok(Self { events, age })
    }

    /// Returns the rule for events that share a block with erased ones.
    pub(crate) fn shortest(self) -> Self {
        Self {
            events: 1,
            age: self.age.min(LIVE_AGE_MIN),
        }
    }

    pub fn events(self) -> u64 {
        self.events
    }

    pub fn age(self) -> Duration {
        self.age
    }

    /// Returns the age at which an event may be purged, given that `newer` events follow it.
    pub fn retention_age(self, newer: u64) -> Duration {
        if newer < EARLY_PURGE_EVENTS {
            self.age
        } else {
            self.age.min(LIVE_AGE_MIN)
        }
    }
}

/// Why a window could not be archived.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// A write-once subject already has different content, written by an archiver that read a different log or by
    /// an unrelated process.
    #[error("the archived content at `{subject}` differs from the log")]
    Forked { subject: String },
    /// An event is missing, so the window cannot be sealed and nothing after it is purged.
    #[error(
        "`{}` is missing sequence {sequence}, which was never archived: restore the stream from a backup \
         that contains it",
        stream.name()
    )]
    Missing { stream: StreamId, sequence: u64 },
    #[error("the archive of `{}` does not match the stream from sequence {first}: {reason}", stream.name())]
    Mismatch {
        stream: StreamId,
        first: u64,
        reason: String,
    },
    /// Another archiver archived the window concurrently. Read the stream state again.
    #[error("window {index} of `{}` was archived concurrently by another archiver", stream.name())]
    ConcurrentlyArchived { stream: StreamId, index: u64 },
    #[error("window {index} of `{}` cannot be {doing} out of order", stream.name())]
    OutOfOrder {
        stream: StreamId,
        index: u64,
        doing: &'static str,
    },
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// The result of a purge: how far it progressed, or why it was skipped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PurgeOutcome {
    /// The last purged sequence.
    UpTo(u64),
    /// The events are too recent to purge. See [`LiveWindow`].
    StillLive(SealDue),
    /// A consumer has not acknowledged the events after `floor`. `floor` is `None` if the consumer was never
    /// created.
    AwaitingConsumer {
        consumer: String,
        floor: Option<u64>,
    },
}

/// When a window becomes eligible for archiving.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SealDue {
    Now,
    /// After this many more events are stored.
    AfterEvents(u64),
    /// After this much time has passed on the broker's clock.
    AfterTime(Duration),
}
