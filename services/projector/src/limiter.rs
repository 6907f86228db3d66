//! Concurrency limits for queries, per principal and in total. They bound the resources used by all queries
//! together, each of which is itself bounded. A principal with many queries waits for its own to finish and does
//! not block other principals.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use auth::principals::Principal;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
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
        let task = spawn_blocking(move || {
            let result = work();
            drop(self);
            result
        });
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
        let Limits {
            total: total_limit,
            per_principal: of_one,
            description: what,
        } = self.limits;
        let limit_error = |limit: usize, scope: &str| {
            let detail = format!(
                "the concurrency limit of {limit} {what} {scope} has been reached: retry later"
            );
            Problem::new(Code::RateLimited, detail)
        };
        let own = permit(&self.principal_semaphore(principal)).await;
        let own = own.ok_or_else(|| limit_error(of_one, "per principal"))?;
        let shared = permit(&self.total).await;
        let shared = shared.ok_or_else(|| limit_error(total_limit, "across all callers"))?;
        Ok(QueryPermit {
            _principal: own,
            _total: shared,
        })
    }

    fn principal_semaphore(&self, principal: &Principal) -> Arc<Semaphore> {
        // A panic cannot leave the counters partially updated.
        let mut per_principal = self
            .per_principal
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        per_principal.retain(|_, semaphore| semaphore.strong_count() > 0);
        let key = (principal.workspace.clone(), principal.actor.id.clone());
        let existing = per_principal.get(&key).and_then(Weak::upgrade);
        existing.unwrap_or_else(|| {
            let semaphore = Arc::new(Semaphore::new(self.limits.per_principal));
            per_principal.insert(key, Arc::downgrade(&semaphore));
            semaphore
        })
    }
}

async fn permit(of: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    let permit = timeout(ACQUIRE_TIMEOUT, Arc::clone(of).acquire_owned()).await;
    permit.ok()?.ok()
}
