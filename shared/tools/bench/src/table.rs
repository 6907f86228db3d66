//! Formats a report as a text table.

use std::fmt::{self, Display, Formatter};

use contracts::wording::count;

use crate::{
    pattern::ConsumerState,
    plan::{StepLayout, StepRunner},
    report::{Conditions, Percentiles, Report},
};

/// The processes, in the order in which an execution passes through them.
const PROCESSES: [&str; 7] = [
    "nats-server",
    "intake",
    "planner",
    "verifier",
    "executor",
    "projector",
    "worker",
];

impl Display for Conditions {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self {
            executions,
            concurrency,
            rate,
            plan,
            size,
            through,
            over,
            durability,
            servers,
            streams,
            instances,
            consumer_state,
            events_before,
            cores,
            machine_load,
            build,
        } = self;
        let pace = match (concurrency, rate) {
            (_, Some(rate)) => format!("{rate} per second"),
            (Some(concurrency), None) => format!("concurrency {concurrency}"),
            (None, None) => String::new(),
        };
        let steps = count(size.steps.into(), "step");
        let payload = match size.payload_kib {
            0 => String::new(),
            kib => format!(" of {kib} KiB"),
        };
        let plan = match plan {
            StepLayout::Sequence => "in sequence",
            StepLayout::Parallel => "in parallel",
        };
        let through = match through {
            StepRunner::Builtin => "the built-in skill",
            StepRunner::Nats => "a worker over NATS",
        };
        writeln!(
            f,
            "{executions} executions of {steps}{payload} {plan}, {through}, over {over}, {pace}"
        )?;
        writeln!(
            f,
            "durability {durability}, servers {servers}, streams {streams}, instances {}, {events_before} existing \
             events; {cores} cores, load {machine_load}, {build} build",
            instances.unwrap_or(1)
        )?;
        match consumer_state {
            Some(ConsumerState::File) => writeln!(f, "consumer state on disk"),
            Some(ConsumerState::Memory) => {
                writeln!(f, "consumer state in memory on a single server")
            }
            None => Ok(()),
        }
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.conditions)?;
        row(f, "", ["services", "baseline", "ratio"].map(str::to_owned))?;
        let figures = &self.figures;
        line(
            f,
            "executions per second",
            figures.executions_per_second,
            figures.floor_executions_per_second,
            figures.throughput_ratio,
        )?;
        line(
            f,
            "CPU per execution, ms",
            figures.cpu_ms_per_execution,
            figures.floor_cpu_ms_per_execution,
            figures.cpu_ratio,
        )?;
        for process in PROCESSES {
            let services = figures.cpu_ms_by_process.get(process).copied();
            let baseline = format!("floor {process}");
            let baseline = figures.floor_cpu_ms_by_process.get(&baseline).copied();
            write_comparison(f, &format!("  {process}"), services, baseline)?;
            let prefix = format!("{process}-");
            let all = figures.cpu_ms_by_process.iter();
            for (instance, cpu_ms) in all.filter(|(name, _)| name.starts_with(&prefix)) {
                write_comparison(f, &format!("  {instance}"), Some(*cpu_ms), None)?;
            }
        }
        let services = figures.latency_ms;
        let baseline = figures.floor_latency_ms;
        write_percentiles(f, "end-to-end latency, ms", services, baseline)?;
        write_percentiles(f, "submit latency, ms", figures.submit_ms, None)?;
        let client = figures.client_cpu_ms_per_execution;
        write_comparison(f, "client CPU per execution, ms", client, None)?;
        for (label, number) in [
            ("rate-limited (429)", figures.refused),
            ("timed out", figures.unanswered),
        ] {
            if number > 0 {
                row(f, label, [number.to_string(), String::new(), String::new()])?;
            }
        }
        let appends = self.raw_appends_per_second;
        write_comparison(f, "raw appends per second", None, appends)?;
        let some = |figure: f64| Some(figure).filter(|figure| *figure > 0.0);
        let events = some(self.events_per_execution);
        write_comparison(f, "events per execution", events, None)?;
        let bytes = some(self.stored_bytes_per_execution);
        write_comparison(f, "bytes stored per execution", bytes, None)?;
        for (name, memory) in &self.memory_mib {
            if !name.starts_with("floor ") {
                write_comparison(f, &format!("memory of {name}, MiB"), Some(*memory), None)?;
            }
        }
        Ok(())
    }
}

fn write_percentiles(
    f: &mut Formatter<'_>,
    label: &str,
    services: Option<Percentiles>,
    baseline: Option<Percentiles>,
) -> fmt::Result {
    let each = |it: Option<Percentiles>| match it {
        Some(Percentiles { p50, p95, p99 }) => [Some(p50), Some(p95), Some(p99)],
        None => [None; 3],
    };
    let figures = each(services).into_iter().zip(each(baseline));
    for (name, (services, baseline)) in ["p50", "p95", "p99"].into_iter().zip(figures) {
        write_comparison(f, &format!("{label}, {name}"), services, baseline)?;
    }
    Ok(())
}

/// Writes two figures and their ratio, unless neither was measured.
fn write_comparison(
    f: &mut Formatter<'_>,
    label: &str,
    services: Option<f64>,
    baseline: Option<f64>,
) -> fmt::Result {
    if services.or(baseline).is_none() {
        return Ok(());
    }
    let ratio = services
        .zip(baseline)
        .map(|(services, baseline)| services / baseline);
    line(f, label, services, baseline, ratio)
}

fn line(
    f: &mut Formatter<'_>,
    label: &str,
    services: Option<f64>,
    baseline: Option<f64>,
    ratio: Option<f64>,
) -> fmt::Result {
    let cell = |figure: Option<f64>| figure.map_or_else(String::new, format_figure);
    row(f, label, [cell(services), cell(baseline), cell(ratio)])
}

fn row(f: &mut Formatter<'_>, label: &str, cells: [String; 3]) -> fmt::Result {
    let [services, baseline, ratio] = cells;
    let line = format!("{label:<32} {services:>10} {baseline:>13} {ratio:>8}");
    writeln!(f, "{}", line.trim_end())
}

fn format_figure(figure: f64) -> String {
    if figure >= 100.0 {
        format!("{figure:.0}")
    } else if figure >= 10.0 {
        format!("{figure:.1}")
    } else {
        format!("{figure:.3}")
    }
}
