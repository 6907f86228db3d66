//! Concurrency limits for queries, per principal and in total. They bound the resources used by all queries
//! together, each of which is itself bounded. A principal with many queries waits for its own to finish and does
//! not block other principals.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use auth::principals::Principal;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
};
use host::invariant;
use host::mutex::lock;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// How long a query waits for a slot. Most queries take milliseconds.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(10);

/// The concurrency slots for one kind of query.
pub struct QueryLimiter {
    limits: Limits,
    total: Arc<Semaphore>,
    /// The slots of each principal that has queries in flight.
    per_principal: Mutex<BTreeMap<(WorkspaceId, PrincipalId), Weak<Semaphore>>>,
}

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub total: usize,
    /// The limit per principal. A query waits for a slot of its own principal before it competes for a shared one,
    /// so many queries from one principal do not delay another principal's query.
    pub per_principal: usize,
    /// A description of the limited work, for error messages.
    pub description: &'static str,
}

/// A slot, held while a query runs.
pub struct QueryPermit {
    _principal: OwnedSemaphorePermit,
    _total: OwnedSemaphorePermit,
}

impl QueryPermit {
    /// Runs the work on a blocking thread. The work continues if the caller disconnects, and holds its slot until
    /// it finishes.
    pub async fn run_blocking<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        Ok(self.run_blocking_and_keep(work).await?.0)
    }

    /// Like [`Self::run_blocking`], and returns the permit for further work.
    pub async fn run_blocking_and_keep<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<(T, Self), Problem> {
        let task = invariant::run_blocking(move || (work(), self));
        task.await.map_err(|error| {
            tracing::error!(%error, "query task failed");
            Problem::of(Code::Internal)
        })
    }
}

impl QueryLimiter {
    pub fn new(limits: Limits) -> Self {
        Self {
            total: Arc::new(Semaphore::new(limits.total)),
            per_principal: Mutex::default(),
            limits,
        }
    }

    pub async fn acquire(&self, principal: &Principal) -> Result<QueryPermit, Problem> {
        let limits = self.limits;
        let what = self.limits.description;
        let limit_error = |limit: usize, scope: &str| {
            let detail = format!(
                "the concurrency limit of {limit} {what} {scope} has been reached: retry later"
            );
            Problem::new(Code::RateLimited, detail)
        };
        let key = (principal.workspace.clone(), principal.actor.id.clone());
        let semaphore = shared_semaphore(&mut lock(&self.per_principal), key, limits.per_principal);
        let own = permit(&semaphore, ACQUIRE_TIMEOUT).await;
        let own = own.ok_or_else(|| limit_error(limits.per_principal, "per principal"))?;
        let shared = permit(&self.total, ACQUIRE_TIMEOUT).await;
        let shared = shared.ok_or_else(|| limit_error(limits.total, "across all callers"))?;
        Ok(QueryPermit {
            _principal: own,
            _total: shared,
        })
    }
}

/// Returns the semaphore for `key`, creating it if necessary. Semaphores that nobody uses are removed.
pub(crate) fn shared_semaphore<K: Ord>(
    semaphores: &mut BTreeMap<K, Weak<Semaphore>>,
    key: K,
    permits: usize,
) -> Arc<Semaphore> {
    semaphores.retain(|_, semaphore| semaphore.strong_count() > 0);
    let existing = semaphores.get(&key).and_then(Weak::upgrade);
    existing.unwrap_or_else(|| {
        let semaphore = Arc::new(Semaphore::new(permits));
        semaphores.insert(key, Arc::downgrade(&semaphore));
        semaphore
    })
}

/// Acquires a permit, or returns `None` if none becomes available in time.
pub(crate) async fn permit(of: &Arc<Semaphore>, within: Duration) -> Option<OwnedSemaphorePermit> {
    let permit = timeout(within, Arc::clone(of).acquire_owned()).await;
    permit.ok()?.ok()
}
