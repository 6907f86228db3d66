//! A read-ahead buffer of events that have not been written to the read model yet. The next batch is read while the
//! current one is written.

use std::{convert::Infallible, future::pending, mem, sync::Arc, time::Duration};

use futures::FutureExt as _;
use journal::{stored::Entry, tail::Tail};
use tokio::time::{Instant, sleep_until};

use crate::{feed::watch::Watches, read_position::Waiters};

/// The maximum number of buffered events, and of events per transaction. Up to about this size, larger transactions
/// cost less per event.
const EVENTS_MAX: usize = 2048;

/// The stored size of buffered events at which reading stops. The last read can exceed this limit by at most the
/// journal's own read buffer.
const BYTES_MAX: usize = 8 * 1024 * 1024;

/// How long an event stays in the buffer while no reader needs it. A transaction costs as much as a dozen events and
/// rebuilds the rows of its executions. It would also compete with the call that is still producing those events.
const DELAY_MAX: Duration = Duration::from_millis(250);

/// While readers are waiting, a transaction starts after this interval, or for this many events.
const AWAITED_INTERVAL: Duration = Duration::from_millis(20);
const AWAITED_EVENTS: usize = 128;

pub struct ReadAhead {
    tail: Box<dyn Tail>,
    waiters: Arc<Waiters>,
    buffered: Vec<Entry>,
    bytes: usize,
    /// When the next transaction starts, without and with a waiting reader.
    due: Instant,
    due_if_awaited: Instant,
}

impl ReadAhead {
    pub fn new(tail: Box<dyn Tail>, waiters: Arc<Waiters>) -> Self {
        Self {
            tail,
            waiters,
            buffered: Vec::new(),
            bytes: 0,
            due: Instant::now(),
            due_if_awaited: Instant::now(),
        }
    }

    /// Reads until the buffer is full, then stays pending forever, for use in `select!`. Cancel-safe.
    pub async fn fill(&mut self) -> Infallible {
        while !self.is_full() {
            self.read().await;
        }
        pending().await
    }

    /// Reads until a transaction is due and there is something to store. Cancel-safe.
    pub async fn until_due(&mut self, is_starting: bool, watches: &Watches) {
        if self.buffered.is_empty() {
            self.read().await;
        }
        if !self.is_full() {
            // Include what has already arrived.
            self.read().now_or_never();
        }
        let waiters = Arc::clone(&self.waiters);
        let mut is_watched = false;
        let mut checked = 0;
        loop {
            let mut new = self
                .buffered
                .iter()
                .skip(checked)
                .filter_map(|it| it.recorded.as_ref().ok());
            is_watched =
                is_watched || new.any(|it| watches.wants(&it.subject.aggregate, it.event.name()));
            checked = self.buffered.len();
            let (due, events) = if is_watched || waiters.has_waiters() {
                (self.due_if_awaited, AWAITED_EVENTS)
            } else if is_starting {
                (self.due_if_awaited, EVENTS_MAX)
            } else {
                (self.due, EVENTS_MAX)
            };
            if Instant::now() >= due || self.buffered.len() >= events || self.is_full() {
                return;
            }
            tokio::select! {
                () = self.read() => {}
                () = sleep_until(due) => {}
                () = waiters.changed() => {}
            }
        }
    }

    /// Returns the next batch, with at most `max` events.
    pub fn take(&mut self, max: usize) -> Vec<Entry> {
        // Entries are expensive to move, so preallocate room for another batch of this size.
        let mut next = Vec::with_capacity(self.buffered.len());
        next.extend(self.buffered.drain(max.min(self.buffered.len())..));
        let batch = mem::replace(&mut self.buffered, next);
        self.bytes = self.buffered.iter().map(|entry| entry.raw.bytes()).sum();
        self.due_if_awaited = Instant::now() + AWAITED_INTERVAL;
        batch
    }

    fn is_full(&self) -> bool {
        self.buffered.len() >= EVENTS_MAX || self.bytes >= BYTES_MAX
    }

    /// Waits for at least one event. Cancel-safe.
    async fn read(&mut self) {
        let room = EVENTS_MAX.saturating_sub(self.buffered.len());
        let entries = self.tail.next_batch(room).await;
        if self.buffered.is_empty() {
            self.due = Instant::now() + DELAY_MAX;
        }
        self.waiters
            .note_received(entries.iter().map(|it| it.position));
        self.bytes += entries.iter().map(|it| it.raw.bytes()).sum::<usize>();
        self.buffered.extend(entries);
    }
}
