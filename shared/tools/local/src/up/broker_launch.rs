//! The configuration and the command line of a nats-server process.

use std::path::Path;

use client::failure::Failure;
use journal::broker::ServerConfig;
use ops::{doctor::disk::disk_usage, users::Passwords};
use tokio::process::Command;

use super::{readiness::address, setup::LocalSetup, tenants::Tenants};

/// The server's soft memory limit. Its heap is mostly garbage, and without a limit it grows far beyond what the
/// server needs. Near the limit, the server collects garbage constantly, so the limit is well above the roughly 800
/// MiB that it needs for a million live events.
const MEMORY_LIMIT: &str = "2GiB";

/// The server's `GOGC`: how much garbage may accumulate before a collection, as a percentage of live memory.
/// Collections take longer as the number of subjects grows. With a million subjects, the default of 100 spends a
/// fifth of the server's time on garbage collection.
const GC_PERCENT: &str = "200";

/// Returns the broker configuration, with users for services, workers and principals.
pub fn config(
    setup: &LocalSetup<'_>,
    passwords: &Passwords,
    store: &Path,
) -> Result<ServerConfig, Failure> {
    let mut config = ServerConfig {
        listen: "127.0.0.1:-1".to_owned(),
        data_directory: store.display().to_string(),
        durability: setup.settings.durability.durability(),
        encrypts_store: false,
        // The broker listens only on the loopback interface.
        tls: None,
        users: Vec::new(),
        callers: Vec::new(),
    };
    Tenants::at_startup(setup, passwords).set_users(&mut config, &setup.settings, passwords)?;
    Ok(config)
}

pub fn command(binary: &Path, config_file: &Path, run: &Path) -> Command {
    let mut command = Command::new(binary);
    command
        .arg("-c")
        .arg(config_file)
        .arg("--ports_file_dir")
        .arg(run);
    command
        .env("GOMEMLIMIT", MEMORY_LIMIT)
        .env("GOGC", GC_PERCENT);
    // After a restart, the broker must keep the address that its clients know.
    if let Some(port) = address(run).and_then(|url| Some(url.rsplit_once(':')?.1.to_owned())) {
        command.args(["-a", "127.0.0.1", "-p", &port]);
    }
    command
}

/// Returns the broker's storage limit, which is the size of its disk. The broker's default depends on the free
/// space at startup. After a restart on a nearly full disk, it can be less than the size of the log.
pub(super) fn store_limit(store: &Path) -> Option<u64> {
    disk_usage(store).map(|usage| usage.capacity)
}
