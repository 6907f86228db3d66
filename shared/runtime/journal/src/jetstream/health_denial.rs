//! Remembers that the broker denied the query for its servers' health.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

/// How long to skip the query after the broker denied it. An older broker configuration does not allow the query,
/// and both the broker and this process log every denial.
const RETRY_DENIED_AFTER: Duration = Duration::from_mins(10);

/// When the broker last denied the query on a connection.
#[derive(Clone, Default)]
pub(super) struct LastDenial(Arc<Mutex<Option<Instant>>>);

impl LastDenial {
    pub fn is_recent(&self) -> bool {
        let at = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        at.is_some_and(|at| at.elapsed() < RETRY_DENIED_AFTER)
    }

    pub fn record(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }
}
