//! Reports dropped spans. Each is counted, and at most one line per minute is logged.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use crate::metrics::spans::{DropReason, Spans};

/// The minimum interval between log lines about dropped spans.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub struct DropReporter {
    counts: Spans,
    unreported: Mutex<UnreportedDrops>,
}

/// Dropped spans that have not been logged yet.
#[derive(Debug, Default)]
struct UnreportedDrops {
    last_logged: Option<Instant>,
    spans: usize,
}

impl DropReporter {
    pub fn new(counts: Spans) -> Self {
        Self {
            counts,
            unreported: Mutex::default(),
        }
    }

    /// Counts dropped spans and logs at most one line per minute, however many are dropped.
    pub fn record_dropped(&self, cause: DropReason, spans: usize, reason: &str) {
        self.counts.record_dropped(cause, spans);
        let mut unreported = self.lock_unreported();
        unreported.spans += spans;
        if unreported
            .last_logged
            .is_some_and(|logged_at| logged_at.elapsed() < LOG_INTERVAL)
        {
            return;
        }
        let spans = std::mem::take(&mut unreported.spans);
        unreported.last_logged = Some(Instant::now());
        drop(unreported);
        tracing::warn!(reason, spans, "failed to export spans to the collector");
    }

    pub fn record_exported(&self, spans: usize) {
        self.counts.record_exported(spans);
        let mut unreported = self.lock_unreported();
        if unreported
            .last_logged
            .is_some_and(|logged_at| logged_at.elapsed() >= LOG_INTERVAL)
        {
            let lost = std::mem::take(&mut *unreported).spans;
            drop(unreported);
            tracing::info!(spans_lost = lost, "the collector is accepting spans again");
        }
    }

    fn lock_unreported(&self) -> MutexGuard<'_, UnreportedDrops> {
        // A panic cannot leave this state partially updated, so a poisoned lock is safe to use.
        self.unreported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
