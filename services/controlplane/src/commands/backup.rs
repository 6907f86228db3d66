//! `backup`: writes the broker's streams to a directory.

use std::path::PathBuf;

use client::failure::Failure;
use ops::{backup::Backup, broker::BrokerArgs, users::BACKUP};
use serde_json::json;
use terminal::{screen::count, session::GlobalArgs};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Directory to write the backup to; must be new or empty
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    broker: BrokerArgs,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    let context = match global.context() {
        Ok(context) => Some(context),
        Err(_) if args.broker.is_specified() => None,
        Err(failure) => return Err(failure),
    };
    let options = args
        .broker
        .resolve(context.as_ref())
        .required_options(BACKUP)?;
    let directory = args.directory;
    let backup = Backup::create(&options, &directory, global.home_workspace(), None).await?;
    let taken_at = backup.taken_at;
    let size = backup.bytes();
    let report = json!({
        "directory": directory, "takenAt": taken_at, "streams": backup.files.len(), "bytes": size,
    });
    screen.print_result(&report, || {
        format!(
            "backed up {} ({} MiB) to {}, including everything stored before {taken_at}\npasswords, keys and \
             configuration files are not included: back them up separately\nthe backup is not encrypted",
            count(backup.files.len() as u64, "stream"),
            size.div_ceil(1 << 20),
            directory.display()
        )
    });
    Ok(())
}
