//! Limits the backlog of executions waiting to start. A rejected request stores nothing, so the caller can retry
//! it.
//!
//! The backlog size is queried at most once per second, and only while requests are arriving.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::problem::{Code, Problem};
use journal::Journal;
use journal::chain;
use tokio::time::{Instant, timeout};

/// How long a queried backlog size is cached. Executions admitted in the meantime are added to it.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The timeout for the backlog query. If the broker is failing, the append reports the error.
const LOOK_WITHIN: Duration = Duration::from_secs(1);

pub(crate) struct Backlog {
    max: u64,
    seen: Mutex<Seen>,
    /// Held by the request that is querying the backlog size.
    looking: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Seen {
    waiting: u64,
    /// Executions admitted since the last query, whether or not they have started.
    since: u64,
    at: Option<Instant>,
}

impl Backlog {
    pub fn new(max: u64) -> Self {
        Self {
            max,
            seen: Mutex::default(),
            looking: tokio::sync::Mutex::default(),
        }
    }

    /// Admits one more execution, or rejects it if the backlog is full.
    pub async fn admit(&self, journal: &dyn Journal) -> Result<(), Problem> {
        self.look(journal).await;
        let mut seen = self.seen();
        let waiting = seen.waiting + seen.since;
        if waiting >= self.max {
            let detail = format!(
                "{waiting} executions are waiting to start and the limit is {}: retry after the delay in \
                 `Retry-After`",
                self.max
            );
            return Err(Problem::new(Code::RateLimited, detail));
        }
        seen.since += 1;
        Ok(())
    }

    /// Refreshes the backlog size if it is stale. If another request is already refreshing it, the previous value
    /// is used.
    async fn look(&self, journal: &dyn Journal) {
        let is_due = |seen: &Seen| seen.at.is_none_or(|at| at.elapsed() >= LOOK_EVERY);
        if !is_due(&self.seen()) {
            return;
        }
        let Ok(_looking) = self.looking.try_lock() else {
            return;
        };
        let looked = timeout(LOOK_WITHIN, journal.waiting()).await;
        let waiting = match looked {
            Ok(Ok(waiting)) => waiting,
            // Fail open if the size is unknown. If the broker cannot accept more events, the append reports it.
            Ok(Err(error)) => {
                tracing::warn!(reason = chain(&error), "failed to query the backlog size");
                0
            }
            Err(_) => {
                tracing::warn!("timed out querying the backlog size");
                0
            }
        };
        *self.seen() = Seen {
            waiting,
            since: 0,
            at: Some(Instant::now()),
        };
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        // A panic cannot leave these counters partially updated.
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
