//! `report`: lists the approvals, automatic decisions or changes of a period.

use std::{
    fs,
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use audit::{
    recording::Recording,
    remote::ApiLog,
    report::{
        ReportKind,
        period::{Boundary, Period},
        table::{Format, Table},
        write_rows,
    },
};
use client::failure::Failure;
use contracts::ids::WorkspaceId;
use replay::export::erasure_watch::ErasureWatch;
use serde_json::json;
use terminal::{screen::count, session::GlobalArgs};

use crate::arguments::{check_output_differs, parse_timestamp};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Report to create
    report: ReportKind,
    /// Start of the period, inclusive: a date, a timestamp, or a relative time such as 90d
    #[arg(long, value_name = "WHEN", value_parser = parse_boundary)]
    since: Option<Boundary>,
    /// End of the period, exclusive: a date, a timestamp or a relative time
    #[arg(long, value_name = "WHEN", value_parser = parse_boundary)]
    until: Option<Boundary>,
    /// Time zone of dates and of the times in the report, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// File to write to; defaults to standard output
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Read a file written by `events export` instead of the live log; works offline
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Filter by workspace [default: the context's workspace, or all workspaces in the file]
    #[arg(long)]
    workspace: Option<WorkspaceId>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let period = Period::new(args.since, args.until, args.time_zone.as_deref())?;
    check_output_differs(args.from.as_deref(), args.output.as_deref())?;
    let mut watch = ErasureWatch::without_records();
    loop {
        match create(&args, &period, global, &mut watch).await {
            // Rows on standard output cannot be withdrawn.
            Err(_) if args.output.is_some() && watch.restart() => {}
            result => return result,
        }
    }
}

async fn create(
    args: &Args,
    period: &Period,
    global: &GlobalArgs,
    watch: &mut ErasureWatch,
) -> Result<(), Failure> {
    let recording = if let Some(file) = &args.from {
        Recording::open(file).await?
    } else {
        let workspace = args.workspace.as_ref();
        let filter = args.report.filter(period);
        ApiLog::open(global, workspace, filter).await?.into()
    };
    let screen = global.screen();
    let format = match (screen.is_json(), &args.output) {
        (true, _) => Format::JsonLines,
        (false, None) => Format::Csv,
        (false, Some(_)) => Format::CsvWithByteOrderMark,
    };
    let write = async |output: Box<dyn Write + Send>| {
        let mut table = Table::start(BufWriter::new(output), format, args.report.columns())?;
        let scope = (period, args.workspace.as_ref());
        let rows = write_rows(args.report, recording, scope, &mut table, watch).await?;
        table.finish().map(|()| rows)
    };
    let Some(path) = &args.output else {
        return match write(Box::new(io::stdout())).await {
            Err(failure) if !is_broken_pipe(&failure) => Err(failure),
            Ok(_) | Err(_) => Ok(()),
        };
    };
    // Write to a temporary file, because an incomplete report would look like a complete one.
    let partial = path.with_added_extension("part");
    let file = fs::File::create(&partial).with_context(|| cannot_write(path))?;
    let rows = write(Box::new(file)).await.inspect_err(|_| {
        let _ = fs::remove_file(&partial);
    })?;
    fs::rename(&partial, path).with_context(|| cannot_write(path))?;
    screen.print_result(&json!({ "rows": rows }), || {
        format!("wrote {} to {}", count(rows, "row"), path.display())
    });
    Ok(())
}

/// Returns true if the reading process, such as `head`, has exited.
fn is_broken_pipe(failure: &Failure) -> bool {
    matches!(failure, Failure::Other(error)
        if error.downcast_ref::<io::Error>().is_some_and(|it| it.kind() == io::ErrorKind::BrokenPipe))
}

fn cannot_write(path: &Path) -> String {
    format!("cannot write `{}`", path.display())
}

fn parse_boundary(text: &str) -> Result<Boundary, String> {
    Boundary::parse_day(text).map_or_else(|| parse_timestamp(text).map(Boundary::Time), Ok)
}
