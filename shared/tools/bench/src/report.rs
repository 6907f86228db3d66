//! The benchmark report: the figures and the conditions they were measured under.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use crate::{
    pattern::ConsumerState,
    plan::{Size, StepLayout, StepRunner},
    timings::{LogSize, Timings},
    usage::{ProcessUsage, Usage},
};

/// The result of a benchmark run and its conditions.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub conditions: Conditions,
    #[serde(flatten)]
    pub figures: Figures,
    pub raw_appends_per_second: Option<f64>,
    pub events_per_execution: f64,
    /// The bytes that one execution occupies in the log's streams, as reported by the broker.
    pub stored_bytes_per_execution: f64,
    /// The resident memory of each process at the end of the run.
    pub memory_mib: BTreeMap<String, f64>,
    pub rounds: Vec<Round>,
    #[serde(skip)]
    initial_size: LogSize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Conditions {
    pub executions: u32,
    /// The number of concurrent executions. Absent if they were submitted at a fixed rate.
    pub concurrency: Option<u32>,
    pub rate: Option<u32>,
    pub plan: StepLayout,
    #[serde(default)]
    pub size: Size,
    pub through: StepRunner,
    pub over: String,
    /// `process` or `disk`: the kind of failure that an acknowledged event survives.
    pub durability: String,
    /// The number of servers in each broker.
    #[serde(default = "one")]
    pub servers: u8,
    pub streams: u8,
    /// The number of instances of each service, if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances: Option<u8>,
    /// Where the baseline's consumers store their state. Absent if the services were also measured, in which case
    /// the state is on disk.
    pub consumer_state: Option<ConsumerState>,
    pub events_before: u64,
    pub cores: usize,
    /// The one-minute load average before the measurement started.
    pub machine_load: String,
    /// `release` or `debug`.
    pub build: String,
}

/// Returns the server count for older reports, which do not have the field.
fn one() -> u8 {
    1
}

/// The median of each figure across all rounds.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Figures {
    pub executions_per_second: Option<f64>,
    /// CPU time of nats-server and all services, excluding the load generator.
    pub cpu_ms_per_execution: Option<f64>,
    pub cpu_ms_by_process: BTreeMap<String, f64>,
    pub client_cpu_ms_per_execution: Option<f64>,
    /// Time from submission to completion.
    pub latency_ms: Option<Percentiles>,
    /// Time from submission to the response, at which point the first event is stored.
    pub submit_ms: Option<Percentiles>,
    /// Rate-limited submissions across all rounds, counted only in fixed-rate runs. `unanswered` counts submissions
    /// that timed out.
    #[serde(default)]
    pub refused: u64,
    #[serde(default)]
    pub unanswered: u64,
    pub floor_executions_per_second: Option<f64>,
    pub floor_cpu_ms_per_execution: Option<f64>,
    pub floor_cpu_ms_by_process: BTreeMap<String, f64>,
    pub floor_latency_ms: Option<Percentiles>,
    /// Each ratio compares the services with the baseline of the same round.
    pub cpu_ratio: Option<f64>,
    pub throughput_ratio: Option<f64>,
    pub latency_ratio: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Round {
    pub services: Option<Measurement>,
    pub floor: Option<Measurement>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Percentiles {
    pub p50: f64,
    pub p95: f64,
    pub p99: f64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Measurement {
    /// The number of completed executions.
    #[serde(default)]
    pub executions: u64,
    #[serde(default)]
    pub refused: u64,
    #[serde(default)]
    pub unanswered: u64,
    pub executions_per_second: f64,
    pub cpu_ms_per_execution: f64,
    pub cpu_ms_by_process: BTreeMap<String, f64>,
    pub client_cpu_ms_per_execution: f64,
    pub latency_ms: Option<Percentiles>,
    pub submit_ms: Option<Percentiles>,
}

impl Percentiles {
    pub(crate) fn compute(durations: &[Duration]) -> Option<Self> {
        let mut sorted = durations.to_vec();
        sorted.sort_unstable();
        let at = |percent: usize| {
            let index = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
            Some(sorted.get(index)?.as_secs_f64() * 1000.0)
        };
        Some(Self {
            p50: at(50)?,
            p95: at(95)?,
            p99: at(99)?,
        })
    }

    fn median(of: impl Iterator<Item = Self> + Clone) -> Option<Self> {
        Some(Self {
            p50: median(of.clone().map(|it| it.p50))?,
            p95: median(of.clone().map(|it| it.p95))?,
            p99: median(of.map(|it| it.p99))?,
        })
    }
}

impl Measurement {
    /// Computes a round's figures, counting only the processes that did the work: either the services' or the
    /// baseline's.
    pub fn compute(timings: &Timings, before: &Usage, after: &Usage) -> Self {
        #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
        let number = timings.completion_times.len().max(1) as f64;
        let is_baseline =
            timings.response_times.is_empty() && timings.rate_limited + timings.timed_out == 0;
        let each = after.since(before).into_iter();
        let each = each.filter(|(name, _)| name.starts_with("floor ") == is_baseline);
        let cpu_ms_by_process: BTreeMap<_, _> =
            each.map(|(name, cpu)| (name, cpu / number)).collect();
        Self {
            executions: timings.completion_times.len() as u64,
            refused: timings.rate_limited,
            unanswered: timings.timed_out,
            executions_per_second: number / timings.elapsed.as_secs_f64(),
            cpu_ms_per_execution: cpu_ms_by_process.values().sum(),
            cpu_ms_by_process,
            client_cpu_ms_per_execution: (after.own.cpu_ms - before.own.cpu_ms) / number,
            latency_ms: Percentiles::compute(&timings.completion_times),
            submit_ms: Percentiles::compute(&timings.response_times),
        }
    }
}

impl Report {
    pub fn new(conditions: Conditions, initial_size: LogSize) -> Self {
        Self {
            conditions,
            figures: Figures::default(),
            raw_appends_per_second: None,
            events_per_execution: 0.0,
            stored_bytes_per_execution: 0.0,
            memory_mib: BTreeMap::new(),
            rounds: Vec::new(),
            initial_size,
        }
    }

    /// Computes the figures after the last round.
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
    pub fn finalize(&mut self, stored: LogSize, usage: &Usage) {
        let services = self.rounds.iter().filter_map(|it| it.services.as_ref());
        let number = services.map(|it| it.executions).sum::<u64>() as f64;
        if number > 0.0 {
            self.events_per_execution = (stored.events - self.initial_size.events) as f64 / number;
            self.stored_bytes_per_execution = stored.bytes_per_event() * self.events_per_execution;
        }
        let memory = |(name, used): (&String, &ProcessUsage)| (name.clone(), used.memory_mib);
        self.memory_mib = usage.children.iter().map(memory).collect();
        self.figures = Figures::compute(&self.rounds);
    }
}

impl Figures {
    fn compute(rounds: &[Round]) -> Self {
        let services = rounds.iter().filter_map(|round| round.services.as_ref());
        let floors = rounds.iter().filter_map(|round| round.floor.as_ref());
        let both = rounds
            .iter()
            .filter_map(|round| Some((round.services.as_ref()?, round.floor.as_ref()?)));
        let cpu = |it: &Measurement| it.cpu_ms_per_execution;
        let rate = |it: &Measurement| it.executions_per_second;
        let ratio = |of: fn(&Measurement) -> f64| {
            median(both.clone().map(|(ours, baseline)| of(ours) / of(baseline)))
        };
        Self {
            executions_per_second: median(services.clone().map(rate)),
            cpu_ms_per_execution: median(services.clone().map(cpu)),
            cpu_ms_by_process: by_process(&services),
            client_cpu_ms_per_execution: median(
                services.clone().map(|it| it.client_cpu_ms_per_execution),
            ),
            latency_ms: Percentiles::median(services.clone().filter_map(|it| it.latency_ms)),
            submit_ms: Percentiles::median(services.clone().filter_map(|it| it.submit_ms)),
            refused: services.clone().map(|it| it.refused).sum(),
            unanswered: services.map(|it| it.unanswered).sum(),
            floor_executions_per_second: median(floors.clone().map(rate)),
            floor_cpu_ms_per_execution: median(floors.clone().map(cpu)),
            floor_cpu_ms_by_process: by_process(&floors),
            floor_latency_ms: Percentiles::median(floors.filter_map(|it| it.latency_ms)),
            cpu_ratio: ratio(cpu),
            throughput_ratio: ratio(rate),
            latency_ratio: median(both.filter_map(|(ours, baseline)| {
                Some(ours.latency_ms?.p50 / baseline.latency_ms?.p50)
            })),
        }
    }
}

fn by_process<'a>(of: &(impl Iterator<Item = &'a Measurement> + Clone)) -> BTreeMap<String, f64> {
    let names = of.clone().flat_map(|it| it.cpu_ms_by_process.keys());
    let names: BTreeSet<&String> = names.collect();
    let figure = |name: &String| {
        let figures = of.clone().filter_map(|it| it.cpu_ms_by_process.get(name));
        median(figures.copied())
    };
    names
        .into_iter()
        .filter_map(|name| Some((name.clone(), figure(name)?)))
        .collect()
}

/// Returns the median. For an even number of values, this is the mean of the middle two.
fn median(of: impl Iterator<Item = f64>) -> Option<f64> {
    let mut sorted: Vec<f64> = of.filter(|it| it.is_finite()).collect();
    sorted.sort_by(f64::total_cmp);
    let low = sorted.len().checked_sub(1)? / 2;
    let high = sorted.len() / 2;
    Some(f64::midpoint(*sorted.get(low)?, *sorted.get(high)?))
}
