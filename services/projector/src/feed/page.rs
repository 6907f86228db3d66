//! A page of stored events, held until the client has received it.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{task::AbortHandle, time::sleep};

use super::{places::Turn, watch::FellBehind};

/// The time limit for a client to consume a whole page. A connection that reads nothing can stay open for this
/// long, while an active client consumes a page in milliseconds. Without the limit, a stalled client would hold
/// both memory and a turn that others are waiting for.
const TOLD_WITHIN: Duration = Duration::from_secs(30);

/// Events that have been read but not sent yet, and the turn under which they were read. They are held together, so
/// that there are never more pages than turns.
pub struct Page<T> {
    held: Arc<Mutex<Held<T>>>,
    patience: Option<AbortHandle>,
}

struct Held<T> {
    untold: VecDeque<T>,
    turn: Option<Turn>,
    fell_behind: bool,
}

impl<T: Send + 'static> Page<T> {
    pub fn empty() -> Self {
        let held = Held {
            untold: VecDeque::new(),
            turn: None,
            fell_behind: false,
        };
        Self {
            held: Arc::new(Mutex::new(held)),
            patience: None,
        }
    }

    pub fn new(untold: VecDeque<T>, turn: Turn) -> Self {
        if untold.is_empty() {
            return Self::empty();
        }
        let held = Arc::new(Mutex::new(Held {
            untold,
            turn: Some(turn),
            fell_behind: false,
        }));
        // While the connection's send buffer is full, nothing polls for the next event, so only a timer can detect
        // the stall.
        let page = Arc::downgrade(&held);
        let patience = tokio::spawn(async move {
            sleep(TOLD_WITHIN).await;
            if let Some(held) = page.upgrade() {
                lock(&held).let_go();
            }
        });
        Self {
            held,
            patience: Some(patience.abort_handle()),
        }
    }

    pub fn is_empty(&self) -> bool {
        lock(&self.held).untold.is_empty()
    }

    /// Returns the next event, or `None` once the page is exhausted, which releases the turn.
    pub fn pop(&mut self) -> Result<Option<T>, FellBehind> {
        let next = {
            let mut held = lock(&self.held);
            if held.fell_behind {
                return Err(FellBehind);
            }
            let next = held.untold.pop_front();
            if next.is_none() {
                held.turn = None;
            }
            next
        };
        if next.is_none()
            && let Some(patience) = self.patience.take()
        {
            patience.abort();
        }
        Ok(next)
    }
}

impl<T> Held<T> {
    fn let_go(&mut self) {
        self.fell_behind = !self.untold.is_empty();
        self.untold = VecDeque::new();
        self.turn = None;
    }
}

impl<T> Drop for Page<T> {
    fn drop(&mut self) {
        if let Some(patience) = &self.patience {
            patience.abort();
        }
    }
}

fn lock<T>(held: &Mutex<Held<T>>) -> MutexGuard<'_, Held<T>> {
    // A panic cannot leave a page in an inconsistent state.
    held.lock().unwrap_or_else(PoisonError::into_inner)
}
