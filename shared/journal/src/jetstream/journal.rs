//! The log as seen by one process: its connection, and what it knows of the broker.

use std::{sync::Arc, time::Duration};

use contracts::position::StreamId;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Semaphore;

use super::{
    call::READ_PATIENCE,
    connect::{ConnectError, open},
    group::{Fate, Groups},
    link::Link,
    missing::Missing,
    options::ConnectOptions,
    outside::Outside,
    settings::{self, Log},
    time::BrokerTime,
};
use crate::{Unavailable, archive::WindowSize, broker::Durability, layout::StreamCount};

/// The limit for pending answers to this process, in pages. The broker closes a connection on which 64 MiB
/// wait, and each process reads many histories at once.
pub(super) const PAGES_AT_ONCE: u32 = 64;

/// The log as seen by one process. It reconnects for as long as it exists.
pub struct JetStreamJournal {
    pub(super) link: Link,
    pub(super) count: StreamCount,
    pub(super) window: WindowSize,
    pub(super) append_deadline: Duration,
    /// Present if appends are gathered.
    pub(super) groups: Option<Arc<Groups>>,
    /// True if the events of one decision may be sent as one pipeline.
    pub(super) pipelines: bool,
    pub(super) stores_budgets: bool,
    /// Permits for pending answers to reads.
    pub(super) reading: Arc<Semaphore>,
    pub(super) time: Arc<BrokerTime>,
    pub(super) outside: Arc<Outside>,
    pub(super) missing: Missing,
}

impl JetStreamJournal {
    /// Connects to the broker. Fails if the broker is too old, or if the streams differ from those that
    /// [`install`] creates.
    pub async fn connect(options: &ConnectOptions) -> Result<Self, ConnectError> {
        let link = open(options).await?;
        let Log {
            window,
            pipelines,
            stores_budgets,
            forgetful,
        } = settings::verify(&link, options.streams).await?;
        let groups = match options.durability {
            Durability::Process => None,
            Durability::Disk => {
                if let Some(version) = forgetful {
                    tracing::warn!(
                        version,
                        "durability `disk` needs nats-server 2.15 or newer on each server: this one may lose \
                         acknowledged events in a power cut, for all its fsyncs"
                    );
                }
                let streams = options.streams.streams();
                Some(Arc::new(Groups::start(&link, streams, pipelines)))
            }
        };
        Ok(Self {
            link,
            groups,
            pipelines,
            stores_budgets,
            reading: Arc::new(Semaphore::new(PAGES_AT_ONCE as usize)),
            count: options.streams,
            window,
            append_deadline: options.append_deadline,
            time: Arc::default(),
            outside: Arc::new(Outside::of(options)),
            missing: Missing::default(),
        })
    }
}

/// The live range of a stream.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct Ends {
    /// The first live sequence, or one more than the last sequence if the stream is empty.
    pub first_seq: u64,
    pub last_seq: u64,
}

/// The size of a stream.
#[derive(Debug, Clone, Copy, Deserialize)]
pub struct Size {
    /// The last sequence, which is the number of events ever stored.
    pub last_seq: u64,
    /// The number of live events, and their bytes on disk.
    pub messages: u64,
    pub bytes: u64,
}

impl JetStreamJournal {
    /// Reads the ends of a stream from its leader.
    pub(super) async fn ends_of(&self, stream: StreamId) -> Result<Ends, Unavailable> {
        #[derive(Deserialize)]
        struct Info {
            state: Ends,
        }
        let name = stream.name();
        let operation = format!("STREAM.INFO.{name}");
        let info: Result<Info, _> = self
            .link
            .api_patiently(&operation, &Value::Null, READ_PATIENCE)
            .await;
        info.map(|info| info.state)
            .map_err(|error| Unavailable::new(format!("ask for the end of `{name}`"), error))
    }

    pub async fn size(&self, stream: StreamId) -> Result<Size, Unavailable> {
        #[derive(Deserialize)]
        struct Info {
            state: Size,
        }
        let operation = format!("STREAM.INFO.{}", stream.name());
        let info: Result<Info, _> = self
            .link
            .api_patiently(&operation, &Value::Null, READ_PATIENCE)
            .await;
        match info {
            Ok(Info { state }) => Ok(state),
            Err(error) => Err(Unavailable::new("ask for the size of a stream", error)),
        }
    }

    /// Calls `tell` for each group of appends with its number of events and its outcome, for metrics. Only
    /// the first call of this function has an effect.
    pub fn tell_of_groups(&self, tell: impl Fn(u32, Fate) + Send + Sync + 'static) {
        if let Some(groups) = &self.groups {
            let _ = groups.observer.set(Box::new(tell));
        }
    }

    /// Returns true if this broker requires a password, so that it can tell its users apart.
    pub fn has_users(&self) -> bool {
        self.link.client.server_info().auth_required
    }
}
