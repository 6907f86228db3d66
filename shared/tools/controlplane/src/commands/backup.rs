//! `backup`: writes the broker's streams to a directory. `backup --status` checks the continuous backup.

use std::path::PathBuf;

use client::failure::Failure;
use ops::{
    backup::Backup,
    broker::BrokerArgs,
    doctor::{self, finding::State, setup::Setup},
    users::BACKUP,
};
use serde_json::json;
use terminal::{
    screen::{count, sanitize_text},
    session::GlobalArgs,
};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// New or empty directory for a full backup
    #[arg(value_name = "DIR", required_unless_present = "status")]
    directory: Option<PathBuf>,
    /// Check the continuous backup instead
    #[arg(long, conflicts_with = "directory")]
    status: bool,
    #[command(flatten)]
    broker: BrokerArgs,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let Some(directory) = args.directory else {
        return Box::pin(status(args.broker, global)).await;
    };
    if directory.as_os_str() == "status" {
        eprintln!(
            "warning: writing a full backup to `./status`; to check the continuous backup, pass `--status`"
        );
    }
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
    let backup = Backup::create(&options, &directory, global.home_workspace(), None).await?;
    let taken_at = backup.taken_at;
    let size = backup.bytes();
    let report = json!({
        "directory": directory, "takenAt": taken_at, "streams": backup.files.len(), "bytes": size,
    });
    screen.print_result(&report, || {
        format!(
            "backed up {} ({} MiB) to {}, including everything stored before {taken_at}\npasswords, keys and \
             configuration files are not included: back them up separately\nthe backup is not encrypted, and later erasures do not cover it",
            count(backup.files.len() as u64, "stream"),
            size.div_ceil(1 << 20),
            directory.display()
        )
    });
    Ok(())
}

async fn status(broker: BrokerArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let local_context_file = (!global.is_logged_in()).then(|| global.context_file());
    let setup = Setup::resolve(
        broker.into(),
        global.context(),
        local_context_file.as_deref(),
    )?;
    let broker = doctor::broker::inspect(&setup).await?;
    let findings = Box::pin(doctor::backup::check(&setup, &broker)).await?;
    let Some(backup) = findings.first() else {
        return Err(Failure::unreachable(
            "cannot read the log",
            "run this on the control plane's host, or pass `--nats-url` and `--nats-passwords`; see `controlplane doctor`",
        ));
    };
    global
        .screen()
        .print_result(&json!({ "findings": findings }), || {
            let lines = findings.iter().map(|it| sanitize_text(&it.to_string()));
            lines.collect::<Vec<_>>().join("\n")
        });
    if backup.state != State::Well {
        return Err(Failure::Unsuccessful(
            "no current backup was verified".to_owned(),
        ));
    }
    Ok(())
}
