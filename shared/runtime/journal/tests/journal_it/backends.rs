//! A log on one of several backends, and the processes that use it.

use std::{sync::Arc, time::Duration};

use contracts::{position::StreamId, time::Timestamp};
use journal::{
    Journal, Streams as _,
    archive::{LiveWindow, PurgeOutcome, SealDue, WindowSize},
    broker::Durability,
    jetstream::{Archiver, ConnectOptions, InstallOptions, JetStreamJournal, install},
    layout::StreamCount,
    memory::MemoryJournal,
};
use testkit::nats::{Cluster, NatsServer, ServerOptions};
pub use testkit::time::{now, soon};

pub enum World {
    Memory(MemoryJournal),
    One {
        server: NatsServer,
        count: StreamCount,
        durability: Durability,
    },
    Three {
        cluster: Cluster,
        count: StreamCount,
        durability: Durability,
    },
}

/// A short `ack_wait`, for tests that wait for a redelivery.
pub const SHORT_ACK_WAIT: Duration = Duration::from_secs(2);

impl World {
    pub fn memory(streams: u8) -> Self {
        Self::Memory(MemoryJournal::new(count(streams), now()))
    }

    pub async fn one_server(streams: u8) -> Self {
        Self::one(streams, Durability::Process).await
    }

    /// Starts a server that fsyncs every append, so that concurrent appends use group commit.
    pub async fn one_server_that_fsyncs(streams: u8) -> Self {
        Self::one(streams, Durability::Disk).await
    }

    async fn one(streams: u8, durability: Durability) -> Self {
        let server = NatsServer::start(ServerOptions {
            sync_always: durability == Durability::Disk,
            ..ServerOptions::default()
        })
        .await;
        make_streams(&server.url(), streams, 1).await;
        Self::One {
            server,
            count: count(streams),
            durability,
        }
    }

    pub async fn three_servers(streams: u8) -> Self {
        Self::three(Cluster::start(3).await, streams, Durability::Process).await
    }

    /// Starts three servers whose followers are always `lag` behind their leaders.
    pub async fn three_servers_that_lag(streams: u8, lag: Duration) -> Self {
        let cluster = Cluster::start_lagging(3, lag).await;
        Self::three(cluster, streams, Durability::Process).await
    }

    /// Like [`Self::one_server_that_fsyncs`], on three servers.
    pub async fn three_servers_that_fsync(streams: u8) -> Self {
        let cluster = Cluster::start_with(3, true).await;
        Self::three(cluster, streams, Durability::Disk).await
    }

    async fn three(cluster: Cluster, streams: u8, durability: Durability) -> Self {
        make_streams(&cluster.url(), streams, 3).await;
        Self::Three {
            cluster,
            count: count(streams),
            durability,
        }
    }

    /// Connects another process to the log.
    pub async fn journal(&self) -> Arc<dyn Journal> {
        match self {
            Self::Memory(journal) => Arc::new(journal.clone()),
            Self::One {
                server,
                count,
                durability,
            } => connect_for(&server.url(), *count, *durability).await,
            Self::Three {
                cluster,
                count,
                durability,
            } => connect_for(&cluster.url(), *count, *durability).await,
        }
    }

    /// Returns the number of sequences in an archive window.
    pub fn window() -> u64 {
        WINDOW.get()
    }

    /// Seals, verifies and purges as much of a stream as possible, ignoring consumers. Returns the last purged
    /// sequence.
    pub async fn archive(&self, stream: StreamId) -> u64 {
        match self {
            Self::Memory(journal) => {
                let end = journal.last_sequence(stream).await.unwrap();
                journal.archive(stream, (end - 1) / WINDOW.get() * WINDOW.get())
            }
            Self::One { server, count, .. } => archive(&server.url(), *count, stream).await,
            Self::Three { cluster, count, .. } => archive(&cluster.url(), *count, stream).await,
        }
    }

    /// Returns the last purged sequence of a stream.
    pub async fn purged(&self, stream: StreamId) -> u64 {
        match self {
            Self::Memory(journal) => journal.archive(stream, 0),
            Self::One { server, count, .. } => purged(&server.url(), *count, stream).await,
            Self::Three { cluster, count, .. } => purged(&cluster.url(), *count, stream).await,
        }
    }

    /// Returns a plain NATS client that bypasses the log's rules.
    pub async fn raw_client(&self) -> Option<async_nats::Client> {
        match self {
            Self::Memory(_) => None,
            Self::One { server, .. } => Some(server.client().await),
            Self::Three { cluster, .. } => Some(cluster.servers[0].client().await),
        }
    }

    pub fn now(&self) -> Timestamp {
        match self {
            Self::Memory(journal) => journal.now(),
            Self::One { .. } | Self::Three { .. } => now(),
        }
    }

    /// Advances the in-memory clock. On a real broker this does nothing, because time passes while the test waits.
    pub fn pass(&self, time: Duration) {
        match self {
            Self::Memory(journal) => {
                let ms = u64::try_from(time.as_millis()).unwrap();
                journal.advance(journal.now().plus_ms(ms));
            }
            Self::One { .. } | Self::Three { .. } => {}
        }
    }
}

/// A small window that a test can fill.
pub const WINDOW: WindowSize = match WindowSize::try_new(16) {
    Some(size) => size,
    None => WindowSize::DEFAULT,
};

pub fn live(events: u64) -> LiveWindow {
    LiveWindow::try_new(events, Duration::ZERO).unwrap()
}

/// Returns an archiver that does not wait for any consumer.
pub async fn archiver(url: &str, count: StreamCount) -> Archiver {
    let options = ConnectOptions::new(url, "archiver").streams(count);
    Archiver::connect_with_consumers(&options, live(1), Vec::new())
        .await
        .unwrap()
}

async fn archive(url: &str, count: StreamCount, stream: StreamId) -> u64 {
    let archiver = archiver(url, count).await;
    let mut progress = archiver.progress(stream).await.unwrap();
    while archiver
        .due(stream, progress.sealed, progress.last)
        .await
        .unwrap()
        == SealDue::Now
    {
        if progress.has_storage {
            archiver.store(stream, progress.sealed).await.unwrap();
        } else {
            let sealing = archiver.open(stream, progress.sealed).await.unwrap();
            sealing.seal().await.unwrap();
        }
        progress.sealed += 1;
    }
    for index in archiver.first_live(&progress)..progress.sealed {
        let verified = archiver.verify(stream, index).await.unwrap();
        let done = archiver.purge(verified).await.unwrap();
        assert!(matches!(done, PurgeOutcome::UpTo(_)), "{done:?}");
    }
    archiver.close().await;
    purged(url, count, stream).await
}

async fn purged(url: &str, count: StreamCount, stream: StreamId) -> u64 {
    let archiver = archiver(url, count).await;
    let progress = archiver.progress(stream).await.unwrap();
    archiver.close().await;
    progress.first - 1
}

pub async fn make_streams(url: &str, streams: u8, replicas: u8) {
    let options = ConnectOptions::new(url, "installer").streams(count(streams));
    let wanted = InstallOptions {
        replicas: Some(replicas),
        archive_window: WINDOW,
        ..InstallOptions::new(count(streams))
    };
    install(&options, wanted).await.unwrap();
}

pub async fn connect(url: &str, count: StreamCount) -> Arc<dyn Journal> {
    connect_for(url, count, Durability::Process).await
}

async fn connect_for(url: &str, count: StreamCount, durability: Durability) -> Arc<dyn Journal> {
    let options = ConnectOptions::new(url, "test")
        .streams(count)
        .durability(durability);
    match JetStreamJournal::connect(&options).await {
        Ok(journal) => Arc::new(journal),
        Err(error) => panic!("{error}: {:?}", std::error::Error::source(&error)),
    }
}

pub fn count(streams: u8) -> StreamCount {
    StreamCount::try_new(streams).unwrap()
}

/// Checks that nothing arrives within a short time.
pub async fn nothing<T: std::fmt::Debug>(world: &World, waiting: impl Future<Output = T>) {
    let timeout = match world {
        World::Memory(_) => Duration::from_millis(1),
        World::One { .. } | World::Three { .. } => Duration::from_millis(400),
    };
    if let Ok(received) = tokio::time::timeout(timeout, waiting).await {
        panic!("unexpectedly received {received:?}");
    }
}
