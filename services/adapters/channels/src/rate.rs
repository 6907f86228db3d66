//! Counts events per key and minute, in bounded memory.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use contracts::{canonical::Digest, time::Timestamp};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use shared_state::Store;
use tokio::time::Instant;

const PERIOD_MS: u64 = 60_000;
const PERIOD: Duration = Duration::from_millis(PERIOD_MS);

pub struct Rate {
    per_key_max: u32,
    keys_max: usize,
    window: Mutex<Window>,
}

struct Window {
    started: Instant,
    counts: BTreeMap<Digest, u32>,
}

/// The events of one key on all replicas.
#[derive(Serialize, Deserialize)]
struct SharedWindow {
    started: Timestamp,
    count: u32,
}

impl Rate {
    pub fn new(per_key_max: u32, keys_max: usize) -> Self {
        let window = Window {
            started: Instant::now(),
            counts: BTreeMap::new(),
        };
        Self {
            per_key_max,
            keys_max,
            window: Mutex::new(window),
        }
    }

    /// Counts an event, and returns whether it is within the limits.
    pub fn admit(&self, key: &str) -> bool {
        let mut window = self.window.lock().unwrap_or_else(PoisonError::into_inner);
        if window.started.elapsed() >= PERIOD {
            window.started = Instant::now();
            window.counts.clear();
        }
        let key = Digest::of(key.as_bytes());
        if window.counts.len() >= self.keys_max && !window.counts.contains_key(&key) {
            return false;
        }
        let count = window.counts.entry(key).or_default();
        *count = count.saturating_add(1);
        *count <= self.per_key_max
    }

    /// Like [`Self::admit`], and also counts the events of the other replicas, unless the store is unavailable.
    pub async fn admit_shared(&self, key: &str, store: Option<&Store>) -> bool {
        // The local limit also bounds the writes to the store.
        if !self.admit(key) {
            return false;
        }
        let Some(store) = store else { return true };
        let now = System.now();
        let add = |window: &mut Option<SharedWindow>| {
            window.take_if(|it| now.since_ms(it.started) >= PERIOD_MS);
            let window = window.get_or_insert(SharedWindow {
                started: now,
                count: 0,
            });
            window.count = window.count.saturating_add(1);
            window.count <= self.per_key_max
        };
        let entry = format!("rates/{}", Digest::of(key.as_bytes()));
        store
            .update(&entry, Some(PERIOD), add)
            .await
            .unwrap_or(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn keys_and_their_counts_are_limited_for_a_minute() {
        let rate = Rate::new(2, 2);
        for _ in 0..2 {
            assert_eq!(
                ["a", "a", "a", "b", "c"].map(|it| rate.admit(it)),
                [true, true, false, true, false]
            );
            tokio::time::advance(PERIOD).await;
        }
    }
}
