//! A read-ahead buffer of events that have not been written to the read model yet. The next batch is read while the
//! current one is written.

use std::{convert::Infallible, future::pending, mem, time::Duration};

use futures::FutureExt as _;
use journal::{stored::Entry, tail::Tail};
use tokio::time::{Instant, sleep_until};

use crate::read_position::Waiters;

/// The maximum number of buffered events, and of events per transaction. Up to about this size, larger transactions
/// cost less per event.
const EVENTS_MAX: usize = 2048;

/// The stored size of buffered events at which reading stops. The last read can exceed this limit by at most the
/// journal's own read buffer.
const BYTES_MAX: usize = 8 * 1024 * 1024;

/// If one read returns at least this many events, more are probably available, so the next read starts without
/// waiting for [`READ_EVERY`].
const CONTINUE_READING_THRESHOLD: usize = 128;

/// The interval between reads while a transaction is delayed. The journal buffers a few hundred events, and taking
/// them in bulk is cheaper than taking them one at a time.
const READ_EVERY: Duration = Duration::from_millis(5);

/// The times at which the next read model transaction may start.
#[derive(Debug, Clone, Copy)]
pub struct TransactionSchedule {
    /// The start time if no request is waiting for the events.
    pub due: Instant,
    /// The start time if a request is waiting for the events.
    pub due_if_awaited: Instant,
}

pub struct ReadAhead {
    tail: Box<dyn Tail>,
    buffered: Vec<Entry>,
    bytes: usize,
}

impl ReadAhead {
    pub fn new(tail: Box<dyn Tail>) -> Self {
        Self {
            tail,
            buffered: Vec::new(),
            bytes: 0,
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
    pub async fn until_due(
        &mut self,
        schedule: TransactionSchedule,
        waiters: &Waiters,
        is_watched: impl Fn() -> bool,
    ) {
        if self.buffered.is_empty() {
            self.read().await;
        }
        let mut read_count = self.read_available();
        loop {
            let is_awaited = is_watched() || waiters.has_waiters();
            let due = if is_awaited {
                schedule.due_if_awaited
            } else {
                schedule.due
            };
            let now = Instant::now();
            let has_large_batch = is_awaited && self.buffered.len() >= CONTINUE_READING_THRESHOLD;
            if now >= due || has_large_batch || self.is_full() {
                return;
            }
            if read_count >= CONTINUE_READING_THRESHOLD {
                tokio::select! {
                    read = self.read() => read_count = read,
                    () = sleep_until(due) => {}
                }
            } else {
                tokio::select! {
                    () = sleep_until(due.min(now + READ_EVERY)) => {}
                    () = waiters.changed(), if !is_awaited => {}
                }
                read_count = self.read_available();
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
        batch
    }

    fn is_full(&self) -> bool {
        self.buffered.len() >= EVENTS_MAX || self.bytes >= BYTES_MAX
    }

    /// Waits for at least one event, and returns the number of events added to the buffer.
    async fn read(&mut self) -> usize {
        let entries = self.tail.next_batch(self.remaining_capacity()).await;
        self.add(entries)
    }

    fn read_available(&mut self) -> usize {
        if self.is_full() {
            return 0;
        }
        let entries = self
            .tail
            .next_batch(self.remaining_capacity())
            .now_or_never();
        self.add(entries.unwrap_or_default())
    }

    fn remaining_capacity(&self) -> usize {
        EVENTS_MAX - self.buffered.len().min(EVENTS_MAX)
    }

    fn add(&mut self, entries: Vec<Entry>) -> usize {
        let count = entries.len();
        let bytes = entries.iter().map(|entry| entry.raw.bytes());
        self.bytes += bytes.sum::<usize>();
        self.buffered.extend(entries);
        count
    }
}
