//! Backs up and restores the in-memory log.

use std::collections::BTreeMap;

use contracts::position::{Position, Positions};

use super::{Consumer, ScheduledTimer};
use crate::{memory::MemoryJournal, timer::Timer};

/// The timers and consumer positions at one moment. A backup saves them less often than the events.
#[derive(Clone, Default)]
pub struct SavedQueues {
    armed: BTreeMap<String, ScheduledTimer>,
    fired: BTreeMap<u64, Timer>,
    consumers: BTreeMap<String, Consumer>,
}

impl MemoryJournal {
    /// Returns the last position of each stream.
    pub fn end(&self) -> Positions {
        let state = self.shared.lock();
        let mut end = Positions::start();
        for stream in self.count.streams() {
            let sequence = state.end(stream);
            end.advance(Position { stream, sequence });
        }
        end
    }

    pub fn save_queues(&self) -> SavedQueues {
        let state = self.shared.lock();
        SavedQueues {
            armed: state.armed.clone(),
            fired: state.fired.clone(),
            consumers: state.consumers.clone(),
        }
    }

    /// Removes the events after `cut`, and returns to queues that were saved no later. No process may be running.
    pub fn restore(&self, cut: &Positions, queues: SavedQueues) {
        let state = &mut *self.shared.lock();
        for (stream, messages) in &mut state.streams {
            messages.truncate(usize::try_from(cut.get(*stream)).unwrap_or(usize::MAX));
        }
        state
            .subjects
            .retain(|_, (stream, sequence)| *sequence <= cut.get(*stream));
        state.armed = queues.armed;
        state.fired = queues.fired;
        state.consumers = queues.consumers;
        state.redeliver_unacknowledged();
        state.fire();
        self.shared.deadlines.notify_one();
    }
}
