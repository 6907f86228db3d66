//! Checks free space in the broker's stores and on the disk of a local control plane.

use std::path::Path;

use super::{broker::Broker, finding::Finding, setup::Setup};

/// Usage above this percentage is reported as a problem. Appends are rejected once a store or disk is full.
const USAGE_PERCENT_MAX: u64 = 90;

/// The usage and capacity of a store or disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageUsage {
    pub name: String,
    pub used: u64,
    pub capacity: u64,
}

pub fn check(setup: &Setup, broker: &Broker) -> Vec<Finding> {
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
        })
        .collect();
    usages.extend(setup.directory.as_deref().and_then(disk_usage));
    evaluate(&usages)
}

fn disk_usage(directory: &Path) -> Option<StorageUsage> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let all = disk.f_blocks * disk.f_frsize;
    Some(StorageUsage {
        name: format!("the disk of `{}`", directory.display()),
        used: all.saturating_sub(disk.f_bavail * disk.f_frsize),
        capacity: all,
    })
}

pub fn evaluate(usages: &[StorageUsage]) -> Vec<Finding> {
    if usages.is_empty() {
        return vec![Finding::unknown(
            "no information about free space is available",
        )];
    }
    let findings = usages.iter().map(
        |StorageUsage {
             name: storage_name,
             used,
             capacity: all,
         }| {
            let percent = used.saturating_mul(100) / (*all).max(1);
            let text = format!(
                "{storage_name} is {percent}% full, with {} free",
                format_size(all - used.min(all))
            );
            if percent > USAGE_PERCENT_MAX {
                let advice = "add space before the broker starts rejecting events";
                Finding::problem(text, advice)
            } else {
                Finding::ok(text)
            }
        },
    );
    findings.collect()
}

fn format_size(bytes: u64) -> String {
    const GIB: u64 = 1 << 30;
    match bytes / GIB {
        0 => format!("{} MiB", bytes >> 20),
        gib => format!("{gib} GiB"),
    }
}
