//! `backup`: writes the broker's streams to a directory.

use std::path::PathBuf;

use client::failure::Failure;
use ops::{backup::Backup, broker::Named, users::BACKUP};
use serde_json::json;
use terminal::{screen::count, session::Global};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Directory to write the backup to; must be new or empty
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    broker: Named,
}

pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let screen = global.screen();
    let context = match global.context() {
        Ok(context) => Some(context),
        Err(_) if args.broker.is_given() => None,
        Err(failure) => return Err(failure),
    };
    let options = args.broker.known(context.as_ref()).needed(BACKUP)?;
    let directory = args.directory;
    let workspace = context.map(|context| context.workspace);
    let backup = Backup::create(&options, &directory, workspace).await?;
    let taken_at = backup.taken_at;
    let size: u64 = backup.files.iter().map(|kept| kept.bytes).sum();
    let report = json!({
        "directory": directory, "takenAt": taken_at, "streams": backup.files.len(), "bytes": size,
    });
    screen.answer(&report, || {
        format!(
            "backed up {} ({} MiB) to {}, including everything stored before {taken_at}\npasswords, tokens, \
             keys and principals are not included: back them up separately",
            count(backup.files.len() as u64, "stream"),
            size.div_ceil(1 << 20),
            directory.display()
        )
    });
    Ok(())
}
