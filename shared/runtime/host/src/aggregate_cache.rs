//! A cache of aggregates shared by concurrent message handlers. It avoids reloading an aggregate, and locks each
//! one so that handlers in the same process do not conflict.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use contracts::subject::AggregateId;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use crate::{aggregate::Aggregate, process::Host, tracked::Tracked};

pub struct AggregateCache<A> {
    /// The number of idle aggregates to keep.
    idle_max: usize,
    entries: Mutex<Entries<A>>,
}

type Lockable<A> = Arc<AsyncMutex<Tracked<A>>>;

struct Entries<A> {
    /// Each aggregate with the sequence number of its last use.
    by_id: BTreeMap<AggregateId, (u64, Lockable<A>)>,
    uses: u64,
}

impl<A: Aggregate> AggregateCache<A> {
    pub const fn new(idle_max: usize) -> Self {
        Self {
            idle_max,
            entries: Mutex::new(Entries {
                by_id: BTreeMap::new(),
                uses: 0,
            }),
        }
    }

    /// Waits for exclusive access to the aggregate, and returns this process's cached state for it.
    pub async fn lock(&self, host: &Host, id: &AggregateId) -> OwnedMutexGuard<Tracked<A>> {
        self.entry(host, id).lock_owned().await
    }

    /// Drops the aggregates that have not been read or written for `idle`.
    pub fn evict_idle(&self, idle: std::time::Duration) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.by_id.retain(|_, (_, entry)| {
            Arc::strong_count(entry) > 1 || entry.try_lock().is_ok_and(|it| it.age() < idle)
        });
    }

    fn entry(&self, host: &Host, id: &AggregateId) -> Arc<AsyncMutex<Tracked<A>>> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let Entries { by_id, uses } = &mut *entries;
        *uses += 1;
        let unread = || (0, Arc::new(AsyncMutex::new(Tracked::unloaded(host))));
        let (used, entry) = by_id.entry(id.clone()).or_insert_with(unread);
        *used = *uses;
        let entry = Arc::clone(entry);
        // Locked entries cannot be evicted, so scanning on every use would take quadratic time while many are locked.
        if by_id.len() > 2 * self.idle_max && uses.is_multiple_of(self.idle_max as u64 / 8 + 1) {
            let oldest = uses.saturating_sub(self.idle_max as u64);
            by_id.retain(|_, (used, entry)| *used > oldest || Arc::strong_count(entry) > 1);
        }
        entry
    }
}
