//! Tracks the age of an append. An append that was decided too long ago must not be sent unchanged.

use tokio::time::{Duration, Instant};

use super::link::Link;

/// The age after which an append is not retried, even if the process was suspended, because the state that it was
/// decided from is stale. Longer than [`super::options::APPEND_DEADLINE`] to leave time for storing a payload
/// first. This age plus the maximum age of a loaded aggregate state is less than five minutes.
const APPEND_AGE_MAX: Duration = Duration::from_secs(40);

/// When an append was requested, and the connection epoch in which the log was last confirmed.
#[derive(Clone, Copy)]
pub(super) struct AppendStart {
    pub at: Instant,
    pub epoch: u64,
}

impl AppendStart {
    pub fn now(link: &Link) -> Self {
        Self {
            at: Instant::now(),
            epoch: link.epoch(),
        }
    }

    /// Returns `true` if the append must not be sent unchanged. The preceding event may have been lost, or the
    /// optimistic concurrency check may pass only because the version was purged.
    pub fn is_stale(self, link: &Link) -> bool {
        self.is_expired() || self.epoch != link.epoch()
    }

    pub fn is_expired(self) -> bool {
        self.at.elapsed() > APPEND_AGE_MAX
    }
}
