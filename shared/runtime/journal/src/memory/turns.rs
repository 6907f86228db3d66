//! In-memory broadcast of [`Turn`] announcements, with which one writer requests that another pause its appends.

use async_trait::async_trait;
use tokio::sync::mpsc;

use super::MemoryJournal;
use crate::turn::{Turn, Turns};

/// The number of announcements that can be queued for one listener. Further ones are dropped, as on a slow
/// connection.
const QUEUE: usize = 1024;

impl MemoryJournal {
    pub(super) fn announce(&self, turn: &Turn) {
        let mut state = self.shared.lock();
        state.listeners.retain(|listener| !listener.is_closed());
        for listener in &state.listeners {
            // A listener with a full queue misses this announcement.
            let _ = listener.try_send(turn.clone());
        }
    }

    pub(super) fn listen(&self) -> Box<dyn Turns> {
        let (listener, receiver) = mpsc::channel(QUEUE);
        self.shared.lock().listeners.push(listener);
        Box::new(TurnListener(receiver))
    }
}

struct TurnListener(mpsc::Receiver<Turn>);

#[async_trait]
impl Turns for TurnListener {
    async fn next(&mut self) -> Turn {
        match self.0.recv().await {
            Some(turn) => turn,
            None => std::future::pending().await,
        }
    }
}
