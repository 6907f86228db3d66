//! `backup`: writes the broker's streams to a directory. Its options check the continuous backup, and decide
//! whether calls wait for it.

use std::path::PathBuf;

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private_json};
use contracts::{
    operations::backup::{RequireInput, RequireOutput},
    registry::OperationName,
};
use local::up::{client_settings::ClientSettings, directory::managed_passwords};
use ops::{
    backup::{
        Backup,
        passwords::{self, SavedPasswords},
    },
    broker::BrokerArgs,
    doctor::{self, finding::State, setup::Setup},
    users::BACKUP,
};
use serde_json::json;
use terminal::{
    screen::{count, sanitize_text},
    session::GlobalArgs,
};

use crate::arguments::{parse_duration_ms, parse_reason};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// New or empty directory for a full backup
    #[arg(value_name = "DIR", required_unless_present = "action")]
    directory: Option<PathBuf>,
    /// Check the continuous backup instead
    #[arg(long, group = "action", conflicts_with = "directory")]
    status: bool,
    /// Make calls that are unsafe to repeat wait for the continuous backup
    #[arg(long, group = "action", conflicts_with = "directory")]
    require: bool,
    /// Send such calls without their backup for this long; after a restore, they can run twice
    #[arg(
        long, group = "action", conflicts_with = "directory", value_name = "DURATION", num_args = 0..=1,
        default_missing_value = "1h", value_parser = parse_duration_ms,
    )]
    accept_risk: Option<u64>,
    /// Reason for the permanent record of `--require` or `--accept-risk`
    #[arg(long, conflicts_with_all = ["directory", "status"], value_parser = parse_reason)]
    reason: Option<String>,
    #[command(flatten)]
    broker: BrokerArgs,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    if args.require || args.accept_risk.is_some() {
        return require(
            RequireInput {
                accept_risk_ms: args.accept_risk,
                reason: args.reason,
            },
            global,
        )
        .await;
    }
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
    let is_context_broker = !args.broker.is_specified();
    let broker = args.broker.resolve(context.as_ref());
    let options = broker.required_options(BACKUP)?;
    let backup = Backup::create(&options, &directory, global.home_workspace(), None).await?;
    let data = global.context_file().with_file_name("");
    let managed = context.and_then(|it| managed_passwords(&data, &it));
    if managed.is_some() && is_context_broker {
        ClientSettings::back_up(&data, &directory)?;
    }
    let saved = broker
        .passwords
        .and_then(|it| SavedPasswords::collect(&it, false));
    if let Some(saved) = saved {
        let file = directory.join(passwords::FILE);
        write_private_json(&file, &saved)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
    }
    let taken_at = backup.taken_at;
    let size = backup.bytes();
    let report = json!({
        "directory": directory, "takenAt": taken_at, "streams": backup.files.len(), "bytes": size,
    });
    screen.print_result(&report, || {
        format!(
            "backed up {} ({} MiB) to {}, including everything stored before {taken_at}\nkeys and \
             configuration files are not included: back them up separately\nthe backup is not encrypted, and later erasures do not cover it",
            count(backup.files.len() as u64, "stream"),
            size.div_ceil(1 << 20),
            directory.display()
        )
    });
    Ok(())
}

async fn require(input: RequireInput, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let output: RequireOutput = session
        .api
        .call(OperationName::BackupRequire, &input)
        .await?;
    session.screen.print_result(&output, || match output.accepted_until {
        Some(until) => format!(
            "until {until}, calls that are unsafe to repeat are sent without their backup, so a restore can repeat them\n\
             to end this sooner, run `controlplane backup --require`"
        ),
        None => "calls that are unsafe to repeat now wait for their backup, if the storage is outside the data directory".to_owned(),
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
