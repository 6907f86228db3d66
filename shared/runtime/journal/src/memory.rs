//! The in-memory implementation of the log. It has the same semantics but uses no threads and no clock. Time passes
//! only through [`MemoryJournal::advance`], and broker failures can be injected.

mod calls;
mod readers;
mod state;
mod turns;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use contracts::{
    canonical::Digest,
    envelope::Envelope,
    event::Service,
    ids::WorkspaceId,
    position::{Position, Positions, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
    time::Timestamp,
};
use tokio::sync::Notify;

use self::state::State;
pub use self::state::{PendingTriggers, restored::SavedQueues};
use crate::{
    Aggregates, Connection, Messaging, Objects, Streams, Timers, Unavailable,
    append::{AppendError, claim_check_digest, is_identical},
    delivery::{ConsumerSpec, Deliveries},
    erased::Hidden,
    history::{
        LoadError, PAGE_BYTES, PAGE_EVENTS_MAX, Page, ReadConsistency, check, check_after,
        check_head, decode_entries,
    },
    layout::StreamCount,
    object::{OBJECT_BYTES_MAX, ObjectError},
    request::{Reply, Request, RequestError, Requests},
    stored::{Entry, Raw},
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
};

/// An in-memory log. Each clone acts as another process on the same log.
#[derive(Clone)]
pub struct MemoryJournal {
    count: StreamCount,
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    /// Notified when there may be new data for a waiting reader. Readers wake in the order in which they started
    /// waiting, so that simulations are deterministic.
    changes: Notify,
    /// Notified when the next deadline may have moved earlier.
    deadlines: Notify,
    /// Notified when a lost connection is restored.
    reconnections: Notify,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn changed(&self) {
        self.changes.notify_waiters();
    }

    /// Calls `attempt` after each change until it returns a value.
    async fn wait_until<T>(&self, mut attempt: impl FnMut(&mut State) -> Option<T>) -> T {
        loop {
            // Register for notifications before the check, so that no later change is missed.
            let changed = self.changes.notified();
            if let Some(found) = attempt(&mut self.lock()) {
                return found;
            }
            changed.await;
        }
    }
}

impl MemoryJournal {
    pub fn new(count: StreamCount, now: Timestamp) -> Self {
        Self {
            count,
            shared: Arc::new(Shared {
                state: Mutex::new(State::empty(now)),
                changes: Notify::new(),
                deadlines: Notify::new(),
                reconnections: Notify::new(),
            }),
        }
    }

    pub fn now(&self) -> Timestamp {
        self.shared.lock().now()
    }

    /// Advances the time, firing timers and redelivering unacknowledged messages.
    pub fn advance(&self, to: Timestamp) {
        let has_changed = self.shared.lock().advance(to);
        if has_changed {
            self.shared.changed();
        }
    }

    /// Keeps the journal's time synchronized with `clock`. Never returns. `until` must return a future that sleeps
    /// until the given time on that clock.
    pub async fn sync_time<F: Future<Output = ()>>(
        &self,
        clock: impl Fn() -> Timestamp,
        until: impl Fn(Timestamp) -> F,
    ) {
        loop {
            let changed = self.shared.deadlines.notified();
            self.advance(clock());
            let next = self.next_deadline();
            let waiting = async {
                match next {
                    Some(next) => until(next).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = changed => {}
                () = waiting => {}
            }
        }
    }

    /// Calls `observer` with each message as it is stored.
    pub fn observe(&self, observer: impl Fn(&Entry) + Send + Sync + 'static) {
        self.shared.lock().observer = Some(Box::new(observer));
    }

    /// Returns the messages or timers that will trigger processing of an aggregate.
    pub fn pending_triggers(&self, aggregate: &AggregateId) -> PendingTriggers {
        self.shared.lock().pending_triggers(aggregate, self.count)
    }

    /// Returns `true` if no consumer currently has work. Timers may still fire later.
    pub fn is_idle(&self) -> bool {
        self.shared.lock().is_idle(self.count)
    }

    /// Restarts every consumer from the beginning, as if the broker had lost all acknowledgments.
    pub fn redeliver_all(&self) {
        self.shared.lock().redeliver_all();
        self.shared.changed();
    }

    /// Describes the unacknowledged messages of all consumers.
    pub fn unacknowledged(&self) -> Vec<String> {
        self.shared.lock().unacknowledged()
    }

    /// Makes all unacknowledged messages immediately available for redelivery, as if the broker had lost its
    /// consumer state. Returns `true` if there were any.
    pub fn redeliver_unacknowledged(&self) -> bool {
        let has_any = self.shared.lock().redeliver_unacknowledged();
        self.shared.changed();
        has_any
    }

    /// Returns the next time at which a timer fires or a message is redelivered.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        self.shared.lock().next_deadline()
    }

    /// Hides the last `events` events of each stream from [`ReadConsistency::Nearest`] reads, like a lagging
    /// replica.
    pub fn lag(&self, events: usize) {
        self.shared.lock().lag = events;
    }

    /// Simulates a broker that cannot read its disk. Reads and concurrency checks on executions find nothing, but
    /// the broker's index still lists the events.
    pub fn fail_reads(&self, should_fail: bool) {
        self.shared.lock().reads_fail = should_fail;
    }

    /// Makes the next `appends` appends store their event but return an error, as if the response had been lost.
    pub fn lose_responses(&self, appends: u32) {
        self.shared.lock().lost_responses = appends;
    }

    /// Fails the next `appends` appends without storing them.
    pub fn fail_appends(&self, appends: u32) {
        self.shared.lock().failing_appends = appends;
    }

    /// Drops the next `acks` acknowledgments.
    pub fn lose_acks(&self, acks: u32) {
        self.shared.lock().lost_acks = acks;
    }

    /// Simulates a connection that was lost and restored.
    pub fn reconnect(&self) {
        self.shared.lock().epoch += 1;
        self.shared.reconnections.notify_waiters();
    }

    /// Stores an arbitrary message, including one that no writer of this version would produce.
    pub fn store_raw(&self, stream: StreamId, raw: Raw) -> Position {
        let position = self.shared.lock().store(stream, raw);
        self.shared.changed();
        position
    }

    /// Archives and purges events up to sequence `through`, but only those that consumers have acknowledged.
    /// Readers still see these events, but concurrency checks do not. The last event of a stream is never purged.
    /// Returns the last purged sequence.
    pub fn archive(&self, stream: StreamId, through: u64) -> u64 {
        self.shared.lock().archive(stream, through)
    }

    fn decode_history(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        decode_entries(self.entries(aggregate, read))
    }

    fn entries(&self, aggregate: &AggregateId, read: ReadConsistency) -> Vec<Entry> {
        let stream = self.count.stream_of(aggregate);
        let state = self.shared.lock();
        if !state.can_read(stream) {
            return Vec::new();
        }
        let end = state.visible_end(stream, read);
        state
            .messages_with_prefix(&format!("{}.", aggregate.prefix()))
            .into_iter()
            .filter(|(sequence, _)| *sequence <= end)
            .map(|(sequence, stored)| stored.entry(Position { stream, sequence }))
            .collect()
    }
}

fn belongs_to(raw: &Raw, aggregate: &AggregateId) -> bool {
    raw.subject
        .strip_prefix(aggregate.prefix())
        .is_some_and(|rest| rest.starts_with('.'))
}

fn unavailable_error(subject: &str, reason: &'static str) -> AppendError {
    AppendError::Unavailable {
        subject: subject.to_owned(),
        source: Unavailable::new("append an event", reason),
    }
}

#[async_trait]
impl Connection for MemoryJournal {
    async fn close(&self) {}

    fn epoch(&self) -> u64 {
        self.shared.lock().epoch
    }

    async fn reconnected(&self, epoch: u64) {
        loop {
            // Register for notifications before the check, so that no reconnection is missed.
            let notified = self.shared.reconnections.notified();
            if self.epoch() != epoch {
                return;
            }
            notified.await;
        }
    }

    fn is_connected(&self) -> bool {
        true
    }

    async fn hidden(&self) -> Result<Hidden, Unavailable> {
        Ok(self.shared.lock().hidden.clone())
    }

    async fn backlog(&self) -> Result<u64, Unavailable> {
        let streams = self.stream_count().streams();
        Ok(self.shared.lock().backlog(&streams))
    }
}

#[async_trait]
impl Aggregates for MemoryJournal {
    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        // Yield so that concurrent appends can interleave, as they would on a real broker.
        tokio::task::yield_now().await;
        let subject = envelope.subject.to_string();
        let digest = claim_check_digest(envelope)?;
        let stream = self.count.stream_of(&envelope.subject.aggregate);
        let raw = Raw::from(envelope);
        let mut state = self.shared.lock();
        if state.failing_appends > 0 {
            state.failing_appends -= 1;
            return Err(unavailable_error(&subject, "injected failure"));
        }
        if envelope.subject.version > 1 && state.hidden.tombstone(&subject).is_some() {
            // The writer reloads the history, and finds it erased.
            return Err(AppendError::Conflict { subject });
        }
        let prefix = envelope.subject.aggregate.prefix();
        let guard = match envelope.subject.version {
            1 => format!("{prefix}."),
            version => format!("{prefix}.{version}."),
        };
        let guarded = state.live_with_prefix(&guard);
        if !guarded.is_empty() && state.can_read(stream) {
            let own = guarded
                .into_iter()
                .find(|(_, stored)| is_identical(&stored.raw, &raw));
            return match own {
                Some((sequence, _)) => Ok(Position { stream, sequence }),
                None => Err(AppendError::Conflict { subject }),
            };
        }
        if let Some(digest) = digest {
            state.objects.insert(digest, envelope.payload.clone());
        }
        let position = state.store(stream, raw);
        let is_response_lost = state.lost_responses > 0;
        state.lost_responses = state.lost_responses.saturating_sub(1);
        drop(state);
        self.shared.changed();
        if is_response_lost {
            Err(unavailable_error(&subject, "injected loss of the response"))
        } else {
            Ok(position)
        }
    }

    async fn load(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let events = self.decode_history(aggregate, read)?;
        match check(events.iter().map(|(_, event)| event)) {
            Ok(()) => Ok(events),
            Err(fault) => Err(LoadError::Corrupt {
                aggregate: aggregate.clone(),
                fault,
            }),
        }
    }

    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError> {
        let corrupt = |fault| LoadError::Corrupt {
            aggregate: aggregate.clone(),
            fault,
        };
        let mut entries = self.entries(aggregate, ReadConsistency::Confirmed);
        if let Some(after) = after {
            let is_known = |entry: &Entry| match &entry.recorded {
                Ok(recorded) => recorded.version() <= after.version,
                Err(_) => false,
            };
            let known = entries.iter().take_while(|entry| is_known(entry)).count();
            let last = entries.drain(..known).next_back();
            if entries.is_empty() {
                // Compare the hashes directly, because there is no later event whose chained hash would reveal a
                // fork.
                let last = last.and_then(|entry| entry.recorded.ok());
                check_head(after, last.as_ref()).map_err(corrupt)?;
            }
        }
        let mut bytes = 0;
        let page_len = entries
            .iter()
            .take(PAGE_EVENTS_MAX)
            .take_while(|entry| {
                let has_room = bytes < PAGE_BYTES;
                bytes += entry.raw.payload.len();
                has_room
            })
            .count();
        let is_last = page_len == entries.len();
        entries.truncate(page_len);
        let events = decode_entries(entries)?;
        let checked = check_after(after, events.iter().map(|(_, event)| event));
        checked.map_err(corrupt)?;
        Ok(Page { events, is_last })
    }

    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError> {
        let events = self.decode_history(aggregate, ReadConsistency::Confirmed)?;
        Ok(events
            .last()
            .map(|(position, event)| (*position, event.head())))
    }

    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        let prefix = format!("{}.", aggregate.prefix());
        Ok(!self.shared.lock().messages_with_prefix(&prefix).is_empty())
    }
}

#[async_trait]
impl Streams for MemoryJournal {
    fn stream_count(&self) -> StreamCount {
        self.count
    }

    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable> {
        Ok(self.shared.lock().end(stream))
    }

    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        let state = self.shared.lock();
        // Return at least one event even if the simulated replica lags, because the real journal falls back to the
        // leader.
        let end = state
            .visible_end(stream, ReadConsistency::Nearest)
            .max(after + 1);
        Ok(state
            .after(stream, after)
            .take_while(|(sequence, _)| *sequence <= end)
            .take(max_events)
            .map(|(sequence, stored)| stored.entry(Position { stream, sequence }))
            .collect())
    }

    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError> {
        self.follow(after, scope)
    }

    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable> {
        Ok(self.join_consumer(spec))
    }
}

#[async_trait]
impl Timers for MemoryJournal {
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable> {
        self.shared.lock().arm(timer.clone());
        self.shared.changed();
        self.shared.deadlines.notify_one();
        Ok(())
    }

    async fn first_armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
        count: usize,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        let mut armed = self.shared.lock().armed(service, workspace, key);
        armed.truncate(count);
        Ok(armed)
    }

    async fn armed_keys(
        &self,
        service: Service,
        aggregate: &AggregateId,
    ) -> Result<Vec<String>, Unavailable> {
        Ok(self.shared.lock().armed_keys(service, aggregate))
    }

    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        Ok(self.shared.lock().armed(service, workspace, key))
    }
}

#[async_trait]
impl Objects for MemoryJournal {
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError> {
        if bytes.len() > OBJECT_BYTES_MAX {
            return Err(ObjectError::TooLarge { bytes: bytes.len() });
        }
        let digest = Digest::of(&bytes);
        self.shared.lock().objects.insert(digest, bytes);
        Ok(digest)
    }

    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        let state = self.shared.lock();
        let found = state.objects.get(digest).cloned();
        found.ok_or(ObjectError::Missing(*digest))
    }
}

#[async_trait]
impl Messaging for MemoryJournal {
    async fn request(&self, request: Request) -> Result<Reply, RequestError> {
        self.send_request(request).await
    }

    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable> {
        Ok(self.serve_subject(subject, queue))
    }

    async fn announce_turn(&self, turn: &Turn) -> Result<(), Unavailable> {
        self.announce(turn);
        Ok(())
    }

    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable> {
        Ok(self.listen())
    }
}
