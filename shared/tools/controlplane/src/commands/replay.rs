//! `replay`: replays the log and reports decisions that differ.

use std::{path::PathBuf, process::ExitCode};

use audit::{
    checkpoint::Keys,
    remote::{ApiLog, Filter, is_api_only},
    verification::replay_with_progress,
};
use client::failure::Failure;
use contracts::ids::{ExecutionId, WorkspaceId};
use replay::{Check, Options, Selection, Source};
use terminal::session::GlobalArgs;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Execution to replay, along with the skills and policies that its decisions were based on
    #[arg(required_unless_present_any = ["all", "from"], conflicts_with = "all")]
    execution: Option<ExecutionId>,
    /// Replay the entire log; after `login`, only your workspace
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
    /// Workspace of the execution [default: from the context]; also required to verify an export of one workspace
    /// against a checkpoint
    #[arg(long)]
    workspace: Option<WorkspaceId>,
}

/// Runs `replay`. Exits with 0 if everything matches the log, 1 if there are differences, and 2 if the result
/// cannot be determined.
pub async fn run(args: Args, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    let selection = match args.execution {
        None => Selection::All,
        Some(execution) => Selection::One {
            workspace: match args.workspace.clone() {
                Some(workspace) => workspace,
                None => match global.context() {
                    Ok(context) => context.workspace,
                    Err(_) if args.from.is_some() => {
                        let message = "specify the execution's workspace with `--workspace`";
                        return Err(Failure::Usage(message.to_owned()));
                    }
                    Err(failure) => return Err(failure),
                },
            },
            execution,
        },
    };
    // A checkpoint proves that a file is complete. Replacing events with their hashes must not pass that check, unless
    // the user expects only one workspace.
    let must_be_whole =
        args.from.is_some() && args.checkpoint.is_some() && args.workspace.is_none();
    let source = match args.from {
        Some(file) => Source::File(file),
        None => open_live_log(global, args.workspace.as_ref(), args.execution).await?,
    };
    let checkpoint = args.checkpoint.map(|file| args.keys.open(global, &file));
    let options = Options {
        trusted_keys: if checkpoint.is_some() || args.keys.is_specified() {
            args.keys.trusted(global)
        } else {
            Vec::new()
        },
        checkpoint: checkpoint.transpose()?,
        check: if args.chain_only {
            Check::ChainOnly
        } else {
            Check::Everything
        },
        ..Options::default()
    };
    let report = replay_with_progress(source, &selection, &options, global.screen()).await?;
    global.screen().print_result(&report, || report.to_string());
    if must_be_whole && report.omitted.is_some() && report.exit_code() == 0 {
        return Err(Failure::Usage(
            "the file does not contain the whole log: if you expect an export of one workspace, specify it with `--workspace`"
                .to_owned(),
        ));
    }
    Ok(ExitCode::from(report.exit_code()))
}

async fn open_live_log(
    global: &GlobalArgs,
    workspace: Option<&WorkspaceId>,
    execution: Option<ExecutionId>,
) -> Result<Source, Failure> {
    let context = global.context()?;
    if !is_api_only(&context) {
        return Ok(Source::Journal(
            ops::log::open_for_export(&context, "replay").await?,
        ));
    }
    let filter = execution.map_or_else(Filter::whole_log, Filter::execution);
    Ok(Source::Remote(Box::new(
        ApiLog::open(global, workspace, filter).await?,
    )))
}
