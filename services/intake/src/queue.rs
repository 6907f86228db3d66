//! Serializes this process's requests that write to the same aggregate.
//!
//! If they ran concurrently, each request would read the whole history and only one would win each version, so a
//! hundred simultaneous votes would take thousands of rounds. In a queue, each request continues from the state of
//! the previous one.

use std::{
    any::Any,
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use contracts::subject::AggregateId;
use tokio::sync::OwnedMutexGuard;

/// The state that the previous request passed to the next.
type Handoff = Option<Box<dyn Any + Send>>;

type AggregateLock = Arc<tokio::sync::Mutex<Handoff>>;

/// The aggregates that are currently being written to, each with the lock that serializes its writers.
#[derive(Default)]
pub(crate) struct Queue(Mutex<BTreeMap<AggregateId, AggregateLock>>);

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
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl QueueSlot<'_> {
    /// Takes the state that the previous request passed on.
    pub fn take<T: 'static>(&mut self) -> Option<T> {
        let handoff = self.guard.as_mut()?.take()?;
        handoff.downcast().ok().map(|handoff| *handoff)
    }

    /// Passes a state to the next request, if one is waiting.
    pub fn hand_off<T: Clone + Send + 'static>(&mut self, state: &T) {
        /// The reference count of the `AggregateLock` when no other request is waiting: one in the `Queue` and two
        /// in this `QueueSlot`.
        const OWN: usize = 3;
        let others = self.lock.as_ref().map_or(0, Arc::strong_count);
        if let Some(handoff) = self.guard.as_mut().filter(|_| others > OWN) {
            **handoff = Some(Box::new(state.clone()));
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
