//! Replaces the broker's store with a copy of its streams, to change its key or to erase data.
//!
//! nats-server can also change a key in place, but it then loses the consumers, and loses messages if it is killed.
//! Here, the original remains in use until its copy is complete and on disk.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use client::{context::NatsTls, failure::Failure, secrets::write_private};
use erasure::signed::Erasure;
use host::failpoint;
use journal::{
    broker::{Durability, ServerConfig},
    generation::Generation,
    jetstream::{SnapshotClient, SnapshotError},
    layout::StreamCount,
};
use ops::{
    broker::BrokerSettings,
    doctor::disk::disk_usage,
    log::connection_error,
    users::{BACKUP, INSTALLER, Passwords},
};

use super::{
    broker_launch,
    child::{ChildSpec, Children},
    directory::Directory,
    readiness::{ReadinessCheck, broker_address},
    setup::LocalSetup,
    storage,
    store_key::StoreKey,
};

/// The extensions of the store's sibling directories: the copy, the replaced original, and the servers' run files.
const COPY: &str = "rekey-copy";
const REPLACED: &str = "rekey-original";
const RUN: &str = "rekey-run";

/// A timer that fires at the wrong moment fails an attempt.
const ATTEMPTS_MAX: u32 = 5;

/// A store, and what is needed to start a server on it.
pub struct Store {
    pub path: PathBuf,
    pub key: Option<StoreKey>,
    binary: PathBuf,
    config: ServerConfig,
    streams: StreamCount,
}

impl Store {
    pub(super) fn new(
        setup: &LocalSetup<'_>,
        binary: &Path,
        path: &Path,
        key: Option<StoreKey>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            path: path.to_owned(),
            key,
            binary: binary.to_owned(),
            config: broker_launch::config(setup, &Passwords(setup.directory.secrets()), path)?,
            streams: setup.settings.stream_count()?,
        })
    }

    fn served_at(&self, url: String, directory: &Directory) -> BrokerSettings {
        BrokerSettings {
            url: url.into(),
            tls: NatsTls::default(),
            passwords: Some(Passwords(directory.secrets())),
            streams: self.streams,
        }
    }
}

pub struct StoreCopy<'a> {
    pub directory: &'a Directory,
    pub from: &'a Store,
    pub to: Option<StoreKey>,
}

impl StoreCopy<'_> {
    pub async fn replace(
        &self,
        erasure: Option<&Erasure>,
        children: &Children,
    ) -> Result<(), Failure> {
        if self.from.path.is_symlink() {
            return Err(Failure::Unsuccessful(format!(
                "cannot replace `{}`, which is a symbolic link: link its parent directory instead",
                self.from.path.display()
            )));
        }
        self.require_space(erasure.is_some())?;

        let mut source = children.new_group();
        let copied = self.copy(erasure, &mut source).await;
        source.stop().await;
        let committed = copied.and_then(|generation| {
            if let Some(erasure) = erasure {
                // The list is committed with the copy, and then moved to the data directory.
                ops::erasure::write_list(&erasure.list, &self.from.path.with_extension(COPY))?;
                self.directory.remove_derived_data()?;
            }
            self.commit()?;
            Ok(generation)
        });
        recover(&self.from.path)?;
        if let Some(generation) = committed? {
            storage::erasure::delete_earlier(&generation, children.screen()).await?;
        }
        Ok(())
    }

    fn require_space(&self, copies_storage: bool) -> Result<(), Failure> {
        let mut bytes = 0;
        let mut measure = |path: &Path| path.metadata().map(|it| bytes += it.len());
        walk(&self.from.path, &mut measure).context("cannot measure the store")?;
        let storage = self.directory.storage();
        let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
        if copies_storage && device(&storage) == device(&self.from.path) {
            walk(&storage, &mut measure).context("cannot measure the storage")?;
        }
        if disk_usage(&self.from.path).is_some_and(|it| it.free() < bytes) {
            return Err(Failure::Unsuccessful(format!(
                "copying the store requires {} MB of free space: free up space, and repeat the command",
                bytes.div_ceil(1_000_000)
            )));
        }
        Ok(())
    }

    /// Starts a server on the original store.
    pub async fn open(&self, children: &mut Children) -> Result<BrokerSettings, Failure> {
        let source = self
            .start(
                "nats-server",
                &self.from.path,
                self.from.key.clone(),
                children,
            )
            .await?;
        let checker = connect(&source, INSTALLER).await?;
        checker
            .require_readable_store()
            .await
            .map_err(connection_error)?;
        Ok(source)
    }

    /// After an erasure, the copy has its own generation in the storage, which is returned.
    async fn copy(
        &self,
        erasure: Option<&Erasure>,
        children: &mut Children,
    ) -> Result<Option<Generation>, Failure> {
        let source = connect(&self.open(children).await?, BACKUP)
            .await?
            .with_redaction(erasure.map(|it| Arc::new(it.redaction.clone())));
        let mut attempts = 1..ATTEMPTS_MAX;
        loop {
            let mut target = children.new_group();
            let copied = self.attempt(&source, erasure, &mut target).await;
            target.stop().await;
            match copied? {
                Err(SnapshotError::Changed { .. } | SnapshotError::Broker { .. })
                    if attempts.next().is_some() => {}
                copied => {
                    return Ok(copied.context("cannot copy the store, so it is unchanged")?);
                }
            }
        }
    }

    async fn attempt(
        &self,
        source: &SnapshotClient,
        erasure: Option<&Erasure>,
        children: &mut Children,
    ) -> Result<Result<Option<Generation>, SnapshotError>, Failure> {
        let copy = self.from.path.with_extension(COPY);
        remove(&copy)?;
        let broker = self
            .start("nats-server-copy", &copy, self.to.clone(), children)
            .await?;
        let target = connect(&broker, INSTALLER).await?;
        let copied = source.copy_to(&target).await;
        target.close().await;
        if copied.is_ok()
            && let Some(erasure) = erasure
        {
            storage::erasure::redact(&broker, &erasure.redaction).await?;
            ops::erasure::verify(erasure, &broker).await?;
            return storage::erasure::ship(&broker).await.map(Ok);
        }
        Ok(copied.map(|()| None))
    }

    /// Starts a server on a port that no client knows.
    async fn start(
        &self,
        name: &str,
        store: &Path,
        key: Option<StoreKey>,
        children: &mut Children,
    ) -> Result<BrokerSettings, Failure> {
        let config = ServerConfig {
            encrypts_store: key.is_some(),
            durability: Durability::Process,
            data_directory: store.display().to_string(),
            ..self.from.config.clone()
        };
        let text = config.render_with_store_limit(broker_launch::store_limit(&self.from.path));
        let run = self.from.path.with_extension(RUN).join(name);
        let file = run.join("nats-server.conf");
        remove(&run)?;
        fs::create_dir_all(&run)
            .and_then(|()| write_private(&file, text.as_bytes()))
            .context("cannot write the broker's configuration")?;
        let binary = self.from.binary.clone();
        let ports = run.clone();
        let command = move || {
            let mut command = broker_launch::command(&binary, &file, &ports);
            command.envs(key.as_ref().map(StoreKey::variable));
            command
        };
        let spec = ChildSpec::new(
            self.directory,
            name,
            ReadinessCheck::Broker { run: run.clone() },
            command,
        );
        children.start_broker(spec).ready().await?;
        Ok(self.from.served_at(broker_address(&run)?, self.directory))
    }

    /// Moves the original aside. From then on, [`recover`] completes the replacement instead of discarding the copy.
    fn commit(&self) -> anyhow::Result<()> {
        let copy = self.from.path.with_extension(COPY);
        if let Some(key) = &self.to {
            key.record_in(&copy)?;
        }
        walk(&copy, &mut sync).context("cannot write the new store to disk")?;
        failpoint::reach("before-store-replaced");
        rename(&self.from.path, &self.from.path.with_extension(REPLACED))?;
        failpoint::reach("after-store-replaced");
        Ok(())
    }
}

async fn connect(broker: &BrokerSettings, user: &str) -> Result<SnapshotClient, Failure> {
    SnapshotClient::open(&broker.required_options(user)?)
        .await
        .map_err(connection_error)
}

/// Returns whether a replacement was interrupted before it was committed.
pub fn is_abandoned(store: &Path) -> bool {
    store.exists() && store.with_extension(RUN).exists() && !is_committed(store)
}

/// Returns whether a replacement was interrupted after it was committed.
pub fn is_committed(store: &Path) -> bool {
    store.with_extension(REPLACED).exists()
}

/// Completes a committed replacement, and removes what an interrupted one left behind.
pub fn recover(store: &Path) -> anyhow::Result<()> {
    if !store.exists() && is_committed(store) {
        rename(&store.with_extension(COPY), store)?;
    }
    let list = store.join(erasure::list::FILE);
    if let Some(root) = store.ancestors().nth(2)
        && list.exists()
    {
        // The broker's directory can be on another file system.
        fs::read(&list)
            .and_then(|it| write_private(&root.join(erasure::list::FILE), &it))
            .and_then(|()| fs::remove_file(&list))
            .context("cannot move the list of erasures")?;
    }
    [COPY, RUN, REPLACED]
        .iter()
        .try_for_each(|it| remove(&store.with_extension(it)))
}

fn rename(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::rename(from, to)
        .and_then(|()| to.parent().map_or(Ok(()), sync))
        .with_context(|| format!("cannot rename `{}` to `{}`", from.display(), to.display()))
}

fn remove(directory: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("cannot remove `{}`", directory.display())),
    }
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn walk(path: &Path, visit: &mut impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            walk(&entry?.path(), visit)?;
        }
    }
    visit(path)
}
