//! `replay`: replays the log and reports decisions that differ.

use std::{
    io::{self, IsTerminal as _, Write as _},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use contracts::ids::{ExecutionId, WorkspaceId};
use replay::{Check, Options, Progress, Report, Selection, Source};
use tokio::time::Instant;

use crate::{evidence::Keys, failure::Failure, log, screen::Screen, session::Global};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Execution to replay, along with the skills and policies that its decisions were based on
    #[arg(required_unless_present_any = ["all", "from"], conflicts_with = "all")]
    execution: Option<ExecutionId>,
    /// Replay the entire log
    #[arg(long)]
    all: bool,
    /// Read a file written by `events export` instead of the live log; replays the whole file unless an execution
    /// is specified
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Check only that every event is present, is chained to its predecessor and is a valid transition; decisions
    /// are not replayed, so incorrect ones go undetected
    #[arg(long)]
    chain_only: bool,
    /// Also verify the log against this checkpoint from `evidence checkpoint`, to detect modified, truncated or
    /// removed events
    #[arg(long, value_name = "FILE", conflicts_with = "execution")]
    checkpoint: Option<PathBuf>,
    #[command(flatten)]
    keys: Keys,
    /// Workspace of the execution [default: from the context]
    #[arg(long)]
    workspace: Option<WorkspaceId>,
}

/// The progress update interval: frequent enough to show movement, but slow enough to read.
const EVERY: Duration = Duration::from_millis(500);

/// Runs `replay`. Exits with 0 if everything matches the log, 1 if there are differences, and 2 if the result
/// cannot be determined.
pub async fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let selection = match args.execution {
        None => Selection::All,
        Some(execution) => Selection::One {
            workspace: match args.workspace {
                Some(workspace) => workspace,
                None => match global.context() {
                    Ok(context) => context.workspace,
                    Err(_) if args.from.is_some() => {
                        let what = "specify the execution's workspace with `--workspace`";
                        return Err(Failure::Usage(what.to_owned()));
                    }
                    Err(failure) => return Err(failure),
                },
            },
            execution,
        },
    };
    let source = match args.from {
        Some(file) => Source::File(file),
        None => Source::Journal(log::open(&global.context()?).await?),
    };
    let checkpoint = args.checkpoint.map(|file| args.keys.open(global, &file));
    let options = Options {
        checkpoint: checkpoint.transpose()?,
        check: if args.chain_only {
            Check::ChainOnly
        } else {
            Check::Everything
        },
        ..Options::default()
    };
    let report = shown(source, &selection, &options, global.screen()).await?;
    global.screen().answer(&report, || report.to_string());
    Ok(ExitCode::from(report.exit_code()))
}

/// Replays the selection and shows progress.
pub async fn shown(
    source: Source,
    selection: &Selection,
    options: &Options,
    screen: Screen,
) -> Result<Report, Failure> {
    let mut meter = Meter::new(screen);
    let report = replayed(source, selection, options, &mut |it| meter.show(it)).await;
    meter.clear();
    report
}

/// Replays the selection without showing progress.
pub async fn again(source: Source, selection: &Selection) -> Result<Report, Failure> {
    replayed(source, selection, &Options::default(), &mut |_| {}).await
}

async fn replayed(
    source: Source,
    selection: &Selection,
    options: &Options,
    progress: &mut (dyn FnMut(Progress) + Send),
) -> Result<Report, Failure> {
    let report = replay::run_as(source, selection, options, progress).await;
    report.map_err(|error| {
        if error.is_unreachable() {
            Failure::unreachable("cannot read the log", error)
        } else {
            Failure::Undecided(Box::new(error))
        }
    })
}

/// A progress indicator on standard error, shown only if that is a terminal.
struct Meter {
    screen: Screen,
    begun: Instant,
    /// The time of the next update. `None` if progress is disabled.
    due: Option<Instant>,
    is_shown: bool,
}

impl Meter {
    fn new(screen: Screen) -> Self {
        let begun = Instant::now();
        Self {
            screen,
            begun,
            due: io::stderr().is_terminal().then(|| begun + EVERY),
            is_shown: false,
        }
    }

    fn show(&mut self, progress: Progress) {
        let now = Instant::now();
        if self.due.is_none_or(|due| now < due) {
            return;
        }
        self.due = Some(now + EVERY);
        self.is_shown = true;
        let text = progress.after(now - self.begun);
        if self.screen.is_json() {
            self.screen.aside().note("replay", &text);
        } else {
            let _ = write!(io::stderr().lock(), "\r\u{1b}[K{text}");
        }
    }

    /// Clears the progress line.
    fn clear(&self) {
        if self.is_shown && !self.screen.is_json() {
            let _ = write!(io::stderr().lock(), "\r\u{1b}[K");
        }
    }
}
