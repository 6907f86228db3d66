//! Values in the files of a private directory. Readers need no lock, because files are replaced atomically.

use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::{sync::watch, task::spawn_blocking};

use crate::{
    StoreError,
    lock::{Lock, Turn},
};

/// The extension of a file that is being written.
const TEMPORARY: &str = "part";

pub(crate) struct Directory {
    root: PathBuf,
    changed: watch::Sender<()>,
}

impl Directory {
    pub fn new(root: PathBuf) -> Self {
        Self {
            root,
            changed: watch::Sender::new(()),
        }
    }

    /// Returns no bytes if the file is missing.
    pub async fn read(&self, key: &str) -> Result<Bytes, StoreError> {
        let bytes = self.on_thread(key, |path| if_exists(fs::read(path)));
        Ok(bytes.await?.unwrap_or_default().into())
    }

    /// Deletes the file if `bytes` is empty. It blocks, so that a cancelled write cannot outlast its lock.
    pub fn write(&self, key: &str, bytes: &[u8]) -> Result<(), StoreError> {
        let path = self.root.join(key);
        let temporary = path.with_extension(TEMPORARY);
        let written = if bytes.is_empty() {
            // A killed writer may have left a copy.
            if_exists(fs::remove_file(&temporary))
                .and_then(|_| if_exists(fs::remove_file(&path)))
                .map(drop)
        } else {
            write_durably(&temporary, bytes).and_then(|()| fs::rename(&temporary, &path))
        };
        written
            .and_then(|()| if_exists(sync_parent(&path)))
            .map_err(file_error(&path))?;
        self.changed.send_replace(());
        Ok(())
    }

    pub fn names(&self, folder: &str) -> Result<BTreeSet<String>, StoreError> {
        let folder = self.root.join(folder);
        let entries = if_exists(fs::read_dir(&folder)).map_err(file_error(&folder))?;
        let mut names = BTreeSet::new();
        for entry in entries.into_iter().flatten() {
            let name = PathBuf::from(entry.map_err(file_error(&folder))?.file_name());
            if name.extension().is_none_or(|it| it != TEMPORARY) {
                names.insert(name.display().to_string());
            }
        }
        Ok(names)
    }

    /// Cancel-safe. The system releases the lock if the process dies.
    pub async fn lock(&self, key: &str, turn: Turn) -> Result<Lock, StoreError> {
        let lock = |path: &Path| {
            let file = create_private(path)?;
            file.lock()?;
            Ok(Lock::of_file(file, turn))
        };
        self.on_thread(key, lock).await
    }

    pub fn changes(&self) -> BoxStream<'static, ()> {
        let next = |mut changes: watch::Receiver<()>| async move {
            changes.changed().await.ok().map(|()| ((), changes))
        };
        stream::unfold(self.changed.subscribe(), next).boxed()
    }

    async fn on_thread<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let path = self.root.join(key);
        let file = path.clone();
        let result = spawn_blocking(move || work(&file)).await;
        let result = result.unwrap_or_else(|it| Err(io::Error::other(it)));
        result.map_err(file_error(&path))
    }
}

/// Writes a file that only its owner can read, in directories that only the owner can enter.
pub fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = create_private(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

pub fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}

pub fn file_error(path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    move |error| StoreError::File {
        path: path.to_owned(),
        error,
    }
}

fn create_private(path: &Path) -> io::Result<File> {
    create_parent(path)?;
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)
}

fn create_parent(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|it| !it.is_dir()) else {
        return Ok(());
    };
    create_parent(parent)?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(parent)?;
    sync_parent(parent)
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
