//! Serializes this process's requests that write to the same aggregate.
//!
//! If they ran concurrently, each request would read the whole history and only one would win each version, so a
//! hundred simultaneous votes would take thousands of rounds. In a queue, each request continues from the state of
//! the previous one.

use std::{
    any::Any,
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::subject::AggregateId;
use tokio::{sync::OwnedMutexGuard, time::Instant};

/// How many costly states are kept while no request is waiting.
const KEPT_MAX: usize = 6;

/// The state that the previous request passed to the next.
type Handoff = Option<Box<dyn Any + Send>>;

type AggregateLock = Arc<tokio::sync::Mutex<Handoff>>;

/// The aggregates that are currently being written to, each with the lock that serializes its writers.
#[derive(Default)]
pub(crate) struct Queue {
    locks: Mutex<BTreeMap<AggregateId, AggregateLock>>,
    /// The states that are kept for later requests, oldest first, each with its expiry.
    kept: Mutex<Vec<(AggregateId, Instant, Handoff)>>,
}

/// A position in the queue of one aggregate, released on drop.
pub(crate) struct QueueSlot<'a> {
    queue: &'a Queue,
    aggregate: &'a AggregateId,
    lock: Option<AggregateLock>,
    guard: Option<OwnedMutexGuard<Handoff>>,
    /// Whether another request was ahead of this one and may therefore have written events.
    pub has_waited: bool,
}

impl Queue {
    /// Waits until no other request in this process is writing to the aggregate.
    pub async fn enter<'a>(&'a self, aggregate: &'a AggregateId) -> QueueSlot<'a> {
        let gate = Arc::clone(self.locks().entry(aggregate.clone()).or_default());
        let turn = Arc::clone(&gate).try_lock_owned().ok();
        // Create the `QueueSlot` before waiting, so that a cancelled request also leaves the queue.
        let mut slot = QueueSlot {
            queue: self,
            aggregate,
            lock: Some(Arc::clone(&gate)),
            has_waited: turn.is_none(),
            guard: turn,
        };
        if slot.has_waited {
            slot.guard = Some(gate.lock_owned().await);
        }
        slot
    }

    fn locks(&self) -> MutexGuard<'_, BTreeMap<AggregateId, AggregateLock>> {
        self.locks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the kept states that have not expired.
    fn kept(&self) -> MutexGuard<'_, Vec<(AggregateId, Instant, Handoff)>> {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|it| Instant::now() < it.1);
        kept
    }
}

impl QueueSlot<'_> {
    /// Takes the state that the previous request passed on.
    pub fn take<T: 'static>(&mut self) -> Option<T> {
        let kept = self
            .queue
            .kept()
            .extract_if(.., |it| it.0 == *self.aggregate)
            .last();
        self.has_waited |= kept.is_some();
        let handoff = self.guard.as_mut()?.take().or_else(|| kept?.2)?;
        handoff.downcast().ok().map(|handoff| *handoff)
    }

    /// Passes a state to the next request, if one is waiting. Otherwise it is kept for `retention`.
    pub fn hand_off<T: Clone + Send + 'static>(&mut self, state: &T, retention: Option<Duration>) {
        /// The reference count of the `AggregateLock` when no other request is waiting: one in the `Queue` and two
        /// in this `QueueSlot`.
        const OWN: usize = 3;
        let others = self.lock.as_ref().map_or(0, Arc::strong_count);
        if others > OWN {
            let Some(handoff) = self.guard.as_mut() else {
                unreachable!("a slot holds its lock until it is dropped");
            };
            **handoff = Some(Box::new(state.clone()));
        } else if let Some(retention) = retention {
            let mut kept = self.queue.kept();
            if kept.len() == KEPT_MAX {
                kept.remove(0);
            }
            kept.push((
                self.aggregate.clone(),
                Instant::now() + retention,
                Some(Box::new(state.clone())),
            ));
        }
    }
}

impl Drop for QueueSlot<'_> {
    fn drop(&mut self) {
        self.guard = None;
        let mut locks = self.queue.locks();
        self.lock = None;
        let is_last = locks
            .get(self.aggregate)
            .is_some_and(|lock| Arc::strong_count(lock) == 1);
        if is_last {
            locks.remove(self.aggregate);
        }
    }
}
