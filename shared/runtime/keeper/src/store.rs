//! Measures the broker's storage usage and checks whether each of its servers is storing data. Runs when the
//! metrics are scraped and after archiving.

use std::{convert::Infallible, time::Duration};

use host::{observe, process::Host};
use journal::format_error_chain;
use journal::jetstream::Archiver;
use tokio::time::Instant;

/// The delay before querying the broker's servers again after a denied request. A broker with an older
/// configuration denies the request and logs each denial.
const DENIED_RETRY_AFTER: Duration = Duration::from_mins(10);

pub async fn watch(host: &Host, archiver: &Archiver) -> Infallible {
    let metrics = &host.metrics.archiving;
    let mut was_half_full = false;
    let mut denied_at: Option<Instant> = None;
    loop {
        metrics.store_refresh.notified().await;
        let mut is_half_full = false;
        match archiver.broker_store().await {
            Ok((bytes, max)) => {
                metrics.set_storage(bytes, max);
                is_half_full |= max.is_some_and(|max| bytes > max / 2);
            }
            Err(error) => {
                let reason = format_error_chain(&error);
                tracing::debug!(reason, "failed to query the broker's storage usage");
            }
        }
        if denied_at.is_none_or(|since| since.elapsed() > DENIED_RETRY_AFTER) {
            match archiver.servers().await {
                Ok(servers) => {
                    denied_at = servers.is_empty().then(Instant::now);
                    let mut limited = servers.values().filter(|server| server.bytes_max > 0);
                    is_half_full |= limited.any(|server| server.bytes > server.bytes_max / 2);
                    let usage = |(name, server)| (name, observe::server_usage(&server));
                    metrics.set_servers(servers.into_iter().map(usage).collect());
                }
                Err(error) => {
                    let reason = format_error_chain(&error);
                    tracing::debug!(reason, "failed to query the broker's servers");
                }
            }
        }
        if is_half_full && !was_half_full {
            tracing::warn!(
                "the broker's storage is more than half full: add capacity before it starts rejecting appends"
            );
        }
        was_half_full = is_half_full;
    }
}
