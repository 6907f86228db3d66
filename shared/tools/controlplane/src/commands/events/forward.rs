//! `events forward`: writes the workspace's events as JSON Lines for a SIEM.

use std::path::PathBuf;

use audit::forward::{self, ForwardOptions};
use client::failure::Failure;
use contracts::time::Timestamp;
use domain::trace::Payloads;
use serde_json::json;
use terminal::{screen::count, session::GlobalArgs};

use crate::arguments::parse_timestamp;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// File to append to; defaults to standard output
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// File that stores the progress, so that the next run resumes there [default: the output file with `.cursor`
    /// appended]
    #[arg(long, value_name = "FILE")]
    cursor: Option<PathBuf>,
    /// Skip events before this time: a timestamp, or a relative time such as 7d; ignored when resuming
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    since: Option<Timestamp>,
    /// Include each event's full payload, which may contain personal data
    #[arg(long)]
    payloads: bool,
    /// Keep running and forward new events as they are stored
    #[arg(long)]
    follow: bool,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let default_cursor = args
        .output
        .as_ref()
        .map(|it| it.with_added_extension("cursor"));
    if args.cursor.is_some() && args.cursor == args.output {
        let message = "`--cursor` and `--output` are the same file: specify different files";
        return Err(Failure::Usage(message.to_owned()));
    }
    let options = ForwardOptions {
        output: args.output,
        cursor_file: args.cursor.or(default_cursor),
        since: args.since,
        payloads: if args.payloads {
            Payloads::Full
        } else {
            Payloads::Masked
        },
        follows: args.follow,
    };
    let events = forward::run(&session, &options).await?;
    if let Some(path) = &options.output {
        session
            .screen
            .print_result(&json!({ "events": events }), || {
                format!("forwarded {} to {}", count(events, "event"), path.display())
            });
    }
    Ok(())
}
