//! Reports dropped spans. Each is counted, and at most one line per minute is logged.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use crate::metrics::spans::{Lost, Spans};

/// The minimum interval between log lines about dropped spans.
const SAY_EVERY: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub struct Losses {
    counts: Spans,
    untold: Mutex<Untold>,
}

/// Losses that have not been logged yet.
#[derive(Debug, Default)]
struct Untold {
    said: Option<Instant>,
    spans: usize,
}

impl Losses {
    pub fn new(counts: Spans) -> Self {
        Self {
            counts,
            untold: Mutex::default(),
        }
    }

    /// Counts dropped spans and logs at most one line per minute, however many are dropped.
    pub fn lost(&self, why: Lost, spans: usize, reason: &str) {
        self.counts.dropped(why, spans);
        let mut untold = self.untold();
        untold.spans += spans;
        if untold.said.is_some_and(|said| said.elapsed() < SAY_EVERY) {
            return;
        }
        let spans = std::mem::take(&mut untold.spans);
        untold.said = Some(Instant::now());
        drop(untold);
        tracing::warn!(reason, spans, "failed to export spans to the collector");
    }

    pub fn taken(&self, spans: usize) {
        self.counts.exported(spans);
        let mut untold = self.untold();
        if untold.said.is_some_and(|said| said.elapsed() >= SAY_EVERY) {
            let lost = std::mem::take(&mut *untold).spans;
            drop(untold);
            tracing::info!(spans_lost = lost, "the collector is accepting spans again");
        }
    }

    fn untold(&self) -> MutexGuard<'_, Untold> {
        // A panic cannot leave this state partially updated, so a poisoned lock is safe to use.
        self.untold.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
