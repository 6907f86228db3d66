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
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines, stdin},
    process::{Child, ChildStdin, ChildStdout, Command},
};

use crate::{
    pattern::{Pattern, ProcessRole},
    timings::Timings,
    traffic::{GeneratorResult, Traffic},
};

/// The number of appends used to measure the raw rate: about one second's worth. More than [`RAW_IN_FLIGHT`]
/// concurrent appends would not raise the rate.
const RAW_APPENDS: usize = 20_000;
const RAW_IN_FLIGHT: usize = 512;

/// The line that a process prints once it is ready to receive messages.
pub const READY: &str = "ready";

#[derive(Debug, clap::Args)]
pub struct RoleArgs {
    #[arg(value_parser = parse_role)]
    part: ProcessRole,
    url: String,
    pattern: PathBuf,
}

fn parse_role(text: &str) -> Result<ProcessRole, String> {
    let known = ProcessRole::ALL
        .into_iter()
        .find(|role| role.as_str() == text);
    known.ok_or_else(|| "unknown part".to_owned())
}

/// A command for the intake process, sent as one line on its standard input.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum GeneratorCommand {
    Generate { number: usize, concurrency: usize },
    AppendOnly { number: usize, in_flight: usize },
}

/// Runs one baseline process.
pub async fn run(args: RoleArgs) -> anyhow::Result<()> {
    let failed = |error: anyhow::Error| anyhow!("the baseline process failed: {error}");
    let pattern = fs::read(&args.pattern).context("cannot read the traffic pattern")?;
    let pattern: Pattern = serde_json::from_slice(&pattern)?;
    let traffic = Traffic::connect(&args.url, args.part, pattern).await;
    let traffic = traffic.map_err(failed)?;
    if args.part != ProcessRole::Intake {
        return traffic
            .serve(args.part, || print_line(READY))
            .await
            .map_err(failed);
    }
    print_line(READY);
    let mut commands = BufReader::new(stdin()).lines();
    while let Some(line) = commands.next_line().await? {
        let command: GeneratorCommand = serde_json::from_str(&line)?;
        let generated = match command {
            GeneratorCommand::Generate {
                number,
                concurrency,
            } => traffic.generate(number, concurrency).await,
            GeneratorCommand::AppendOnly { number, in_flight } => {
                let took = traffic.measure_appends(number, in_flight).await;
                took.map(|took| GeneratorResult {
                    took,
                    ..GeneratorResult::default()
                })
            }
        };
        let generated = generated.map_err(failed)?;
        print_line(&serde_json::to_string(&generated)?);
    }
    Ok(())
}

/// Prints a line. Ignores errors, because the parent process may have exited.
pub fn print_line(line: &str) {
    let _ = writeln!(io::stdout().lock(), "{line}");
}

/// Returns the command that starts one baseline process.
pub fn command(role: ProcessRole, url: &str, pattern: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap_or_default());
    command
        .args(["bench", "part", role.as_str(), url])
        .arg(pattern);
    command
}

/// The load generator: the process that starts the baseline's executions.
pub struct Generator {
    // Dropping the handle kills the process.
    _process: Child,
    commands: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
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
        let pipes = process.stdin.take().zip(process.stdout.take());
        let (commands, responses) = pipes.context("cannot open pipes to the load generator")?;
        let mut generator = Self {
            _process: process,
            commands,
            responses: BufReader::new(responses).lines(),
        };
        generator.read_response().await?;
        Ok(generator)
    }

    pub async fn generate(&mut self, number: usize, concurrency: u32) -> anyhow::Result<Timings> {
        let concurrency = concurrency as usize;
        let command = GeneratorCommand::Generate {
            number,
            concurrency,
        };
        let generated = self.request(command).await?;
        Ok(Timings {
            elapsed: generated.took,
            completion_times: generated.latencies,
            ..Timings::default()
        })
    }

    /// Measures appends per second when appends do not wait for each other.
    pub async fn measure_append_rate(&mut self) -> anyhow::Result<f64> {
        let command = GeneratorCommand::AppendOnly {
            number: RAW_APPENDS,
            in_flight: RAW_IN_FLIGHT,
        };
        let generated = self.request(command).await?;
        #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
        let number = RAW_APPENDS as f64;
        Ok(number / generated.took.max(Duration::from_millis(1)).as_secs_f64())
    }

    async fn request(&mut self, command: GeneratorCommand) -> anyhow::Result<GeneratorResult> {
        let mut line = serde_json::to_string(&command)?;
        line.push('\n');
        let sent = self.commands.write_all(line.as_bytes()).await;
        sent.context("the baseline load generator has exited")?;
        let response = self.read_response().await?;
        Ok(serde_json::from_str(&response)?)
    }

    async fn read_response(&mut self) -> anyhow::Result<String> {
        let line = self.responses.next_line().await?;
        line.context("the baseline load generator has exited")
    }
}
