//! Limits how old a loaded aggregate state may be when an event is appended to it.
//!
//! The broker's optimistic concurrency check rejects an event if its version already exists. The check can miss a
//! conflict in two cases: newer versions may have been archived and purged since the state was loaded, and after a
//! reconnection the broker may have lost the last events of the state.

use std::time::Duration;

use contracts::{record::RecordedEvent, time::Timestamp};
use journal::{Journal, archive::LiveWindow};
use tokio::time::Instant;

/// The maximum age of a state that events may be appended to. The versions after an older state could have been
/// archived and purged, and the concurrency check for a purged version succeeds again. The limit leaves time for
/// the append itself.
pub const FOLD_AGE_MAX: Duration = Duration::from_mins(4);

/// Returns [`FOLD_AGE_MAX`] or half of `live.age()`, whichever is shorter. The result is at least one second, so
/// that a state is not stale as soon as it is loaded.
pub fn fold_age_max(live: LiveWindow) -> Duration {
    const LEAST: Duration = Duration::from_secs(1);
    FOLD_AGE_MAX.min(live.age() / 2).max(LEAST)
}

/// The point in time up to which a state contains every stored event.
#[derive(Debug, Clone, Copy)]
pub struct AsOf {
    pub at: Instant,
    /// The [`journal::Journal::epoch`] of the connection that the events were read on.
    pub epoch: u64,
}

impl AsOf {
    pub fn now(journal: &dyn Journal) -> Self {
        Self {
            at: Instant::now(),
            epoch: journal.epoch(),
        }
    }

    /// Returns `true` if the state is at most `age_max` old and the connection was not lost since it was read. Only
    /// then does the broker reliably detect a conflicting append.
    pub fn is_fresh(self, journal: &dyn Journal, age_max: Duration) -> bool {
        self.epoch == journal.epoch() && self.at.elapsed() <= age_max
    }
}

/// Returns `true` if `event` is so recent that none of its successors can have been purged. The check is needed
/// because an event may wait in a queue for a long time while other processes append.
pub(crate) fn is_recent(event: &RecordedEvent, now: Timestamp, age_max: Duration) -> bool {
    if event.subject.aggregate.kind().in_catalogue() {
        // Catalog events are never purged.
        return true;
    }
    let at = event.time();
    let age = now.since_ms(at).max(at.since_ms(now));
    Duration::from_millis(age) < age_max
}
