//! The simulator's command-line interface.

use std::{
    io::{IsTerminal as _, Write as _},
    path::PathBuf,
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use clap::{Args, Parser, Subcommand};
use policy::verifier::PolicyEvaluator;
use simulation::{
    generate,
    run::{self, SimulationBatch, Summary},
    script::Script,
    world,
};

/// Run seeded simulations of the whole control plane and report the first rule violation.
///
/// Exit codes: 0 no violation, 1 violation found, 2 usage error.
#[derive(Parser)]
#[command(name = "simulation", version, args_conflicts_with_subcommands = true)]
struct Command {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    worlds: Range,
}

#[derive(Args)]
struct Range {
    /// First seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Number of consecutive seeds to run
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// Number of simulations to run in parallel (default: the number of cores)
    #[arg(long)]
    threads: Option<usize>,
    /// Check the read model's rows for every Nth seed; 0 disables the check
    #[arg(long, default_value_t = 100)]
    read_model_every: u64,
    /// Run only the seeds whose scripts contain this action, such as `erase-due`
    #[arg(long, value_name = "ACTION", value_parser = parse_verb)]
    with: Option<&'static str>,
    /// Report how often each action, state, response and event occurred
    #[arg(long)]
    coverage: bool,
    /// Fail if an action, a combination of state and command, or an event never occurred
    #[arg(long)]
    no_holes: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Plant a bug to check that it is detected
    #[cfg(feature = "planted")]
    #[arg(long)]
    plant: Option<contracts::planted::Bug>,
}

#[derive(Subcommand)]
enum Verb {
    /// Print the script that a seed generates
    Script { seed: u64 },
    /// Plant each bug in turn and report how many seeds it takes to detect it
    #[cfg(feature = "planted")]
    Planted {
        /// Plant only this bug
        #[arg(long)]
        bug: Option<contracts::planted::Bug>,
        /// First seed
        #[arg(long, default_value_t = 0)]
        from: u64,
        /// Number of simulations to run in parallel (default: the number of cores)
        #[arg(long)]
        threads: Option<usize>,
    },
    /// Run a script or a seed and print its history
    Tell {
        /// A seed, or the path of a script file
        what: String,
    },
}

fn main() -> ExitCode {
    let Command { verb, worlds } = Command::parse();
    match verb {
        None => many(&worlds),
        Some(Verb::Script { seed }) => {
            print!("{}", generate::script(seed));
            ExitCode::SUCCESS
        }
        #[cfg(feature = "planted")]
        Some(Verb::Planted { bug, from, threads }) => {
            planted(bug, from, threads.unwrap_or_else(cores))
        }
        Some(Verb::Tell { what: source }) => match read(&source) {
            Ok(script) => tell(&script),
            Err(error) => {
                eprintln!("{error:#}");
                ExitCode::from(2)
            }
        },
    }
}

fn read(source: &str) -> anyhow::Result<Script> {
    use anyhow::Context as _;
    if let Ok(seed) = source.parse() {
        return Ok(generate::script(seed));
    }
    let path = PathBuf::from(source);
    let text = std::fs::read_to_string(&path)
        .with_context(|| format!("`{source}` is neither a seed nor a readable file"))?;
    text.parse()
        .with_context(|| format!("invalid script `{source}`"))
}

fn tell(script: &Script) -> ExitCode {
    let outcome = world::run(script, &Arc::new(PolicyEvaluator::default()), true);
    for line in &outcome.transcript {
        println!("{line}");
    }
    match outcome.violation {
        None => ExitCode::SUCCESS,
        Some(violation) => {
            println!("\n{violation}");
            ExitCode::FAILURE
        }
    }
}

fn parse_verb(text: &str) -> Result<&'static str, String> {
    let verbs = simulation::script::Action::VERBS;
    verbs
        .into_iter()
        .find(|it| *it == text)
        .ok_or_else(|| format!("use one of {}", verbs.join(", ")))
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn many(range: &Range) -> ExitCode {
    let worlds = SimulationBatch {
        from: range.from,
        seeds: range.seeds,
        threads: range.threads.unwrap_or_else(cores),
        read_model_every: range.read_model_every,
        verb: range.with,
    };
    let show_progress = std::io::stderr().is_terminal();
    let progress = |done: u64| {
        if show_progress && (done.is_multiple_of(100) || done == worlds.seeds) {
            eprint!("\r{done} of {} simulations", worlds.seeds);
            let _ = std::io::stderr().flush();
        }
    };
    let started = tokio::time::Instant::now();
    let mut summary = run::run(worlds, &planting(range), progress);
    let elapsed = started.elapsed();
    if show_progress {
        eprintln!();
    }
    summary.failure = summary.failure.map(|failure| {
        let evaluator = Arc::new(PolicyEvaluator::default());
        planting(range)();
        failure.shrunk(&evaluator)
    });
    if range.json {
        println!("{}", summary.to_json(elapsed));
    } else {
        print(&summary, elapsed, range.coverage);
        #[cfg(feature = "planted")]
        if let Some(bug) = range.plant {
            println!("`{bug}` was planted: add `--plant {bug}` to reproduce this run");
        }
    }
    let gaps = if range.no_holes {
        summary.coverage.gaps()
    } else {
        Vec::new()
    };
    for gap in &gaps {
        eprintln!("{gap}");
    }
    if summary.failure.is_none() && gaps.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

#[cfg(feature = "planted")]
fn planting(range: &Range) -> impl Fn() + Sync + use<> {
    let bug = range.plant;
    move || contracts::planted::plant(bug)
}

/// Searches for each planted bug within its seed limit.
#[cfg(feature = "planted")]
fn planted(only: Option<contracts::planted::Bug>, from: u64, threads: usize) -> ExitCode {
    use simulation::planted::{self, PlantedBug};
    let mut all_found = true;
    for PlantedBug {
        bug,
        seeds_max: within,
        verb,
    } in planted::PLANTED_BUGS
    {
        if only.is_some_and(|only| only != bug) {
            continue;
        }
        let worlds = SimulationBatch {
            from,
            seeds: within,
            threads,
            read_model_every: 0,
            verb,
        };
        let summary = run::run(worlds, &|| contracts::planted::plant(Some(bug)), |_| {});
        if let Some(failure) = summary.failure {
            println!(
                "{bug:<24} found after {:>5} of at most {within:>5} seeds: {}",
                failure.seed - from + 1,
                failure.violation.rule
            );
        } else {
            all_found = false;
            println!("{bug:<24} NOT FOUND within {within} seeds");
        }
    }
    if all_found {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

#[cfg(not(feature = "planted"))]
fn planting(_range: &Range) -> impl Fn() + Sync + use<> {
    || {}
}

fn print(summary: &Summary, elapsed: Duration, coverage: bool) {
    if let Some(failure) = &summary.failure {
        println!("{failure}");
    }
    if coverage {
        println!("{}", summary.coverage);
    }
    println!(
        "{} simulations with {} events in {:.1} s: {}",
        summary.simulations,
        summary.events,
        elapsed.as_secs_f64(),
        if summary.failure.is_some() {
            "one failed"
        } else {
            "all passed"
        }
    );
}
