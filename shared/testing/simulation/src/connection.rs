//! The connection from one process to the broker: the in-memory journal, wrapped with the faults that can affect a
//! message or the process.
//!
//! A killed process keeps running here, but each of its calls blocks forever, so it has no visible effect. From
//! outside, this is equivalent to `kill -9` at exactly that point.

mod deliveries;
mod link;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use contracts::{
    canonical::Digest,
    envelope::Envelope,
    event::{EventName, Service},
    ids::WorkspaceId,
    position::{Position, Positions, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
    time::Timestamp,
};
use journal::{
    Aggregates, Connection, Messaging, Objects, Streams, Timers, Unavailable,
    append::{AppendAllError, AppendError, append_individually},
    delivery::{ConsumerSpec, Deliveries},
    history::{LoadError, Page, ReadConsistency},
    layout::StreamCount,
    memory::MemoryJournal,
    object::ObjectError,
    request::{Reply, Request, RequestError, Requests},
    stored::Entry,
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
};
use tokio::time::Instant;

pub use self::link::{ExitReason, ProcessExit, ProcessLink, Supervisor};
use self::{
    deliveries::{FaultyDeliveries, Pausable},
    link::CallKind,
};
use crate::script::CrashSite;

/// The time at which a request was sent. The worker receives it in a dedicated header.
#[derive(Debug, Clone, Copy)]
pub struct SendTime {
    pub at: Timestamp,
    /// True if the sender was paused shortly before.
    pub was_paused: bool,
}

impl SendTime {
    const NAME: &str = "Simulated-Sent";

    fn header(self) -> (String, String) {
        let paused = if self.was_paused { "paused" } else { "awake" };
        (
            Self::NAME.to_owned(),
            format!("{} {paused}", self.at.as_millis()),
        )
    }

    pub fn of(headers: &[(String, String)]) -> Self {
        let value = headers.iter().find(|(name, _)| name == Self::NAME);
        let (at, paused) = value
            .and_then(|(_, value)| value.split_once(' '))
            .unwrap_or(("0", "paused"));
        Self {
            at: Timestamp::from_millis(at.parse().unwrap_or(0)),
            was_paused: paused == "paused",
        }
    }
}

pub struct FaultyJournal {
    memory: MemoryJournal,
    link: Arc<ProcessLink>,
}

impl FaultyJournal {
    pub fn new(link: Arc<ProcessLink>) -> Self {
        let memory = link.memory.clone();
        Self { memory, link }
    }

    /// Performs a read that only a stream leader can answer, and that therefore fails during an outage.
    async fn read_from_leader<T, E: From<Unavailable>>(
        &self,
        operation: &str,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let number = self.link.transmit_call(CallKind::Other).await;
        self.link.check_available(operation)?;
        let result = read.await;
        self.link.transmit_response(CallKind::Other, number).await;
        result
    }
}

#[async_trait]
impl Connection for FaultyJournal {
    async fn close(&self) {}

    fn epoch(&self) -> u64 {
        self.memory.epoch()
    }

    async fn reconnected(&self, epoch: u64) {
        self.memory.reconnected(epoch).await;
    }

    fn is_connected(&self) -> bool {
        !self.link.network.is_in_outage()
    }

    async fn has_external_backup(&self) -> bool {
        self.link.network.backup.get().is_some()
    }

    async fn await_backup(&self, limit: std::time::Duration) -> Option<bool> {
        let backup = self.link.network.backup.get()?;
        let number = self.link.transmit_call(CallKind::Other).await;
        let is_backed_up = backup.wait(limit).await;
        self.link.transmit_response(CallKind::Other, number).await;
        Some(is_backed_up)
    }

    /// Adds no latency, because the simulation never has an excessive backlog.
    async fn backlog(&self) -> Result<u64, Unavailable> {
        self.memory.backlog().await
    }
}

#[async_trait]
impl Aggregates for FaultyJournal {
    /// Returns true for odd seeds, so that both batched and individual appends are tested.
    fn supports_batches(&self) -> bool {
        self.link.network.seed % 2 == 1
    }

    /// Appends the events, and sometimes simulates a lost response by reporting only the first event as stored.
    /// More events may then be stored than the caller knows of.
    async fn append_all(
        &self,
        envelopes: &[Envelope],
        until: Option<Instant>,
    ) -> Result<usize, AppendAllError> {
        let stored = append_individually(self, envelopes, until).await?;
        let is_lost = stored > 1 && self.link.should_drop_response();
        Ok(if is_lost { 1 } else { stored })
    }

    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        let number = self.link.transmit_call(CallKind::Append).await;
        let unknown = || AppendError::Unavailable {
            subject: envelope.subject.to_string(),
            source: Unavailable::new("append an event", "there was no answer"),
        };
        let in_outage = self.link.network.is_in_outage();
        if in_outage && !self.link.is_stored_despite_failover(number) {
            self.link.transmit_response(CallKind::Other, number).await;
            return Err(unknown());
        }
        if self.link.network.is_full() {
            self.link.transmit_response(CallKind::Other, number).await;
            return Err(AppendError::Rejected {
                subject: envelope.subject.to_string(),
                reason: "there is no room".to_owned(),
            });
        }
        let stored = self.memory.append(envelope).await;
        if let Ok(_) | Err(AppendError::Conflict { .. }) = &stored {
            let (link, aggregate) = (&self.link, &envelope.subject.aggregate);
            link.network
                .record_race(link.instance, aggregate, stored.is_ok());
        }
        if stored.is_ok() && envelope.subject.event == EventName::SlotsUpdated {
            self.link.crash_if_armed(CrashSite::AfterSlotsStored);
        }
        if stored.is_ok() && envelope.subject.event == EventName::TaskCallRecorded {
            self.link.crash_if_armed(CrashSite::AfterCallRecorded);
        }
        let call = if stored.is_ok() {
            CallKind::Append
        } else {
            CallKind::Other
        };
        self.link.transmit_response(call, number).await;
        if in_outage || (stored.is_ok() && self.link.should_drop_response()) {
            return Err(unknown());
        }
        stored
    }

    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError> {
        let page = self.memory.page(aggregate, after);
        self.read_from_leader("load an aggregate", page).await
    }

    async fn load(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let number = self.link.transmit_call(CallKind::Other).await;
        if read == ReadConsistency::Confirmed {
            self.link.check_available("load an aggregate")?;
        }
        let loaded = self.memory.load(aggregate, read).await;
        self.link.transmit_response(CallKind::Other, number).await;
        loaded
    }

    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError> {
        let head = self.memory.head(aggregate);
        self.read_from_leader("read a head", head).await
    }

    /// Adds no latency, because the request that follows this one already does.
    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        self.memory.exists(aggregate).await
    }
}

#[async_trait]
impl Streams for FaultyJournal {
    fn stream_count(&self) -> StreamCount {
        self.memory.stream_count()
    }

    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable> {
        let last = self.memory.last_sequence(stream);
        self.read_from_leader("query the last sequence", last).await
    }

    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        let number = self.link.transmit_call(CallKind::Other).await;
        let read = self.memory.read(stream, after, max_events).await;
        self.link.transmit_response(CallKind::Other, number).await;
        read
    }

    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError> {
        let number = self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("follow")?;
        let tail = self.memory.tail(after, scope).await?;
        self.link.transmit_response(CallKind::Other, number).await;
        Ok(Box::new(Pausable::new(tail, &self.link)))
    }

    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable> {
        self.link.transmit_call(CallKind::Other).await;
        let deliveries = self.memory.consume(spec).await?;
        Ok(Box::new(FaultyDeliveries::new(deliveries, &self.link)))
    }
}

#[async_trait]
impl Timers for FaultyJournal {
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable> {
        let number = self.link.transmit_call(CallKind::Arm).await;
        self.link.check_available("arm a timer")?;
        if self.link.network.is_full() {
            self.link.transmit_response(CallKind::Other, number).await;
            return Err(Unavailable::new("arm a timer", "there is no room").permanent(true));
        }
        self.memory.arm(timer).await?;
        self.link.transmit_response(CallKind::Arm, number).await;
        Ok(())
    }

    async fn first_armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
        count: usize,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        let armed = self.memory.first_armed(service, workspace, key, count);
        self.read_from_leader("list timers", armed).await
    }

    async fn armed_keys(
        &self,
        service: Service,
        aggregate: &AggregateId,
    ) -> Result<Vec<String>, Unavailable> {
        self.read_from_leader("list timers", self.memory.armed_keys(service, aggregate))
            .await
    }

    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        let armed = self.memory.armed(service, workspace, key);
        self.read_from_leader("list timers", armed).await
    }
}

#[async_trait]
impl Objects for FaultyJournal {
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError> {
        self.link.transmit_call(CallKind::Other).await;
        self.memory.put_object(bytes).await
    }

    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        self.link.transmit_call(CallKind::Other).await;
        self.memory.get_object(digest).await
    }
}

#[async_trait]
impl Messaging for FaultyJournal {
    async fn request(&self, mut request: Request) -> Result<Reply, RequestError> {
        let at = self.link.network.now();
        let number = self.link.transmit_call(CallKind::Dispatch).await;
        let was_paused = self.link.was_recently_paused();
        request.headers.push(SendTime { at, was_paused }.header());
        let time_limit = request.timeout;
        let subject = request.subject.clone();
        let round_trip = async {
            let pending_reply = self.memory.request(request);
            // The process crashes once the worker has the request, regardless of the request's outcome.
            tokio::pin!(pending_reply);
            let reply = std::future::poll_fn(|context| {
                let polled = pending_reply.as_mut().poll(context);
                if polled.is_pending() {
                    self.link.crash_if_armed(CrashSite::AfterDispatch);
                }
                polled
            })
            .await;
            self.link.transmit_response(CallKind::Other, number).await;
            reply
        };
        if let Ok(reply) = tokio::time::timeout(time_limit, round_trip).await {
            return reply;
        }
        self.link.wait_until_running().await;
        Err(RequestError::Timeout {
            subject,
            timeout: time_limit,
        })
    }

    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable> {
        self.memory.serve(subject, queue).await
    }

    async fn announce_turn(&self, turn: &Turn) -> Result<(), Unavailable> {
        self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("announce a turn")?;
        self.memory.announce_turn(turn).await
    }

    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable> {
        let turns = self.memory.turns().await?;
        Ok(Box::new(Pausable::new(turns, &self.link)))
    }
}
