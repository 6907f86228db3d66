//! A journal wrapper that delivers the log to the projection. The seed determines how the events are split into
//! batches, how the streams are interleaved, and when the connection is lost. All other calls are forwarded to the
//! wrapped journal.

use std::collections::{BTreeMap, VecDeque};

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
use journal::{
    Aggregates, Connection, Messaging, Objects, Streams, Timers, Unavailable,
    append::AppendError,
    delivery::{ConsumerSpec, Deliveries},
    history::{LoadError, Page, ReadConsistency},
    layout::StreamCount,
    memory::MemoryJournal,
    object::ObjectError,
    request::{Reply, Request, RequestError, Requests},
    stored::{Entry, Raw},
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::rng::SeededRng;

/// The possible batch sizes. Small batches are typical of low traffic, and large ones of catching up on a long log.
const BATCH_SIZES: [u64; 6] = [1, 2, 5, 20, 100, 512];

/// The percentage of batches before which the connection is lost.
const DISCONNECT_PERCENT: u64 = 10;

/// A message, with its position and the time at which the broker stored it.
type StoredMessage = (Position, Option<Timestamp>, Raw);

pub struct BatchingJournal {
    journal: MemoryJournal,
    stored: Vec<StoredMessage>,
    rng: SeededRng,
    epoch: watch::Sender<u64>,
    /// Cancelled when the process stops. The projection then receives no more events.
    shutdown: CancellationToken,
}

impl BatchingJournal {
    pub fn new(
        journal: &MemoryJournal,
        entries: &[Entry],
        rng: SeededRng,
        shutdown: CancellationToken,
    ) -> Self {
        let stored = entries
            .iter()
            .map(|entry| (entry.position, entry.stored_at, entry.raw.clone()));
        Self {
            journal: journal.clone(),
            stored: stored.collect(),
            rng,
            epoch: watch::Sender::new(0),
            shutdown,
        }
    }
}

struct BatchingTail {
    /// The events that were stored before the projection started, by stream.
    unread: BTreeMap<StreamId, VecDeque<StoredMessage>>,
    /// The events that are stored later.
    after: Box<dyn Tail>,
    rng: SeededRng,
    epoch: watch::Sender<u64>,
    shutdown: CancellationToken,
}

impl BatchingTail {
    /// Builds a batch by repeatedly taking a few events from a random stream. Any interleaving is valid, because
    /// events are ordered only within a stream.
    fn next_batch(&mut self, size: usize) -> Vec<Entry> {
        let mut batch = Vec::new();
        while batch.len() < size && !self.unread.is_empty() {
            let streams: Vec<StreamId> = self.unread.keys().copied().collect();
            let stream = self.rng.pick(&streams);
            let run = usize::try_from(self.rng.between(1, 8)).unwrap_or(1);
            let run = run.min(size - batch.len());
            if let Some(unread) = self.unread.get_mut(&stream) {
                let taken = unread.drain(..run.min(unread.len()));
                batch.extend(taken.map(|(position, stored_at, raw)| {
                    Entry::new(position, raw).stored_at(stored_at)
                }));
            }
            self.unread.retain(|_, unread| !unread.is_empty());
        }
        batch
    }
}

#[async_trait]
impl Tail for BatchingTail {
    async fn next(&mut self) -> Entry {
        match self.next_batch(1).pop() {
            Some(entry) => entry,
            None => self.after.next().await,
        }
    }

    async fn next_batch(&mut self, max: usize) -> Vec<Entry> {
        if self.shutdown.is_cancelled() {
            std::future::pending::<()>().await;
        }
        if self.unread.is_empty() {
            return self.after.next_batch(max).await;
        }
        if self.rng.percent(DISCONNECT_PERCENT) {
            self.epoch.send_modify(|epoch| *epoch += 1);
        }
        let size = usize::try_from(self.rng.pick(&BATCH_SIZES)).unwrap_or(max);
        self.next_batch(size.min(max))
    }
}

#[async_trait]
impl Connection for BatchingJournal {
    fn epoch(&self) -> u64 {
        *self.epoch.borrow()
    }

    async fn reconnected(&self, epoch: u64) {
        let mut now = self.epoch.subscribe();
        // The wait fails only when `self` is dropped.
        let _ = now.wait_for(|now| *now != epoch).await;
    }

    fn is_connected(&self) -> bool {
        self.journal.is_connected()
    }

    async fn backlog(&self) -> Result<u64, Unavailable> {
        self.journal.backlog().await
    }

    async fn close(&self) {
        self.journal.close().await;
    }
}

#[async_trait]
impl Aggregates for BatchingJournal {
    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        self.journal.append(envelope).await
    }

    async fn load(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        self.journal.load(aggregate, read).await
    }

    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError> {
        self.journal.page(aggregate, after).await
    }

    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError> {
        self.journal.head(aggregate).await
    }

    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        self.journal.exists(aggregate).await
    }
}

#[async_trait]
impl Streams for BatchingJournal {
    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError> {
        let mut known = after.clone();
        let mut unread: BTreeMap<StreamId, VecDeque<StoredMessage>> = BTreeMap::new();
        for (position, stored_at, raw) in &self.stored {
            if after.get(position.stream) < position.sequence {
                known.advance(*position);
                let unread = unread.entry(position.stream).or_default();
                unread.push_back((*position, *stored_at, raw.clone()));
            }
        }
        Ok(Box::new(BatchingTail {
            unread,
            after: self.journal.tail(&known, scope).await?,
            rng: self.rng.clone(),
            epoch: self.epoch.clone(),
            shutdown: self.shutdown.clone(),
        }))
    }

    fn stream_count(&self) -> StreamCount {
        self.journal.stream_count()
    }

    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable> {
        self.journal.last_sequence(stream).await
    }

    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        self.journal.read(stream, after, max_events).await
    }

    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable> {
        self.journal.consume(spec).await
    }
}

#[async_trait]
impl Timers for BatchingJournal {
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable> {
        self.journal.arm(timer).await
    }

    async fn first_armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
        count: usize,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        self.journal
            .first_armed(service, workspace, key, count)
            .await
    }

    async fn armed_keys(
        &self,
        service: Service,
        aggregate: &AggregateId,
    ) -> Result<Vec<String>, Unavailable> {
        self.journal.armed_keys(service, aggregate).await
    }

    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        self.journal.armed(service, workspace, key).await
    }
}

#[async_trait]
impl Objects for BatchingJournal {
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError> {
        self.journal.put_object(bytes).await
    }

    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        self.journal.get_object(digest).await
    }
}

#[async_trait]
impl Messaging for BatchingJournal {
    async fn request(&self, request: Request) -> Result<Reply, RequestError> {
        self.journal.request(request).await
    }

    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable> {
        self.journal.serve(subject, queue).await
    }

    async fn announce_turn(&self, turn: &Turn) -> Result<(), Unavailable> {
        self.journal.announce_turn(turn).await
    }

    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable> {
        self.journal.turns().await
    }
}
