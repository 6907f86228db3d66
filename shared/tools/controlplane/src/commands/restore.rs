//! `restore`: creates a control plane from a storage or a full backup. The log is loaded and fully replayed before any
//! service sees it.
//!
//! * `locations`: the source, and the storage of the restored log
//! * `data_directory`: restores for `up`; `joined`: into a broker that `up` joins
//! * `erasures`: those that followed a full backup
//! * `summary`: the output

mod data_directory;
mod erasures;
mod joined;
mod locations;
mod summary;

use std::{path::PathBuf, sync::Arc};

use audit::verification::replay_with_progress;
use client::{
    context::{BrokerUrl, NatsTls},
    failure::Failure,
};
use contracts::{ids::WorkspaceId, time::Timestamp};
use erasure::list::ErasureList;
use host::clock::{Ambient as _, System};
use journal::{
    generation::{Binding, Location, Settings},
    permissions::OPERATOR,
};
use local::up;
use ops::{
    backup::{
        restore::{Purpose, Restore, RestoreSummary, UnfinishedAction},
        source::Source,
        takeover::Takeover,
    },
    broker::BrokerSettings,
    storage::StorageArgs,
    users::Passwords,
};
use replay::{Options, Report, Selection};
use terminal::{screen::Screen, session::GlobalArgs, stop::Stop};

use crate::arguments::parse_timestamp;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Storage, old data directory or full backup
    #[arg(value_name = "LOCATION")]
    location: Location,
    /// New or empty data directory for `up`
    #[arg(
        long,
        value_name = "DIR",
        default_value = ".control-plane",
        env = "CONTROL_PLANE_DATA",
        hide_env_values = true
    )]
    data: PathBuf,
    /// Workspace of `up`'s identities [default: the original's]
    #[arg(long, conflicts_with = "nats_url")]
    workspace: Option<WorkspaceId>,
    /// Key that encrypts the restored store
    #[arg(long, value_name = "FILE", conflicts_with = "nats_url")]
    store_key: Option<up::FileOrOff>,
    /// nats-server 2.15 or newer [default: from PATH, or downloaded]
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_NATS_SERVER",
        hide_env_values = true
    )]
    nats_server: Option<PathBuf>,
    /// Restore into this empty broker instead
    #[arg(long, value_name = "URL")]
    nats_url: Option<BrokerUrl>,
    /// Password directory from `broker-config`
    #[arg(long, value_name = "DIR", requires = "nats_url")]
    nats_passwords: Option<PathBuf>,
    /// Join that broker as `up` does, or `off` for `up`'s own [default: as the original]
    #[arg(long, value_name = "DIR", conflicts_with_all = ["nats_passwords", "after_erase", "drill"])]
    nats_include: Option<up::FileOrOff>,
    #[command(flatten)]
    nats_tls: NatsTls,
    /// Replicas per stream [default: the original's]
    #[arg(long, value_name = "NUMBER", requires = "nats_url", value_parser = clap::value_parser!(u8).range(1..=5))]
    replicas: Option<u8>,
    /// How to handle unfinished executions
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    unfinished: UnfinishedAction,
    /// Confirm that no service has run since `erase` wrote this backup
    #[arg(long, requires = "nats_url", conflicts_with = "unfinished")]
    after_erase: bool,
    #[command(flatten)]
    storage: StorageArgs,
    /// The original's checkpoint key
    #[arg(long, value_name = "FILE", conflicts_with = "drill")]
    checkpoint_key: Option<PathBuf>,
    /// Revoke what was granted after this time
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp, conflicts_with_all = ["unfinished", "after_erase"])]
    at: Option<Timestamp>,
    /// Leave the original running
    #[arg(long, conflicts_with_all = ["unfinished", "after_erase"])]
    drill: bool,
    /// Restore the intact part of a damaged storage
    #[arg(long)]
    accept_loss: bool,
}

/// One run of the command.
struct Run {
    args: Args,
    screen: Screen,
    source: Source,
    /// The original's generation, once this run may have fenced it.
    fenced: Option<Binding>,
    /// The erasures in the original's storage, once they have been read for a full backup.
    erasures: Option<ErasureList>,
    /// Whether the storage that a full backup refers to is unavailable, or has been replaced.
    is_storage_outdated: bool,
    /// What is left to the operator.
    advice: Vec<String>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    if let Some(at) = args.at.filter(|at| *at > System.now()) {
        return Err(Failure::Usage(format!(
            "{at} is in the future: specify an earlier time with `--at`"
        )));
    }
    let only_broker = match args.nats_include {
        Some(_) => None,
        None => args.nats_url.clone(),
    };
    if only_broker.is_some() && args.checkpoint_key.is_some() {
        return Err(Failure::Usage(
            "`--checkpoint-key` cannot be used with `--nats-url`, unless you specify `--nats-include`".to_owned(),
        ));
    }
    let source = Box::pin(locations::open_source(&args, screen)).await?;
    if args.after_erase && !source.backup().is_some_and(|it| it.is_erased) {
        return Err(Failure::Usage(
            "`erase` did not write this backup: omit `--after-erase`".to_owned(),
        ));
    }
    if let Some(project) = up::background::LocalProject::with_data(&args.data, global)
        .filter(|_project| only_broker.is_none())
    {
        project.claim()?.prepare_data()?;
    }
    let mut run = Run {
        args,
        screen,
        source,
        fenced: None,
        erasures: None,
        is_storage_outdated: false,
        advice: Vec::new(),
    };
    run.accepted_losses().await?;
    let stop = Stop::on_signals()?;
    let has_directory = only_broker.is_none();
    let restored = match only_broker {
        Some(url) => {
            let restoring = Box::pin(run.restore_to_broker(url));
            stop.run_until_stopped(restoring).await.map(Some)
        }
        None => Box::pin(run.restore_to_directory(&stop)).await,
    };
    if restored.is_err() {
        run.warn_if_fenced().await;
    }
    if let Some(restored) = restored? {
        run.apply_later_erasures(&restored, has_directory, &stop)
            .await;
        return run.print_summary(&restored);
    }
    run.print_kept_log();
    Ok(())
}

impl Args {
    fn purpose(&self) -> Purpose {
        if self.drill {
            Purpose::Drill
        } else if self.after_erase {
            Purpose::Erasure
        } else {
            Purpose::Recovery
        }
    }
}

impl Run {
    async fn restore_to_broker(&mut self, url: BrokerUrl) -> Result<RestoreSummary, Failure> {
        let broker = BrokerSettings {
            url,
            tls: self.args.nats_tls.clone(),
            passwords: self.args.nats_passwords.clone().map(Passwords),
            streams: self.source.stream_count()?,
        };
        let target = locations::target(&self.args, &self.source).settings();
        if target.is_none() {
            if self.source.archive().is_some() || self.args.storage.is_specified() {
                return Err(Failure::Usage(
                    "the restored log needs a storage: specify one with `--storage`".to_owned(),
                ));
            }
            self.advise("the restored log has no continuous backup until you run `controlplane install --storage`");
        }
        if self.args.at.is_some() {
            self.advise("use the principals file of that time, because intake applies it");
        }
        self.advise("if the backup is from an earlier release, run `controlplane install` on that broker; then start the services");
        Box::pin(self.restore(&broker, self.args.replicas, target)).await
    }

    /// Loads the source into an empty broker, replays the log, and holds, resumes or cancels the unfinished executions.
    async fn restore(
        &mut self,
        broker: &BrokerSettings,
        replicas: Option<u8>,
        target: Option<Settings>,
    ) -> Result<RestoreSummary, Failure> {
        let purpose = self.args.purpose();
        let restore = Restore {
            broker,
            replicas,
            purpose,
            unfinished: self.args.unfinished,
            at: self.args.at,
        };
        let takeover = match target.clone() {
            Some(target) => Some(Box::pin(Takeover::plan(&self.source, target, purpose)).await?),
            None => None,
        };
        Box::pin(restore.prepare(takeover.is_some())).await?;
        if let Some(takeover) = &takeover
            && let Some(original) = takeover.replaced()
        {
            Box::pin(self.source.verify(self.args.at)).await?;
            self.screen
                .note("fence", "stopping the original, if it still runs");
            self.fenced = Some(original.clone());
            Box::pin(takeover.fence(&mut self.source)).await?;
        }
        for loss in self.accepted_losses().await? {
            self.screen.note("warning", &loss);
        }
        self.erasures = self.read_later_erasures(target).await;
        let skipped = Box::pin(restore.load(&self.source)).await?;
        let generation = match &takeover {
            Some(takeover) => Some(Box::pin(takeover.adopt(&self.source, broker)).await?),
            None => None,
        };
        self.screen.note("log", "loaded, replaying all events");
        let report = Box::pin(replay_all(broker, self.screen)).await?;
        let finishing = restore.finish(&self.source, self.erasures.as_ref(), report, skipped);
        let summary = Box::pin(finishing).await?;
        if let Some((takeover, generation)) = takeover.zip(generation) {
            Box::pin(takeover.activate(&generation, broker)).await?;
        }
        restore.release().await?;
        Ok(summary)
    }

    /// Fails if the source is damaged, unless the operator has accepted that.
    async fn accepted_losses(&self) -> Result<Vec<String>, Failure> {
        let losses = Box::pin(self.source.losses()).await?;
        if losses.is_empty() || self.args.accept_loss {
            return Ok(losses);
        }
        Err(Failure::Unsuccessful(format!(
            "{}\nput back an intact copy, or pass `--accept-loss` to restore the rest",
            losses.join("\n")
        )))
    }

    fn advise(&mut self, line: impl Into<String>) {
        self.advice.push(line.into());
    }
}

async fn replay_all(broker: &BrokerSettings, screen: Screen) -> Result<Report, Failure> {
    let journal = ops::log::connect(&broker.required_options(OPERATOR)?).await?;
    let options = Options {
        unfinished_max: usize::MAX,
        ..Options::default()
    };
    let source = replay::Source::Journal(Arc::clone(&journal));
    let report = replay_with_progress(source, &Selection::All, &options, screen).await;
    journal.close().await;
    report
}
