//! Coalesces concurrent identical queries and briefly caches the result.

use std::time::Duration;

use tokio::{sync::Mutex, time::Instant};

/// How long a result is cached. The query runs at most once per interval, regardless of the number of callers.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The most recent result and when it arrived.
#[derive(Default)]
pub(super) struct CachedQuery<T>(Mutex<Option<(Instant, T)>>);

impl<T: Copy> CachedQuery<T> {
    /// Returns the cached result if it is fresh, and otherwise runs the query. Concurrent callers wait for the same
    /// result.
    pub async fn get_or_fetch(&self, query: impl Future<Output = T>) -> T {
        let mut last = self.0.lock().await;
        if let Some((at, result)) = *last
            && at.elapsed() < CACHE_TTL
        {
            return result;
        }
        let result = query.await;
        *last = Some((Instant::now(), result));
        result
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::future::join_all;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn however_many_ask_it_is_one_question_a_second() {
        let cache = CachedQuery::default();
        let query_count = AtomicUsize::new(0);
        let query = async || {
            let number = query_count.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
            number
        };
        for number in 0..3 {
            let results = join_all((0..100).map(|_| cache.get_or_fetch(query()))).await;
            assert_eq!(results, [number; 100]);
            advance(CACHE_TTL).await;
        }
    }

    /// Cancelling one caller does not prevent others from getting a result.
    #[tokio::test(start_paused = true)]
    async fn a_question_that_was_given_up_is_asked_again() {
        let cache = CachedQuery::default();
        let cancelled = tokio::time::timeout(CACHE_TTL, cache.get_or_fetch(std::future::pending()));
        assert!(cancelled.await.is_err());
        assert_eq!(cache.get_or_fetch(async { 1 }).await, 1);
    }
}
