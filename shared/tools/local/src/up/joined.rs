//! An existing broker whose configuration includes our accounts. Its own users, streams and settings stay as they are.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use auth::principals::Document;
use client::{
    context::{BrokerUrl, NatsTls},
    failure::Failure,
};
use contracts::caller::caller_name;
use journal::{
    jetstream::{BrokerInspector, InstallOptions, SnapshotClient},
    permissions::OPERATOR,
};
use ops::{
    broker::BrokerSettings,
    included::IncludeDirectory,
    log::connection_error,
    users::{INSTALLER, Passwords},
};
use serde::{Deserialize, Serialize};
use terminal::screen::shell_quote;
use tokio::time::sleep;

use super::{
    Args,
    broker::{Broker, ConfigLocation, LiveConfig},
    broker_launch,
    child::Children,
    directory::{Directory, STORE, Settings},
    identities,
    project::absolute,
    setup::LocalSetup,
};

/// The interval between attempts to connect until the broker has loaded the accounts. It logs each of them.
const RETRY_AFTER: Duration = Duration::from_secs(3);

const CLUSTER_REPLICAS: u8 = 3;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Joined {
    /// Has no credentials, because each process connects as its own user.
    url: String,
    include: PathBuf,
    tls: NatsTls,
}

/// Adds the broker that an earlier start has joined, unless the options specify one. The log is in that broker.
pub(super) fn recall(args: &Args, directory: &Directory) -> Args {
    let mut args = args.clone();
    let settings = Settings::read(directory.root()).ok();
    if let Some(joined) = settings.and_then(|it| it.joined)
        && args.nats_passwords.is_none()
    {
        args.nats_url.get_or_insert(joined.url.into());
        args.nats_include.get_or_insert(joined.include);
        if args.nats_tls.is_default() {
            args.nats_tls = joined.tls;
        }
    }
    args
}

pub fn is_joined(data: &Path) -> bool {
    Settings::read(data).is_ok_and(|it| it.joined.is_some())
}

pub(super) fn restore_advice(directory: &Directory) -> String {
    let [data, key] = [directory.root(), &directory.checkpoint_key()]
        .map(|it| shell_quote(&it.to_string_lossy()));
    format!(
        "to recover, run `controlplane restore {data} --data NEW_DIRECTORY --checkpoint-key {key}` while `up` is stopped"
    )
}

impl Joined {
    pub fn new(url: &BrokerUrl, include: &Path, tls: NatsTls) -> Self {
        Self {
            url: url.without_credentials().to_string(),
            include: absolute(include),
            tls,
        }
    }

    /// Writes the files to include, and waits until the broker accepts our users.
    pub(super) async fn join(
        &self,
        setup: &mut LocalSetup<'_>,
        children: &mut Children,
    ) -> Result<Broker, Failure> {
        let is_first = setup.settings.joined.is_none();
        let broker = self.broker(setup)?;
        let live = self.live_config(setup)?;
        let has_changed = if is_first {
            self.require_unclaimed(setup, &live)?;
            self.write_known(&live)?
        } else {
            live.write()?
        };
        if !broker.accepts(INSTALLER).await? {
            self.wait_for_accounts(setup, &broker).await;
        } else if has_changed {
            live.reload().await?;
        }
        let Contents {
            has_log,
            is_clustered,
        } = Contents::of(&broker).await?;
        if !has_log && setup.directory.read_model().exists() {
            return Err(Failure::Unsuccessful(self.lost_log(setup)));
        }
        if !has_log && is_clustered {
            Box::pin(install_replicated(setup, &broker)).await?;
        }
        if has_log && is_first {
            Box::pin(take_over(setup, &broker)).await?;
        }
        let live = self.live_config(setup)?;
        if live.write()? {
            live.reload().await?;
        }
        self.remember(setup)?;
        self.report_outages(setup, &broker, children).await?;
        Ok(Broker {
            url: broker.url,
            passwords: broker.passwords,
            replicas: None,
            is_managed: false,
            staging: None,
            live_config: Some(live),
        })
    }

    /// Connects a data directory that is being restored. If the broker accepts its passwords, nothing needs a reload.
    pub async fn rejoin(&self, setup: &LocalSetup<'_>) -> Result<BrokerSettings, Failure> {
        let broker = self.broker(setup)?;
        let live = self.live_config(setup)?;
        if !broker.accepts(INSTALLER).await? {
            if let Some(file) = self.directory().foreign_accounts(&live.config.users)? {
                return Err(Failure::Unsuccessful(format!(
                    "`{}` has other passwords, so this restore would lock out a control plane that is still running\n\
                     to keep those passwords, pass the key that it used last as `--checkpoint-key`; otherwise stop that control plane, delete this file, and \
                     repeat the restore",
                    file.display()
                )));
            }
            self.write_known(&live)?;
            self.wait_for_accounts(setup, &broker).await;
        }
        self.remember(setup)?;
        Ok(broker)
    }

    fn broker(&self, setup: &LocalSetup<'_>) -> Result<BrokerSettings, Failure> {
        Ok(BrokerSettings {
            url: self.url.clone().into(),
            tls: self.tls.clone(),
            passwords: Some(Passwords(setup.directory.secrets())),
            streams: setup.settings.stream_count()?,
        })
    }

    fn directory(&self) -> IncludeDirectory {
        IncludeDirectory(self.include.clone())
    }

    fn write_known(&self, live: &LiveConfig) -> anyhow::Result<bool> {
        let config = &live.config;
        self.directory().write_known(&config.users, &config.callers)
    }

    fn live_config(&self, setup: &LocalSetup<'_>) -> Result<LiveConfig, Failure> {
        let passwords = Passwords(setup.directory.secrets());
        Ok(LiveConfig {
            config: broker_launch::config(setup, &passwords, &setup.directory.broker())?,
            location: ConfigLocation::Included {
                directory: self.directory(),
                screen: setup.screen,
            },
        })
    }

    /// Fails if joining would abandon a log, or lock out another control plane.
    fn require_unclaimed(&self, setup: &LocalSetup<'_>, live: &LiveConfig) -> Result<(), Failure> {
        let data = setup.directory.root();
        if data.join(STORE).exists() {
            return Err(Failure::Usage(format!(
                "`{}` has a log in its own broker: join with a new `--data` directory, or move the log with `restore --nats-url URL --nats-include DIR`",
                data.display()
            )));
        }
        if let Some(file) = self.directory().foreign_accounts(&live.config.users)? {
            return Err(Failure::Usage(format!(
                "`{}` has the accounts of another control plane, and a server can have only one: start that one with its `--data` directory\n\
                 if that directory is lost, use `restore`; without a backup, delete this file to take over the log",
                file.display()
            )));
        }
        Ok(())
    }

    fn lost_log(&self, setup: &LocalSetup<'_>) -> String {
        format!(
            "{} does not have this control plane's log: check the server's `store_dir`; {}",
            self.url,
            restore_advice(setup.directory)
        )
    }

    async fn wait_for_accounts(&self, setup: &LocalSetup<'_>, broker: &BrokerSettings) {
        let args = setup.args;
        let services = args.publishers.iter().chain(&args.dashboards);
        let workspace = &setup.settings.workspace;
        let names: Vec<_> = services.map(|id| caller_name(workspace, id)).collect();
        let text = format!(
            "waiting until {} has loaded the accounts in `{}`",
            self.url,
            self.include.display()
        );
        setup.screen.note("nats-server", &text);
        let instructions = self.directory().instructions(&names);
        setup.screen.line(&format!("\n{instructions}\n"));
        // The operator may restart the broker instead of reloading it.
        loop {
            sleep(RETRY_AFTER).await;
            if broker.accepts(INSTALLER).await.is_ok_and(|it| it) {
                return;
            }
        }
    }

    /// Nothing here restarts this broker, so its operator must learn that it is down.
    async fn report_outages(
        &self,
        setup: &LocalSetup<'_>,
        broker: &BrokerSettings,
        children: &mut Children,
    ) -> Result<(), Failure> {
        let inspector = BrokerInspector::open(&broker.required_options(INSTALLER)?).await;
        let inspector = inspector.map_err(connection_error)?;
        let broker = broker.clone();
        let screen = setup.screen;
        let disconnected = format!("lost the connection to {}, reconnecting", self.url);
        let lost_log = self.lost_log(setup);
        let reporting = async move {
            loop {
                let report = || screen.note("nats-server", &disconnected);
                inspector.next_outage(report).await;
                match Contents::of(&broker).await {
                    // A server of a cluster lists no streams until it has caught up.
                    Ok(it) if !it.has_log && !it.is_clustered => screen.note("warning", &lost_log),
                    Ok(_) | Err(_) => screen.note("nats-server", "reconnected"),
                }
            }
        };
        children.start_task(|stop| async move {
            let _: Option<()> = Box::pin(stop.run_until_cancelled(reporting)).await;
        });
        Ok(())
    }

    fn remember(&self, setup: &LocalSetup<'_>) -> Result<(), Failure> {
        Settings::edit(setup.directory, |it| it.joined = Some(self.clone()))?;
        let text = format!("joined {}", self.url);
        setup.screen.note("nats-server", &text);
        Ok(())
    }
}

/// Keeps the users of a log whose data directory is lost.
async fn take_over(setup: &mut LocalSetup<'_>, broker: &BrokerSettings) -> Result<(), Failure> {
    let catalogue = ops::log::catalogue(&broker.required_options(OPERATOR)?).await?;
    let directory = setup.directory;
    let screen = setup.screen;
    screen.note(
        "users",
        "the server has a log: its users are kept, but all broker passwords are new",
    );
    for line in identities::adopt(setup, broker, &catalogue).await? {
        screen.note("users", &line);
    }
    setup.identities = identities::load_or_create(directory, &setup.settings.workspace, screen)?;
    setup.principals = Document::read(&directory.principals()).map_err(anyhow::Error::new)?;
    Ok(())
}

/// Creates a log that survives the loss of a server. A stream's number of replicas is fixed.
async fn install_replicated(
    setup: &LocalSetup<'_>,
    broker: &BrokerSettings,
) -> Result<(), Failure> {
    let options = InstallOptions {
        replicas: Some(CLUSTER_REPLICAS),
        ..InstallOptions::new(broker.streams)
    };
    let installer = broker.required_options(INSTALLER)?;
    match ops::install::install(&installer, options).await {
        Ok(_) => {
            let text = format!("each stream has {CLUSTER_REPLICAS} replicas");
            setup.screen.note("log", &text);
        }
        // A leaf node also reports a cluster.
        Err(failure) => {
            let text = format!(
                "the log is not replicated, so only its backup survives the loss of a server: {}",
                failure.chain()
            );
            setup.screen.note("warning", &text);
        }
    }
    Ok(())
}

/// What a broker has in our account.
pub struct Contents {
    pub has_log: bool,
    is_clustered: bool,
}

impl Contents {
    pub async fn of(broker: &BrokerSettings) -> Result<Self, Failure> {
        let client = SnapshotClient::open(&broker.required_options(INSTALLER)?).await;
        let client = client.map_err(connection_error)?;
        let streams = client.streams().await;
        let is_clustered = client.is_clustered();
        client.close().await;
        Ok(Self {
            has_log: !streams.map_err(anyhow::Error::new)?.is_empty(),
            is_clustered,
        })
    }
}
