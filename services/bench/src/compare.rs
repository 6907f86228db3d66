//! Compares two benchmark reports.

use serde::Serialize;

use crate::report::Report;

/// The values of one metric in the two reports, and their ratio.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FigureComparison {
    pub figure: &'static str,
    pub before: f64,
    pub after: f64,
    pub ratio: f64,
}

/// The name of a metric and a function that reads the metric from a report.
type NamedFigure = (&'static str, fn(&Report) -> Option<f64>);

const FIGURES: [NamedFigure; 12] = [
    ("executionsPerSecond", |it| it.figures.executions_per_second),
    ("cpuMsPerExecution", |it| it.figures.cpu_ms_per_execution),
    ("latencyMs.p50", |it| Some(it.figures.latency_ms?.p50)),
    ("latencyMs.p99", |it| Some(it.figures.latency_ms?.p99)),
    ("submitMs.p99", |it| Some(it.figures.submit_ms?.p99)),
    ("floorExecutionsPerSecond", |it| {
        it.figures.floor_executions_per_second
    }),
    ("floorCpuMsPerExecution", |it| {
        it.figures.floor_cpu_ms_per_execution
    }),
    ("rawAppendsPerSecond", |it| it.raw_appends_per_second),
    ("throughputRatio", |it| it.figures.throughput_ratio),
    ("cpuRatio", |it| it.figures.cpu_ratio),
    ("latencyRatio", |it| it.figures.latency_ratio),
    ("storedBytesPerExecution", |it| {
        Some(it.stored_bytes_per_execution)
    }),
];

/// Compares the metrics that are present in both reports.
pub fn figures(before: &Report, after: &Report) -> Vec<FigureComparison> {
    let both = FIGURES.iter().filter_map(|(figure, of)| {
        let (before, after) = (of(before)?, of(after)?);
        Some(FigureComparison {
            figure,
            before,
            after,
            ratio: after / before,
        })
    });
    both.collect()
}

/// Returns true if both reports were measured under the same conditions.
pub fn is_comparable(before: &Report, after: &Report) -> bool {
    conditions(before) == conditions(after)
}

/// Returns the conditions that must match for a fair comparison.
fn conditions(report: &Report) -> impl PartialEq {
    let it = &report.conditions;
    let chosen = (it.concurrency, it.rate, it.plan, it.size, it.through);
    (
        chosen,
        (it.over.clone(), it.durability.clone()),
        (it.servers, it.streams, it.consumer_state),
        it.build.clone(),
        it.cores,
    )
}
