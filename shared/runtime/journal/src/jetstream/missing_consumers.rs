//! Tracks missing consumers for the journal's health status.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The number of this journal's consumers that are missing and must be recreated.
#[derive(Clone, Default)]
pub(super) struct MissingConsumers(Arc<AtomicUsize>);

/// A guard that counts one missing consumer. Drop it once the consumer exists again or is not needed.
pub(super) struct MissingGuard(MissingConsumers);

impl MissingConsumers {
    pub fn guard(&self) -> MissingGuard {
        self.0.fetch_add(1, Ordering::Relaxed);
        MissingGuard(self.clone())
    }

    pub fn has_any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

impl Drop for MissingGuard {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
