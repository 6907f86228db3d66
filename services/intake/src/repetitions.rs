//! Remembers how often identical requests were repeated, so that finding the latest one takes few lookups.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use contracts::ids::ExecutionId;

/// The maximum number of entries in the `Repetitions` cache. On a miss, finding the latest execution takes a number
/// of lookups that is logarithmic in the number of repetitions.
const CACHED_MAX: usize = 10_000;

/// A cache of the latest repetition number for each distinct request, keyed by the ID of the request's first
/// execution.
#[derive(Default)]
pub(crate) struct Repetitions(Mutex<HashMap<ExecutionId, u64>>);

impl Repetitions {
    pub fn latest(&self, first: ExecutionId) -> u64 {
        self.numbers().get(&first).copied().unwrap_or(0)
    }

    pub fn remember(&self, first: ExecutionId, number: u64) {
        let mut numbers = self.numbers();
        if numbers.len() >= CACHED_MAX {
            numbers.clear();
        }
        numbers.insert(first, number);
    }

    fn numbers(&self) -> MutexGuard<'_, HashMap<ExecutionId, u64>> {
        // A panic cannot leave an entry partially written.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
