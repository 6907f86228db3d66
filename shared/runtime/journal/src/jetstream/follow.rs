//! Tails the log with one ephemeral push consumer per stream. Events that are purged before they are read are
//! loaded from the archive.

use std::{
    collections::{BTreeSet, VecDeque},
    future::pending,
    sync::Arc,
};

use async_trait::async_trait;
use contracts::{
    position::{Positions, StreamId},
    subject::AggregateId,
};
use futures::{FutureExt as _, future::try_join_all};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinSet,
};

use super::{
    archived::is_archived,
    call::{Backoff, CallError},
    direct::Decoding,
    journal::{JetStreamJournal, LiveRange},
    metadata::version_of,
    missing_consumers::MissingGuard,
    push_consumer::{Control, PushConsumer, PushItem, PushedMessage},
};
use crate::{
    Streams as _, Unavailable,
    layout::event_filter,
    stored::{Entry, StoredMessage},
    tail::{Scope, Tail, TailError},
};

/// The maximum number of messages, and the size in bytes, of a batch that is decoded and forwarded together. A
/// message whose payload is stored separately ends its batch.
const BATCH_MESSAGES_MAX: usize = 256;
const BATCH_BYTES: usize = 1024 * 1024;

/// The maximum number of batches queued for the reader across all streams, and their maximum total size in KiB. The
/// size is limited because hundreds of inline events can be large, and a separately stored payload can be up to 32
/// MiB. Messages that arrive while the queue is full are added to the next batch.
const QUEUE: usize = 16;
const QUEUE_KIB_MAX: u32 = 16 * 1024;

/// An upper bound on the sequences that a purge can remove while a consumer is being created.
const PURGE_AHEAD: u64 = 65_536;

impl JetStreamJournal {
    pub(super) async fn follow(
        &self,
        after: &Positions,
        scope: Scope,
    ) -> Result<Box<dyn Tail>, TailError> {
        let is_short = matches!(scope, Scope::Outcome(_));
        let (streams, aggregate, filters) = match scope {
            Scope::Everything => (self.streams(), None, Vec::new()),
            Scope::Stream(stream) => (vec![stream], None, Vec::new()),
            Scope::Aggregate(aggregate) | Scope::Outcome(aggregate) => {
                let filters = vec![aggregate.filter()];
                let stream = self.count.stream_of(&aggregate);
                (vec![stream], Some(aggregate), filters)
            }
            Scope::Live(names) => {
                let streams = names.iter().flat_map(|name| self.count.streams_of(*name));
                let streams: BTreeSet<StreamId> = streams.collect();
                let filters = names.into_iter().map(event_filter);
                (streams.into_iter().collect(), None, filters.collect())
            }
        };
        let started = streams.into_iter().map(async |stream| {
            let shared = aggregate.as_ref().filter(|_id| is_short);
            let shared = shared.and_then(|it| self.join_feed(stream, it, after.get(stream)));
            let started = match shared {
                // Purged events are detected later, if the follower needs its own consumer.
                Some(_) => (0, None),
                None => self.begin_at(stream, after.get(stream), &filters).await?,
            };
            Ok::<_, TailError>((stream, started, shared))
        });
        let started = try_join_all(started).await?;
        let (queue, runs) = mpsc::channel(QUEUE);
        let room = Arc::new(Semaphore::new(QUEUE_KIB_MAX as usize));
        let mut tasks = JoinSet::new();
        for (stream, (live_from, first), shared) in started {
            let follower = Follower {
                journal: self.clone_for_task(),
                stream,
                aggregate: aggregate.clone(),
                filters: filters.clone(),
                cursor: after.get(stream),
                live_from,
                is_just_checked: shared.is_none(),
                initial_consumer: first,
                missing: None,
                version: None,
                queue: queue.clone(),
                capacity: Arc::clone(&room),
            };
            tasks.spawn(follower.run(shared));
        }
        Ok(Box::new(LogTail {
            batches: runs,
            decoding: None,
            buffered: VecDeque::new(),
            _tasks: tasks,
        }))
    }

    /// Returns the first sequence that has not been purged, and the initial consumer if it can be created now. A
    /// caller without permission gets an error here instead of waiting forever.
    async fn begin_at(
        &self,
        stream: StreamId,
        after: u64,
        filters: &[String],
    ) -> Result<(u64, Option<PushConsumer>), TailError> {
        let LiveRange {
            first_seq,
            last_seq: end,
        } = self.live_range(stream).await?;
        if after > end {
            return Err(TailError::BeyondEnd {
                stream: stream.name(),
                after,
                end,
            });
        }
        if filters.is_empty() && after + 1 < first_seq {
            let opened = self.stored_archive().boxed().await;
            opened.map_err(|error| Unavailable::new("read the archive", CallError::from(error)))?;
        }
        match PushConsumer::start(&self.link, stream, after, filters).await {
            Ok(first) => Ok((first_seq, Some(first))),
            Err(error @ CallError::Forbidden(_)) => {
                let operation = format!("follow `{}`", stream.name());
                Err(Unavailable::new(operation, error).permanent(true).into())
            }
            Err(_) => Ok((first_seq, None)),
        }
    }
}

struct Follower {
    journal: JetStreamJournal,
    stream: StreamId,
    aggregate: Option<AggregateId>,
    /// The subject filters. Empty to follow all events.
    filters: Vec<String>,
    /// The last sequence forwarded to the reader.
    cursor: u64,
    /// The first unpurged sequence when the stream was last checked.
    live_from: u64,
    /// Whether `live_from` was read immediately before the current attempt to follow the stream.
    is_just_checked: bool,
    /// The consumer that `begin_at` created, until it is first used.
    initial_consumer: Option<PushConsumer>,
    /// Reports a missing consumer to the health check while the stream cannot be followed.
    missing: Option<MissingGuard>,
    /// The version of the last forwarded event, when following a single aggregate.
    version: Option<u64>,
    queue: mpsc::Sender<QueuedBatch>,
    /// The remaining queue capacity, in KiB.
    capacity: Arc<Semaphore>,
}

/// Queued entries and the capacity that they occupy until they are read.
struct QueuedBatch {
    entries: Decoding,
    _permit: OwnedSemaphorePermit,
}

impl Follower {
    async fn run(mut self, shared: Option<mpsc::Receiver<StoredMessage>>) {
        if let Some(messages) = shared
            && let Err(error) = self.follow_feed(messages).await
        {
            tracing::debug!(stream = self.stream.name(), %error, "leaving the shared feed");
        }
        let mut backoff = Backoff::default();
        while !self.queue.is_closed() {
            let cursor = self.cursor;
            if let Err(error) = self.follow().await {
                tracing::debug!(stream = self.stream.name(), %error, "restarting the stream follower");
            }
            self.is_just_checked = false;
            if self.cursor > cursor {
                backoff = Backoff::default();
            }
            backoff.wait().await;
        }
    }

    async fn follow_feed(
        &mut self,
        mut messages: mpsc::Receiver<StoredMessage>,
    ) -> Result<(), CallError> {
        while let Some(message) = messages.recv().await {
            let version = version_of(&message.raw.subject);
            let entries = self.journal.decode_inline(self.stream, vec![message]).await;
            self.forward_entries(entries.map_err(|error| client_error(&error))?)
                .await?;
            self.version = version;
        }
        Ok(())
    }

    /// Reads purged events from the archive and creates a consumer for the events after them.
    async fn start_consumer(&mut self) -> Result<PushConsumer, CallError> {
        let mut first = self.initial_consumer.take();
        if is_archived(self.stream) && !self.is_live_only() && self.cursor + 1 < self.live_from {
            first = None;
            let read = self.read_archive().await;
            read.inspect_err(|error| {
                let stream = self.stream.name();
                let after = self.cursor;
                tracing::warn!(stream, after, %error, "cannot read purged events from the archive yet");
            })?;
        }
        let link = &self.journal.link;
        let after = self.cursor;
        match first {
            Some(first) => Ok(first),
            None => PushConsumer::start(link, self.stream, after, &self.filters).await,
        }
    }

    async fn follow(&mut self) -> Result<(), CallError> {
        let mut pushed = match self.start_consumer().await {
            Ok(pushed) => pushed,
            Err(error) => {
                let missing = &self.journal.missing_consumers;
                self.missing.get_or_insert_with(|| missing.guard());
                return Err(error);
            }
        };
        self.missing = None;
        if self.has_lost(pushed.start_sequence).await? {
            return Ok(());
        }
        // Remember the pending count. All pending events of an aggregate may be purged before the broker sends
        // them, and then no message would reveal that events were skipped.
        let was_pending = pushed.pending;
        let mut held_back = false;
        loop {
            let mut item = pushed.next().await?;
            let mut run = MessageBatch::after(self.cursor, self.version);
            let batch_end = loop {
                let arrived = match item {
                    PushItem::Message(arrived) => arrived,
                    PushItem::Control(control) => break BatchEnd::Control(control),
                };
                if !self.is_next(&arrived, &run, was_pending) {
                    break BatchEnd::Gap(arrived);
                }
                run.push(arrived);
                if run.is_full() {
                    break BatchEnd::Wait;
                }
                match pushed.try_next() {
                    Some(next) => item = next?,
                    None => break BatchEnd::Wait,
                }
            };
            self.forward(run, pushed.epoch).await?;
            match batch_end {
                BatchEnd::Wait => {}
                BatchEnd::Gap(arrived) => {
                    if self.has_lost(arrived.metadata.sequence).await? {
                        return Ok(());
                    }
                    let mut run = MessageBatch::after(self.cursor, self.version);
                    run.push(arrived);
                    self.forward(run, pushed.epoch).await?;
                }
                BatchEnd::Control(control) => {
                    let is_idle = pushed.respond(control).await?;
                    held_back |= !is_idle;
                    if is_idle && self.aggregate.is_some() && (held_back || pushed.pending > 0) {
                        if self.has_lost(u64::MAX).await? {
                            return Ok(());
                        }
                        held_back = false;
                        pushed.pending = 0;
                    }
                }
            }
        }
    }

    /// Returns `true` if no event can be missing between the previous message and this one.
    fn is_next(&self, arrived: &PushedMessage, run: &MessageBatch, was_pending: u64) -> bool {
        match (&self.aggregate, run.version) {
            (None, _) => arrived.metadata.sequence == run.cursor + 1,
            (Some(_), Some(before)) => arrived.version == Some(before + 1),
            (Some(_), None) if arrived.version == Some(1) => true,
            // This is the first message, and it is not version 1. Accept it if the consumer had no backlog, or if
            // the cursor was too far from the purged sequences for a purge to have removed the preceding events.
            (Some(_), None) => {
                let is_far = self.live_from == 1 || self.live_from + PURGE_AHEAD < run.cursor;
                was_pending == 0 || (self.is_just_checked && is_far)
            }
        }
    }

    /// Returns `true` if the reader requested [`Scope::Live`], which excludes archived events.
    fn is_live_only(&self) -> bool {
        self.aggregate.is_none() && !self.filters.is_empty()
    }

    /// Returns `true` if events between `self.cursor` and `sequence` were purged and must be read from the archive.
    async fn has_lost(&mut self, sequence: u64) -> Result<bool, CallError> {
        if !is_archived(self.stream) || self.is_live_only() || sequence <= self.cursor + 1 {
            return Ok(false);
        }
        let range = self.journal.live_range(self.stream).await;
        self.live_from = range.map_err(|error| client_error(&error))?.first_seq;
        Ok(self.cursor + 1 < self.live_from)
    }

    /// Forwards purged events from the archive.
    async fn read_archive(&mut self) -> Result<(), CallError> {
        if let Some(aggregate) = self.aggregate.clone() {
            let entries = self.journal.archived_after(&aggregate, self.cursor).await;
            for entry in entries.map_err(|error| client_error(&error))? {
                let version = version_of(&entry.raw.subject);
                self.forward_entries(vec![entry]).await?;
                self.version = version;
            }
            // Skip the remaining purged sequences, because none of them belongs to this aggregate.
            self.cursor = self.cursor.max(self.live_from - 1);
            return Ok(());
        }
        while self.cursor + 1 < self.live_from {
            let window = self.journal.archived_window(self.stream, self.cursor, None);
            let mut window = window.await.map_err(|error| client_error(&error))?;
            while !window.is_at_end() {
                let entries = window.next(&self.journal, BATCH_MESSAGES_MAX).await;
                self.forward_entries(entries.map_err(|error| client_error(&error))?)
                    .await?;
            }
        }
        Ok(())
    }

    async fn forward(&mut self, run: MessageBatch, epoch: u64) -> Result<(), CallError> {
        let MessageBatch {
            messages: arrived,
            cursor: reached,
            version,
            mut bytes,
        } = run;
        let Some(pending) = arrived.last().map(|it| it.metadata.pending) else {
            return Ok(());
        };
        let arrived: Vec<_> = arrived.into_iter().map(StoredMessage::from).collect();
        if self.filters.is_empty() {
            self.journal.read_cache.add(self.stream, epoch, &arrived);
        }
        let entries = self
            .journal
            .decode_pushed(self.stream, arrived, pending)
            .await;
        let entries = entries.map_err(|error| client_error(&error))?;
        if let Decoding::Done(entries) = &entries {
            // Recompute the size to include payloads that were loaded from the object store.
            bytes = bytes_of(entries);
        }
        self.enqueue(entries, reached, bytes).await?;
        self.version = version;
        Ok(())
    }

    async fn forward_entries(&mut self, entries: Vec<Entry>) -> Result<(), CallError> {
        let Some(last) = entries.last() else {
            return Ok(());
        };
        let cursor = last.position.sequence;
        let bytes = bytes_of(&entries);
        self.enqueue(Decoding::Done(entries), cursor, bytes).await
    }

    async fn enqueue(
        &mut self,
        entries: Decoding,
        cursor: u64,
        bytes: usize,
    ) -> Result<(), CallError> {
        let kib = u32::try_from(bytes.div_ceil(1024)).unwrap_or(u32::MAX);
        // A batch larger than the whole limit waits until the queue is empty.
        let room = Arc::clone(&self.capacity).acquire_many_owned(kib.clamp(1, QUEUE_KIB_MAX));
        let room = tokio::select! {
            room = room => room.map_err(|error| CallError::Client(error.to_string()))?,
            () = self.queue.closed() => return Err(CallError::Client("the reader was dropped".to_owned())),
        };
        let queued = QueuedBatch {
            entries,
            _permit: room,
        };
        if self.queue.send(queued).await.is_ok() {
            self.cursor = cursor;
            Ok(())
        } else {
            Err(CallError::Client("the reader was dropped".to_owned()))
        }
    }
}

/// A batch of consecutive messages with no gaps.
struct MessageBatch {
    messages: Vec<PushedMessage>,
    /// The sequence of the last message in this batch, or of the last forwarded message if the batch is empty.
    cursor: u64,
    /// The version of the event at `cursor`, when following a single aggregate.
    version: Option<u64>,
    bytes: usize,
}

impl MessageBatch {
    fn after(reached: u64, version: Option<u64>) -> Self {
        Self {
            messages: Vec::new(),
            cursor: reached,
            version,
            bytes: 0,
        }
    }

    fn is_full(&self) -> bool {
        self.messages.len() >= BATCH_MESSAGES_MAX
            || self.bytes >= BATCH_BYTES
            || self
                .messages
                .last()
                .is_some_and(PushedMessage::has_external_payload)
    }

    fn push(&mut self, arrived: PushedMessage) {
        self.cursor = arrived.metadata.sequence;
        self.version = arrived.version;
        self.bytes += arrived.message.length;
        self.messages.push(arrived);
    }
}

/// Why a [`MessageBatch`] ended.
enum BatchEnd {
    /// No more messages have arrived.
    Wait,
    /// Events may be missing before this message.
    Gap(PushedMessage),
    Control(Control),
}

fn bytes_of(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.raw.bytes()).sum()
}

fn client_error(error: &Unavailable) -> CallError {
    CallError::Client(crate::format_error_chain(&error))
}

struct LogTail {
    batches: mpsc::Receiver<QueuedBatch>,
    /// The most recently dequeued batch, while it is being decoded.
    decoding: Option<QueuedBatch>,
    /// Unread entries from the previous batch.
    buffered: VecDeque<Entry>,
    /// The tasks are aborted when this is dropped.
    _tasks: JoinSet<()>,
}

impl LogTail {
    /// Waits until entries are available. Cancel-safe.
    async fn fill_buffer(&mut self) {
        while self.buffered.is_empty() {
            if self.decoding.is_none() {
                self.decoding = self.batches.recv().await;
            }
            match &mut self.decoding {
                Some(batch) => self.buffered = batch.entries.entries().await.into(),
                // All tasks have exited because the connection was deliberately closed.
                None => pending().await,
            }
            self.decoding = None;
        }
    }

    /// Returns the next batch if it has already arrived and been decoded.
    fn try_next_batch(&mut self) -> Option<Vec<Entry>> {
        if self.decoding.is_none() {
            self.decoding = self.batches.try_recv().ok();
        }
        let entries = self.decoding.as_mut()?.entries.entries().now_or_never()?;
        self.decoding = None;
        Some(entries)
    }
}

#[async_trait]
impl Tail for LogTail {
    async fn next(&mut self) -> Entry {
        loop {
            self.fill_buffer().await;
            if let Some(entry) = self.buffered.pop_front() {
                return entry;
            }
        }
    }

    async fn next_batch(&mut self, max: usize) -> Vec<Entry> {
        self.fill_buffer().await;
        let max = max.max(1);
        let mut batch = Vec::from(std::mem::take(&mut self.buffered));
        while batch.len() < max
            && let Some(mut more) = self.try_next_batch()
        {
            batch.append(&mut more);
        }
        if batch.len() > max {
            self.buffered = batch.split_off(max).into();
        }
        batch
    }
}
