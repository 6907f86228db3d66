//! The baseline processes. The load generator reads commands on standard input and writes results to standard
//! output, one per line.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, anyhow};
use contracts::ids::ExecutionId;
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines, stdin},
    process::{Child, ChildStdin, ChildStdout, Command},
};

use crate::{
    pattern::{Part, Pattern},
    timings::Timings,
    traffic::{Generated, Traffic},
};

/// The number of appends used to measure the raw rate: about one second's worth. More than [`RAW_IN_FLIGHT`]
/// concurrent appends would not raise the rate.
const RAW_APPENDS: usize = 20_000;
const RAW_IN_FLIGHT: usize = 512;

/// The line that a process prints once it is ready to receive messages.
pub const READY: &str = "ready";

#[derive(Debug, clap::Args)]
pub struct PartArgs {
    #[arg(value_parser = part_of)]
    part: Part,
    url: String,
    pattern: PathBuf,
}

fn part_of(text: &str) -> Result<Part, String> {
    let known = Part::ALL.into_iter().find(|part| part.as_str() == text);
    known.ok_or_else(|| "unknown part".to_owned())
}

/// A command for the intake process, sent as one line on its standard input.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Order {
    Generate { number: usize, at_once: usize },
    AppendOnly { number: usize, in_flight: usize },
}

fn new_id() -> ExecutionId {
    System.execution_id()
}

/// Runs one baseline process.
pub async fn run(args: PartArgs) -> anyhow::Result<()> {
    let failed = |error: anyhow::Error| anyhow!("the baseline process failed: {error}");
    let pattern = fs::read(&args.pattern).context("cannot read the traffic pattern")?;
    let pattern: Pattern = serde_json::from_slice(&pattern)?;
    let traffic = Traffic::connect(&args.url, args.part, pattern).await;
    let traffic = traffic.map_err(failed)?;
    if args.part != Part::Intake {
        return traffic
            .serve(args.part, || say(READY))
            .await
            .map_err(failed);
    }
    say(READY);
    let mut orders = BufReader::new(stdin()).lines();
    while let Some(line) = orders.next_line().await? {
        let order: Order = serde_json::from_str(&line)?;
        let generated = match order {
            Order::Generate { number, at_once } => traffic.generate(number, at_once, new_id).await,
            Order::AppendOnly { number, in_flight } => {
                let took = traffic.append_only(number, in_flight, new_id).await;
                took.map(|took| Generated {
                    took,
                    ..Generated::default()
                })
            }
        };
        let generated = generated.map_err(failed)?;
        say(&serde_json::to_string(&generated)?);
    }
    Ok(())
}

/// Prints a line. Ignores errors, because the parent process may have exited.
pub fn say(line: &str) {
    let _ = writeln!(io::stdout().lock(), "{line}");
}

/// Returns the command that starts one baseline process.
pub fn command(part: Part, url: &str, pattern: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap_or_default());
    command
        .args(["bench", "part", part.as_str(), url])
        .arg(pattern);
    command
}

/// The load generator: the process that starts the baseline's executions.
pub struct Generator {
    // Dropping the handle kills the process.
    _process: Child,
    orders: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Generator {
    /// Starts the process and waits until it accepts commands.
    pub async fn start(mut command: Command) -> anyhow::Result<Self> {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        let mut process = command
            .spawn()
            .context("cannot start the baseline load generator")?;
        let (orders, answers) = (process.stdin.take(), process.stdout.take());
        let mut generator = Self {
            _process: process,
            orders: orders.context("the load generator has no stdin pipe")?,
            answers: BufReader::new(answers.context("the load generator has no stdout pipe")?)
                .lines(),
        };
        generator.answer().await?;
        Ok(generator)
    }

    pub async fn generate(&mut self, number: usize, at_once: u32) -> anyhow::Result<Timings> {
        let at_once = at_once as usize;
        let generated = self.ask(Order::Generate { number, at_once }).await?;
        Ok(Timings {
            all: generated.took,
            to_end: generated.latencies,
            ..Timings::default()
        })
    }

    /// Measures appends per second when appends do not wait for each other.
    pub async fn append_only(&mut self) -> anyhow::Result<f64> {
        let order = Order::AppendOnly {
            number: RAW_APPENDS,
            in_flight: RAW_IN_FLIGHT,
        };
        let generated = self.ask(order).await?;
        #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
        let number = RAW_APPENDS as f64;
        Ok(number / generated.took.max(Duration::from_millis(1)).as_secs_f64())
    }

    async fn ask(&mut self, order: Order) -> anyhow::Result<Generated> {
        let mut line = serde_json::to_string(&order)?;
        line.push('\n');
        let sent = self.orders.write_all(line.as_bytes()).await;
        sent.context("the baseline load generator has exited")?;
        let answer = self.answer().await?;
        Ok(serde_json::from_str(&answer)?)
    }

    async fn answer(&mut self) -> anyhow::Result<String> {
        let line = self.answers.next_line().await?;
        line.context("the baseline load generator has exited")
    }
}
