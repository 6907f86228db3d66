//! `bench compare`: compares two benchmark reports.

use std::{fs, path::Path};

use client::failure::Failure;
use serde::Serialize;
use terminal::screen::Screen;

use crate::report::Report;

/// The values of one metric in the two reports, and their ratio.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct FigureComparison {
    figure: &'static str,
    before: f64,
    after: f64,
    ratio: f64,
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

pub fn run(before: &Path, after: &Path, screen: Screen) -> Result<(), Failure> {
    let old = read(before)?;
    let new = read(after)?;
    let compared = figures(&old, &new);
    screen.print_result(&compared, || {
        let row = |it: &FigureComparison| {
            let numbers = [it.before, it.after, it.ratio].map(|number| format!("{number:.3}"));
            [it.figure.to_owned()].into_iter().chain(numbers).collect()
        };
        let rows: Vec<Vec<String>> = compared.iter().map(row).collect();
        let table = screen.table(&["figure", "before", "after", "after/before"], &rows);
        if conditions(&old) == conditions(&new) {
            table
        } else {
            format!("{table}\nthe runs were measured under different conditions: see both reports")
        }
    });
    Ok(())
}

fn read(file: &Path) -> Result<Report, Failure> {
    let bytes = fs::read(file)
        .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))?;
    serde_json::from_slice(&bytes).map_err(|error| {
        Failure::Usage(format!(
            "`{}` is not a `bench --json` report: {error}",
            file.display()
        ))
    })
}

/// Compares the metrics that are present in both reports.
fn figures(before: &Report, after: &Report) -> Vec<FigureComparison> {
    let both = FIGURES.iter().filter_map(|(figure, of)| {
        let before = of(before)?;
        let after = of(after)?;
        Some(FigureComparison {
            figure,
            before,
            after,
            ratio: after / before,
        })
    });
    both.collect()
}

/// Returns the conditions that must match for a fair comparison.
fn conditions(report: &Report) -> impl PartialEq {
    let it = &report.conditions;
    let chosen = (it.concurrency, it.rate, it.plan, it.size, it.through);
    (
        chosen,
        (it.over.clone(), it.durability.clone()),
        (it.servers, it.streams, it.instances, it.consumer_state),
        it.build.clone(),
        it.cores,
    )
}
