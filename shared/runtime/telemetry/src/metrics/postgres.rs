//! Metrics of the projector's PostgreSQL projection. They are all 0 if it is not configured.

use prometheus_client::metrics::gauge::Gauge;

use super::registry::MetricRegistry;

#[derive(Debug, Default)]
pub struct PostgresMetrics {
    lag: Gauge,
    failing: Gauge,
    writer: Gauge,
}

impl PostgresMetrics {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.plain(
            "postgres_lag_events",
            "Events that are in the read model but not yet in PostgreSQL, as of the last successful query",
            &self.lag,
        );
        registry.plain(
            "postgres_failing",
            "1 if the last attempt to update PostgreSQL failed; see the process log for the reason",
            &self.failing,
        );
        registry.plain(
            "postgres_writer",
            "1 if this replica is the one that writes to PostgreSQL",
            &self.writer,
        );
    }

    pub fn set_lag(&self, events: u64) {
        self.lag.set(i64::try_from(events).unwrap_or(i64::MAX));
    }

    pub fn set_failing(&self, failing: bool) {
        self.failing.set(i64::from(failing));
    }

    pub fn set_writer(&self, is_writer: bool) {
        self.writer.set(i64::from(is_writer));
    }
}
