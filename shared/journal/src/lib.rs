//! The log, and everything else that passes through the broker. The crate has one trait, [`Journal`], and two
//! implementations: NATS JetStream and memory. Both follow the rules in `services/README.md` ("The log"), and
//! one conformance suite tests both.
//!
//! Deliberately absent: folding and deciding (in `domain`), and the loop (in `host`). Only this crate, the
//! worker kit and the test kit use the broker's client.
//!
//! * [`append`], [`history`], [`stored`]: writing an event, loading an aggregate, reading the log
//! * [`delivery`], [`tail`]: durable consumption with acknowledgements, and live following without them
//! * [`archive`]: events that have left the streams; readers find them in the same way as live ones
//! * [`timer`], [`object`], [`request`]: wake-ups, large payloads, request and reply
//! * [`turn`]: how a busy writer lets another writer in
//! * [`inbox`]: messages that wait on the broker for intake, and the messages that intake refused
//! * [`spent`]: how much of each limit over time is taken
//! * [`layout`]: which stream holds which events
//! * [`fault`]: faults that make the log unusable; [`presence`]: what the broker knows of each service
//! * [`jetstream`], [`memory`]: the two implementations
//! * [`permissions`], [`broker`]: the rights of each user, and a server configuration that grants them

pub mod append;
pub mod archive;
pub mod broker;
pub mod delivery;
pub mod fault;
pub mod history;
pub mod inbox;
pub mod jetstream;
pub mod layout;
pub mod memory;
pub mod object;
pub mod permissions;
pub mod presence;
pub mod request;
pub mod spent;
pub mod stored;
pub mod tail;
pub mod timer;
pub mod turn;

use std::{collections::BTreeMap, error::Error};

use async_trait::async_trait;
use bytes::Bytes;
use contracts::{
    canonical::Digest,
    envelope::Envelope,
    event::Service,
    ids::WorkspaceId,
    position::{Position, Positions, StreamId},
    record::{Head, Recorded},
    subject::AggregateId,
};
use tokio::time::Instant;

use crate::{
    append::{AppendAllError, AppendError},
    delivery::{ConsumerSpec, Deliveries},
    fault::Fault,
    history::{LoadError, Page, Read},
    layout::StreamCount,
    object::ObjectError,
    presence::Presence,
    request::{Reply, Request, RequestError, Requests},
    spent::SpentTotals,
    stored::Entry,
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
};

/// The only way to read and write the log. Services hold an `Arc<dyn Journal>`.
#[async_trait]
pub trait Journal: Send + Sync {
    /// The number of streams that executions are spread over.
    fn stream_count(&self) -> StreamCount;

    /// A number that changes each time a lost connection is restored. A caller that keeps the head of an
    /// aggregate must confirm the head before its next append if the epoch has changed.
    fn epoch(&self) -> u64;

    /// Waits until the epoch differs from `epoch`. Safe to cancel.
    async fn reconnected(&self, epoch: u64);

    /// Returns true if the broker is reachable, as far as known. Use it for readiness, never for a decision.
    fn is_connected(&self) -> bool;

    /// Checks for a fault that makes the log unusable, for readiness. Answers within a second.
    async fn fault(&self) -> Option<Fault> {
        (!self.is_connected()).then_some(Fault::Unreachable)
    }

    /// Stores the event if its aggregate has nothing at this version. If the same bytes are already stored,
    /// the append succeeds, so a caller may repeat it until it gets an answer.
    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError>;

    /// Returns true if [`Self::append_all`] may store several events in one go. It then pays to decide the
    /// next events before the first one is stored.
    fn gathers(&self) -> bool {
        false
    }

    /// Appends the events in order and stops at the first failure. An event is appended only if the one
    /// before it is stored. After `until`, only the first event is still started, because the state behind
    /// the others is too old by then. Returns the number of events that are known to be stored; more may be.
    async fn append_all(
        &self,
        envelopes: &[Envelope],
        until: Option<Instant>,
    ) -> Result<usize, AppendAllError> {
        append::one_by_one(self, envelopes, until).await
    }

    /// Loads all events of an aggregate in order, and checks that versions count from 1 without a gap and
    /// that the hash chain is whole. Only with [`Read::Confirmed`] does an empty result prove that the
    /// aggregate does not exist.
    async fn load(
        &self,
        aggregate: &AggregateId,
        read: Read,
    ) -> Result<Vec<(Position, Recorded)>, LoadError>;

    /// Loads the events of an aggregate before a version that the caller already has, as [`Read::Nearest`].
    /// Some may be missing if a replica lags, or if they may have left the live window.
    async fn before(
        &self,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<Vec<(Position, Recorded)>, LoadError> {
        let mut events = self.load(aggregate, Read::Nearest).await?;
        events.retain(|(_, recorded)| recorded.version() < version);
        Ok(events)
    }

    /// Loads the events of an aggregate that follow `after`, up to the leader's head or until the page is
    /// full. Readers of a long history use it to keep only one page in memory. The events are checked against
    /// each other and against `after`.
    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError>;

    /// Loads at most `count` consecutive events that end with the leader's head, without reading the whole history.
    /// Apart from the head, archived events may be omitted.
    async fn latest(
        &self,
        aggregate: &AggregateId,
        count: usize,
    ) -> Result<Vec<Recorded>, LoadError> {
        let events = self.load(aggregate, Read::Confirmed).await?;
        let older = events.len().saturating_sub(count);
        Ok(events.into_iter().skip(older).map(|(_, it)| it).collect())
    }

    /// The last event of an aggregate, according to the leader of its stream.
    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError>;

    /// Returns true if the leaders' indexes list any event of the aggregate, live or archived. A writer that
    /// has not loaded an aggregate must call this before it appends a first version to an aggregate that may
    /// exist. The broker's guard alone is not enough: it passes again once all events are archived, and also
    /// when the broker cannot read its own data.
    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable>;

    /// The amount of work that has not begun: events that make a service start new work
    /// ([`delivery::Purpose::Drive`]) and that no process has received yet. Events that a service has never
    /// consumed are not counted.
    async fn waiting(&self) -> Result<u64, Unavailable>;

    /// What is known of each service, without asking any. Empty if the implementation cannot tell.
    async fn presence(&self) -> BTreeMap<Service, Presence> {
        BTreeMap::new()
    }

    /// The last sequence of a stream, according to its leader.
    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable>;

    /// Reads up to `max_events` events after a sequence, in order. The result may end early if a replica
    /// lags, but it is empty only if the leader has no such event.
    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable>;

    /// Follows the log live, starting after the given positions. A position beyond the end of its stream is
    /// refused.
    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError>;

    /// Joins a durable consumer, and creates it if it does not exist.
    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable>;

    /// Sets a wake-up and replaces any other with the same aggregate, key and service. An instant in the past
    /// fires at once. The wake-up is stored when this returns.
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable>;

    /// The executions of a workspace that have a timer of a service armed under `key`. Every timer that was
    /// armed before this call is listed, unless it has fired.
    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable>;

    /// Stores bytes under their digest.
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError>;

    /// Reads the bytes with this digest, and verifies them.
    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError>;

    /// Reads the totals of budgets that an earlier release stored outside the log. Those that it never stored, or
    /// whose window has ended, are absent.
    async fn spent(
        &self,
        _workspace: &WorkspaceId,
        _ids: &[Digest],
    ) -> Result<SpentTotals, Unavailable> {
        Ok(SpentTotals::new())
    }

    /// Returns false if the streams were created by an earlier release, and accept no events of budgets yet.
    fn stores_budgets(&self) -> bool {
        true
    }

    /// Sends a request to a process that serves the subject.
    async fn request(&self, request: Request) -> Result<Reply, RequestError>;

    /// Waits until the answer to a pending request may have been lost. That is the case after the asking
    /// process has reconnected, or after a process that serves the subject has lost its connection. Never
    /// returns if the implementation cannot detect this. Safe to cancel.
    async fn answer_lost(&self, _subject: &str) {
        std::future::pending::<()>().await;
    }

    /// Serves a subject, which may contain wildcards. Processes that name the same queue share the work.
    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable>;

    /// Announces a turn to the process that writes to the aggregate. The message is not stored and not
    /// answered.
    async fn tell_turn(&self, turn: &Turn) -> Result<(), Unavailable>;

    /// The turns announced from now on. Every process that calls this receives all of them.
    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable>;

    /// Sends buffered messages and closes the connection.
    async fn close(&self);

    /// The streams of the log: first those of executions, then the catalogue.
    fn streams(&self) -> Vec<StreamId> {
        self.stream_count().streams()
    }
}

/// The broker did not do what was asked in time. It may still do it: an append that ends like this may still
/// be stored.
#[derive(Debug, thiserror::Error)]
#[error("cannot {doing}: the broker gave no usable answer")]
pub struct Unavailable {
    doing: String,
    refused: bool,
    #[source]
    source: Box<dyn Error + Send + Sync>,
}

impl Unavailable {
    pub fn new(doing: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self {
            doing: doing.into(),
            refused: false,
            source: source.into(),
        }
    }

    /// Marks the error as permanent: the broker will give the same answer again until an operator acts.
    #[must_use]
    pub fn refused(self, refused: bool) -> Self {
        Self { refused, ..self }
    }

    /// Returns true if retrying is useless until an operator has acted.
    pub fn is_refused(&self) -> bool {
        self.refused
    }
}

/// An error and all its sources, in one line.
pub fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text.push_str(": ");
        text.push_str(&error.to_string());
        source = error.source();
    }
    text
}
