//! The continuous backup of a simulation, and the outages of its storage.

use std::sync::Mutex;

use contracts::position::Positions;
use journal::memory::{MemoryJournal, SavedQueues};
use tokio::time::{Duration, Instant, sleep, timeout};

use crate::lock;

/// How often the backup runs if no call waits for it.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long it takes to write to the storage.
const WRITE_TIME: Duration = Duration::from_millis(60);

/// Shorter than in production, so that a script has several saves.
const QUEUES_INTERVAL: Duration = Duration::from_secs(7);

pub struct Backup {
    memory: MemoryJournal,
    state: Mutex<State>,
}

struct State {
    cut: Positions,
    queues: SavedQueues,
    queues_saved_at: Instant,
    outage_until: Instant,
}

impl Backup {
    /// Backs up the log as it is now.
    pub fn new(memory: MemoryJournal) -> Self {
        let state = State {
            cut: memory.end(),
            queues: memory.save_queues(),
            queues_saved_at: Instant::now(),
            outage_until: Instant::now(),
        };
        Self {
            memory,
            state: Mutex::new(state),
        }
    }

    /// Never returns.
    pub async fn run(&self) {
        loop {
            sleep(INTERVAL).await;
            self.ship().await;
        }
    }

    /// Returns whether the events that are stored now reach the backup in time.
    pub async fn wait(&self, limit: Duration) -> bool {
        timeout(limit, async { while !self.ship().await {} })
            .await
            .is_ok()
    }

    pub fn start_outage(&self, duration: Duration) {
        let mut state = lock(&self.state);
        state.outage_until = state.outage_until.max(Instant::now() + duration);
    }

    pub fn end_outage(&self) {
        lock(&self.state).outage_until = Instant::now();
    }

    /// Replaces the log with the backup, and returns its end.
    pub fn restore(&self) -> Positions {
        let state = lock(&self.state);
        self.memory.restore(&state.cut, state.queues.clone());
        state.cut.clone()
    }

    async fn ship(&self) -> bool {
        sleep(WRITE_TIME).await;
        let mut state = lock(&self.state);
        if Instant::now() < state.outage_until {
            return false;
        }
        state.cut = self.memory.end();
        if state.queues_saved_at.elapsed() >= QUEUES_INTERVAL {
            state.queues = self.memory.save_queues();
            state.queues_saved_at = Instant::now();
        }
        true
    }
}
