//! Lets other writers, such as a cancellation request, append to an execution that this process is driving. A
//! writer requests a turn: a short period in which the driver does not write.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use contracts::ids::Incarnation;
use journal::turn::{TURN_MAX, TurnState};
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

/// The writers that currently have a turn. Clones share the same state.
#[derive(Clone, Default)]
pub struct WriterTurns(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// The writers and the times at which their turns expire.
    writers: Mutex<BTreeMap<Incarnation, Instant>>,
    /// Notified when a turn ends.
    turn_ended: Notify,
}

impl WriterTurns {
    fn writers(&self) -> MutexGuard<'_, BTreeMap<Incarnation, Instant>> {
        let writers = self.0.writers.lock();
        writers.unwrap_or_else(PoisonError::into_inner)
    }

    pub fn update(&self, writer: Incarnation, state: TurnState) {
        match state {
            TurnState::Requested => {
                self.writers().insert(writer, Instant::now() + TURN_MAX);
            }
            TurnState::Finished => {
                self.writers().remove(&writer);
                self.0.turn_ended.notify_waiters();
            }
        }
    }

    /// Returns the time at which the last turn expires, or `None` if no writer has a turn.
    fn last_expiry(&self) -> Option<Instant> {
        let mut writers = self.writers();
        let now = Instant::now();
        writers.retain(|_, expires_at| *expires_at > now);
        writers.values().max().copied()
    }

    pub fn has_writers(&self) -> bool {
        self.last_expiry().is_some()
    }

    /// Waits until no writer has a turn. Returns `false` if none had one.
    ///
    /// The wait is limited to the length of one turn, even if more turns are requested meanwhile, so that frequent
    /// requests cannot starve the execution.
    pub async fn wait_until_clear(&self) -> bool {
        let Some(end) = self.last_expiry() else {
            return false;
        };
        let wait = async {
            loop {
                // Created before the check, so that the end of a turn is not missed.
                let turn_ended = self.0.turn_ended.notified();
                if !self.has_writers() {
                    return;
                }
                turn_ended.await;
            }
        };
        if timeout_at(end, wait).await.is_err() {
            self.writers().clear();
        }
        true
    }
}
