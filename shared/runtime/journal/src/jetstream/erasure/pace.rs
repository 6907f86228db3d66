//! The waiting times of an erasure.

use std::time::Duration;

use contracts::time::Timestamp;

use crate::archive::{LIVE_AGE_MIN, LiveWindow};

/// How long a process uses its copy of the shared state.
pub(super) const OVERLAY_AGE_MAX: Duration = Duration::from_secs(1);

/// The time after which every process acts on a change of the shared state.
pub(super) const PROPAGATION: Duration = OVERLAY_AGE_MAX.saturating_mul(2);

/// How long a freeze lasts if its owner has stopped.
pub(super) const FREEZE: Duration = Duration::from_secs(150);

#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub purge_age: Duration,
    /// Longer than [`OVERLAY_AGE_MAX`] and the deadline of an append together.
    pub appends: Duration,
    /// The interval for checking consumers and replicas, about which the broker sends no notification.
    pub recheck: Duration,
    pub lease: Duration,
    /// The time for a server that has returned to copy the padding.
    pub replication: Duration,
    /// A server compacts its Raft logs about every two minutes.
    pub compaction: Duration,
    /// The time for shipments and restores that are using a superseded file.
    pub transfers: Duration,
    /// The pause between bursts of padding.
    pub padding: Duration,
}

impl Pace {
    const NORMAL: Self = Self {
        purge_age: LIVE_AGE_MIN,
        appends: Duration::from_secs(12),
        recheck: Duration::from_secs(10),
        lease: Duration::from_mins(2),
        replication: Duration::from_mins(1),
        compaction: Duration::from_mins(5),
        transfers: Duration::from_mins(1),
        padding: Duration::from_millis(15),
    };

    pub fn of(live: LiveWindow) -> Self {
        if live.age() >= LIVE_AGE_MIN {
            return Self::NORMAL;
        }
        // Only a build with failpoints accepts a shorter age.
        Self {
            purge_age: live.age(),
            appends: PROPAGATION,
            recheck: Duration::from_millis(500),
            lease: Duration::from_secs(5),
            replication: Duration::from_secs(4),
            compaction: Duration::from_secs(2),
            transfers: Duration::from_secs(1),
            padding: Self::NORMAL.padding.min(live.age() / 2_000),
        }
    }
}

pub(super) fn later(time: Timestamp, duration: Duration) -> Timestamp {
    time.plus_ms(duration.as_secs() * 1000)
}
