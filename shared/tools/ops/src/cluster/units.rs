//! Starts, reloads and restarts a host's systemd units after its files have changed.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use client::{context::NatsTls, failure::Failure};
use contracts::{canonical::Digest, event::Service};
use journal::{
    Connection as _,
    generation::{Binding, Location, Settings},
    jetstream::{ConnectError, JetStreamJournal},
    layout::StreamCount,
};
use serde_json::json;
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

use super::{
    bundle::{
        ACCOUNT, Bundle, CA_CERTIFICATE, INGRESS, PASSWORDS, STORAGE_CREDENTIALS, STORAGE_KEY,
        Services,
    },
    join::{State, create_parents},
};
use crate::{
    broker::BrokerSettings,
    storage,
    users::{GATEWAY, Passwords},
};

const BROKER: &str = "nats-server";
const TARGET: &str = "control-plane.target";

/// The prefixes of the files that take effect without restarting a service.
const RELOADED: [&str; 4] = [
    "/etc/nats",
    INGRESS,
    "/etc/control-plane/tls/tls.",
    "/etc/control-plane/principals.json",
];

const PAUSE: Duration = Duration::from_secs(1);

/// Long enough for the brokers to elect a leader.
const LOG_TIMEOUT: Duration = Duration::from_secs(15);

/// While a password is being rotated, a service can reach a broker that still has the old one.
const START_ATTEMPTS: usize = 20;

pub(super) fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

/// Returns a digest of the files that the services read only at startup.
pub(super) fn startup_settings(bundle: &Bundle) -> Digest {
    let files = bundle
        .files
        .iter()
        .filter(|(path, _)| !RELOADED.iter().any(|it| path.starts_with(it)));
    Digest::of(json!(files.collect::<Vec<_>>()).to_string().as_bytes())
}

pub(super) async fn start(bundle: &Bundle, has_new_settings: bool) -> Result<State, Failure> {
    systemctl(&["daemon-reload"]).await?;
    if is_active(BROKER).await {
        // A new account gets responses only after a second reload. The broker would merge two immediate signals.
        systemctl(&["reload", BROKER]).await?;
        sleep(PAUSE).await;
        systemctl(&["reload", BROKER]).await?;
    }
    systemctl(&["enable", "--now", BROKER]).await?;
    let Some(services) = &bundle.services else {
        return Ok(State::BrokerRunning);
    };
    if let Some(Location::Directory(path)) = &services.storage {
        give_to_services(path).await?;
    }
    if bundle.files.contains_key(INGRESS) {
        execute("nginx", &["-t"]).await?;
    }
    let was_active = is_active(TARGET).await;
    if !has_log(services).await? {
        reload_ingress(bundle).await?;
        if has_backup(services).await? {
            if was_active {
                return Err(Failure::Unsuccessful(format!(
                    "the log is unavailable: repeat this command when the brokers are running, or stop `{TARGET}` and restore the cluster"
                )));
            }
            // Waiting services would start in the middle of the restore, before it has put their work on hold.
            return Ok(State::AwaitingRestore);
        }
        systemctl(&["enable", TARGET]).await?;
        systemctl(&["restart", "--no-block", TARGET]).await?;
        return Ok(State::AwaitingInstall);
    }
    systemctl(&["enable", "--now", TARGET]).await?;
    let restarts = was_active && has_new_settings;
    for name in Service::ALL
        .map(Service::as_str)
        .into_iter()
        .chain([GATEWAY])
    {
        start_enabled(&format!("control-plane-{name}"), restarts).await?;
    }
    // The gateway may replace the MCP server. It must run before the ingress uses it, and that server until then.
    reload_ingress(bundle).await?;
    for unit in ["control-plane-mcp", "controlplane-runner"] {
        start_enabled(unit, restarts).await?;
    }
    Ok(State::Running)
}

async fn reload_ingress(bundle: &Bundle) -> anyhow::Result<()> {
    if bundle.files.contains_key(INGRESS) {
        systemctl(&["reload-or-restart", "nginx"]).await?;
    }
    Ok(())
}

/// A unit that lacks its settings file stays stopped.
async fn start_enabled(unit: &str, restarts: bool) -> anyhow::Result<()> {
    if systemctl(&["is-enabled", unit]).await.is_err() {
        return Ok(());
    }
    if restarts {
        systemctl(&["stop", unit]).await?;
    }
    start_service(unit).await
}

/// Lets the projector write a storage directory that is new, or that root has copied.
async fn give_to_services(path: &Path) -> anyhow::Result<()> {
    let created = create_parents(path).and_then(|()| fs::create_dir_all(path));
    created.with_context(|| format!("cannot create `{}`", path.display()))?;
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        anyhow::ensure!(
            ["generations", "fences", "lost+found"]
                .iter()
                .any(|it| name == *it),
            "the storage `{}` contains the unrelated file `{}`: use a directory of its own",
            path.display(),
            name.display()
        );
    }
    execute(
        "chown",
        &[
            "-RH",
            "--from=root",
            &format!("{ACCOUNT}:"),
            &path.to_string_lossy(),
        ],
    )
    .await
}

async fn has_log(services: &Services) -> Result<bool, Failure> {
    let broker = BrokerSettings {
        url: services.nats_url.as_str().into(),
        tls: NatsTls {
            ca_file: Some(CA_CERTIFICATE.into()),
            ..NatsTls::default()
        },
        passwords: Some(Passwords(PASSWORDS.into())),
        streams: StreamCount::try_new(services.streams).map_err(anyhow::Error::new)?,
    };
    let options = broker.required_options(Service::Planner.as_str())?;
    let probe = async {
        loop {
            match Box::pin(JetStreamJournal::connect(&options)).await {
                Ok(journal) => {
                    journal.close().await;
                    return true;
                }
                // During an upgrade, `cluster install` updates the streams afterward.
                Err(ConnectError::Settings(_)) => return true,
                Err(ConnectError::Missing { .. }) => return false,
                Err(_) => sleep(PAUSE).await,
            }
        }
    };
    Ok(timeout(LOG_TIMEOUT, probe).await.unwrap_or(false))
}

async fn has_backup(services: &Services) -> Result<bool, Failure> {
    let Some(location) = services.storage.clone() else {
        return Ok(false);
    };
    let settings = Settings {
        location,
        key_file: Some(STORAGE_KEY.into()),
        credentials_file: Some(PathBuf::from(STORAGE_CREDENTIALS)).filter(|it| it.exists()),
    };
    Ok(!Binding::active(&settings)
        .await
        .map_err(storage::failure)?
        .is_empty())
}

async fn start_service(unit: &str) -> anyhow::Result<()> {
    for _ in 1..START_ATTEMPTS {
        if systemctl(&["start", unit]).await.is_ok() {
            return Ok(());
        }
        sleep(PAUSE).await;
    }
    systemctl(&["start", unit]).await
}

async fn is_active(unit: &str) -> bool {
    systemctl(&["is-active", unit]).await.is_ok()
}

async fn systemctl(arguments: &[&str]) -> anyhow::Result<()> {
    execute("systemctl", arguments).await
}

async fn execute(program: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let output = Command::new(program).args(arguments).output().await;
    let output = output.with_context(|| format!("cannot run `{program}`"))?;
    anyhow::ensure!(
        output.status.success(),
        "`{program} {}` failed: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
