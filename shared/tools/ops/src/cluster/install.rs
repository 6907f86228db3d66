//! Creates a cluster's streams and attaches its storage, from the machine that has the installer's password.

use std::time::Duration;

use client::{api, failure::Failure};
use contracts::registry::deployment::{INTAKE_PORT, PROJECTOR_PORT};
use journal::{
    generation::{Binding, Generation, Settings},
    jetstream::{InstallOptions, InstallReport, SnapshotClient, StorageAdmin},
};
use tokio::time::{Instant, sleep};

use super::directory::{CA_CERTIFICATE, Definition, Directory};
use crate::{
    broker::BrokerSettings, install::install, log::connection_error, storage, users::INSTALLER,
};

/// How long the hosts may take to elect a leader, or to start their services.
const STARTUP_TIMEOUT: Duration = Duration::from_mins(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

pub async fn create_log(
    directory: &Directory,
    definition: &Definition,
    broker: &BrokerSettings,
) -> Result<InstallReport, Failure> {
    let installer = broker.required_options(INSTALLER)?;
    let client = SnapshotClient::open(&installer)
        .await
        .map_err(connection_error)?;
    let streams = until_started(|| client.streams()).await;
    client.close().await;
    let streams = streams.map_err(|error| Failure::unreachable("the brokers have no leader: run `cluster join` on every host, and open port 6222 between them", error))?;

    let settings = directory.storage(definition);
    if let Some(settings) = &settings
        && streams.is_empty()
        && !Binding::active(settings)
            .await
            .map_err(storage::failure)?
            .is_empty()
    {
        return Err(Failure::Unsuccessful(format!(
            "the brokers have no log, but `{}` contains a backup: run `controlplane cluster restore`, or choose another storage",
            settings.location
        )));
    }
    let options = InstallOptions {
        replicas: u8::try_from(definition.hosts.len()).ok(),
        inboxes: directory.principals()?.workspaces(),
        ..InstallOptions::new(broker.streams)
    };
    // A leader can be elected before the last broker has joined.
    let report = until_started(|| Box::pin(install(&installer, options.clone()))).await?;
    if let Some(settings) = &settings {
        let admin = storage::admin(broker).await?;
        let attached = Box::pin(attach(&admin, settings)).await;
        admin.close().await;
        attached?;
    }
    Ok(report)
}

async fn attach(admin: &StorageAdmin, settings: &Settings) -> Result<(), Failure> {
    // The services are running, so the archive must not be copied to another location or key.
    if let Some(current) = admin.binding().await.map_err(storage::failure)? {
        let wanted = Binding {
            settings: settings.clone(),
            ..current.clone()
        };
        if let Err(error) = Generation::open(wanted).await {
            return Err(Failure::Unsuccessful(format!(
                "{error}; to move the log from `{}`, stop the services and run `controlplane install --storage`",
                current.settings.location
            )));
        }
    }
    admin
        .attach(settings)
        .await
        .map(drop)
        .map_err(storage::failure)
}

/// Returns when every intake and projector is ready.
pub async fn await_services(directory: &Directory, definition: &Definition) -> Result<(), Failure> {
    let tls = outbound::Tls {
        ca_file: Some(directory.path(CA_CERTIFICATE)),
        ..outbound::Tls::default()
    };
    for host in definition.service_hosts() {
        for port in [INTAKE_PORT, PROJECTOR_PORT] {
            let url = format!("https://{host}:{port}/readyz");
            let client = api::client_at(&url, tls.clone())?;
            let probe = || async {
                client
                    .get(&url)
                    .timeout(REQUEST_TIMEOUT)
                    .send()
                    .await?
                    .error_for_status()
            };
            until_started(probe).await.map_err(|error| {
                Failure::unreachable(format!("the log is installed, but `{host}` is not ready: check `journalctl -u 'control-plane-*'` there"), error)
            })?;
        }
    }
    Ok(())
}

/// Returns the command-line arguments of `restore` for this cluster. A drill restores into a data directory.
pub fn restore_arguments(
    directory: &Directory,
    source: Option<String>,
    is_drill: bool,
) -> Result<Vec<String>, Failure> {
    let definition = directory.definition()?;
    let broker = directory.broker(&definition)?;
    let mut arguments = Vec::new();
    if !is_drill {
        arguments = vec![
            format!("--nats-url={}", broker.url),
            format!("--nats-passwords={}", directory.passwords().0.display()),
            format!("--replicas={}", definition.hosts.len()),
        ];
        arguments.extend(broker.tls.cli_args());
    }
    if let Some(settings) = directory.storage(&definition) {
        if source.is_some() && !is_drill {
            arguments.push(format!("--storage={}", settings.location));
        }
        arguments.extend(
            settings
                .key_file
                .map(|it| format!("--storage-key={}", it.display())),
        );
        arguments.extend(
            settings
                .credentials_file
                .map(|it| format!("--storage-credentials={}", it.display())),
        );
    }
    let source = source.or(definition.storage.map(String::from));
    arguments.push(source.ok_or_else(|| {
        Failure::Usage("the cluster has no storage: specify a full backup".to_owned())
    })?);
    Ok(arguments)
}

async fn until_started<T, E, F: Future<Output = Result<T, E>>>(
    attempt: impl Fn() -> F,
) -> Result<T, E> {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    loop {
        let result = attempt().await;
        if result.is_ok() || Instant::now() >= deadline {
            return result;
        }
        sleep(RETRY_INTERVAL).await;
    }
}
