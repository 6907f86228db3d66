//! Checks free space in the broker's stores and on the disk of a local control plane.

use std::path::Path;

use super::{broker::Broker, finding::Finding, setup::Setup};

/// Usage above this percentage is reported as a problem. Appends are rejected once a store or disk is full.
const FULL_PERCENT_MAX: u64 = 90;

/// The usage and capacity of a store or disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Room {
    pub what: String,
    pub used: u64,
    pub all: u64,
}

pub fn look(setup: &Setup, broker: &Broker) -> Vec<Finding> {
    let servers = broker.seen().map(|seen| &seen.servers);
    let is_alone = servers.is_some_and(|servers| servers.len() == 1);
    let limited = servers.into_iter().flatten();
    let limited = limited.filter(|(_, it)| it.server.bytes_max > 0);
    let mut rooms: Vec<Room> = limited
        .map(|(name, it)| Room {
            what: if is_alone {
                "the nats-server store".to_owned()
            } else {
                format!("the store of nats-server `{name}`")
            },
            used: it.server.bytes,
            all: it.server.bytes_max,
        })
        .collect();
    rooms.extend(setup.directory.as_deref().and_then(disk_of));
    judge(&rooms)
}

fn disk_of(directory: &Path) -> Option<Room> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let all = disk.f_blocks * disk.f_frsize;
    Some(Room {
        what: format!("the disk of `{}`", directory.display()),
        used: all.saturating_sub(disk.f_bavail * disk.f_frsize),
        all,
    })
}

pub fn judge(rooms: &[Room]) -> Vec<Finding> {
    if rooms.is_empty() {
        return vec![Finding::unknown(
            "no information about free space is available",
        )];
    }
    let judged = rooms.iter().map(|Room { what, used, all }| {
        let percent = used.saturating_mul(100) / (*all).max(1);
        let text = format!(
            "{what} is {percent}% full, with {} free",
            size(all - used.min(all))
        );
        if percent > FULL_PERCENT_MAX {
            let advice = "add space before the broker starts rejecting events";
            Finding::wrong(text, advice)
        } else {
            Finding::well(text)
        }
    });
    judged.collect()
}

fn size(bytes: u64) -> String {
    const GIB: u64 = 1 << 30;
    match bytes / GIB {
        0 => format!("{} MiB", bytes >> 20),
        gib => format!("{gib} GiB"),
    }
}
