//! Tracks missing consumers for the journal's health status.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The number of this journal's consumers that are missing and must be recreated.
#[derive(Clone, Default)]
pub(super) struct Missing(Arc<AtomicUsize>);

/// A guard that counts one missing consumer. Drop it once the consumer exists again or is not needed.
pub(super) struct One(Missing);

impl Missing {
    pub fn one(&self) -> One {
        self.0.fetch_add(1, Ordering::Relaxed);
        One(self.clone())
    }

    pub fn is_any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

impl Drop for One {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
