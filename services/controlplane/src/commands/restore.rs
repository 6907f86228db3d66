//! `restore`: creates a control plane from a backup. The log is loaded and fully replayed before any service sees
//! it.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use audit::verification::replay_with_progress;
use client::{context::NatsTls, failure::Failure};
use contracts::{ids::WorkspaceId, retention::RESTORE_HOLD};
use journal::permissions::OPERATOR;
use local::up::{self, broker, child::Children, directory::Directory, setup::LocalSetup};
use ops::{
    backup::{
        Backup,
        restore::{RestoreSummary, UnfinishedAction},
    },
    broker::BrokerSettings,
    users::Passwords,
};
use replay::{Options, Selection, Source};
use terminal::{
    screen::{Screen, count, shell_quote},
    session::GlobalArgs,
    stop::Stop,
};

/// The subdirectory that holds the restored data until it is verified. `up` rejects a data directory that contains
/// it.
const UNVERIFIED: &str = "restoring";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Backup directory to restore from
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Data directory to restore into, for use with `up`; must be new or empty
    #[arg(
        long,
        value_name = "DIR",
        default_value = ".control-plane",
        env = "CONTROL_PLANE_DATA",
        hide_env_values = true
    )]
    data: PathBuf,
    /// Workspace of the identities that `up` creates [default: that of the context used for `backup`]
    #[arg(long, conflicts_with = "nats_url")]
    workspace: Option<WorkspaceId>,
    /// Encrypt the restored store with the key in this file, like `up --store-key`
    #[arg(long, value_name = "FILE", conflicts_with = "nats_url")]
    store_key: Option<up::FileOrOff>,
    /// Path to nats-server 2.15 or newer; defaults to the one on PATH, or downloads one
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_NATS_SERVER",
        hide_env_values = true
    )]
    nats_server: Option<PathBuf>,
    /// Restore into this broker instead of a data directory; it must not have an event log yet
    #[arg(long, value_name = "URL")]
    nats_url: Option<String>,
    /// Directory with one password file per broker user, as written by `broker-config`
    #[arg(long, value_name = "DIR", requires = "nats_url")]
    nats_passwords: Option<PathBuf>,
    #[command(flatten)]
    nats_tls: NatsTls,
    /// Number of replicas of each stream in that broker [default: same as in the backup]
    #[arg(long, value_name = "NUMBER", requires = "nats_url", value_parser = clap::value_parser!(u8).range(1..=5))]
    replicas: Option<u8>,
    /// How to handle unfinished executions
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    unfinished: UnfinishedAction,
    /// Confirm that no service has run since `erase` wrote this backup, so that tasks and standing approvals stay valid
    #[arg(long, requires = "nats_url", conflicts_with = "unfinished")]
    after_erase: bool,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    let backup = Backup::read(&args.directory).await?;
    if args.after_erase && !backup.is_erased {
        return Err(Failure::Usage(
            "`erase` did not write this backup: omit `--after-erase`".to_owned(),
        ));
    }
    let text = format!("taken at {}, all files verified", backup.taken_at);
    screen.note("backup", &text);
    let (restored, next) = if let Some(url) = &args.nats_url {
        let broker = BrokerSettings {
            url: url.clone(),
            tls: args.nats_tls.clone(),
            passwords: args.nats_passwords.clone().map(Passwords),
            streams: backup.stream_count()?,
        };
        let restored = restore(&backup, &args, &broker, args.replicas, screen).await?;
        let next = "if the backup is from an earlier release, run `controlplane install` on that broker; then start the services";
        (restored, next.to_owned())
    } else {
        let restored = restore_to_directory(&backup, &args, screen).await?;
        let data = shell_quote(&args.data.to_string_lossy());
        let principals = shell_quote(&args.data.join("principals.json").to_string_lossy());
        let workspace = args.workspace.as_ref().or(backup.workspace.as_ref());
        let workspace = workspace.map_or("WORKSPACE", WorkspaceId::as_str);
        let encryption = match args.store_key {
            Some(_) => "",
            None => "\nthe restored store is not encrypted: add `--store-key` to encrypt it",
        };
        let next = format!(
            "a backup from a release before 0.2.0 contains no users, and a schedule skips its runs while its owner is \
             missing: add them first, with \
             `controlplane user add ID --role ROLE --principals {principals} --workspace {workspace}`\n\
             run `controlplane up --data {data}` to start the control plane with new tokens for its own identities \
             and a new checkpoint key; \
             repeat any `--bridge`, `--drafter`, `--durability`, `--erase-at` and `--notices` options, which a backup does not contain{encryption}"
        );
        (restored, next)
    };
    if args.after_erase {
        return print_summary(&restored, &next, screen);
    }
    let held = restored.held.iter().map(|it| format!("erasure is suspended in `{it}`: when you have repeated them, run `retention release {RESTORE_HOLD}`\n")).collect::<Vec<_>>().concat();
    let review = describe_review(&restored.awaiting_review);
    let repeats = if restored.replay.summary.unfinished > 0
        && args.unfinished == UnfinishedAction::GoOn
    {
        "warning: steps that ran after the backup will run again, even if their tool ignores idempotency keys; \
         check them first, or restore without `--unfinished`\n"
    } else {
        ""
    };
    let schedules = match args.unfinished {
        UnfinishedAction::Cancel => "scheduled runs that were due since the backup are skipped\n",
        UnfinishedAction::Hold | UnfinishedAction::GoOn => "",
    };
    let users = "users and tokens are as they were at the backup: repeat any later revocations\n\
                 repeat any later erasures with `erase --repeat`, and any later legal holds and erasure requests\n";
    let tasks = if restored.replay.active_tasks.is_empty() {
        ""
    } else {
        "all tasks are closed and all standing approvals are revoked: hosts must open new tasks\n"
    };
    print_summary(
        &restored,
        &format!("{repeats}{schedules}{tasks}{users}{held}{next}{review}"),
        screen,
    )
}

fn describe_review(workspaces: &[WorkspaceId]) -> String {
    let advice = "\nnothing is sent to any tool until you review the unfinished work with `controlplane hold lift --restore`";
    let names: Vec<_> = workspaces.iter().map(WorkspaceId::as_str).collect();
    match names.len() {
        0 => String::new(),
        1 => advice.to_owned(),
        _ => format!(
            "{advice}, in each of these workspaces: {}",
            names.join(", ")
        ),
    }
}

/// Loads the backup into an empty broker, replays the log, and resumes or cancels the unfinished executions.
async fn restore(
    backup: &Backup,
    args: &Args,
    broker: &BrokerSettings,
    replicas: Option<u8>,
    screen: Screen,
) -> Result<RestoreSummary, Failure> {
    let skipped = backup
        .load(&args.directory, args.unfinished, broker, replicas)
        .await?;
    screen.note("log", "loaded, replaying all events");
    let journal = ops::log::connect(&broker.required_options(OPERATOR)?).await?;
    let options = Options {
        unfinished_max: usize::MAX,
        ..Options::default()
    };
    let source = Source::Journal(Arc::clone(&journal));
    let report = replay_with_progress(source, &Selection::All, &options, screen).await;
    journal.close().await;
    backup
        .finish_restore(report?, skipped, args.unfinished, args.after_erase, broker)
        .await
}

fn print_summary(restored: &RestoreSummary, next: &str, screen: Screen) -> Result<(), Failure> {
    let RestoreSummary {
        cancelled,
        left_out: skipped,
        replay,
        ..
    } = restored;
    let is_clean = replay.exit_code() == 0;
    screen.print_result(restored, || {
        if !is_clean {
            return replay.to_string();
        }
        let summary = &replay.summary;
        let executions = count(summary.executions, "execution");
        let events = count(summary.events, "event");
        let unfinished = match (summary.unfinished, cancelled) {
            (0, _) => "none unfinished".to_owned(),
            (number, 0) if !restored.awaiting_review.is_empty() => format!("{number} on hold"),
            (number, 0) => format!("{number} will resume"),
            (_, cancelled) => format!("{cancelled} cancelled"),
        };
        let skipped = match skipped {
            0 => String::new(),
            number => format!(
                "skipped {} queued for intake: republish any that are still needed\n",
                count(*number, "message")
            ),
        };
        format!(
            "{executions} restored, {unfinished}\n{events} replayed with no differences\n{skipped}{next}"
        )
    });
    if is_clean {
        Ok(())
    } else {
        Err(Failure::Unsuccessful(
            "the log was restored, but replay found differences: review them before you start the control plane"
                .to_owned(),
        ))
    }
}

/// Restores into a data directory for `up`. Removes the partial data on failure.
async fn restore_to_directory(
    backup: &Backup,
    args: &Args,
    screen: Screen,
) -> Result<RestoreSummary, Failure> {
    let data = &args.data;
    if fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Failure::Usage(format!(
            "`{}` is not empty: specify a new directory with `--data`",
            data.display()
        )));
    }
    let existed = data.exists();
    let unverified = data.join(UNVERIFIED);
    let restored = restore_unverified(backup, args, &unverified, screen).await;
    let restored = restored.and_then(|restored| {
        move_to_parent(&unverified, data).map_err(|error| {
            Failure::Unsuccessful(format!("cannot write `{}`: {error}", data.display()))
        })?;
        Ok(restored)
    });
    if restored.is_err() {
        let _ = fs::remove_dir_all(if existed { &unverified } else { data });
    }
    restored
}

async fn restore_unverified(
    backup: &Backup,
    args: &Args,
    data_dir: &Path,
    screen: Screen,
) -> Result<RestoreSummary, Failure> {
    let up_args = up::Args {
        data: data_dir.to_owned(),
        nats_server: args.nats_server.clone(),
        streams: Some(backup.stream_count()?),
        listen: Some(up::ANY_ADDRESS),
        workspace: args.workspace.clone().or_else(|| backup.workspace.clone()),
        store_key: args.store_key.clone(),
        ..up::Args::default()
    };
    let directory = Directory::open(data_dir)?;
    let stop = Stop::on_signals()?;
    let mut children = Children::new(screen, stop.force_token());
    let restored = stop
        .run_until_stopped(Box::pin(async {
            let setup = LocalSetup::resolve(&directory, &up_args, screen).await?;
            let running = broker::start(&setup, &mut children).await?;
            let broker_settings = BrokerSettings {
                url: running.url,
                tls: NatsTls::default(),
                passwords: running.passwords,
                streams: backup.stream_count()?,
            };
            let restored =
                restore(backup, args, &broker_settings, running.replicas, screen).await?;
            // Replay has already reported a catalog that cannot be read.
            if let Some(reader) = broker_settings.options(OPERATOR)?
                && let Ok(catalogue) = ops::log::catalogue(&reader).await
            {
                up::identities::restore_principals(&directory, catalogue.principals())?;
            }
            Ok(restored)
        }))
        .await;
    up::shut_down(&directory, screen, children).await;
    restored
}

/// Moves the contents of `inner` into its parent, then removes `inner`. `up` rejects the parent while `inner`
/// exists, so it never uses a partially moved directory.
fn move_to_parent(inner: &Path, outer: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(inner)? {
        let entry = entry?;
        fs::rename(entry.path(), outer.join(entry.file_name()))?;
    }
    fs::remove_dir(inner)
}
