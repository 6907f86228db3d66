//! Checks free space in the broker's stores and on the disk of a local control plane.

use std::path::Path;

use edge::config::archive;
use journal::{broker::included::LIMITS_FILE, jetstream::BrokerInspector};

use super::{
    broker::{Broker, BrokerInfo},
    finding::Finding,
    setup::Setup,
};

/// Usage above this percentage is reported as a problem. Appends are rejected once a store or disk is full.
const USAGE_PERCENT_MAX: u64 = 90;

/// The usage and capacity of a store or disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageUsage {
    pub name: String,
    pub used: u64,
    pub capacity: u64,
    /// True if the capacity is the broker's storage limit, as opposed to the size of a disk.
    pub is_broker_limit: bool,
}

impl StorageUsage {
    pub fn free(&self) -> u64 {
        self.capacity.saturating_sub(self.used)
    }
}

pub async fn check(setup: &Setup, broker: &Broker) -> Vec<Finding> {
    let servers = broker.info().map(|info| &info.servers);
    let is_single_server = servers.is_some_and(|servers| servers.len() == 1);
    let limited = servers.into_iter().flatten();
    let limited = limited.filter(|(_, it)| it.server.bytes_max > 0);
    let mut usages: Vec<StorageUsage> = limited
        .map(|(name, it)| StorageUsage {
            name: if is_single_server {
                "the nats-server store".to_owned()
            } else {
                format!("the store of nats-server `{name}`")
            },
            used: it.server.bytes,
            capacity: it.server.bytes_max,
            is_broker_limit: true,
        })
        .collect();
    usages.extend(setup.directory.as_deref().and_then(disk_usage));
    let mut findings = evaluate(&usages);
    if let Some(info) = broker.info() {
        findings.extend(check_account(setup, info).await);
    }
    findings
}

/// A server that only includes our accounts does not report its own usage.
async fn check_account(setup: &Setup, info: &BrokerInfo) -> Option<Finding> {
    let options = setup.broker.options(archive::USER).ok()??;
    let inspector = BrokerInspector::open(&options).await.ok()?;
    let store = inspector.account_store().await;
    inspector.close().await;
    let (used, limit) = store.ok()?;
    let Some(capacity) = limit else {
        let text = format!(
            "the log uses {} without a limit, and the server does not report its free space: set `max_file` in the \
             included `{LIMITS_FILE}`",
            format_size(used)
        );
        return info.servers.is_empty().then(|| Finding::unknown(text));
    };
    let mut finding = evaluate_usage(&StorageUsage {
        name: format!("the account's storage limit of {}", format_size(capacity)),
        used,
        capacity,
        is_broker_limit: false,
    });
    if let Some(advice) = &mut finding.advice {
        *advice = format!(
            "raise the account's `max_file`, in `{LIMITS_FILE}` if it is included, and reload nats-server"
        );
    }
    Some(finding)
}

/// Returns the usage of the disk that contains `directory`. A disk without free inodes counts as full.
pub fn disk_usage(directory: &Path) -> Option<StorageUsage> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let capacity = disk.f_blocks.saturating_mul(disk.f_frsize);
    let has_inodes = disk.f_files == 0 || disk.f_favail > 0;
    let free_blocks = if has_inodes { disk.f_bavail } else { 0 };
    // Some virtual file systems report no size.
    (capacity > 0).then(|| StorageUsage {
        name: format!("the disk of `{}`", directory.display()),
        used: capacity.saturating_sub(free_blocks.saturating_mul(disk.f_frsize)),
        capacity,
        is_broker_limit: false,
    })
}

pub fn evaluate(usages: &[StorageUsage]) -> Vec<Finding> {
    if usages.is_empty() {
        return vec![Finding::unknown(
            "no information about free space is available",
        )];
    }
    usages.iter().map(evaluate_usage).collect()
}

fn evaluate_usage(usage: &StorageUsage) -> Finding {
    let percent = usage.used.saturating_mul(100) / usage.capacity.max(1);
    let name = &usage.name;
    let free = format_size(usage.free());
    let text = format!("{name} is {percent}% full, with {free} free");
    if percent <= USAGE_PERCENT_MAX {
        Finding::ok(text)
    } else if usage.is_broker_limit {
        Finding::problem(
            format!(
                "{text}: its limit (`max_file_store`) is {} bytes",
                usage.capacity
            ),
            "add space or raise `max_file_store`, and restart nats-server; if that setting is absent, the limit \
             is 75% of the space that was available to the server when it started",
        )
    } else {
        Finding::problem(
            text,
            "add space: the broker cannot store events on a full disk",
        )
    }
}

/// Formats a size in whole MiB or GiB.
pub fn format_size(bytes: u64) -> String {
    const GIB: u64 = 1 << 30;
    match bytes / GIB {
        0 => format!("{} MiB", bytes >> 20),
        gib => format!("{gib} GiB"),
    }
}
