//! A bounded map for the state of sign-ins in progress. After a restart, the user repeats the sign-in.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::canonical::Digest;
use tokio::time::Instant;

/// The longest lifetime that RFC 6749 recommends for an authorization code.
const LIFETIME: Duration = Duration::from_mins(10);

/// Beyond this number, a new entry replaces the oldest.
const ENTRIES_MAX: usize = 256;

pub struct Expiring<T>(Mutex<VecDeque<Entry<T>>>);

struct Entry<T> {
    /// Keys are secrets. Comparing their hashes reveals nothing through timing.
    key: Digest,
    value: Arc<T>,
    expires_at: Instant,
}

impl<T> Expiring<T> {
    pub fn new() -> Self {
        Self(Mutex::default())
    }

    pub fn insert(&self, key: &str, value: T) {
        let mut entries = self.unexpired();
        if entries.len() >= ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back(Entry {
            key: Digest::of(key.as_bytes()),
            value: Arc::new(value),
            expires_at: Instant::now() + LIFETIME,
        });
    }

    pub fn get(&self, key: &str) -> Option<Arc<T>> {
        let key = Digest::of(key.as_bytes());
        let entries = self.unexpired();
        entries
            .iter()
            .find(|it| it.key == key)
            .map(|it| Arc::clone(&it.value))
    }

    fn unexpired(&self) -> MutexGuard<'_, VecDeque<Entry<T>>> {
        // A panic cannot leave an entry half-written.
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        entries.retain(|it| now < it.expires_at);
        entries
    }
}
