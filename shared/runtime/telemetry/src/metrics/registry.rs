//! Metric names and descriptions, and the published table of all metrics.

use std::{borrow::Cow, fmt::Write as _};

use contracts::{event::Service, position::StreamId};
use prometheus_client::{
    encoding::{EncodeLabelSet, EncodeLabelValue, EncodeMetric, LabelValueEncoder},
    metrics::{
        MetricType, TypedMetric,
        counter::Counter,
        family::{Family, MetricConstructor},
        histogram::Histogram,
        info::Info,
    },
    registry::{Metric, Registry, Unit},
};

/// The prefix of all metric names except the standard ones.
const PREFIX: &str = "control_plane";

/// The label that every series of a process has.
const SERVICE: &str = "service";

/// The documentation of one metric.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// The name to query. Histograms are listed without `_bucket`, `_sum` and `_count`.
    pub name: String,
    /// `counter`, `gauge`, `histogram` or `info`.
    pub kind: &'static str,
    /// The labels, except `service`.
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

/// The label names of a label set.
pub trait Labels {
    const NAMES: &'static [&'static str];
}

/// Defines a label set. Its values must come from a closed set, never from a caller.
macro_rules! labels {
    ($(#[$doc:meta])* $name:ident { $($label:ident: $value:ty),+ }) => {
        $(#[$doc])*
        #[derive(
            Debug, Clone, PartialEq, Eq, Hash, prometheus_client::encoding::EncodeLabelSet,
        )]
        pub struct $name {
            $(pub $label: $value),+
        }

        impl $crate::metrics::registry::Labels for $name {
            const NAMES: &'static [&'static str] = &[$(stringify!($label)),+];
        }
    };
}
pub(super) use labels;

/// Registers metrics together with their descriptions, so that every metric is documented.
pub(super) struct MetricRegistry {
    registry: Registry,
    all: Vec<Description>,
}

impl MetricRegistry {
    pub fn new(service: Option<Service>) -> Self {
        let service = service.map(|service| (Cow::from(SERVICE), Cow::from(service.as_str())));
        Self {
            registry: Registry::with_labels(service.into_iter()),
            all: Vec::new(),
        }
    }

    pub fn into_parts(self) -> (Registry, Vec<Description>) {
        (self.registry, self.all)
    }

    /// Adds a metric without labels.
    pub fn plain<M>(&mut self, name: &str, help: &'static str, metric: &M)
    where
        M: EncodeMetric + TypedMetric + Clone + Send + Sync + std::fmt::Debug + 'static,
    {
        self.add_description(prefixed_name(name), M::TYPE, &[], help);
        self.registry
            .register(prefixed_name(name), help, metric.clone());
    }

    /// Adds a metric with labels.
    pub fn family<L, M, C>(&mut self, name: &str, help: &'static str, family: &Family<L, M, C>)
    where
        L: Labels + EncodeLabelSet + Clone + std::hash::Hash + Eq + Send + Sync + 'static,
        L: std::fmt::Debug,
        M: EncodeMetric + TypedMetric + Send + Sync + std::fmt::Debug + 'static,
        C: MetricConstructor<M> + Clone + Send + Sync + 'static,
    {
        self.add_description(prefixed_name(name), M::TYPE, L::NAMES, help);
        self.registry
            .register(prefixed_name(name), help, family.clone());
    }

    /// Adds a histogram of seconds with labels. The unit is appended to the name.
    pub fn duration_family<L>(&mut self, name: &str, help: &'static str, family: &Durations<L>)
    where
        L: Labels + EncodeLabelSet + Clone + std::hash::Hash + Eq + Send + Sync + 'static,
        L: std::fmt::Debug,
    {
        let full = format!("{}_seconds", prefixed_name(name));
        self.add_description(full, MetricType::Histogram, L::NAMES, help);
        self.registry
            .register_with_unit(prefixed_name(name), help, Unit::Seconds, family.clone());
    }

    /// Adds a histogram of seconds without labels.
    pub fn duration(&mut self, name: &str, help: &'static str, histogram: &Histogram) {
        let full = format!("{}_seconds", prefixed_name(name));
        self.add_description(full, MetricType::Histogram, &[], help);
        self.registry.register_with_unit(
            prefixed_name(name),
            help,
            Unit::Seconds,
            histogram.clone(),
        );
    }

    pub fn info<const N: usize>(
        &mut self,
        name: &str,
        labels: &'static [&'static str],
        meaning: &'static str,
        info: Info<[(&'static str, &'static str); N]>,
    ) {
        self.all.push(Description {
            name: format!("{}_info", prefixed_name(name)),
            kind: "info",
            labels,
            help: meaning,
        });
        self.registry.register(prefixed_name(name), meaning, info);
    }

    /// Adds a metric with a standard name, without the prefix.
    pub fn standard(&mut self, name: &str, help: &'static str, metric: impl Metric + TypedMetric) {
        self.add_description(name.to_owned(), MetricType::Gauge, &[], help);
        self.registry.register(name, help, metric);
    }

    fn add_description(
        &mut self,
        name: String,
        kind: MetricType,
        labels: &'static [&'static str],
        meaning: &'static str,
    ) {
        let (name, kind) = match kind {
            MetricType::Counter => (format!("{name}_total"), "counter"),
            MetricType::Gauge => (name, "gauge"),
            MetricType::Histogram => (name, "histogram"),
            MetricType::Info => (name, "info"),
            MetricType::Unknown => (name, "unknown"),
        };
        self.all.push(Description {
            name,
            kind,
            labels,
            help: meaning,
        });
    }
}

fn prefixed_name(name: &str) -> String {
    format!("{PREFIX}_{name}")
}

/// Histograms of durations, by label.
pub type Durations<L> = Family<L, Histogram, fn() -> Histogram>;

/// Histograms of quantities, by label.
pub type Sizes<L> = Family<L, Histogram, fn() -> Histogram>;

/// Counters, by label.
pub type Counts<L> = Family<L, Counter>;

/// Renders the content of `schemas/metrics.md`.
pub fn render_table(all: &[Description]) -> String {
    let mut text = String::from(
        "# Metrics\n\nEvery service exposes metrics at `GET /metrics` in the OpenMetrics text format. Each \
         series also has the label `service`. Labels never contain IDs or caller input, so the endpoint is \
         served alongside the API without authentication, like the health endpoints. An internet-facing \
         proxy should forward only `/v1`.\n\nThis file is generated from the code: `UPDATE_EXPECT=1 cargo \
         test --workspace --features failpoints --test telemetry`.\n\n| name | type | labels | meaning |\n| \
         --- | --- | --- | --- |\n",
    );
    for Description {
        name,
        kind,
        labels,
        help: meaning,
    } in all
    {
        let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
        let labels = labels.join(", ");
        // Writing to a string cannot fail.
        let _ = writeln!(text, "| `{name}` | {kind} | {labels} | {meaning} |");
    }
    text
}

/// A broker stream, as a label value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Stream {
    Log(StreamId),
    /// A stream outside the log, by name.
    Other(&'static str),
}

impl EncodeLabelValue for Stream {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> Result<(), std::fmt::Error> {
        match self {
            Self::Log(stream) => encoder.write_str(&stream.name()),
            Self::Other(name) => encoder.write_str(name),
        }
    }
}
