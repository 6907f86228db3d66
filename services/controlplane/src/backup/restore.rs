//! `restore`: creates a control plane from a backup. The log is loaded and fully replayed before any service sees
//! it.
//!
//! No log records what an execution did after the backup. Steps that ran since then are called again with their
//! original idempotency keys.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use contracts::ids::WorkspaceId;
use edge::config::archive;
use journal::{
    jetstream::{Keeper, Stage},
    permissions::OPERATOR,
};
use replay::{Options, Report, Selection, Source, report::LISTED_MAX};
use serde::Serialize;

use super::{
    Backup, file, going_on,
    schedules::{self, Since},
    unkept,
};
use crate::{
    broker::Known,
    context::NatsTls,
    failure::Failure,
    install::{INSTALLER, Passwords},
    log::{self, refused},
    replay::shown,
    screen::{Screen, count, quoted},
    session::Global,
    up::{self, Stop, broker, child::Children, directory::Directory, ground::Ground},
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
    /// Workspace of the identities that `up` creates [default: the workspace used for `backup`]
    #[arg(long, conflicts_with = "nats_url")]
    workspace: Option<WorkspaceId>,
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
    /// How to handle unfinished executions. Choose `cancel` if they kept running after the backup and their workers
    /// do not deduplicate calls
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    unfinished: UnderWay,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
enum UnderWay {
    /// Resume them from their state in the backup
    #[default]
    GoOn,
    /// Cancel them before any service starts, and discard intents that were queued for intake
    Cancel,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Restored {
    /// The number of cancelled executions.
    cancelled: u64,
    /// The number of intents that were queued for intake and were not restored.
    left_out: u64,
    #[serde(flatten)]
    replay: Report,
}

pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let screen = global.screen();
    let backup = Backup::read(&args.directory).await?;
    let text = format!("taken at {}, all files verified", backup.taken_at);
    screen.note("backup", &text);
    let (restored, next) = if let Some(url) = &args.nats_url {
        let broker = Known {
            url: url.clone(),
            tls: args.nats_tls.clone(),
            passwords: args.nats_passwords.clone().map(Passwords),
            streams: backup.stream_count()?,
        };
        let restored = backup.put(&args, &broker, args.replicas, screen).await?;
        let next = "run `controlplane install` on that broker, and start the services";
        (restored, next.to_owned())
    } else {
        let restored = backup.put_in_directory(&args, screen).await?;
        let data = quoted(&args.data.to_string_lossy());
        let next = format!(
            "run `controlplane up --data {data}` to start the control plane with new tokens"
        );
        (restored, next)
    };
    tell(&restored, &next, screen)
}

fn tell(restored: &Restored, next: &str, screen: Screen) -> Result<(), Failure> {
    let Restored {
        cancelled,
        left_out,
        replay,
    } = restored;
    let is_clean = replay.exit_code() == 0;
    screen.answer(restored, || {
        if !is_clean {
            return replay.to_string();
        }
        let summary = &replay.summary;
        let executions = count(summary.executions, "execution");
        let events = count(summary.events, "event");
        let under_way = match (summary.unfinished, cancelled) {
            (0, _) => "none unfinished".to_owned(),
            (number, 0) => format!("{number} will resume"),
            (_, cancelled) => format!("{cancelled} cancelled"),
        };
        let left_out = match left_out {
            0 => String::new(),
            number => format!(
                "skipped {} queued for intake: republish any that are still needed\n",
                count(*number, "message")
            ),
        };
        let repeats = if summary.unfinished > 0 && *cancelled == 0 {
            "warning: steps that ran after the backup will run again, even if their tool ignores idempotency keys; \
             check them first, or restore with `--unfinished cancel`\n"
        } else {
            ""
        };
        format!(
            "{executions} restored, {under_way}\n{events} replayed with no differences\n{left_out}{repeats}{next}"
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

impl Backup {
    /// Restores into a data directory for `up`. Removes the partial data on failure.
    async fn put_in_directory(&self, args: &Args, screen: Screen) -> Result<Restored, Failure> {
        let data = &args.data;
        if fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Failure::Usage(format!(
                "`{}` is not empty: specify a new directory with `--data`",
                data.display()
            )));
        }
        let was_there = data.exists();
        let unverified = data.join(UNVERIFIED);
        let restored = self.put_unverified(args, &unverified, screen).await;
        let restored = restored.and_then(|restored| {
            move_up(&unverified, data).map_err(|error| {
                Failure::Unsuccessful(format!("cannot write `{}`: {error}", data.display()))
            })?;
            Ok(restored)
        });
        if restored.is_err() {
            let _ = fs::remove_dir_all(if was_there { &unverified } else { data });
        }
        restored
    }

    async fn put_unverified(
        &self,
        args: &Args,
        place: &Path,
        screen: Screen,
    ) -> Result<Restored, Failure> {
        let up_args = up::Args {
            data: place.to_owned(),
            nats_server: args.nats_server.clone(),
            streams: Some(self.stream_count()?),
            listen: Some(up::ANY_ADDRESS),
            workspace: args.workspace.clone().or_else(|| self.workspace.clone()),
            nats_url: None,
            nats_tls: NatsTls::default(),
            nats_passwords: None,
            durability: None,
            encryption: up::Encryption::default(),
            tls_ca: None,
            bridges: Vec::new(),
            serves: Vec::new(),
            republish: None,
            notices: None,
            console_url: None,
            trust: Vec::new(),
        };
        let directory = Directory::open(place)?;
        let stop = Stop::on_signals()?;
        let mut children = Children::new(screen, stop.hurry());
        let restored = stop
            .unless(Box::pin(async {
                let ground = Ground::settle(&directory, &up_args, screen).await?;
                let running = broker::start(&ground, &mut children).await?;
                let known = Known {
                    url: running.url,
                    tls: NatsTls::default(),
                    passwords: running.passwords,
                    streams: self.stream_count()?,
                };
                self.put(args, &known, running.replicas, screen).await
            }))
            .await;
        up::finish(&directory, screen, children).await;
        restored
    }

    /// Loads all streams into an empty broker and replays the log.
    async fn put(
        &self,
        args: &Args,
        broker: &Known,
        replicas: Option<u8>,
        screen: Screen,
    ) -> Result<Restored, Failure> {
        let keeper = Keeper::open(&broker.needed(INSTALLER)?).await;
        let keeper = keeper.map_err(refused)?;
        keeper.version().map_err(unkept)?;
        if let Some(stream) = keeper.streams().await.map_err(unkept)?.first() {
            return Err(Failure::Unsuccessful(format!(
                "the broker already has the stream `{stream}`: restore into an empty broker"
            )));
        }
        let mut left_out = 0;
        for kept in &self.files {
            let mut snapshot = kept.snapshot.clone();
            if args.unfinished == UnderWay::Cancel && Stage::of(&snapshot.stream) == Stage::Inboxes
            {
                left_out += snapshot.messages();
                continue;
            }
            if let Some(replicas) = replicas {
                snapshot = snapshot.with_replicas(replicas);
            }
            let file = file(&args.directory, &snapshot.stream);
            let input = tokio::fs::File::open(&file).await;
            let mut input = input.map_err(anyhow::Error::new)?;
            let put = keeper.put(&snapshot, &mut input).await;
            put.map_err(unkept)?;
            if snapshot.may_have_gaps() {
                let archiver = Keeper::open(&broker.needed(archive::USER)?).await;
                let archiver = archiver.map_err(refused)?;
                let purged = archiver.purge(&snapshot).await;
                archiver.close().await;
                purged.map_err(unkept)?;
            }
            keeper.put_consumers(&snapshot).await.map_err(unkept)?;
        }
        keeper.close().await;
        screen.note("log", "loaded, replaying all events");
        let journal = log::connect(&broker.needed(OPERATOR)?).await?;
        let options = Options {
            unfinished_max: usize::MAX,
            ..Options::default()
        };
        let source = Source::Journal(Arc::clone(&journal));
        let replay = shown(source, &Selection::All, &options, screen).await;
        journal.close().await;
        let mut replay = replay?;
        let mut cancelled = 0;
        match args.unfinished {
            UnderWay::GoOn => {
                going_on::wake(broker, &replay.unfinished).await?;
                schedules::go_on(broker, Since::Again(self.taken_at)).await?;
            }
            UnderWay::Cancel => {
                going_on::cancel(broker, &replay.unfinished).await?;
                schedules::go_on(broker, Since::Never).await?;
                cancelled = replay.summary.unfinished;
            }
        }
        replay.unfinished.truncate(LISTED_MAX);
        Ok(Restored {
            cancelled,
            left_out,
            replay,
        })
    }
}

/// Moves the contents of a directory into its parent. `up` does not use the parent until the inner directory is
/// removed.
fn move_up(inner: &Path, outer: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(inner)? {
        let entry = entry?;
        fs::rename(entry.path(), outer.join(entry.file_name()))?;
    }
    fs::remove_dir(inner)
}
