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
use journal::format_error_chain;
use tokio::time::{Instant, timeout};

/// How long a queried backlog size is cached. Executions admitted in the meantime are added to it.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The timeout for the backlog query. If the broker is failing, the append reports the error.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Backlog {
    max: u64,
    cached: Mutex<CachedSize>,
    /// Held by the request that is querying the backlog size.
    refresh_lock: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct CachedSize {
    waiting: u64,
    /// Executions admitted since the last query, whether or not they have started.
    admitted_since: u64,
    at: Option<Instant>,
}

impl Backlog {
    pub fn new(max: u64) -> Self {
        Self {
            max,
            cached: Mutex::default(),
            refresh_lock: tokio::sync::Mutex::default(),
        }
    }

    /// Admits one more execution, or rejects it if the backlog is full.
    pub async fn admit(&self, journal: &dyn Journal) -> Result<(), Problem> {
        self.refresh(journal).await;
        let mut cached = self.cached();
        let waiting = cached.waiting + cached.admitted_since;
        if waiting >= self.max {
            let detail = format!(
                "{waiting} executions are waiting to start and the limit is {}: retry after the delay in \
                 `Retry-After`",
                self.max
            );
            return Err(Problem::new(Code::RateLimited, detail));
        }
        cached.admitted_since += 1;
        Ok(())
    }

    /// Refreshes the backlog size if it is stale. If another request is already refreshing it, the previous value
    /// is used.
    async fn refresh(&self, journal: &dyn Journal) {
        let is_due = |cached: &CachedSize| cached.at.is_none_or(|at| at.elapsed() >= CACHE_TTL);
        if !is_due(&self.cached()) {
            return;
        }
        let Ok(_guard) = self.refresh_lock.try_lock() else {
            return;
        };
        let result = timeout(QUERY_TIMEOUT, journal.backlog()).await;
        let waiting = match result {
            Ok(Ok(waiting)) => waiting,
            // Fail open if the size is unknown. If the broker cannot accept more events, the append reports it.
            Ok(Err(error)) => {
                tracing::warn!(
                    reason = format_error_chain(&error),
                    "failed to query the backlog size"
                );
                0
            }
            Err(_) => {
                tracing::warn!("timed out querying the backlog size");
                0
            }
        };
        *self.cached() = CachedSize {
            waiting,
            admitted_since: 0,
            at: Some(Instant::now()),
        };
    }

    fn cached(&self) -> MutexGuard<'_, CachedSize> {
        // A panic cannot leave these counters partially updated.
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
