//! Determines what a restore reads, and which storage the restored log uses.

use std::path::Path;

use client::failure::Failure;
use journal::generation::{Binding, Location, Settings, StorageError};
use local::up::storage::of_directory;
use ops::{
    backup::{restore::Purpose, source::Source},
    storage::{StorageArgs, describe, failure},
};
use terminal::screen::Screen;

use super::Args;

pub(super) async fn open_source(args: &Args, screen: Screen) -> Result<Source, Failure> {
    let mut settings = Settings::from(args.location.clone());
    if let Location::Directory(directory) = &args.location {
        if Source::is_full_backup(directory) {
            let source = Source::full_backup(directory).await?;
            screen.note(
                "backup",
                &format!("taken at {}, all snapshots verified", source.taken_at()),
            );
            return Ok(source);
        }
        if !directory.is_dir() {
            return Err(no_backup(&args.location));
        }
        settings = of_directory(directory)?.unwrap_or(settings);
    }
    let files = StorageArgs {
        storage: None,
        ..args.storage.clone()
    };
    let mut settings = files.applied_to(settings);
    let mut opened = Source::storage(&settings).await;
    // As with `up`, the store's key is the default for the storage.
    if matches!(opened, Err(StorageError::WrongKey { .. }))
        && settings.key_file.is_none()
        && let Some(key) = &args.store_key
    {
        settings.key_file = key.file()?;
        opened = Source::storage(&settings).await;
    }
    let source = match opened {
        Err(StorageError::NoBackup(location)) => return Err(no_backup(&location)),
        opened => opened.map_err(failure)?,
    };
    screen.note("storage", &describe(&settings));
    if let Some(original) = source.original()
        && original.fence().await.map_err(failure)?.is_some()
    {
        screen.note("warning", "this backup was restored before: if that copy ran, stop it, and restore from its storage instead");
    }
    Ok(source)
}

/// Returns the storage of the restored log. Without a location, a data directory uses its own.
pub(super) fn target(args: &Args, source: &Source) -> Result<StorageArgs, Failure> {
    let mut target = args.storage.clone();
    let Some(original) = source.original() else {
        return Ok(target);
    };
    let is_storage = source.backup().is_none();
    let continues_there = match args.purpose() {
        Purpose::Recovery => is_storage && !is_in_data_directory(original)?,
        Purpose::Drill => false,
        Purpose::Erasure => true,
    };
    let settings = original.settings.clone();
    if continues_there && target.storage.is_none() {
        target.storage = Some(settings.location.clone());
    }
    if is_storage || target.storage.is_some() {
        target.storage_key = target.storage_key.or(settings.key_file);
    }
    if target.storage == Some(settings.location) {
        target.storage_credentials = target.storage_credentials.or(settings.credentials_file);
    }
    Ok(target)
}

/// Returns whether a storage would be deleted with the data directory of the original.
pub(super) fn is_in_data_directory(original: &Binding) -> Result<bool, Failure> {
    let Location::Directory(storage) = &original.settings.location else {
        return Ok(false);
    };
    let parent = storage.parent().unwrap_or(Path::new("/"));
    Ok(of_directory(parent)?.is_some())
}

fn no_backup(location: &Location) -> Failure {
    Failure::Usage(format!(
        "`{location}` contains no complete backup: specify a storage, or a directory that `backup` wrote"
    ))
}
