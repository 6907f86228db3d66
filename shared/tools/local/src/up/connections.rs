//! Keeps a copy of the console's connections in the data directory, from which a broker that lacks them gets them back.
//!
//! Backups omit the broker's shared state, but the saved settings include this copy. It has the format in which releases before
//! 0.4.0 stored the connections, so their data directories open in the same way.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    fs,
    future::pending,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use bridge::{
    connected::{Connected, Connections, Credential, Target, with_server},
    file::{BridgeFile, BridgedSkill, SecretFile, Setting},
};
use client::secrets::{read_json, write_private, write_private_json};
use contracts::{ids::SkillKey, runner::CHECK_IN_INTERVAL};
use futures::StreamExt as _;
use project::tools::skills::Server;
use terminal::screen::Screen;
use tokio::time::timeout;

use super::{
    LocalControlPlane,
    directory::{Directory, make_private},
    runner::LocalRunner,
};

const SERVERS: &str = "servers.json";

/// The directory of the OpenAPI documents. Only `export` needs them, so they stay out of the saved settings.
const DOCUMENTS: &str = "connection-documents";

type Servers = BTreeMap<SkillKey, Server>;

/// Stores the copy, unless the broker already has this control plane's connections. A restored copy can be older than the
/// log, so a connection that is no longer installed is dropped.
pub(super) async fn restore(
    directory: &Directory,
    store: Option<&Connections>,
    is_installed: impl Fn(&BridgedSkill) -> bool + Sync,
) -> anyhow::Result<()> {
    if let Some(store) = store
        && store.revision().await.is_ok_and(|it| it.is_some())
    {
        return Ok(());
    }
    let servers = read_json(&directory.connections().join(SERVERS));
    let servers: Servers = servers
        .context("repair or delete their copy")?
        .unwrap_or_default();
    if servers.is_empty() {
        return Ok(());
    }
    let store = store.context(
        "they need a home directory for the credentials key, and a broker configuration from this release's `broker-config`",
    )?;
    let _lock = store.lock().await?;
    if store.revision().await?.is_some() {
        return Ok(());
    }
    let mut connections = BTreeMap::new();
    for (name, server) in servers {
        if let Server::Bridge(file) = server
            && file.skills.iter().any(&is_installed)
        {
            let connected = Connected {
                target: read_target(&file).with_context(|| format!("cannot read `{name}`"))?,
                document: fs::read(documents(directory).join(name.as_str())).ok(),
                file,
            };
            connections.insert(name, connected);
        }
    }
    store.put_all(&connections).await?;
    for name in connections.keys() {
        // Releases before 0.4.0 left the address there.
        let _ = fs::remove_file(
            directory
                .run()
                .join(format!("connection-{name}.bridge.json")),
        );
    }
    Ok(())
}

/// Updates the copy, and starts the runner once there is a connection.
pub async fn follow(
    directory: &Directory,
    plane: &LocalControlPlane,
    runner: &LocalRunner<'_>,
    screen: Screen,
) -> Infallible {
    let Some(store) = &plane.connections else {
        return pending().await;
    };
    let changes = futures::stream::iter(store.changes().await).flatten();
    let mut changes = changes.chain(futures::stream::pending());
    let mut saved_revision = None;
    let mut has_warned = false;
    loop {
        if let Ok(revision @ Some(_)) = store.revision().await
            && revision != saved_revision
        {
            if store.names().await.is_ok_and(|it| !it.is_empty()) {
                runner.start().unwrap_or_else(|it| screen.failure(&it));
            }
            let saved = Box::pin(save(directory, store)).await;
            if !has_warned && let Err(error) = &saved {
                let text = format!("the console's connections are not backed up yet: {error:#}");
                screen.note("warning", &text);
            }
            has_warned = saved.is_err();
            saved_revision = saved.ok().and(revision);
        }
        let _ = timeout(CHECK_IN_INTERVAL, changes.next()).await;
    }
}

async fn save(directory: &Directory, store: &Connections) -> anyhow::Result<()> {
    let folder = directory.connections();
    let mut servers = Servers::new();
    let mut files = BTreeMap::new();
    for name in store.names().await? {
        let connected = store.load(&name).await?;
        let connected = connected.with_context(|| format!("cannot decrypt `{name}`"))?;
        let mut remote = connected.target.remote();
        if let Some(credential) = connected.target.credential {
            let file = folder.join(format!("credential-{name}"));
            files.insert(file.clone(), credential.secret.into_bytes());
            let prefix = credential.prefix;
            let setting = Setting::File(SecretFile { file, prefix });
            remote.headers.insert(credential.header, setting);
        }
        if let Some(document) = connected.document {
            files.insert(documents(directory).join(name.as_str()), document);
        }
        servers.insert(name, Server::Bridge(with_server(connected.file, &remote)));
    }
    make_private(&folder)?;
    for (file, content) in &files {
        make_private(&file.with_file_name(""))?;
        write_private(file, content).with_context(|| cannot_write(file))?;
    }
    let index = folder.join(SERVERS);
    write_private_json(&index, &servers).with_context(|| cannot_write(&index))?;
    for parent in [folder, documents(directory)] {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let file = entry.path();
            if file != index && !files.contains_key(&file) {
                fs::remove_file(&file).with_context(|| cannot_write(&file))?;
            }
        }
    }
    Ok(())
}

fn read_target(file: &BridgeFile) -> anyhow::Result<Target> {
    let remote = file.skills.first().and_then(|it| it.tools.remote());
    let remote = remote.context("it has no address")?;
    let mut credential = None;
    if let Some((header, setting)) = remote.headers.first_key_value() {
        let (prefix, secret) = setting.parts()?;
        credential = Some(Credential {
            header: header.clone(),
            prefix: prefix.to_owned(),
            secret,
        });
    }
    Ok(Target {
        url: remote.url.clone(),
        is_private: remote.private,
        credential,
    })
}

fn documents(directory: &Directory) -> PathBuf {
    directory.root().join(DOCUMENTS)
}

fn cannot_write(file: &Path) -> String {
    format!("cannot write `{}`", file.display())
}
