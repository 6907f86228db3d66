//! The private JSON files in which hooks keep their state. Several hooks can use a file at the same time.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use client::secrets::{random_secret, write_private_json};
use serde::{Serialize, de::DeserializeOwned};

/// Returns `None` if the file does not exist.
pub fn read<T: DeserializeOwned>(file: &Path) -> anyhow::Result<Option<T>> {
    let value = match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
    };
    value
        .map(Some)
        .with_context(|| format!("cannot read `{}`", file.display()))
}

/// Returns the values in a directory, ordered by file name. Skips unreadable files, and those removed in the meantime.
pub fn read_all<T: DeserializeOwned>(
    directory: &Path,
) -> impl Iterator<Item = (PathBuf, T)> + use<T> {
    list(directory).into_iter().filter_map(|file| {
        let value = read(&file).ok()??;
        Some((file, value))
    })
}

/// Returns the JSON files in a directory.
pub fn list(directory: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|it| it.path())
        .filter(|it| it.extension().is_some_and(|it| it == "json"))
        .collect()
}

/// Creates or replaces a file atomically.
pub fn write(file: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    let written = write_temporary(file, value).and_then(|temporary| fs::rename(temporary, file));
    written.with_context(|| format!("cannot write `{}`", file.display()))
}

/// Creates a file atomically. Returns `false` if it exists.
pub fn create(file: &Path, value: &impl Serialize) -> anyhow::Result<bool> {
    if file.exists() {
        return Ok(false);
    }
    let created = write_temporary(file, value).and_then(|temporary| {
        let linked = fs::hard_link(&temporary, file);
        fs::remove_file(&temporary)?;
        linked
    });
    match created {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error).with_context(|| format!("cannot write `{}`", file.display())),
    }
}

/// Removes a file. Returns `false` if it does not exist, so that only one of several hooks receives `true`.
pub fn remove(file: &Path) -> anyhow::Result<bool> {
    match fs::remove_file(file) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error).with_context(|| format!("cannot remove `{}`", file.display())),
    }
}

/// Returns whether a file exists and was written less than `age_max` ago.
pub fn is_recent(file: &Path, age_max: Duration) -> bool {
    age(file).is_some_and(|it| it < age_max)
}

pub fn age(path: &Path) -> Option<Duration> {
    path.metadata().ok()?.modified().ok()?.elapsed().ok()
}

/// Locks a file until the result is dropped or the process exits. Returns `None` if another process has the lock.
pub fn try_lock(path: &Path) -> anyhow::Result<Option<File>> {
    let file = open_lock(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(fs::TryLockError::WouldBlock) => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot lock `{}`", path.display())),
    }
}

/// Like [`try_lock`], but waits for the lock.
pub async fn lock(path: &Path) -> anyhow::Result<File> {
    let file = open_lock(path)?;
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // The runtime would wait for a blocking task at exit, and the hook would miss its deadline.
    std::thread::spawn(move || sender.send(file.lock().map(|()| file)));
    receiver
        .await?
        .with_context(|| format!("cannot lock `{}`", path.display()))
}

fn open_lock(path: &Path) -> anyhow::Result<File> {
    let file = create_parent(path).and_then(|()| File::create(path));
    file.with_context(|| format!("cannot write `{}`", path.display()))
}

fn write_temporary(file: &Path, value: &impl Serialize) -> io::Result<PathBuf> {
    create_parent(file)?;
    let temporary = file.with_file_name(random_secret());
    write_private_json(&temporary, value)?;
    Ok(temporary)
}

fn create_parent(file: &Path) -> io::Result<()> {
    file.parent().map_or(Ok(()), fs::create_dir_all)
}
