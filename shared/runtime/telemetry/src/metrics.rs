//! Metrics of a process, in the `OpenMetrics` text format.
//!
//! There is no global state: a [`Metrics`] is created with its [`Host`](host::process::Host) and passed explicitly.
//! Label values come from closed sets, as a `&'static str` or a stream ID, so caller input can never create a
//! series. Execution and user IDs appear in traces and logs instead.
//!
//! * [`registry`]: metric names and descriptions, and the committed table of all metrics
//! * [`log`], [`decisions`], [`consumption`]: event log usage, in every service
//! * [`requests`]: operations over HTTP and NATS
//! * [`executor`], [`read_model`], [`archiving`], [`postgres`], [`notices`]: metrics specific to the executor,
//!   projector and notifier
//! * [`spans`]: exported and dropped spans
//!
//! Values that the operating system already reports, such as process memory and CPU time, are omitted.

pub mod archiving;
pub mod consumption;
pub mod decisions;
pub mod executor;
pub mod log;
pub mod notices;
pub mod postgres;
pub mod read_model;
pub mod registry;
pub mod requests;
pub mod spans;

use std::{fmt, sync::atomic::AtomicU64, time::Duration};

use contracts::{
    event::{Event, Service},
    time::Timestamp,
};
use prometheus_client::{
    encoding::text::encode,
    metrics::{counter::Counter, gauge::Gauge, info::Info},
    registry::Registry,
};

use self::{
    archiving::ArchiveMetrics,
    consumption::Consumption,
    decisions::Decisions,
    executor::ExecutorMetrics,
    log::Log,
    notices::Notices,
    postgres::PostgresMetrics,
    read_model::ReadModelMetrics,
    registry::{Description, MetricRegistry},
    requests::Requests,
    spans::Spans,
};

/// The metrics of one process. Only those that apply to its service are published.
pub struct Metrics {
    pub log: Log,
    pub decisions: Decisions,
    pub consumption: Consumption,
    pub requests: Requests,
    pub executor: ExecutorMetrics,
    pub read_model: ReadModelMetrics,
    pub archiving: ArchiveMetrics,
    pub postgres: PostgresMetrics,
    pub notices: Notices,
    pub spans: Spans,
    process: Process,
    registry: Registry,
    descriptions: Vec<Description>,
}

/// Values that are updated when the metrics are scraped.
#[derive(Default)]
struct Process {
    ready: Gauge,
    connected: Gauge,
    reconnections: Counter,
    started: Gauge<f64, AtomicU64>,
}

impl Metrics {
    pub fn new(service: Service, started: Timestamp) -> Self {
        Self::for_services(&[service], Some(service), started)
    }

    /// Returns the deduplicated descriptions of all services' metrics, without recording anything.
    pub fn all_descriptions() -> Vec<Description> {
        Self::for_services(&Service::ALL, None, Timestamp::from_millis(0)).descriptions
    }

    /// Creates the metrics of `services`. `one` is the service whose name is added as a label to every series.
    fn for_services(services: &[Service], one: Option<Service>, started: Timestamp) -> Self {
        let mut metrics = MetricRegistry::new(one);
        let has = |wanted: &[Service]| services.iter().any(|service| wanted.contains(service));

        let process = Process::default();
        process.register(&mut metrics);
        process.started.set(seconds(started));
        let log = Log::new(services);
        log.register(&mut metrics);
        let decisions = Decisions::default();
        let consumption = Consumption::default();
        if has(&[
            Service::Intake,
            Service::Planner,
            Service::Verifier,
            Service::Executor,
            Service::Notifier,
        ]) {
            consumption.register(&mut metrics);
            decisions.register(&mut metrics);
        }
        let requests = Requests::default();
        if has(&[Service::Intake, Service::Projector]) {
            requests.register(&mut metrics);
        }
        let executor_metrics = ExecutorMetrics::default();
        if has(&[Service::Executor]) {
            executor_metrics.register(&mut metrics);
        }
        let read_model_metrics = ReadModelMetrics::default();
        let archiving = ArchiveMetrics::default();
        let postgres = PostgresMetrics::default();
        if has(&[Service::Projector]) {
            read_model_metrics.register(&mut metrics);
            archiving.register(&mut metrics);
            postgres.register(&mut metrics);
        }
        let notices = Notices::default();
        if has(&[Service::Notifier]) {
            notices.register(&mut metrics);
        }
        let spans = Spans::default();
        spans.register(&mut metrics);
        let (registry, descriptions) = metrics.into_parts();
        Self {
            log,
            decisions,
            consumption,
            requests,
            executor: executor_metrics,
            read_model: read_model_metrics,
            archiving,
            postgres,
            notices,
            spans,
            process,
            registry,
            descriptions,
        }
    }

    /// Counts a stored event.
    pub fn record_stored(&self, event: &Event, elapsed: Duration) {
        self.log.record_stored(event.name(), elapsed);
        self.executor.record_stored(event);
    }

    /// Returns the current metrics as the response body for `GET /metrics`.
    pub fn render(&self, is_ready: bool, broker: BrokerConnection) -> String {
        self.process.refresh(is_ready, broker);
        self.consumption.refresh();
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = encode(&mut text, &self.registry);
        text
    }
}

/// The state of a process's connection to the broker.
#[derive(Debug, Clone, Copy)]
pub struct BrokerConnection {
    pub is_connected: bool,
    pub reconnections: u64,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Process {
    fn register(&self, metrics: &mut MetricRegistry) {
        let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
        metrics.info(
            "build",
            &["version"],
            "Always 1, labeled with the version of the running binary",
            build,
        );
        metrics.standard(
            "process_start_time_seconds",
            "Start time of the process, in seconds since the Unix epoch",
            self.started.clone(),
        );
        metrics.plain(
            "ready",
            "1 if the process is ready, as reported by `/readyz`, which also lists the reasons when it is not",
            &self.ready,
        );
        metrics.plain(
            "broker_connected",
            "1 if the broker was reachable when last checked",
            &self.connected,
        );
        metrics.plain(
            "broker_reconnections",
            "Number of reconnections to the broker after a lost connection",
            &self.reconnections,
        );
    }

    fn refresh(&self, is_ready: bool, broker: BrokerConnection) {
        self.connected.set(i64::from(broker.is_connected));
        self.ready.set(i64::from(is_ready));
        let before = self.reconnections.get();
        self.reconnections
            .inc_by(broker.reconnections.saturating_sub(before));
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "current timestamps in milliseconds are exact in a float"
)]
fn seconds(at: Timestamp) -> f64 {
    at.as_millis() as f64 / 1000.0
}
