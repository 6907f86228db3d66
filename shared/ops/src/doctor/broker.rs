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
            Self::Connected(seen) => Some(seen),
            Self::NotConfigured | Self::Unreachable { .. } | Self::Unusable { .. } => None,
        }
    }
}

pub async fn inspect(setup: &Setup) -> Result<Broker, Failure> {
    if setup.broker.url.is_empty() {
        return Ok(Broker::NotConfigured);
    }
    let url = setup.broker.url.clone();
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
            let cause = format_error_chain(&error);
            let is_away = matches!(error, ConnectError::Connect { .. }) && !error.is_rejected();
            return Ok(if is_away {
                Broker::Unreachable { url, cause }
            } else {
                Broker::Unusable { url, cause }
            });
        }
    };
    journal.close().await;
    let visit = match BrokerInspector::open(&options).await {
        Ok(visit) => visit,
        Err(error) => {
            let cause = format_error_chain(&error);
            return Ok(Broker::Unreachable { url, cause });
        }
    };
    let asked = System.now();
    let clock = visit.now().await.ok().map(|theirs| ClockSample {
        server_time: theirs,
        sent_at: asked,
        received_at: System.now(),
    });
    let seen = BrokerInfo {
        url,
        version: visit.version(),
        has_users: visit.requires_auth(),
        streams: options.streams,
        servers: servers(setup).await?,
        clock,
    };
    visit.close().await;
    Ok(Broker::Connected(seen))
}

/// Queries the broker's servers as the archiver, the only user that is allowed to.
async fn servers(setup: &Setup) -> Result<BTreeMap<String, ServerDetails>, Failure> {
    let Some(options) = setup.broker.options(archive::USER)? else {
        return Ok(BTreeMap::new());
    };
    let Ok(visit) = BrokerInspector::open(&options).await else {
        return Ok(BTreeMap::new());
    };
    let servers = visit.servers().await.unwrap_or_default();
    visit.close().await;
    Ok(servers)
}

pub fn evaluate(broker: &Broker) -> Vec<Finding> {
    let seen = match broker {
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
        Broker::Connected(seen) => seen,
    };
    let mut findings = vec![Finding::ok(format!(
        "nats-server {} at {} has all log streams, with the correct settings",
        seen.version, seen.url
    ))];
    if !seen.has_users {
        findings.push(Finding::problem(
            "the broker requires no authentication: anyone who can reach it can write events",
            "use the configuration generated by `controlplane broker-config`",
        ));
    }
    findings.extend(check_storage(seen));
    findings.extend(check_versions(seen));
    findings.push(check_durability(seen));
    findings
}

fn check_storage(seen: &BrokerInfo) -> impl Iterator<Item = Finding> {
    let away = seen.servers.iter().filter(|(_, it)| !it.server.can_store);
    away.map(|(name, _)| {
        Finding::problem(
            format!("server `{name}` is not storing data"),
            "start the server or free up disk space on it",
        )
    })
}

fn check_versions(seen: &BrokerInfo) -> Option<Finding> {
    let versions = seen.servers.values().map(|it| it.version.as_str());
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

fn check_durability(seen: &BrokerInfo) -> Finding {
    let there = || seen.servers.values().filter(|it| it.server.can_store);
    if there().next().is_none() {
        return Finding::unknown(
            "the broker does not report whether acknowledged events survive a power failure",
        );
    }
    let fsyncing = there().filter(|it| it.fsyncs).count();
    match fsyncing {
        0 => Finding::ok(
            "acknowledged events survive kill -9 of any process, but not a power failure (durability `process`)",
        ),
        some if some < there().count() => Finding::problem(
            "only some servers fsync each event",
            "set `sync_interval: always` in the `jetstream` block of every server",
        ),
        _ if there().all(ServerDetails::is_durable) => {
            Finding::ok("acknowledged events survive a power failure (durability `disk`)")
        }
        _ => Finding::problem(
            "the broker fsyncs each event but can still lose acknowledged events in a power failure",
            "install nats-server 2.15 or newer",
        ),
    }
}
