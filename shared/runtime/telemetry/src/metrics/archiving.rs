//! Metrics of the projector's archive.

use std::{collections::BTreeMap, time::Duration};

use contracts::{position::StreamId, time::Timestamp};
use prometheus_client::metrics::{family::Family, gauge::Gauge};
use tokio::sync::Notify;

use super::registry::{MetricRegistry, Stream, labels};

labels!(OfArchived { stream: Stream });

labels!(
    /// The name of a broker server, as configured by the operator. The series of a permanently removed server are
    /// dropped.
    OfServer { server: String }
);

/// The storage usage of one broker server.
#[derive(Debug, Clone, Copy)]
pub struct ServerUsage {
    pub can_store: bool,
    pub bytes: u64,
    pub bytes_max: u64,
}

/// The archiving progress of each stream, and the broker's storage usage.
#[derive(Debug, Default)]
pub struct ArchiveMetrics {
    live: Family<OfArchived, Gauge>,
    sealed: Family<OfArchived, Gauge>,
    purged: Family<OfArchived, Gauge>,
    failing: Gauge,
    backup_enabled: Gauge,
    backup_lag: Gauge,
    erasure_deadline: Gauge,
    store: Gauge,
    store_max: Gauge,
    server_can_store: Family<OfServer, Gauge>,
    server_bytes: Family<OfServer, Gauge>,
    server_bytes_max: Family<OfServer, Gauge>,
    /// Notified when the metrics are scraped, to trigger a refresh of the broker's storage usage.
    pub store_refresh: Notify,
}

impl ArchiveMetrics {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.family(
            "log_live_events",
            "Number of unpurged events in a stream, as last observed by the archiver",
            &self.live,
        );
        registry.family(
            "archive_sealed_windows",
            "Number of a stream's windows that are sealed in the archive",
            &self.sealed,
        );
        registry.family(
            "log_purged_sequence",
            "Last sequence number of a stream that has been purged and exists only in the archive",
            &self.purged,
        );
        registry.plain(
            "archive_failing",
            "1 if the last attempt to archive a stream failed; see the process log for the reason. Nothing \
             is purged until archiving succeeds",
            &self.failing,
        );
        registry.plain(
            "backup_enabled",
            "1 once this projector has completed a continuous backup to the storage",
            &self.backup_enabled,
        );
        registry.plain(
            "backup_lag_seconds",
            "How long this projector has been trying to back up the newest events",
            &self.backup_lag,
        );
        registry.plain(
            "erasure_deadline_seconds",
            "Earliest time by which the bytes of erased data must be deleted, in seconds since the Unix epoch, or 0 \
             if none remain",
            &self.erasure_deadline,
        );
        registry.plain(
            "broker_store_bytes",
            "Bytes that the broker stores for all streams of the account, including all replicas",
            &self.store,
        );
        registry.plain(
            "broker_store_max_bytes",
            "Storage limit of the account in bytes, or 0 if the account has no limit of its own",
            &self.store_max,
        );
        registry.family(
            "broker_server_stores",
            "1 if a broker server can store data; 0 if its disk is full, `JetStream` is disabled, or the \
             other servers cannot reach it",
            &self.server_can_store,
        );
        registry.family(
            "broker_server_bytes",
            "Bytes that a broker server stores across all accounts",
            &self.server_bytes,
        );
        registry.family(
            "broker_server_max_bytes",
            "Storage limit of a broker server in bytes",
            &self.server_bytes_max,
        );
    }

    pub fn set_progress(&self, stream: StreamId, first: u64, last: u64, sealed: u64) {
        let labels = OfArchived {
            stream: Stream::Log(stream),
        };
        let set = |family: &Family<OfArchived, Gauge>, value: u64| {
            let gauge = family.get_or_create(&labels);
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
        };
        set(&self.live, (last + 1).saturating_sub(first));
        set(&self.sealed, sealed);
        set(&self.purged, first.saturating_sub(1));
    }

    pub fn set_failing(&self, failing: bool) {
        self.failing.set(i64::from(failing));
    }

    pub fn set_backup_enabled(&self, is_enabled: bool) {
        self.backup_enabled.set(i64::from(is_enabled));
    }

    pub fn set_backup_lag(&self, lag: Duration) {
        self.backup_lag
            .set(i64::try_from(lag.as_secs()).unwrap_or(i64::MAX));
    }

    pub fn set_erasure_deadline(&self, deadline: Option<Timestamp>) {
        self.erasure_deadline
            .set(deadline.map_or(0, |it| it.as_millis() / 1000));
    }

    pub fn set_storage(&self, bytes: u64, max: Option<u64>) {
        let number = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
        self.store.set(number(bytes));
        self.store_max.set(number(max.unwrap_or(0)));
    }

    /// Replaces the values for all broker servers, keyed by name.
    pub fn set_servers(&self, servers: BTreeMap<String, ServerUsage>) {
        let number = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
        for family in [
            &self.server_can_store,
            &self.server_bytes,
            &self.server_bytes_max,
        ] {
            family.clear();
        }
        for (server, status) in servers {
            let labels = OfServer { server };
            let set = |family: &Family<OfServer, Gauge>, value| {
                family.get_or_create(&labels).set(value);
            };
            set(&self.server_can_store, i64::from(status.can_store));
            set(&self.server_bytes, number(status.bytes));
            set(&self.server_bytes_max, number(status.bytes_max));
        }
    }
}
