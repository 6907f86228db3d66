//! One process's handle to the log: its connection and the broker's known capabilities.

use std::{sync::Arc, time::Duration};

use contracts::position::StreamId;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Semaphore;

use super::{
    call::READ_TIMEOUT,
    connect::{ConnectError, open},
    erasure::Overlay,
    external::ExternalConnection,
    group::{CommitOutcome, GroupCommitter},
    link::Link,
    missing_consumers::MissingConsumers,
    options::ConnectOptions,
    settings::{self, LogProperties},
    shared_feed::SharedFeeds,
    tier::Tier,
    time::BrokerTime,
};
use crate::{
    Unavailable, archive::WindowSize, broker::Durability, layout::StreamCount,
    read_cache::ReadCache,
};

/// The limit on in-flight read responses for this process, in units of `PAGE_BYTES`. The broker closes a connection
/// with 64 MiB of pending data, and each process reads many histories concurrently.
pub(super) const IN_FLIGHT_PAGES_MAX: u32 = 64;

/// One process's handle to the log. It reconnects automatically until dropped.
pub struct JetStreamJournal {
    pub(super) link: Link,
    pub(super) count: StreamCount,
    pub(super) window: WindowSize,
    pub(super) append_deadline: Duration,
    /// The group commit queues, if group commit is enabled.
    pub(super) groups: Option<Arc<GroupCommitter>>,
    /// Whether the events of one decision may be sent as a pipeline.
    pub(super) pipelines: bool,
    pub(super) stores_budgets: bool,
    /// Permits for in-flight read responses.
    pub(super) read_permits: Arc<Semaphore>,
    pub(super) time: Arc<BrokerTime>,
    pub(super) external: Arc<ExternalConnection>,
    pub(super) missing_consumers: MissingConsumers,
    pub(super) tier: Arc<Tier>,
    pub(super) overlay: Arc<Overlay>,
    pub(super) read_cache: Arc<ReadCache>,
    pub(super) feeds: Arc<SharedFeeds>,
}

impl JetStreamJournal {
    /// Connects to the broker. Fails if the broker is too old, or if the streams differ from those that
    /// [`install`] creates.
    pub async fn connect(options: &ConnectOptions) -> Result<Self, ConnectError> {
        let link = open(options).await?;
        let LogProperties {
            window,
            pipelines,
            stores_budgets,
            non_durable_version: forgetful,
        } = settings::verify(&link, options.streams).await?;
        let groups = match options.durability {
            Durability::Process => None,
            Durability::Disk => {
                if let Some(version) = forgetful {
                    tracing::warn!(
                        version,
                        "durability `disk` requires nats-server 2.15 or newer on every server: this version \
                         may lose acknowledged events on power loss despite fsync"
                    );
                }
                let streams = options.streams.streams();
                Some(Arc::new(GroupCommitter::start(&link, streams, pipelines)))
            }
        };
        Ok(Self {
            link,
            groups,
            pipelines,
            stores_budgets,
            read_permits: Arc::new(Semaphore::new(IN_FLIGHT_PAGES_MAX as usize)),
            count: options.streams,
            window,
            append_deadline: options.append_deadline,
            time: Arc::default(),
            external: Arc::new(ExternalConnection::new(options)),
            missing_consumers: MissingConsumers::default(),
            tier: Arc::default(),
            overlay: Arc::default(),
            read_cache: Arc::default(),
            feeds: Arc::default(),
        })
    }
}

/// The range of sequences that a stream currently stores, excluding purged events.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct LiveRange {
    /// The first stored sequence, or one more than the last sequence if the stream is empty.
    pub first_seq: u64,
    pub last_seq: u64,
}

/// The size of a stream.
#[derive(Debug, Clone, Copy, Deserialize)]
pub struct StreamSize {
    /// The last sequence, which equals the number of events ever stored.
    pub last_seq: u64,
    /// The number of events that have not been purged.
    pub messages: u64,
    pub bytes: u64,
}

impl JetStreamJournal {
    /// Reads the first and last sequence of a stream from its leader.
    pub(super) async fn live_range(&self, stream: StreamId) -> Result<LiveRange, Unavailable> {
        #[derive(Deserialize)]
        struct Info {
            state: LiveRange,
        }
        let name = stream.name();
        let operation = format!("STREAM.INFO.{name}");
        let info: Result<Info, _> = self
            .link
            .api_with_retries(&operation, &Value::Null, READ_TIMEOUT)
            .await;
        info.map(|info| info.state).map_err(|error| {
            Unavailable::new(format!("query the last sequence of `{name}`"), error)
        })
    }

    pub async fn size(&self, stream: StreamId) -> Result<StreamSize, Unavailable> {
        #[derive(Deserialize)]
        struct Info {
            state: StreamSize,
        }
        let operation = format!("STREAM.INFO.{}", stream.name());
        let info: Result<Info, _> = self
            .link
            .api_with_retries(&operation, &Value::Null, READ_TIMEOUT)
            .await;
        match info {
            Ok(Info { state }) => Ok(state),
            Err(error) => Err(Unavailable::new("query the size of a stream", error)),
        }
    }

    /// Registers a callback that receives the event count and outcome of each group commit, for metrics. Only the
    /// first registration takes effect.
    pub fn observe_group_commits(
        &self,
        observer: impl Fn(u32, CommitOutcome) + Send + Sync + 'static,
    ) {
        if let Some(groups) = &self.groups {
            let _ = groups.observer.set(Box::new(observer));
        }
    }

    /// Returns `true` if the broker requires authentication and can therefore distinguish its users.
    pub fn requires_auth(&self) -> bool {
        self.link.client.server_info().auth_required
    }
}
