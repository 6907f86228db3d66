//! The continuous backup: copies new events to the storage, and publishes a recovery point that includes them.
//!
//! Any number of shippers can run at once. Their only shared state is the newest point.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

use contracts::{
    position::{Position, Positions, StreamId},
    time::Timestamp,
};
use futures::{FutureExt as _, future::try_join_all};
use tokio::time::Instant;

use super::{
    archived::is_archived,
    archiver::Archiver,
    journal::{JetStreamJournal, LiveRange},
    recovery_point::{QueueFiles, RecoveryPoint, Shipped, recent_file},
    snapshot::SnapshotClient,
};
use crate::{
    Connection as _, Messaging as _, format_error_chain,
    generation::{Generation, Loss, StorageError, window_file},
    read_cache::ReadCache,
    request::{BACKUP_SUBJECT, Requests},
    stored::StoredMessage,
};

/// The number of segments at which those of an incomplete window are merged.
const RECENT_SEGMENTS_MAX: usize = 64;

/// Each stream needs the memory of up to one window.
const CONCURRENT_STREAMS: usize = 4;

/// How often timers, inboxes and consumer positions are saved. A restore delivers all later events again.
const QUEUES_INTERVAL_MS: u64 = 60_000;

/// How often the newest point is read back. If it is damaged, all live events are shipped again.
const VERIFICATION_INTERVAL: Duration = Duration::from_mins(10);

pub struct Shipper<'a> {
    journal: &'a JetStreamJournal,
    cache: Arc<ReadCache>,
    newest: Option<RecoveryPoint>,
    /// The connection epoch in which the backup was last compared with the broker.
    compared_in: Option<u64>,
    queues_checked_at: Option<Timestamp>,
    verified_at: Option<Instant>,
    accepted_loss: Loss,
}

impl<'a> Shipper<'a> {
    pub fn new(archiver: &'a Archiver) -> Self {
        Self {
            journal: &archiver.journal,
            cache: Arc::default(),
            newest: None,
            compared_in: None,
            queues_checked_at: None,
            verified_at: None,
            accepted_loss: Loss::default(),
        }
    }

    /// Uses the messages that this process receives anyway, instead of reading them again.
    #[must_use]
    pub fn with_cache(self, cache: Arc<ReadCache>) -> Self {
        Self { cache, ..self }
    }

    /// Subscribes to the requests of services from earlier releases, which do not watch [`Self::announce`]. Respond to each
    /// after a later [`Self::ship`].
    pub async fn legacy_requests(&self) -> Result<Box<dyn Requests>, StorageError> {
        Ok(self.journal.serve(BACKUP_SUBJECT, "shippers").await?)
    }

    /// Returns whether services wait for this backup. That is known after the first [`Self::ship`].
    pub async fn is_external(&self) -> bool {
        self.journal.has_external_backup().await
    }

    /// Publishes how far the log is backed up, and returns whether a service [waits](crate::Connection::await_backup)
    /// for the backup.
    pub async fn announce(&self) -> bool {
        let journal = self.journal;
        let mut positions = Positions::start();
        // After a reconnection, the same sequences can belong to other events.
        if let Some(point) = &self.newest
            && self.compared_in == Some(journal.link.epoch())
        {
            for stream in journal.count.streams() {
                let sequence = point.shipped(stream).last;
                positions.advance(Position { stream, sequence });
            }
        }
        journal.announce_backed_up(&positions).await
    }

    /// Lets the next shipment replace these events in the backup. Record the loss first, because no copy of them remains.
    pub fn accept(&mut self, loss: Loss) {
        self.accepted_loss = loss;
    }

    /// Returns once the backup contains every event that was stored before the call. [`Archiver::migrate`] must have
    /// finished. Fails with [`StorageError::Lost`] if that would replace events, unless their loss was accepted.
    pub async fn ship(&mut self) -> Result<(), StorageError> {
        let journal = self.journal;
        if !journal.has_moved_now().await? {
            return Err(StorageError::Unbound);
        }
        let generation = journal.tier.generation().await?;
        let started = journal.time.now(&journal.link).await?;
        while !self.extend(&generation).boxed().await? {
            self.newest = RecoveryPoint::newest(&generation, None).await?;
            if self.newest.as_ref().is_some_and(|it| it.taken_at > started) {
                break;
            }
        }
        Ok(())
    }

    /// Publishes the next point if anything has changed. Returns `false` if another shipper was faster.
    async fn extend(&mut self, generation: &Generation) -> Result<bool, StorageError> {
        let journal = self.journal;
        let epoch = journal.link.epoch();
        let (number, previous) = self.predecessor(generation).await?;
        let mut shipped = BTreeMap::new();
        for stream in journal.count.streams() {
            shipped.insert(
                stream,
                previous
                    .as_ref()
                    .map(|it| it.shipped(stream))
                    .unwrap_or_default(),
            );
        }
        let mut queues = previous.as_ref().map(|it| &it.queues);
        if previous.is_none() || previous != self.newest || self.compared_in != Some(epoch) {
            generation.require_current().await?;
            let lost = journal.lost_windows(generation, &shipped, &self.accepted_loss);
            for (stream, window) in lost.await? {
                shipped.insert(stream, self.through_windows(window));
                queues = None;
            }
        }
        // The order is that of a full backup: queues, executions, and then the catalog that they refer to.
        let queues = self.save_queues(generation, number, queues).await?;
        let taken_at = journal.time.now(&journal.link).await?;
        let mut pending = Vec::new();
        for (stream, shipped) in shipped {
            let live = journal.live_range(stream).await?;
            pending.push(self.ship_stream(generation, number, stream, shipped, live));
        }
        let mut streams = BTreeMap::new();
        while !pending.is_empty() {
            let batch = pending.split_off(pending.len().saturating_sub(CONCURRENT_STREAMS));
            streams.extend(try_join_all(batch).await?);
        }
        drop(pending);
        if journal.link.epoch() != epoch {
            // The broker may have lost events in between, and one point must not mix two histories.
            return Ok(false);
        }
        if previous
            .as_ref()
            .is_some_and(|it| it.streams == streams && it.queues == queues)
        {
            self.newest = previous;
        } else {
            let point = RecoveryPoint {
                number,
                taken_at,
                window: journal.window.get(),
                streams,
                queues,
            };
            if !point.publish(generation).await? {
                self.compared_in = None;
                return Ok(false);
            }
            self.newest = Some(point);
        }
        self.compared_in = Some(epoch);
        Ok(true)
    }

    /// Returns the number of the next point, and the point that it can build on.
    async fn predecessor(
        &mut self,
        generation: &Generation,
    ) -> Result<(u64, Option<RecoveryPoint>), StorageError> {
        let journal = self.journal;
        let is_due = self
            .verified_at
            .is_none_or(|it| it.elapsed() >= VERIFICATION_INTERVAL);
        if is_due {
            self.newest = None;
        }
        let error = match RecoveryPoint::newest(generation, self.newest.as_ref()).await {
            Ok(None) => return Ok((1, None)),
            Ok(Some(point)) if !is_due => return Ok((point.number + 1, Some(point))),
            Ok(Some(point)) => {
                let Err(error) = point.verify(generation).await else {
                    self.verified_at = Some(Instant::now());
                    return Ok((point.number + 1, Some(point)));
                };
                // An old copy of the broker must not replace even a damaged backup.
                let shipped = journal.shipped_in(&point);
                journal
                    .lost_windows(generation, &shipped, &self.accepted_loss)
                    .await?;
                error
            }
            Err(error) => error,
        };
        if !error.is_damage() {
            return Err(error);
        }
        tracing::error!(%error, "the backup is damaged, and is written again from the broker");
        let newest = RecoveryPoint::newest_number(generation).await?;
        Ok((newest.unwrap_or(0) + 1, None))
    }

    async fn save_queues(
        &mut self,
        generation: &Generation,
        point: u64,
        previous: Option<&QueueFiles>,
    ) -> Result<QueueFiles, StorageError> {
        let now = self.journal.time.now(&self.journal.link).await?;
        // An older snapshot may contain erased messages.
        let due_at = self.journal.view().await?.queues_due_at;
        let reusable = previous.filter(|it| Some(it.taken_at) >= due_at);
        if let Some(previous) = reusable {
            let checked_at = self
                .queues_checked_at
                .map_or(previous.taken_at, |it| it.max(previous.taken_at));
            if now.since_ms(checked_at) < QUEUES_INTERVAL_MS {
                return Ok(previous.clone());
            }
        }
        self.queues_checked_at = Some(now);
        let client = SnapshotClient::on(self.journal.link.clone());
        match (
            client
                .save_queues(generation, point, reusable, now)
                .boxed()
                .await,
            previous,
        ) {
            (Err(error), Some(previous)) => {
                let reason = format_error_chain(&error);
                tracing::warn!(
                    reason,
                    "the backup keeps its earlier copy of the timers, inboxes and access log"
                );
                Ok(previous.clone())
            }
            (saved, _) => saved,
        }
    }

    async fn ship_stream(
        &self,
        generation: &Generation,
        point: u64,
        stream: StreamId,
        mut shipped: Shipped,
        live: LiveRange,
    ) -> Result<(String, Shipped), StorageError> {
        let journal = self.journal;
        if journal.window.window(shipped.windows).first < live.first_seq {
            // The archiver stored these windows before it purged them.
            shipped = self.through_windows(journal.indexed_windows(stream).await?);
        }
        self.release_windows(stream, &shipped);
        while shipped.last < live.last_seq {
            let window = journal.window.window(shipped.windows);
            let last = window.last.min(live.last_seq);
            if last == window.last || shipped.recent.len() >= RECENT_SEGMENTS_MAX {
                shipped = self.through_windows(window.index);
            }
            let messages = self.messages(stream, shipped.last + 1..=last).await?;
            shipped.last = last;
            shipped.last_hash = messages.last().map(|it| it.raw.stored_hash());
            if last == window.last {
                journal
                    .store_segment(generation, &window_file(stream, window.index), messages)
                    .await?;
                shipped.windows += 1;
                self.release_windows(stream, &shipped);
            } else {
                let name = recent_file(point);
                journal.store_segment(generation, &name, messages).await?;
                shipped.recent.push(name);
            }
        }
        Ok((stream.name(), shipped))
    }

    /// Caches only what follows the stored windows. The catalog can take years to fill one, so it is not cached.
    fn release_windows(&self, stream: StreamId, shipped: &Shipped) {
        if is_archived(stream) {
            self.cache
                .keep_from(stream, self.journal.window.window(shipped.windows).first);
        }
    }

    async fn messages(
        &self,
        stream: StreamId,
        range: RangeInclusive<u64>,
    ) -> Result<Vec<Arc<StoredMessage>>, StorageError> {
        let read = |range| self.journal.live_messages(stream, range);
        let mut cached = self.cache.get(stream, &range);
        // If the broker has the first message, an erasure has purged none. If it has the last, it has lost none.
        for end in [cached.first().cloned(), cached.last().cloned()]
            .into_iter()
            .flatten()
        {
            if read(end.sequence..=end.sequence).await?.first() != Some(&end) {
                cached.clear();
            }
        }
        let (mut next, last) = range.into_inner();
        let mut messages = Vec::new();
        for message in cached {
            let previous = message.sequence - 1;
            if next <= previous {
                messages.extend(read(next..=previous).await?.into_iter().map(Arc::new));
            }
            next = message.sequence + 1;
            messages.push(message);
        }
        messages.extend(read(next..=last).await?.into_iter().map(Arc::new));
        Ok(messages)
    }

    fn through_windows(&self, windows: u64) -> Shipped {
        Shipped {
            windows,
            last: windows * self.journal.window.get(),
            ..Shipped::default()
        }
    }
}
