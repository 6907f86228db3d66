//! The event log and all other broker communication. The crate has one trait, [`Journal`], and two implementations:
//! NATS JetStream and in-memory. Both follow the rules in `shared/docs/internals/event-log.md` and pass the same
//! conformance suite.
//!
//! Folding and deciding are in `domain`, and the processing loop is in `host`. The connection itself is in
//! `connection`, which the API client also uses.
//!
//! * [`append`], [`history`], [`stored`]: writing events, loading aggregates and reading the log
//! * [`delivery`], [`tail`]: durable consumption with acknowledgments, and live tailing without them
//! * [`erased`], `stub`: the stubs that replace erased events; `hidden`: erased events whose bytes still exist
//! * [`archive`]: long-term storage for events purged from the streams, read through the same interface
//! * [`generation`]: the archive and the continuous backup in a directory or a bucket; [`read_cache`]: its input
//! * [`timer`], [`object`], [`request`]: timers, large payloads and request-reply
//! * [`turn`]: how a busy writer pauses so that another writer can append
//! * [`inbox`]: messages queued in the broker for intake, and those that intake rejected
//! * [`outbox`]: the outcomes that wait in the broker for their publishers
//! * [`access`]: the access log, which is separate from the event log
//! * [`legacy_budgets`]: budget totals stored by earlier releases
//! * [`layout`]: which stream contains which events
//! * [`health`]: failures that make the log unusable
//! * [`presence`]: service status according to the broker
//! * [`jetstream`], [`memory`]: the two implementations
//! * [`permissions`], [`broker`]: each user's permissions, and a server configuration that grants them

pub mod access;
pub mod append;
pub mod archive;
pub mod broker;
pub mod delivery;
pub mod erased;
pub mod generation;
pub mod health;
mod hidden;
pub mod history;
pub mod inbox;
pub mod jetstream;
pub mod layout;
pub mod legacy_budgets;
pub mod memory;
pub mod object;
pub mod outbox;
pub mod permissions;
pub mod presence;
pub mod read_cache;
pub mod request;
pub mod stored;
mod stub;
pub mod tail;
pub mod timer;
pub mod turn;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    sync::Arc,
};

use async_trait::async_trait;
use bytes::Bytes;
pub use connection::Unavailable;
use contracts::{
    canonical::Digest,
    envelope::Envelope,
    event::Service,
    ids::WorkspaceId,
    position::{Position, Positions, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
};
use tokio::time::Instant;

use crate::{
    access::AccessLog,
    append::{AppendAllError, AppendError},
    delivery::{ConsumerSpec, Deliveries},
    health::HealthError,
    history::{LoadError, Page, ReadConsistency},
    layout::StreamCount,
    legacy_budgets::LegacyBudgetTotals,
    object::ObjectError,
    presence::Presence,
    request::{Reply, Request, RequestError, Requests},
    stored::Entry,
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
};

/// The only interface for reading and writing the log. Services hold an `Arc<dyn Journal>`.
pub trait Journal: Connection + Aggregates + Streams + Timers + Objects + Messaging {}

impl<T: Connection + Aggregates + Streams + Timers + Objects + Messaging> Journal for T {}

/// The state of the broker connection, and the status of the services as reported by the broker.
#[async_trait]
pub trait Connection: Send + Sync {
    /// Returns the connection epoch, a counter that changes on every reconnection. After it changes, a caller that
    /// caches an aggregate's last event must check that event with the stream leader before appending, because the
    /// broker may have lost it.
    fn epoch(&self) -> u64;

    /// Waits until the connection has been reestablished since `epoch`. Cancel-safe.
    async fn reconnected(&self, epoch: u64);

    /// Returns `true` if the broker is believed to be reachable. Use this for readiness, never for a decision.
    fn is_connected(&self) -> bool;

    /// Checks for a failure that makes the log unusable, for readiness. Returns within a second.
    async fn health_error(&self) -> Option<HealthError> {
        (!self.is_connected()).then_some(HealthError::Unreachable)
    }

    /// Returns the size of the backlog: events that start new work ([`delivery::Purpose::Drive`]) and have not yet
    /// been delivered to any process. Events for a service that has never started are not counted.
    async fn backlog(&self) -> Result<u64, Unavailable>;

    /// Returns the status of each service without querying the services. Empty if the implementation does not
    /// support this.
    async fn service_status(&self) -> BTreeMap<Service, Presence> {
        BTreeMap::new()
    }

    /// Returns whether a connection to any server subscribes to the subject, or `None` if that is unknown.
    async fn has_subscriber(&self, _subject: &str) -> Option<bool> {
        None
    }

    /// Returns the access log, or `None` if the implementation does not store one.
    fn access_log(&self) -> Option<&dyn AccessLog> {
        None
    }

    /// Returns the fence of a restore that has replaced this installation. Reads the storage, if there is one.
    async fn fence(&self) -> Result<Option<generation::Fence>, generation::StorageError> {
        Ok(None)
    }

    /// Fails with an error for which [`is_loss`](generation::StorageError::is_loss) holds if the backup has events that
    /// the broker lacks. Succeeds if there is no backup, or if its storage is unavailable.
    async fn require_whole_log(&self) -> Result<(), generation::StorageError> {
        Ok(())
    }

    /// Returns `false` if there is no storage, or if it is in `up`'s data directory and would be lost with the broker.
    async fn has_external_backup(&self) -> bool {
        false
    }

    /// Waits until the backup has every stored event, and returns whether that happened in time. Returns `None` at once
    /// without an [external backup](Self::has_external_backup).
    async fn await_backup(&self, _limit: std::time::Duration) -> Option<bool> {
        None
    }

    /// Returns whether the broker republishes events to subscribers, which cannot read objects.
    async fn is_republished(&self) -> Result<bool, Unavailable> {
        Ok(false)
    }

    /// Returns the erasures whose bytes still exist. That includes every such record that the caller has read.
    async fn hidden(&self) -> Result<erased::Hidden, Unavailable> {
        Ok(erased::Hidden::default())
    }

    /// Flushes buffered messages and closes the connection.
    async fn close(&self);
}

/// Appends and loads the events of one aggregate.
#[async_trait]
pub trait Aggregates: Send + Sync {
    /// Stores the event if its aggregate has no event at this version. The append also succeeds if identical bytes
    /// are already stored, so a caller may retry until it gets a response.
    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError>;

    /// Returns `true` if [`Self::append_all`] can store several events as a batch. If so, callers benefit from
    /// collecting several events before appending.
    fn supports_batches(&self) -> bool {
        false
    }

    /// Appends the events in order and stops at the first failure. An event is appended only if its predecessor is
    /// stored. The first event is always attempted. The others are skipped once `until` has passed, because the
    /// state that they were decided from is then stale. Returns the number of events known to be stored, which may
    /// be fewer than were actually stored.
    async fn append_all(
        &self,
        envelopes: &[Envelope],
        until: Option<Instant>,
    ) -> Result<usize, AppendAllError> {
        append::append_individually(self, envelopes, until).await
    }

    /// Loads all events of an aggregate in order, and checks that versions are consecutive from 1 and that the hash
    /// chain is intact. An empty result proves that the aggregate does not exist only with [`ReadConsistency::Confirmed`].
    async fn load(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError>;

    /// Loads the events of an aggregate that precede `version`, using [`ReadConsistency::Nearest`]. The result may
    /// be incomplete if a replica lags or if events may have been purged.
    async fn load_before(
        &self,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let mut events = self.load(aggregate, ReadConsistency::Nearest).await?;
        events.retain(|(_, recorded)| recorded.version() < version);
        Ok(events)
    }

    /// Loads the events of an aggregate that follow `after`, up to the stream leader's last event or until the page
    /// is full. This lets readers of a long history keep only one page in memory. The hash chain is verified,
    /// starting from `after`.
    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError>;

    /// Loads the last `count` events of an aggregate from the stream leader, without reading the whole history.
    /// Archived events may be omitted, except for the very last event.
    async fn latest(
        &self,
        aggregate: &AggregateId,
        count: usize,
    ) -> Result<Vec<RecordedEvent>, LoadError> {
        let events = self.load(aggregate, ReadConsistency::Confirmed).await?;
        let older = events.len().saturating_sub(count);
        Ok(events.into_iter().skip(older).map(|(_, it)| it).collect())
    }

    /// Returns the last event of an aggregate, according to the leader of its stream.
    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError>;

    /// Returns `true` if the stream or the archive contains any event of the aggregate, according to their leaders'
    /// subject indexes. A writer that has not loaded an aggregate must call this before appending version 1 if the
    /// aggregate may exist. The broker's optimistic concurrency check alone is not enough: it succeeds again once
    /// all events are archived, and also when the broker cannot read its own data.
    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable>;

    /// Like [`Self::exists`], for an aggregate that was absent so recently that none of its events can have been purged.
    async fn was_created(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        self.exists(aggregate).await
    }

    /// Reads the budget totals that an earlier release stored outside the log. Totals that were never stored, or
    /// whose budget period has ended, are omitted.
    async fn legacy_budget_totals(
        &self,
        _workspace: &WorkspaceId,
        _ids: &[Digest],
    ) -> Result<LegacyBudgetTotals, Unavailable> {
        Ok(LegacyBudgetTotals::new())
    }

    /// Returns `false` if the streams were created by an earlier release and do not accept budget events yet.
    fn stores_budgets(&self) -> bool {
        true
    }
}

/// Reads the log in stream order, across aggregates.
#[async_trait]
pub trait Streams: Send + Sync {
    /// Returns the number of streams that executions are partitioned across.
    fn stream_count(&self) -> StreamCount;

    /// Returns the last sequence of a stream, according to its leader.
    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable>;

    /// Reads up to `max_events` events after a sequence, in order. The result may end early if a replica
    /// lags, but it is empty only if the leader has no such event.
    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable>;

    /// Reads the messages with these sequences, live or archived, without decoding them. Missing ones are omitted. The
    /// caller must bound their total size.
    async fn fetch(
        &self,
        stream: StreamId,
        sequences: BTreeSet<u64>,
    ) -> Result<BTreeMap<u64, stored::Raw>, Unavailable> {
        let mut found = BTreeMap::new();
        for sequence in sequences {
            let next = self
                .read(stream, sequence.saturating_sub(1), 1)
                .await?
                .pop();
            found.extend(
                next.filter(|it| it.position.sequence == sequence)
                    .map(|it| (sequence, it.raw)),
            );
        }
        Ok(found)
    }

    /// Tails the log, starting after the given positions. A position past the end of its stream is rejected.
    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError>;

    /// Returns the cache that tails of whole streams fill for the backup.
    fn read_cache(&self) -> Arc<read_cache::ReadCache> {
        Arc::default()
    }

    /// Joins a durable consumer, creating it if it does not exist.
    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable>;

    /// Lists up to `max` rejected inbox messages of a workspace, with their sequences, oldest first. Empty if the
    /// implementation has no inboxes.
    async fn rejections(
        &self,
        _workspace: &WorkspaceId,
        _after: u64,
        _max: usize,
    ) -> Result<Vec<(u64, inbox::InboxRejection)>, Unavailable> {
        Ok(Vec::new())
    }

    /// Returns the streams of the log: the execution streams, followed by the catalog.
    fn streams(&self) -> Vec<StreamId> {
        self.stream_count().streams()
    }
}

/// Durable timers.
#[async_trait]
pub trait Timers: Send + Sync {
    /// Schedules a timer, replacing any other with the same aggregate, key and service. A time in the past fires
    /// immediately. The timer is stored by the time this returns.
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable>;

    /// Lists the executions in a workspace that have a timer scheduled for `service` under `key`. Includes every
    /// timer scheduled before this call that has not fired.
    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable>;

    /// Lists the keys of the timers that are scheduled for `service` and `aggregate`.
    async fn armed_keys(
        &self,
        service: Service,
        aggregate: &AggregateId,
    ) -> Result<Vec<String>, Unavailable>;

    /// Like [`Self::armed`], but returns only the `count` executions whose timers were scheduled first, in that order.
    async fn first_armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
        count: usize,
    ) -> Result<Vec<AggregateId>, Unavailable>;
}

/// Stores payloads that are too large for an event.
#[async_trait]
pub trait Objects: Send + Sync {
    /// Stores bytes under their digest.
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError>;

    /// Reads and verifies the bytes with this digest.
    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError>;
}

/// Messages that are not stored: calls to workers, and signals between replicas.
#[async_trait]
pub trait Messaging: Send + Sync {
    /// Sends a request to a process that serves the subject.
    async fn request(&self, request: Request) -> Result<Reply, RequestError>;

    /// Waits until the response to a pending request may have been lost, either because this process reconnected or
    /// because a process that serves the subject lost its connection after `since`. Never returns if the
    /// implementation cannot detect this. Cancel-safe.
    async fn response_lost(&self, _subject: &str, _since: Instant) {
        std::future::pending::<()>().await;
    }

    /// Serves a subject, which may contain wildcards. Requests are load-balanced across processes that use the same
    /// queue group.
    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable>;

    /// Sends a message to each queue group that [serves](Self::serve) the subject, without awaiting a response. An
    /// implementation for a single process has no other replicas to inform.
    async fn broadcast(&self, _subject: String, _payload: bytes::Bytes) -> Result<(), Unavailable> {
        Ok(())
    }

    /// Notifies the process that is writing to an aggregate that another writer needs it to pause, or has finished.
    /// The message is neither stored nor acknowledged.
    async fn announce_turn(&self, turn: &Turn) -> Result<(), Unavailable>;

    /// Subscribes to the messages sent by [`Self::announce_turn`] from now on. Every subscriber receives all of
    /// them.
    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable>;
}

/// Formats an error and all its sources on one line.
pub fn format_error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text.push_str(": ");
        text.push_str(&error.to_string());
        source = error.source();
    }
    text
}
