//! Checks the broker: reachability, versions, the log's streams, and durability.

use std::collections::{BTreeMap, BTreeSet};

use client::failure::Failure;
use edge::config::archive;
use host::clock::{Ambient as _, System};
use journal::{
    Connection as _, format_error_chain,
    jetstream::{BrokerInspector, ConnectError, JetStreamJournal, ServerDetails},
    layout::StreamCount,
    permissions::OPERATOR,
};

use super::{addresses::ClockSample, finding::Finding, setup::Setup};

/// The state of the broker as seen from this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Broker {
    /// No broker URL is configured.
    NotConfigured,
    Unreachable {
        url: String,
        cause: String,
    },
    /// The broker responds, but the log is unusable.
    Unusable {
        url: String,
        cause: String,
    },
    Connected(BrokerInfo),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerInfo {
    pub url: String,
    pub version: String,
    pub has_users: bool,
    pub streams: StreamCount,
    /// All servers by name. Empty if the broker does not report them.
    pub servers: BTreeMap<String, ServerDetails>,
    pub clock: Option<ClockSample>,
}

impl Broker {
    pub fn is_reachable(&self) -> bool {
        match self {
            Self::NotConfigured | Self::Unreachable { .. } => false,
            Self::Unusable { .. } | Self::Connected(_) => true,
        }
    }

    pub fn info(&self) -> Option<&BrokerInfo> {
        match self {
            Self::Connected(broker_info) => Some(broker_info),
            Self::NotConfigured | Self::Unreachable { .. } | Self::Unusable { .. } => None,
        }
    }
}

pub async fn inspect(setup: &Setup) -> Result<Broker, Failure> {
    if setup.broker.url.is_empty() {
        return Ok(Broker::NotConfigured);
    }
    let url = setup.broker.url.to_string();
    let Some(mut options) = setup.broker.options(OPERATOR)? else {
        let cause = format!(
            "the password of the broker user `{OPERATOR}` is not available on this machine"
        );
        return Ok(Broker::Unusable { url, cause });
    };
    let mut connected = JetStreamJournal::connect(&options).await;
    // Retry with the stream count that the log itself reports.
    if let Err(ConnectError::StreamCount { log, .. }) = &connected
        && let Some(streams) = log
            .parse()
            .ok()
            .and_then(|it| StreamCount::try_new(it).ok())
    {
        options = options.streams(streams);
        connected = JetStreamJournal::connect(&options).await;
    }
    let journal = match connected {
        Ok(journal) => journal,
        Err(error) => {
            let mut cause = format_error_chain(&error);
            if matches!(error, ConnectError::Stream { .. }) {
                cause.push_str(
                    "; if a server's disk was full, free up space and restart that server",
                );
            }
            let is_unreachable =
                matches!(error, ConnectError::Connect { .. }) && !error.is_rejected();
            return Ok(if is_unreachable {
                Broker::Unreachable { url, cause }
            } else {
                Broker::Unusable { url, cause }
            });
        }
    };
    journal.close().await;
    let inspector = match BrokerInspector::open(&options).await {
        Ok(inspector) => inspector,
        Err(error) => {
            let cause = format_error_chain(&error);
            return Ok(Broker::Unreachable { url, cause });
        }
    };
    let sent = System.now();
    let clock = inspector.now().await.ok().map(|remote_time| ClockSample {
        server_time: remote_time,
        sent_at: sent,
        received_at: System.now(),
    });
    let broker_info = BrokerInfo {
        url,
        version: inspector.version(),
        has_users: inspector.requires_auth(),
        streams: options.streams,
        servers: servers(setup).await?,
        clock,
    };
    inspector.close().await;
    Ok(Broker::Connected(broker_info))
}

/// Queries the broker's servers. Connects as the archiver, the only broker user with permission for this query.
async fn servers(setup: &Setup) -> Result<BTreeMap<String, ServerDetails>, Failure> {
    let Some(options) = setup.broker.options(archive::USER)? else {
        return Ok(BTreeMap::new());
    };
    let Ok(inspector) = BrokerInspector::open(&options).await else {
        return Ok(BTreeMap::new());
    };
    let servers = inspector.servers().await.unwrap_or_default();
    inspector.close().await;
    Ok(servers)
}

pub fn evaluate(broker: &Broker) -> Vec<Finding> {
    let broker_info = match broker {
        Broker::NotConfigured => {
            return vec![Finding::unknown(
                "the context has no broker URL: specify one with `--nats-url`",
            )];
        }
        Broker::Unreachable { url, cause } => {
            return vec![Finding::problem(
                format!("the broker is unreachable at {url}: {cause}"),
                "start nats-server or check network access",
            )];
        }
        Broker::Unusable { url, cause } => {
            return vec![Finding::problem_without_advice(format!(
                "the log at {url} is unusable: {cause}"
            ))];
        }
        Broker::Connected(broker_info) => broker_info,
    };
    let mut findings = vec![Finding::ok(format!(
        "nats-server {} at {} has all log streams, with the correct settings",
        broker_info.version, broker_info.url
    ))];
    if !broker_info.has_users {
        findings.push(Finding::problem(
            "the broker requires no authentication: anyone who can reach it can write events",
            "use the configuration generated by `controlplane broker-config`",
        ));
    }
    findings.extend(check_storage(broker_info));
    findings.extend(check_versions(broker_info));
    findings.push(check_durability(broker_info));
    findings
}

fn check_storage(broker_info: &BrokerInfo) -> impl Iterator<Item = Finding> {
    let unavailable = broker_info
        .servers
        .iter()
        .filter(|(_, it)| !it.server.can_store);
    unavailable.map(|(name, details)| match &details.write_error {
        Some(error) => Finding::problem(
            format!("server `{name}` stopped storing data after a failed write: {error}"),
            "free up space on its disk or repair the disk, and then restart nats-server; `controlplane up` \
             restarts it automatically",
        ),
        None => Finding::problem(
            format!("server `{name}` is not storing data"),
            "start the server; if its disk was full, free up space and restart it",
        ),
    })
}

fn check_versions(broker_info: &BrokerInfo) -> Option<Finding> {
    let versions = broker_info.servers.values().map(|it| it.version.as_str());
    let versions: BTreeSet<&str> = versions.filter(|version| !version.is_empty()).collect();
    (versions.len() > 1).then(|| {
        let versions: Vec<&str> = versions.into_iter().collect();
        Finding::problem(
            format!(
                "the servers run different versions: {}",
                versions.join(", ")
            ),
            "upgrade the older servers one at a time",
        )
    })
}

fn check_durability(broker_info: &BrokerInfo) -> Finding {
    let storing = || {
        broker_info
            .servers
            .values()
            .filter(|it| it.server.can_store || it.write_error.is_some())
    };
    if storing().next().is_none() {
        return Finding::unknown(
            "the broker does not report whether acknowledged events survive a power failure",
        );
    }
    let fsyncing = storing().filter(|it| it.fsyncs).count();
    match fsyncing {
        0 => Finding::ok(
            "acknowledged events survive kill -9 of any process, but not a power failure (durability `process`)",
        ),
        some if some < storing().count() => Finding::problem(
            "only some servers fsync each event",
            "set `sync_interval: always` in the `jetstream` block of every server",
        ),
        _ if storing().all(ServerDetails::is_durable) => {
            Finding::ok("acknowledged events survive a power failure (durability `disk`)")
        }
        _ => Finding::problem(
            "the broker fsyncs each event but can still lose acknowledged events in a power failure",
            "install nats-server 2.15 or newer",
        ),
    }
}
