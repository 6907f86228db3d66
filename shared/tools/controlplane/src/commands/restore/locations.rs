//! Determines what a restore reads, and which storage the restored log uses.

use client::failure::Failure;
use journal::generation::{Location, Settings, StorageError};
use local::up::storage::of_directory;
use ops::{
    backup::{
        restore::Purpose,
        source::{Source, unrestorable},
    },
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
    let own = settings.clone();
    let mut settings = files.applied_to(settings);
    let mut opened = Source::storage(&settings).await;
    // The key and the credentials may be meant only for the storage that the log moves to.
    let is_moving = args
        .storage
        .storage
        .as_ref()
        .is_some_and(|it| *it != own.location);
    if opened.is_err()
        && is_moving
        && let Ok(source) = Source::storage(&own).await
    {
        settings = own;
        opened = Ok(source);
    }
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
        opened => opened.map_err(unrestorable)?,
    };
    screen.note("storage", &describe(&settings));
    if let Some(original) = source.original()
        && original.fence().await.map_err(failure)?.is_some()
    {
        screen.note("warning", "an earlier restore of this backup was started: if its copy ran, stop it, and restore from its storage instead");
    }
    Ok(source)
}

/// Returns the storage of the restored log. Without a location, a data directory uses its own.
pub(super) fn target(args: &Args, source: &Source) -> StorageArgs {
    let mut target = args.storage.clone();
    let Some(original) = source.original() else {
        return target;
    };
    let is_storage = source.backup().is_none();
    let continues_there = match args.purpose() {
        Purpose::Recovery => is_storage && !original.is_in_data_directory(),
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
    target
}

fn no_backup(location: &Location) -> Failure {
    Failure::Usage(format!(
        "`{location}` contains no complete backup: specify a storage, or a directory that `backup` wrote"
    ))
}
