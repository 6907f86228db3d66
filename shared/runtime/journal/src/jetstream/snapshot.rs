//! Stream snapshots: the broker exports streams to files and restores them, preserving message sequences.
//!
//! The last sequence of a snapshot is fixed when the snapshot is requested. Any message that is deleted during the
//! export may be missing from it. [`Stage`] explains why the streams of a log are still mutually consistent.
//!
//! * `copy`: copies streams directly to another broker
//! * `filter`: searches or rewrites a snapshot; `format`: its encoding; `redaction`: the changes of an erasure
//! * `restore`: creates streams from snapshots; `mark`: identifies an unfinished restore or a drill
//! * `queues`: the snapshots of the continuous backup; `recovery`: creates streams from that backup

mod copy;
mod erasure_count;
mod filter;
mod format;
mod mark;
mod queues;
mod recovery;
mod redaction;
mod restore;

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use connection::version::is_new_enough;
use contracts::{
    caller::OUTCOME_STREAM_PREFIX, event::Service, operations::access::AccessRecord,
    position::StreamId,
};
use futures::StreamExt as _;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

pub use self::{mark::RestoreMark, recovery::Recovery};
use super::{
    access,
    call::{CallError, READ_TIMEOUT, parse_response, with_retries},
    connect::{ConnectError, open},
    link::Link,
    options::ConnectOptions,
    settings::{INSUFFICIENT_STORAGE, binding_of, ensure_optional_streams, set_binding},
};
use crate::layout::{
    ACCESS, ARCHIVE, INBOX, LEGACY_BUDGETS, OBJECTS, REJECTED, StreamCount, TIMERS,
};
use crate::{
    Unavailable,
    delivery::{log_consumers, name_for},
    erased::Redaction,
    generation::{Binding, StorageError},
};

/// The oldest broker version that fixes a snapshot's last sequence at the start of the export. Older versions copy
/// their files while the files are changing.
const OLDEST_WITH_SNAPSHOTS: (u32, u32) = (2, 15);

/// The timeout for each response and each chunk of a snapshot. The broker itself gives up after 5 s without a
/// response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of unacknowledged bytes that the broker sends. Up to 64 streams are exported concurrently.
const UNACKNOWLEDGED_BYTES_MAX: usize = 1024 * 1024;

/// The common prefix of the names of the streams in a backup, except the access log's.
const STREAM_PREFIX: &str = "CONTROL_PLANE";

fn is_own_stream(name: &str) -> bool {
    name.starts_with(STREAM_PREFIX) || name.starts_with(OUTCOME_STREAM_PREFIX) || name == ACCESS
}

#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error(
        "the broker is nats-server {found}, but backups require 2.15 or newer: upgrade it first"
    )]
    TooOld { found: String },
    #[error(
        "the broker does not have enough storage to {doing}: use a larger disk, or raise `max_file_store` \
         in the broker's `jetstream` block"
    )]
    InsufficientStorage { doing: String },
    #[error("the broker failed to {doing}")]
    Broker {
        doing: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("the stream `{stream}` changed while it was being copied")]
    Changed { stream: String },
    #[error(transparent)]
    File(#[from] io::Error),
}

impl From<SnapshotError> for StorageError {
    fn from(error: SnapshotError) -> Self {
        Unavailable::new("copy a stream", error).into()
    }
}

/// A stream's position in the export order of an online backup.
///
/// A service stores the effects of a message before deleting it, so queues are exported before the streams that
/// record their effects: inboxes, then rejections and timers, then the log. An event is archived before it is
/// purged, so the archive follows the log. Events refer to the catalog and to large payloads, so those come last.
/// Budget totals are stored before the verdicts that they count, so they also follow the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Inboxes,
    /// Rejected messages, outcomes and timers.
    RejectionsAndTimers,
    Log,
    Archive,
    Catalogue,
    Objects,
    /// The access log and the shared state.
    Independent,
}

impl Stage {
    pub fn of(stream: &str) -> Self {
        match stream {
            TIMERS | REJECTED => Self::RejectionsAndTimers,
            inbox if inbox.starts_with(INBOX) => Self::Inboxes,
            outbox if outbox.starts_with(OUTCOME_STREAM_PREFIX) => Self::RejectionsAndTimers,
            ARCHIVE | LEGACY_BUDGETS => Self::Archive,
            OBJECTS => Self::Objects,
            ACCESS | contracts::shared_state::STREAM => Self::Independent,
            catalogue if catalogue == StreamId::Catalogue.name() => Self::Catalogue,
            _ => Self::Log,
        }
    }
}

/// The metadata of an exported stream that the snapshot data does not contain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Snapshot {
    pub stream: String,
    config: Value,
    state: Value,
    /// The first unpurged sequence after the export finished. Messages before it may be missing from the snapshot.
    live_from: u64,
    consumers: Vec<Consumer>,
}

/// The state of a durable consumer before any stream was exported.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Consumer {
    name: String,
    config: Value,
    /// The sequence up to which everything was acknowledged.
    acknowledged: u64,
    #[serde(skip)]
    has_backlog: bool,
    #[serde(skip)]
    is_connected: bool,
}

#[derive(Deserialize)]
struct ConsumerInfo {
    name: String,
    config: Value,
    ack_floor: Floor,
    num_pending: u64,
    num_ack_pending: u64,
    num_waiting: u64,
    #[serde(default)]
    push_bound: bool,
}

#[derive(Deserialize)]
struct Floor {
    stream_seq: u64,
}

impl From<ConsumerInfo> for Consumer {
    fn from(info: ConsumerInfo) -> Self {
        Self {
            name: info.name,
            config: info.config,
            acknowledged: info.ack_floor.stream_seq,
            has_backlog: info.num_pending + info.num_ack_pending > 0,
            is_connected: info.push_bound || info.num_waiting > 0,
        }
    }
}

impl Consumer {
    /// Returns the first sequence that `service` may not have processed, if this is one of its consumers.
    pub fn unprocessed_from(&self, service: Service) -> Option<u64> {
        (self.has_backlog && self.name.starts_with(service.as_str()))
            .then_some(self.acknowledged + 1)
    }

    /// Returns whether a service is waiting for messages.
    pub fn is_connected(&self) -> bool {
        self.is_connected
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
struct State {
    first_seq: u64,
    last_seq: u64,
    messages: u64,
}

impl Snapshot {
    /// Returns the number of messages.
    pub fn messages(&self) -> u64 {
        let messages = self.state.get("messages").and_then(Value::as_u64);
        messages.unwrap_or_default()
    }

    /// Returns the same snapshot with a different replica count.
    #[must_use]
    pub fn with_replicas(mut self, replicas: u8) -> Self {
        if let Value::Object(config) = &mut self.config {
            config.insert("num_replicas".to_owned(), json!(replicas));
        }
        self
    }

    /// Removes and returns the log's storage, which the archive's stream names. A restored log must not write to the
    /// generation of the original.
    pub fn take_binding(&mut self) -> Result<Option<Binding>, StorageError> {
        let binding = binding_of(self.config.get("metadata"))?;
        if binding.is_some()
            && let Value::Object(config) = &mut self.config
        {
            set_binding(config, None);
        }
        Ok(binding)
    }

    /// Returns `true` if the stream name is valid for a control plane stream.
    pub fn has_valid_name(&self) -> bool {
        let is_allowed =
            |character: char| character.is_ascii_alphanumeric() || matches!(character, '_' | '-');
        is_own_stream(&self.stream) && self.stream.chars().all(is_allowed)
    }
}

/// Exports and restores streams.
pub struct SnapshotClient {
    link: Link,
    redaction: Option<Arc<Redaction>>,
}

impl SnapshotClient {
    pub async fn open(options: &ConnectOptions) -> Result<Self, ConnectError> {
        Ok(Self::on(open(options).await?))
    }

    pub(super) fn on(link: Link) -> Self {
        Self {
            link,
            redaction: None,
        }
    }

    /// Fails if the broker has streams that it cannot open, which [`Self::streams`] omits.
    pub async fn require_readable_store(&self) -> Result<(), ConnectError> {
        super::write_errors::require_readable_store(&self.link).await
    }

    /// Returns the broker version, or an error if it is too old.
    pub fn version(&self) -> Result<String, SnapshotError> {
        let found = self.link.client.server_info().version;
        if is_new_enough(&found, OLDEST_WITH_SNAPSHOTS) {
            Ok(found)
        } else {
            Err(SnapshotError::TooOld { found })
        }
    }

    pub fn is_clustered(&self) -> bool {
        self.link.client.server_info().cluster.is_some()
    }

    /// Lists the names of the streams that belong in a backup, ordered by [`Stage`].
    pub async fn streams(&self) -> Result<Vec<String>, SnapshotError> {
        let mut names = self.stream_names().await?;
        names.retain(|name| is_own_stream(name));
        names.sort_by_key(|name| (Stage::of(name), name.clone()));
        Ok(names)
    }

    async fn stream_names(&self) -> Result<Vec<String>, SnapshotError> {
        #[derive(Deserialize)]
        struct Page {
            total: usize,
            streams: Option<Vec<String>>,
        }
        let mut names = Vec::new();
        loop {
            let request = json!({ "offset": names.len() });
            let page: Page = self.call_api("STREAM.NAMES", &request).await?;
            let found = page.streams.unwrap_or_default();
            let is_last = found.is_empty() || names.len() + found.len() >= page.total;
            names.extend(found);
            if is_last {
                return Ok(names);
            }
        }
    }

    /// Lists the durable consumers of a stream. Call this before exporting any stream, so that the snapshots
    /// include the effects of everything that was acknowledged.
    pub async fn consumers(&self, stream: &str) -> Result<Vec<Consumer>, SnapshotError> {
        #[derive(Deserialize)]
        struct Page {
            total: usize,
            consumers: Option<Vec<ConsumerInfo>>,
            /// Consumers whose leaders did not respond.
            missing: Option<Vec<String>>,
        }
        // A work queue contains only unacknowledged messages, so its consumers have no position to save.
        if !matches!(Stage::of(stream), Stage::Log | Stage::Catalogue) {
            return Ok(Vec::new());
        }
        let operation = format!("CONSUMER.LIST.{stream}");
        let mut consumers = Vec::new();
        let mut seen = 0;
        loop {
            let request = json!({ "offset": seen });
            let attempt = with_retries(READ_TIMEOUT, async || {
                let page: Page = self.link.api(&operation, &request).await?;
                match page.missing.as_deref() {
                    None | Some([]) => Ok(page),
                    // Retry, because a consumer currently has no leader and is missing from the list.
                    Some(_) => Err(CallError::NoResponders),
                }
            });
            let page = attempt.await;
            let page =
                page.map_err(|error| broker_error(&format!("handle `{operation}`"), error))?;
            let found = page.consumers.unwrap_or_default();
            seen += found.len();
            let is_last = found.is_empty() || seen >= page.total;
            let durable = found
                .into_iter()
                .filter(|it| it.config.get("durable_name").is_some());
            consumers.extend(durable.map(Consumer::from));
            if is_last {
                return Ok(consumers);
            }
        }
    }

    /// Like [`Self::consumers`], but asks for those of this release by name. A user that may create consumers must not
    /// list them, because it could then modify those of other readers.
    pub async fn service_consumers(&self, stream: &str) -> Result<Vec<Consumer>, SnapshotError> {
        let mut consumers = Vec::new();
        for (service, purpose, event) in log_consumers() {
            let stage = if event.aggregate().in_catalogue() {
                Stage::Catalogue
            } else {
                Stage::Log
            };
            if Stage::of(stream) == stage {
                let name = name_for(service, purpose, event);
                let info = self
                    .link
                    .consumer::<ConsumerInfo>(stream, &name, READ_TIMEOUT)
                    .await;
                let info = info.map_err(|error| {
                    broker_error(&format!("describe the consumer `{name}`"), error)
                })?;
                consumers.extend(info.map(Consumer::from));
            }
        }
        Ok(consumers)
    }

    /// Exports a stream without its consumers.
    pub async fn export(
        &self,
        stream: &str,
        consumers: Vec<Consumer>,
        into: &mut (dyn AsyncWrite + Send + Unpin),
    ) -> Result<Snapshot, SnapshotError> {
        self.export_and_announce(stream, consumers, into, |_| {})
            .await
    }

    async fn export_unchanged(
        &self,
        stream: &str,
        consumers: Vec<Consumer>,
        into: &mut (dyn AsyncWrite + Send + Unpin),
        announce: impl FnOnce(&Snapshot),
    ) -> Result<Snapshot, SnapshotError> {
        #[derive(Deserialize)]
        struct Begun {
            config: Value,
            state: Value,
        }
        let failed = |error: CallError| broker_error(&format!("back up `{stream}`"), error);
        let subject = format!("$JS.API.STREAM.SNAPSHOT.{stream}");
        // Each attempt has its own inbox, so that the chunks of two snapshots cannot mix.
        let begun = with_retries(RESPONSE_TIMEOUT, async || {
            let reconnections = self.link.reconnections();
            let (inbox, chunks) = self.link.inbox("").await?;
            let request = json!({
                "deliver_subject": inbox,
                "no_consumers": true,
                "window_size": UNACKNOWLEDGED_BYTES_MAX,
            });
            let request = request.to_string().into();
            let response = self.link.call_within(RESPONSE_TIMEOUT, &subject, request);
            let begun: Begun = parse_response(&response.await?.payload)?;
            Ok((begun, chunks, reconnections))
        });
        let (Begun { config, state }, mut chunks, mut reconnections) =
            begun.await.map_err(failed)?;
        let snapshot = Snapshot {
            stream: stream.to_owned(),
            config,
            state,
            live_from: 0,
            consumers,
        };
        announce(&snapshot);
        loop {
            let chunk = tokio::select! {
                chunk = timeout(RESPONSE_TIMEOUT, chunks.next()) => chunk.ok().flatten(),
                () = reconnections.next() => return Err(failed(CallError::Reconnected)),
            };
            let chunk = chunk.ok_or_else(|| failed(CallError::Timeout))?;
            if chunk.payload.is_empty() {
                if chunk.status.is_none_or(|status| status.is_success()) {
                    break;
                }
                let reason = chunk.description.unwrap_or_default();
                return Err(failed(CallError::UnexpectedResponse(reason)));
            }
            into.write_all(&chunk.payload).await?;
            if let Some(reply) = chunk.reply {
                let sent = self.link.send(reply.to_string(), None, Bytes::new());
                sent.await.map_err(failed)?;
            }
        }
        into.flush().await?;
        Ok(Snapshot {
            live_from: self.state(stream).await?.first_seq,
            ..snapshot
        })
    }

    async fn state(&self, stream: &str) -> Result<State, SnapshotError> {
        #[derive(Deserialize)]
        struct Info {
            state: State,
        }
        let info: Info = self
            .call_api(&format!("STREAM.INFO.{stream}"), &Value::Null)
            .await?;
        Ok(info.state)
    }

    /// Creates the streams that a restored backup did not contain.
    pub async fn ensure_optional_streams(&self, count: StreamCount) -> Result<(), ConnectError> {
        ensure_optional_streams(&self.link, count).await
    }

    /// Stores the record of a backup or restore. See [`crate::access::AccessLog::store`].
    pub async fn record_access(
        &self,
        id: &str,
        record: &AccessRecord,
    ) -> Result<(), SnapshotError> {
        let stored = with_retries(READ_TIMEOUT, || access::store(&self.link, id, record)).await;
        stored.map_err(|error| broker_error("write to the access log", error))
    }

    pub async fn close(&self) {
        self.link.close().await;
    }

    /// Sends a read-only or idempotent API request, with retries.
    async fn call_api<T: DeserializeOwned>(
        &self,
        operation: &str,
        request: &Value,
    ) -> Result<T, SnapshotError> {
        let response = self.link.api_with_retries(operation, request, READ_TIMEOUT);
        let response = response.await;
        response.map_err(|error| broker_error(&format!("handle `{operation}`"), error))
    }
}

fn broker_error(doing: &str, error: CallError) -> SnapshotError {
    let doing = doing.to_owned();
    if error.api_code() == Some(INSUFFICIENT_STORAGE) {
        return SnapshotError::InsufficientStorage { doing };
    }
    SnapshotError::Broker {
        doing,
        source: error.into(),
    }
}
