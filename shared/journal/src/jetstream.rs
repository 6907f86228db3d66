//! The NATS JetStream implementation of the log.
//!
//! * `options`, `connect`: broker connection settings and startup errors
//! * `link`: the connection, with request support in `call`, `headers`, `delivered`, `replies` and `pulse`
//! * `settings`, `versions`: the log's streams and the broker's capabilities
//! * `journal`: one process's handle to the log
//! * `append`: stores events individually (`publish`), in a group commit (`group`) or in a `pipeline`; `begun`
//!   tracks the age of an append, and `gathering` groups appends for other connections
//! * `load`, `direct`, `archived`, `objects`: read live and archived histories, and large payloads
//! * `follow`, `consume`, `pushed`: stream readers and durable consumers
//! * `archiver`: seals and purges windows of the log; `servers`: server disk usage and versions
//! * `inbox`: messages published for intake; `snapshot`: stream backups in files
//! * `serve`, `caller`, `outside`, `listeners`: requests between services, callers and workers
//! * `armed`: scheduled timers; `spent`: budget totals
//! * `time`, `turns`: the broker's clock, and turn-taking between processes
//! * `presence`: the status of each service according to the broker
//! * `fault`, `missing`: whether the log is usable; `visit`: read-only inspection of a broker

mod append;
mod archived;
mod archiver;
mod armed;
mod begun;
mod call;
mod caller;
mod connect;
mod consume;
mod delivered;
mod direct;
mod fault;
mod follow;
mod gathering;
mod group;
mod headers;
mod inbox;
mod journal;
mod link;
mod listeners;
mod load;
mod missing;
mod objects;
mod options;
mod outside;
mod pipeline;
mod presence;
mod publish;
mod pulse;
mod pushed;
mod replies;
mod serve;
mod servers;
mod settings;
mod snapshot;
mod spent;
mod time;
mod turns;
mod versions;
mod visit;

use std::collections::BTreeMap;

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

use self::call::{CallError, patiently};
use crate::{
    Aggregates, Connection, Messaging, Objects, Streams, Timers, Unavailable,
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

pub use self::{
    archiver::{Archiver, Standing, Verified, sealing::Sealing},
    caller::Caller,
    connect::{ConnectError, Difference},
    gathering::{Gathered, Gathering},
    group::{Fate, Turn as CommitTurn},
    headers::header_map,
    inbox::{Inbox, Losses, Refusals, Unread},
    journal::{JetStreamJournal, Size},
    options::{BrokerTls, ConnectOptions, is_jwt_credentials},
    servers::{Described, Server},
    settings::{InstallOptions, Installed, install},
    snapshot::{Consumer, Keeper, Snapshot, SnapshotError, Stage},
    visit::{Rights, Visit},
};

#[async_trait]
impl Connection for JetStreamJournal {
    fn epoch(&self) -> u64 {
        self.link.epoch()
    }

    async fn reconnected(&self, epoch: u64) {
        self.link.reconnected(epoch).await;
    }

    fn is_connected(&self) -> bool {
        self.link.is_connected()
    }

    async fn fault(&self) -> Option<Fault> {
        self.find_fault().await
    }

    async fn waiting(&self) -> Result<u64, Unavailable> {
        self.pending().await
    }

    async fn presence(&self) -> BTreeMap<Service, Presence> {
        self.presences().await
    }

    async fn close(&self) {
        if let Some(groups) = &self.groups {
            groups.close().await;
        }
        self.outside.close().await;
        self.link.close().await;
    }
}

#[async_trait]
impl Aggregates for JetStreamJournal {
    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        self.append_event(envelope).await
    }

    fn gathers(&self) -> bool {
        self.groups.is_some() || self.pipelines
    }

    async fn append_all(
        &self,
        envelopes: &[Envelope],
        until: Option<Instant>,
    ) -> Result<usize, AppendAllError> {
        self.append_events(envelopes, until).await
    }

    async fn load(
        &self,
        aggregate: &AggregateId,
        read: Read,
    ) -> Result<Vec<(Position, Recorded)>, LoadError> {
        self.load_events(aggregate, read).await
    }

    async fn before(
        &self,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<Vec<(Position, Recorded)>, LoadError> {
        self.events_before(aggregate, version).await
    }

    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError> {
        self.page_of(aggregate, after).await
    }

    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError> {
        self.head_of(aggregate).await
    }

    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        self.is_stored(aggregate).await
    }

    async fn spent(
        &self,
        workspace: &WorkspaceId,
        ids: &[Digest],
    ) -> Result<SpentTotals, Unavailable> {
        self.read_totals(workspace, ids).await.map_err(|error| {
            let refused = !error.is_transient();
            Unavailable::new("read budget totals", error).refused(refused)
        })
    }

    fn stores_budgets(&self) -> bool {
        self.stores_budgets
    }

    async fn latest(
        &self,
        aggregate: &AggregateId,
        count: usize,
    ) -> Result<Vec<Recorded>, LoadError> {
        self.latest_of(aggregate, count).await
    }
}

#[async_trait]
impl Streams for JetStreamJournal {
    fn stream_count(&self) -> StreamCount {
        self.count
    }

    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable> {
        Ok(self.ends_of(stream).await?.last_seq)
    }

    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        self.read_after(stream, after, max_events).await
    }

    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError> {
        self.follow(after, scope).await
    }

    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable> {
        self.consume_durably(spec).await
    }
}

#[async_trait]
impl Timers for JetStreamJournal {
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable> {
        let doing = || format!("schedule timer `{}`", timer.key);
        let now = self.time.now(&self.link).await;
        let now = now.map_err(|error| Unavailable::new(doing(), error))?;
        let schedule = format!("@at {}", now.plus_ms(timer.after_ms));
        let target = timer.due_subject();
        let mut headers = vec![
            ("Nats-Schedule", schedule.as_str()),
            ("Nats-Schedule-Target", target.as_str()),
        ];
        if timer.stays {
            headers.push(("Nats-Expected-Last-Subject-Sequence", "0"));
        }
        let subject = timer.armed_subject();
        let payload = Bytes::from(timer.to_bytes());
        let armed = patiently(self.append_deadline, || {
            publish::arm(&self.link, &subject, &headers, payload.clone())
        });
        match armed.await {
            Ok(()) => Ok(()),
            Err(error) => {
                let refused = !error.is_transient();
                Err(Unavailable::new(doing(), error).refused(refused))
            }
        }
    }

    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        self.executions_with_timer(service, workspace, key).await
    }
}

#[async_trait]
impl Objects for JetStreamJournal {
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError> {
        self.put(bytes).await
    }

    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        self.get(digest).await
    }
}

#[async_trait]
impl Messaging for JetStreamJournal {
    async fn request(&self, request: Request) -> Result<Reply, RequestError> {
        self.outside.request(request).await
    }

    async fn answer_lost(&self, subject: &str) {
        self.outside.answer_lost(subject).await;
    }

    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable> {
        serve::serve(&self.link, subject, queue).await
    }

    async fn tell_turn(&self, turn: &Turn) -> Result<(), Unavailable> {
        turns::tell(&self.link, turn).await
    }

    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable> {
        let turns = turns::listen(&self.link).await?;
        // The broker processes a connection's messages in order. Once it responds to this request, the
        // subscription is active and no later turn can be missed.
        self.ends_of(StreamId::Catalogue).await?;
        Ok(turns)
    }
}

impl From<CallError> for ObjectError {
    fn from(error: CallError) -> Self {
        Self::Unavailable(Unavailable::new("access the object store", error))
    }
}
