//! The broker's servers: how much data each stores, and whether it can store more.

use std::{collections::BTreeMap, time::Duration};

use async_nats::HeaderMap;
use bytes::Bytes;
use futures::StreamExt as _;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;

use super::{
    archiver::Archiver,
    call::{CallError, READ_TIMEOUT},
    link::Link,
    versions::is_durable_version,
    write_errors::query_write_errors,
};
use crate::{Unavailable, permissions::SERVERS_QUERY};

/// The timeout for responses. Each server responds separately and the cluster reports its size, so the full timeout
/// elapses only if a server is missing.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The self-reported state of a server. A server that the cluster leader reports as offline has default values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Server {
    /// `false` if a write has failed, `JetStream` is disabled, or the other servers cannot reach this one.
    pub can_store: bool,
    pub bytes: u64,
    pub bytes_max: u64,
}

/// Server details for operators. They are empty for a missing server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerDetails {
    pub server: Server,
    pub version: String,
    /// Whether each message is fsynced before it is acknowledged.
    pub fsyncs: bool,
    /// The error that has stopped a stream on this server until it is restarted.
    pub write_error: Option<String>,
}

impl ServerDetails {
    /// Returns `true` if acknowledged events on this server survive a power loss.
    pub fn is_durable(&self) -> bool {
        self.fsyncs && is_durable_version(&self.version)
    }
}

#[derive(Deserialize)]
struct ServerReport {
    server: ServerIdentity,
    data: JetStreamInfo,
}

#[derive(Deserialize)]
struct ServerIdentity {
    name: String,
    #[serde(default)]
    ver: String,
}

#[derive(Deserialize)]
struct JetStreamInfo {
    #[serde(default)]
    disabled: bool,
    #[serde(default)]
    storage: u64,
    #[serde(default)]
    config: Config,
    /// Absent on a single server.
    meta_cluster: Option<Cluster>,
}

#[derive(Default, Deserialize)]
struct Config {
    #[serde(default)]
    max_storage: i64,
    #[serde(default)]
    sync_always: bool,
}

#[derive(Deserialize)]
struct Cluster {
    #[serde(default)]
    cluster_size: usize,
    /// The other servers, as seen by the leader.
    #[serde(default)]
    replicas: Option<Vec<Peer>>,
}

#[derive(Deserialize)]
struct Peer {
    name: String,
    #[serde(default)]
    offline: bool,
    /// Becomes false within seconds of a crash, whereas `offline` takes minutes.
    #[serde(default)]
    current: bool,
}

impl Archiver {
    /// Returns all servers by name. Empty if an older broker configuration does not allow the query.
    pub async fn servers(&self) -> Result<BTreeMap<String, Server>, Unavailable> {
        let described = query_servers(self.link()).await?.into_iter();
        Ok(described.map(|(name, it)| (name, it.server)).collect())
    }
}

/// Queries all servers. The user must have permission to do so.
pub(super) async fn query_servers(
    link: &Link,
) -> Result<BTreeMap<String, ServerDetails>, Unavailable> {
    let failed = |error: CallError| Unavailable::new("query the broker's servers", error);
    let (inbox, mut responses) = link.inbox("").await.map_err(failed)?;
    let subject = SERVERS_QUERY.to_owned();
    let sent = link.publish(subject, Some(inbox), HeaderMap::new(), Bytes::new());
    sent.await.map_err(failed)?;
    let mut servers = BTreeMap::new();
    let mut missing = Vec::new();
    let collect_reports = async {
        while let Some(message) = responses.next().await {
            let Ok(ServerReport { server, data }) = serde_json::from_slice(&message.payload) else {
                continue;
            };
            let details = ServerDetails {
                server: Server {
                    can_store: !data.disabled,
                    bytes: data.storage,
                    bytes_max: u64::try_from(data.config.max_storage).unwrap_or(0),
                },
                version: server.ver,
                fsyncs: data.config.sync_always,
                write_error: None,
            };
            servers.insert(server.name, details);
            let cluster = data.meta_cluster;
            let size = cluster.as_ref().map_or(1, |cluster| cluster.cluster_size);
            let peers = cluster.and_then(|cluster| cluster.replicas);
            let offline_peers = peers
                .into_iter()
                .flatten()
                .filter(|peer| peer.offline || !peer.current);
            missing.extend(offline_peers.map(|peer| peer.name));
            if servers.len() >= size {
                return;
            }
        }
    };
    // A timeout is not an error. The cluster leader lists unresponsive servers as offline, and they are added
    // below.
    let _ = timeout(RESPONSE_TIMEOUT, collect_reports).await;
    for (name, error) in query_write_errors(link, servers.len(), RESPONSE_TIMEOUT).await {
        if let Some(details) = servers.get_mut(&name) {
            details.server.can_store = false;
            details.write_error = Some(error);
        }
    }
    for name in missing {
        servers.entry(name).or_default();
    }
    Ok(servers)
}

/// Returns the bytes that the account stores, and its limit if it has one. The user must have permission to query them.
pub(super) async fn query_account_store(link: &Link) -> Result<(u64, Option<u64>), Unavailable> {
    #[derive(Deserialize)]
    struct Info {
        storage: u64,
        limits: Limits,
    }
    #[derive(Deserialize)]
    struct Limits {
        max_storage: i64,
    }
    let empty_request = Value::Null;
    let info = link.api_with_retries("INFO", &empty_request, READ_TIMEOUT);
    let info: Info = info
        .await
        .map_err(|error| Unavailable::new("query storage usage", error))?;
    let max = u64::try_from(info.limits.max_storage).ok();
    Ok((info.storage, max.filter(|max| *max > 0)))
}
