//! Writes the archive and purges archived events from the streams. Every stage is idempotent and may run
//! concurrently in several archivers, because a repeated write finds identical data already stored.

mod consumers;
mod migration;
pub mod sealing;
mod storing;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{canonical::Digest, position::StreamId};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    archived::decode_part,
    archived_windows::PartFetcher,
    call::{CallError, READ_TIMEOUT, with_retries},
    connect::ConnectError,
    journal::{JetStreamJournal, LiveRange},
    link::Link,
    options::ConnectOptions,
    push_consumer::PushConsumer,
    servers::query_account_store,
};
use crate::{
    Connection as _, Streams as _, Unavailable,
    archive::{
        ArchiveError, EARLY_PURGE_EVENTS, LiveWindow, PurgeOutcome, SealDue, Window,
        seal::{Seal, digest},
    },
    delivery,
    layout::ARCHIVE,
    stored::StoredMessage,
};

/// Archives the events of one log and purges them from its streams.
pub struct Archiver {
    pub(super) journal: JetStreamJournal,
    pub(super) live: LiveWindow,
    /// The sequences through which an erasure is waiting for a purge.
    expedited: Mutex<BTreeMap<StreamId, u64>>,
    /// The durable consumers that must acknowledge an event before it is purged.
    consumers: Vec<String>,
    /// The stream reader left open after the previous archive window, reused for the next window.
    reader: Mutex<Option<StreamReader>>,
    /// Windows that this archiver has sealed but not yet verified.
    sealed: Mutex<BTreeMap<(StreamId, u64), Arc<SealedWindow>>>,
    /// Held during a migration, for which both archiving and the backup wait.
    migrating: tokio::sync::Mutex<()>,
    purge_duration: Mutex<Duration>,
}

/// The digests that this archiver recorded while archiving a window. Verification compares the archive against
/// them.
struct SealedWindow {
    /// The connection epoch in which the window was read. The log may have changed after a reconnection.
    epoch: u64,
    digest: Digest,
    /// The digest of each part, keyed by its sequence in the archive.
    parts: BTreeMap<u64, Digest>,
}

/// A stream being read.
struct StreamReader {
    consumer: PushConsumer,
    stream: StreamId,
    /// The next sequence to read.
    next: u64,
}

/// The archiving progress of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArchiveProgress {
    /// The first sequence that has not been purged, or the next sequence if the stream is empty.
    pub first: u64,
    pub last: u64,
    /// The number of consecutive archived windows, counting from window 0.
    pub sealed: u64,
    /// Whether windows are archived with [`Archiver::store`] instead of [`Archiver::open`].
    pub has_storage: bool,
}

/// A range of consecutive windows that are verified to be fully archived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedRange {
    stream: StreamId,
    first: Window,
    last: Window,
    /// The connection epoch in which they were verified. The log may have changed after a reconnection.
    epoch: u64,
}

impl VerifiedRange {
    fn new(stream: StreamId, window: Window, epoch: u64) -> Self {
        Self {
            stream,
            first: window,
            last: window,
            epoch,
        }
    }

    /// Extends the range with `next` if it follows directly. Otherwise returns the range unchanged.
    #[must_use]
    pub fn extended_by(self, next: &Self) -> Self {
        if next.stream == self.stream && next.first.index == self.last.index + 1 {
            return Self {
                last: next.last,
                epoch: self.epoch.min(next.epoch),
                ..self
            };
        }
        self
    }
}

impl SealedWindow {
    fn matches_seal(&self, seal: &Seal) -> bool {
        self.digest == seal.digest && self.parts.len() == seal.parts.len()
    }
}

impl Archiver {
    /// Connects an archiver that waits for the durable consumers of all services before purging.
    pub async fn connect(options: &ConnectOptions, live: LiveWindow) -> Result<Self, ConnectError> {
        let consumers = delivery::execution_consumers()
            .map(|(service, purpose, event)| delivery::name_for(service, purpose, event));
        Self::connect_with_consumers(options, live, consumers.collect()).await
    }

    /// Connects an archiver that waits for the given consumers instead.
    pub async fn connect_with_consumers(
        options: &ConnectOptions,
        live: LiveWindow,
        consumers: Vec<String>,
    ) -> Result<Self, ConnectError> {
        Ok(Self {
            journal: JetStreamJournal::connect(options).await?,
            live,
            consumers,
            expedited: Mutex::default(),
            reader: Mutex::default(),
            sealed: Mutex::default(),
            migrating: tokio::sync::Mutex::default(),
            purge_duration: Mutex::default(),
        })
    }

    /// Closes the cached stream reader, so that it stops prefetching. Call this when there is nothing to archive.
    pub fn stop_reading(&self) {
        *lock(&self.reader) = None;
    }

    pub async fn close(&self) {
        self.journal.close().await;
    }

    pub(super) fn link(&self) -> &Link {
        &self.journal.link
    }

    /// Returns the bytes that the broker stores across all streams, and the account's limit if it has one.
    pub async fn broker_store(&self) -> Result<(u64, Option<u64>), Unavailable> {
        query_account_store(self.link()).await
    }

    /// Returns the streams that are archived.
    pub fn streams(&self) -> Vec<StreamId> {
        let streams = self.journal.streams().into_iter();
        streams
            .filter(|stream| matches!(stream, StreamId::Log(_)))
            .collect()
    }

    pub async fn progress(&self, stream: StreamId) -> Result<ArchiveProgress, ArchiveError> {
        let LiveRange {
            first_seq,
            last_seq,
        } = self.journal.live_range(stream).await?;
        let has_storage = self.journal.binding().await?.is_some();
        let sealed = if has_storage {
            self.journal.indexed_windows(stream).await
        } else {
            self.windows_in_broker(stream).await
        };
        Ok(ArchiveProgress {
            first: first_seq.max(1),
            last: last_seq,
            sealed: sealed.map_err(|error| maintenance_error(stream, error))?,
            has_storage,
        })
    }

    async fn windows_in_broker(&self, stream: StreamId) -> Result<u64, CallError> {
        let filter = Seal::filter(stream);
        // Seals are written in window order, so the newest one determines the count.
        let newest =
            with_retries(READ_TIMEOUT, || self.journal.last_message(ARCHIVE, &filter)).await?;
        let newest = newest.and_then(|(_, raw)| Seal::index_of(&raw.subject));
        Ok(newest.map_or(0, |index| index + 1))
    }

    /// Returns the index of the first window that has not been completely purged.
    pub fn first_live(&self, progress: &ArchiveProgress) -> u64 {
        self.journal.window.window_of(progress.first).index
    }

    /// Returns the number of windows that end at or before a sequence.
    pub fn complete_windows(&self, sequence: u64) -> u64 {
        self.journal.window.window_of(sequence + 1).index
    }

    /// Returns the sequence that the stream must reach before window `index` may be purged at the minimum age. See
    /// [`EARLY_PURGE_EVENTS`].
    pub fn early_purge_sequence(&self, index: u64) -> u64 {
        self.journal.window.window(index).last + EARLY_PURGE_EVENTS
    }

    /// Makes the windows through a sequence due at the minimum age.
    pub(super) fn expedite(&self, stream: StreamId, through: u64) {
        lock(&self.expedited).insert(stream, through);
    }

    /// Returns whether window `index` is old enough to archive and purge, or how long to wait. `last` is the last
    /// sequence of the stream.
    pub async fn due(
        &self,
        stream: StreamId,
        index: u64,
        last: u64,
    ) -> Result<SealDue, ArchiveError> {
        let window = self.journal.window.window(index);
        let is_expedited = lock(&self.expedited)
            .get(&stream)
            .is_some_and(|it| window.last <= *it);
        let live = if is_expedited {
            self.live.shortest()
        } else {
            self.live
        };
        let needed = window.last + live.events();
        if last < needed {
            return Ok(SealDue::AfterEvents(needed - last));
        }
        let min_age = live.retention_age(last - window.last);
        if min_age.is_zero() {
            return Ok(SealDue::Now);
        }
        let request = json!({ "seq": window.last });
        let name = stream.name();
        let found = with_retries(READ_TIMEOUT, || {
            self.journal.leader_message(&name, &request)
        });
        let found = found
            .await
            .map_err(|error| maintenance_error(stream, error))?;
        let Some(stored_at) = found.and_then(|found| found.stored_at) else {
            // The window's last event is either purged or missing. Report the window as due, because reading it
            // determines which.
            return Ok(SealDue::Now);
        };
        let now = self.journal.time.now(&self.journal.link).await;
        let now = now.map_err(|error| maintenance_error(stream, error))?;
        let age = Duration::from_millis(now.since_ms(stored_at));
        Ok(match min_age.checked_sub(age) {
            Some(remaining) if !remaining.is_zero() => SealDue::AfterTime(remaining),
            Some(_) | None => SealDue::Now,
        })
    }

    /// Reads the events from `first` to `last` from the stream, through a push consumer that the next call can
    /// reuse. The result starts after `first` if events were purged, and may end with an event after `last`.
    async fn read_live_range(
        &self,
        stream: StreamId,
        first: u64,
        last: u64,
    ) -> Result<Vec<StoredMessage>, ArchiveError> {
        let before = lock(&self.reader).take();
        let is_contiguous = |it: &StreamReader| it.stream == stream && it.next == first;
        if let Some(before) = before.filter(is_contiguous)
            && let Ok(read) = self.continue_reading(before, last).await
        {
            return Ok(read);
        }
        let begin = || PushConsumer::start(&self.journal.link, stream, first - 1, &[]);
        let reader = async {
            let reader = StreamReader {
                consumer: with_retries(READ_TIMEOUT, begin).await?,
                stream,
                next: first,
            };
            self.continue_reading(reader, last).await
        };
        reader
            .await
            .map_err(|error| maintenance_error(stream, error))
    }

    async fn continue_reading(
        &self,
        mut reader: StreamReader,
        last: u64,
    ) -> Result<Vec<StoredMessage>, CallError> {
        let read = reader.consumer.read_through(last).await?;
        if read.last().is_some_and(|message| message.sequence == last) {
            reader.next = last + 1;
            *lock(&self.reader) = Some(reader);
        }
        Ok(read)
    }

    /// Checks that the archive contains all events of a sealed window and that they match any copies still in the
    /// stream. If this archiver sealed the window, it compares the archive with the digests that it recorded.
    /// Otherwise it reads the events again.
    pub async fn verify(
        &self,
        stream: StreamId,
        index: u64,
    ) -> Result<VerifiedRange, ArchiveError> {
        if self.journal.tier.is_bound() {
            return self.store(stream, index).await;
        }
        let window = self.journal.window.window(index);
        let epoch = self.journal.link.epoch();
        let mismatch = |reason: String| ArchiveError::Mismatch {
            stream,
            first: window.first,
            reason,
        };
        let seal = self.journal.read_leader_seal(stream, window).await;
        let seal = seal.map_err(|error| maintenance_error(stream, error))?;
        let seal = seal.ok_or(ArchiveError::OutOfOrder {
            stream,
            index,
            doing: "verified",
        })?;
        let mut parts = PartFetcher::new(&seal.parts);
        let sealed = lock(&self.sealed).get(&(stream, index)).cloned();
        if let Some(sealed) = sealed.filter(|it| it.epoch == epoch && it.matches_seal(&seal)) {
            for span in seal.parts {
                let part = parts.fetch(&self.journal, span).await;
                let part = part.map_err(|error| maintenance_error(stream, error))?;
                if sealed.parts.get(&span.archive_sequence) != Some(&Digest::of(&part.payload)) {
                    return Err(mismatch(format!(
                        "part {} differs from what was written",
                        span.archive_sequence
                    )));
                }
            }
            lock(&self.sealed).remove(&(stream, index));
            return Ok(VerifiedRange::new(stream, window, epoch));
        }
        let mut hashes = BTreeMap::new();
        for span in seal.parts {
            let part = parts.fetch(&self.journal, span).await;
            let part = part.map_err(|error| maintenance_error(stream, error))?;
            for message in decode_part(&part).map_err(|error| maintenance_error(stream, error))? {
                if message.sequence < span.first || message.sequence > span.last {
                    return Err(mismatch(format!(
                        "part {} contains sequence {}, outside its range ending at {}",
                        span.archive_sequence, message.sequence, span.last
                    )));
                }
                hashes.insert(message.sequence, message.raw.stored_hash());
            }
        }
        let archived = hashes.keys().copied();
        if let Some((missing, _)) = (window.first..=window.last)
            .zip(archived.map(Some).chain(std::iter::repeat(None)))
            .find(|(expected, archived)| Some(*expected) != *archived)
        {
            return Err(mismatch(format!("sequence {missing} is missing")));
        }
        if seal.events != hashes.len() as u64 || seal.digest != digest(hashes.values()) {
            return Err(mismatch("the seal's digest does not match".to_owned()));
        }
        let first = self.journal.live_range(stream).await?.first_seq;
        let first = first.max(window.first);
        if first <= window.last {
            for message in self.read_live_range(stream, first, window.last).await? {
                // Ignore an event past the window's end. It is returned if another archiver has purged the whole
                // window in the meantime.
                let is_past_window = message.sequence > window.last;
                if !is_past_window
                    && hashes.get(&message.sequence) != Some(&message.raw.stored_hash())
                {
                    return Err(mismatch(format!(
                        "the event at sequence {} differs",
                        message.sequence
                    )));
                }
            }
        }
        Ok(VerifiedRange::new(stream, window, epoch))
    }

    /// Returns `true` if the windows were verified on the current connection and may therefore still be purged.
    pub fn is_current(&self, verified: &VerifiedRange) -> bool {
        verified.epoch == self.journal.link.epoch()
    }

    /// Drops the cached digests of purged windows.
    fn evict_digests(&self, stream: StreamId, through: u64) {
        lock(&self.sealed).retain(|(of, index), _| *of != stream || *index > through);
    }

    /// Returns what prevents a range of windows from being purged now, regardless of verification. Returns `None`
    /// if nothing does.
    pub async fn purge_blocker(
        &self,
        stream: StreamId,
        first: u64,
        last: u64,
    ) -> Result<Option<PurgeOutcome>, ArchiveError> {
        let begin = self.journal.window.window(first).first;
        let window = self.journal.window.window(last);
        // Read the stream's range before checking the consumers, so that events stored later are not part of this
        // purge.
        let range = self.journal.live_range(stream).await?;
        if range.first_seq > window.last {
            self.evict_digests(stream, last);
            return Ok(Some(PurgeOutcome::UpTo(window.last)));
        }
        if range.first_seq < begin {
            return Err(ArchiveError::OutOfOrder {
                stream,
                index: first,
                doing: "purged",
            });
        }
        let due = self.due(stream, last, range.last_seq).await?;
        if due != SealDue::Now {
            return Ok(Some(PurgeOutcome::StillLive(due)));
        }
        for consumer in &self.consumers {
            let floor = self.ack_floor(stream, consumer, range.last_seq).await?;
            if floor.is_none_or(|floor| floor < window.last) {
                let consumer = consumer.clone();
                return Ok(Some(PurgeOutcome::AwaitingConsumer { consumer, floor }));
            }
        }
        Ok(None)
    }

    /// Purges exactly the windows in `verified`. Earlier windows must already be purged.
    pub async fn purge(&self, verified: VerifiedRange) -> Result<PurgeOutcome, ArchiveError> {
        let VerifiedRange {
            stream,
            first,
            last: window,
            epoch,
        } = verified;
        if epoch != self.journal.link.epoch() {
            return Err(maintenance_error(stream, CallError::Reconnected));
        }
        let held = self.purge_blocker(stream, first.index, window.index);
        if let Some(held) = held.await? {
            return Ok(held);
        }
        // The broker may have lost data since the verification, so check that the window's seal still exists. A
        // stream can lose only its newest messages, and a seal is stored after the archived events, so the seal
        // proves that those exist too.
        if self.progress(stream).await?.sealed <= window.index {
            return Err(ArchiveError::OutOfOrder {
                stream,
                index: window.index,
                doing: "purged",
            });
        }
        if self.journal.tier.is_bound() {
            self.purge_objects(stream, first.index..window.index + 1)
                .await?;
        }
        // The purge keeps this sequence and everything after it.
        let request = json!({ "seq": window.last + 1 });
        let started = tokio::time::Instant::now();
        self.purge_stream(&stream.name(), request).await?;
        *lock(&self.purge_duration) = started.elapsed();
        self.evict_digests(stream, window.index);
        Ok(PurgeOutcome::UpTo(window.last))
    }

    /// Returns how long the latest purge blocked its stream, which excludes the time spent in the storage.
    pub fn purge_duration(&self) -> Duration {
        *lock(&self.purge_duration)
    }

    pub(super) async fn purge_stream(
        &self,
        stream: &str,
        request: Value,
    ) -> Result<(), Unavailable> {
        #[derive(Deserialize)]
        struct Done {
            success: bool,
        }
        let operation = format!("STREAM.PURGE.{stream}");
        let doing = format!("purge `{stream}`");
        match self
            .journal
            .link
            .api_with_retries(&operation, &request, READ_TIMEOUT)
            .await
        {
            Ok(Done { success: true }) => Ok(()),
            Ok(Done { success: false }) => Err(Unavailable::new(
                doing,
                "the broker reported that the purge failed",
            )),
            Err(error) => Err(Unavailable::new(doing, error)),
        }
    }
}

fn lock<T>(held: &Mutex<T>) -> MutexGuard<'_, T> {
    // The data is consistent even after a panic.
    held.lock().unwrap_or_else(PoisonError::into_inner)
}

fn maintenance_error(stream: StreamId, error: CallError) -> ArchiveError {
    let is_permanent = !error.is_transient();
    let operation = format!("maintain the archive of `{}`", stream.name());
    Unavailable::new(operation, error)
        .permanent(is_permanent)
        .into()
}
