//! The NATS JetStream implementation of the log.
//!
//! * `options`, `connect`: broker connection settings and startup errors
//! * `link`: requests on the connection, supported by `call`, `headers`, `metadata`, `replies` and `suspend`
//! * `settings`, `versions`: the log's streams and the broker's capabilities
//! * `journal`: one process's handle to the log
//! * `append`: stores events individually (`publish`), in a group commit (`group`) or in a `pipeline`;
//!   `append_start` tracks the age of an append, and `group_client` groups appends for other connections
//! * `load`, `direct`, `archived`, `archived_windows`, `objects`: read live and archived histories, and large payloads
//! * `follow`, `consume`, `push_consumer`: stream readers and durable consumers; `shared_feed`: one reader for many short waits
//! * `archiver`: archives and purges old events; `servers`: server disk usage and versions
//! * `tier`: whether the log has a storage; `storage_admin`: gives it one; `index`, `segments`: find and read events there
//! * `shipper`, `recovery_point`, `cleaner`: the continuous backup; `backed_up`: its position; `comparison`: what only it has
//! * `erasure`: hides and deletes erased data
//! * `inbox`: messages published for intake; `outbox`: their outcomes; `snapshot`: stream backups in files
//! * `serve`, `external`, `worker_connections`: requests between services, callers and workers
//! * `scheduled_timers`: scheduled timers; `legacy_budgets`: budget totals stored by older versions
//! * `access`: the access log
//! * `time`: the broker's clock; `turns`: requests that another writer pause its appends
//! * `presence`: the status of each service according to the broker
//! * `health`, `health_denial`, `missing_consumers`: whether the log is usable; `inspect`: read-only inspection of a broker

mod access;
mod append;
mod append_start;
mod archived;
mod archived_windows;
mod archiver;
mod backed_up;
mod call;
mod cleaner;
mod comparison;
mod connect;
mod consume;
mod direct;
mod erasure;
mod external;
mod fetch;
mod follow;
mod group;
mod group_client;
mod head;
mod headers;
mod health;
mod health_denial;
mod inbox;
mod index;
mod inspect;
mod journal;
mod legacy_budgets;
mod link;
mod load;
mod metadata;
mod missing_consumers;
mod objects;
mod options;
mod outbox;
mod pipeline;
mod presence;
mod publish;
mod push_consumer;
mod recovery_point;
mod replicas;
mod replies;
mod scheduled_timers;
mod segments;
mod serve;
mod servers;
mod settings;
mod shared_feed;
mod shipper;
mod skill_call;
mod snapshot;
mod storage_admin;
mod suspend;
mod tier;
mod time;
mod turns;
mod versions;
mod worker_connections;
mod write_errors;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;
use bytes::Bytes;
pub use connection::{BrokerTls, BrokerUrl, headers::header_map, is_jwt_credentials};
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

use self::call::{CallError, with_retries};
pub use self::{
    archiver::{ArchiveProgress, Archiver, VerifiedRange, sealing::WindowSealer},
    cleaner::Cleaner,
    connect::{ConnectError, SettingMismatch},
    erasure::{Freeze, Sweeper},
    group::{CommitGuard as CommitTurn, CommitOutcome},
    group_client::{GroupAppendOutcome, GroupCommitClient},
    inbox::{ConnectionLosses, Inbox, UnparsableMessage},
    inspect::{BrokerInspector, UserAccess},
    journal::{JetStreamJournal, StreamSize},
    options::ConnectOptions,
    outbox::{Added, Fetches, Outbox, OutcomeConsumer},
    recovery_point::BackupStatus,
    servers::{Server, ServerDetails},
    settings::{InstallOptions, InstallReport, install},
    shipper::Shipper,
    snapshot::{Consumer, Recovery, RestoreMark, Snapshot, SnapshotClient, SnapshotError, Stage},
    storage_admin::{StorageAdmin, Succession},
};
use crate::{
    Aggregates, Connection, Messaging, Objects, Streams, Timers, Unavailable,
    access::AccessLog,
    append::{AppendAllError, AppendError},
    delivery::{ConsumerSpec, Deliveries},
    generation::{Fence, StorageError},
    health::HealthError,
    history::{LoadError, Page, ReadConsistency},
    layout::StreamCount,
    legacy_budgets::LegacyBudgetTotals,
    object::ObjectError,
    presence::Presence,
    read_cache::ReadCache,
    request::{Reply, Request, RequestError, Requests},
    stored::{Entry, Raw},
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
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

    async fn health_error(&self) -> Option<HealthError> {
        self.probe_health().await
    }

    async fn backlog(&self) -> Result<u64, Unavailable> {
        self.pending().await
    }

    async fn service_status(&self) -> BTreeMap<Service, Presence> {
        self.service_statuses().await
    }

    async fn has_subscriber(&self, subject: &str) -> Option<bool> {
        Some(presence::count_subscribers(&self.link, subject, 1).await? > 0)
    }

    fn access_log(&self) -> Option<&dyn AccessLog> {
        Some(self)
    }

    async fn fence(&self) -> Result<Option<Fence>, StorageError> {
        self.tier.fence(&self.link).await
    }

    async fn require_whole_log(&self) -> Result<(), StorageError> {
        self.compare_with_backup().await
    }

    async fn has_external_backup(&self) -> bool {
        // A directory that does not respond is on another machine.
        let checking = tokio::time::timeout(
            std::time::Duration::from_secs(1),
            self.tier.may_outlast_broker(),
        );
        checking.await.unwrap_or(true)
    }

    async fn await_backup(&self, limit: std::time::Duration) -> Option<bool> {
        if !self.has_external_backup().await {
            return None;
        }
        let backed_up = tokio::time::timeout(limit, self.until_backed_up()).await;
        Some(backed_up.is_ok())
    }

    async fn is_republished(&self) -> Result<bool, Unavailable> {
        settings::is_catalogue_republished(&self.link)
            .await
            .map_err(|error| Unavailable::new("read the catalog's settings", error))
    }

    async fn hidden(&self) -> Result<crate::erased::Hidden, Unavailable> {
        self.confirmed_hidden().await
    }

    async fn close(&self) {
        if let Some(groups) = &self.groups {
            groups.close().await;
        }
        self.external.close().await;
        self.link.close().await;
    }
}

#[async_trait]
impl Aggregates for JetStreamJournal {
    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        self.append_event(envelope).await
    }

    fn supports_batches(&self) -> bool {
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
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        self.load_events(aggregate, read).await
    }

    async fn load_before(
        &self,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        self.events_before(aggregate, version).await
    }

    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError> {
        self.load_page(aggregate, after).await
    }

    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError> {
        self.load_head(aggregate).await
    }

    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        self.is_stored(aggregate).await
    }

    async fn was_created(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        let stream = self.count.stream_of(aggregate);
        Ok(self.leader_head(aggregate, stream).await?.is_some())
    }

    async fn legacy_budget_totals(
        &self,
        workspace: &WorkspaceId,
        ids: &[Digest],
    ) -> Result<LegacyBudgetTotals, Unavailable> {
        self.read_totals(workspace, ids).await.map_err(|error| {
            let is_permanent = !error.is_transient();
            Unavailable::new("read budget totals", error).permanent(is_permanent)
        })
    }

    fn stores_budgets(&self) -> bool {
        self.stores_budgets
    }

    async fn latest(
        &self,
        aggregate: &AggregateId,
        count: usize,
    ) -> Result<Vec<RecordedEvent>, LoadError> {
        self.load_latest(aggregate, count).await
    }
}

#[async_trait]
impl Streams for JetStreamJournal {
    async fn rejections(
        &self,
        workspace: &WorkspaceId,
        after: u64,
        max: usize,
    ) -> Result<Vec<(u64, crate::inbox::InboxRejection)>, Unavailable> {
        let hidden = self.confirmed_hidden().await?;
        inbox::rejections(&self.link, &hidden, workspace, after, max).await
    }

    fn read_cache(&self) -> Arc<ReadCache> {
        Arc::clone(&self.read_cache)
    }

    fn stream_count(&self) -> StreamCount {
        self.count
    }

    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable> {
        Ok(self.live_range(stream).await?.last_seq)
    }

    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        self.read_after(stream, after, max_events).await
    }

    async fn fetch(
        &self,
        stream: StreamId,
        sequences: BTreeSet<u64>,
    ) -> Result<BTreeMap<u64, Raw>, Unavailable> {
        self.fetch_messages(stream, sequences).await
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
        let operation = || format!("schedule timer `{}`", timer.key);
        let now = self.time.now(&self.link).await;
        let now = now.map_err(|error| Unavailable::new(operation(), error))?;
        let schedule = format!("@at {}", now.plus_ms(timer.after_ms));
        let target = timer.due_subject();
        let mut headers = vec![
            ("Nats-Schedule", schedule.as_str()),
            ("Nats-Schedule-Target", target.as_str()),
        ];
        if timer.keep_existing {
            headers.push(("Nats-Expected-Last-Subject-Sequence", "0"));
        }
        let subject = timer.armed_subject();
        let payload = Bytes::from(timer.to_bytes());
        let armed = with_retries(self.append_deadline, || {
            publish::arm(&self.link, &subject, &headers, payload.clone())
        });
        match armed.await {
            Ok(()) => Ok(()),
            Err(error) => {
                let is_permanent = !error.is_transient();
                Err(Unavailable::new(operation(), error).permanent(is_permanent))
            }
        }
    }

    async fn first_armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
        count: usize,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        self.first_executions_with_timer(service, workspace, key, count)
            .await
    }

    async fn armed_keys(
        &self,
        service: Service,
        aggregate: &AggregateId,
    ) -> Result<Vec<String>, Unavailable> {
        self.timer_keys(service, aggregate).await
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
        self.put(Digest::of(&bytes), bytes).await
    }

    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        self.get(digest).await
    }
}

#[async_trait]
impl Messaging for JetStreamJournal {
    async fn request(&self, request: Request) -> Result<Reply, RequestError> {
        self.external.request(request).await
    }

    async fn response_lost(&self, subject: &str, since: Instant) {
        self.external.response_lost(subject, since).await;
    }

    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable> {
        serve::serve(&self.link, subject, queue).await
    }

    async fn broadcast(&self, subject: String, payload: bytes::Bytes) -> Result<(), Unavailable> {
        let sent = self.link.send(subject, None, payload).await;
        sent.map_err(|error| Unavailable::new("inform the other replicas", error))
    }

    async fn announce_turn(&self, turn: &Turn) -> Result<(), Unavailable> {
        turns::announce(&self.link, turn).await
    }

    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable> {
        let turns = turns::listen(&self.link).await?;
        // Wait for a round trip, so that no later `Turn` message can be missed. The broker processes a
        // connection's messages in order, so its response proves that the subscription is active.
        self.live_range(StreamId::Catalogue).await?;
        Ok(turns)
    }
}

impl From<CallError> for ObjectError {
    fn from(error: CallError) -> Self {
        Self::Unavailable(Unavailable::new("access the object store", error))
    }
}
