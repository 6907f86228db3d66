//! Makes the log use the storage that the data directory and the options specify. No service may be running.

use std::fs;

use client::failure::Failure;
use host::{
    clock::{Ambient as _, System},
    failpoint,
};
use journal::{
    format_error_chain,
    generation::{Binding, Generation, Location, Settings, StorageError},
    jetstream::StorageAdmin,
};
use ops::storage::{StorageArgs, failure, remaining_copy};
use terminal::screen::Screen;
use tokio::time::timeout;

use super::{CHECK_TIMEOUT, TOPIC, lost_events, record::Record, require_unfenced};
use crate::up::directory::Directory;

pub(super) struct Attachment<'a> {
    pub directory: &'a Directory,
    pub args: &'a StorageArgs,
    pub admin: &'a StorageAdmin,
    pub screen: Screen,
    /// Whether someone else manages the broker's disk, and may have replaced it with an older copy.
    pub is_joined: bool,
}

impl Attachment<'_> {
    /// `current` is what the broker records. New options are remembered only once they work.
    pub async fn run(&self, mut current: Option<Binding>) -> Result<Settings, Failure> {
        let directory = self.directory;
        let mut saved = Record::load(directory, current.as_ref())?;
        let mut wanted = self.wanted(&saved);
        let settings = wanted.settings(directory)?;
        if wanted.location != saved.location {
            require_parent(&settings.location)?;
        }
        if saved.location.is_none()
            && let Some(current) = &mut current
        {
            self.follow_move(current).await?;
        }
        match current {
            None => self.attach(&settings).await?,
            Some(current) if current.settings == settings => {
                let may_create = wanted.location.is_none() || self.args.storage.is_some();
                if !self.check(current, may_create).await? {
                    wanted.save(directory)?;
                    return Ok(settings);
                }
            }
            Some(current) => {
                if !saved.replaced.contains(&current) {
                    saved.replaced.push(current);
                }
                saved.save(directory)?;
                self.screen.note(
                    TOPIC,
                    "its settings have changed: copying the archive if necessary",
                );
                self.attach(&settings).await?;
                wanted.replaced = saved.replaced;
            }
        }
        wanted.save(directory)?;
        if !wanted.replaced.is_empty() {
            failpoint::reach("storage-changed");
            match Box::pin(self.retire(&wanted, &settings)).await {
                Ok(()) => wanted.replaced.clear(),
                Err(error) => self.warn(&format!(
                    "the previous copy of the storage remains until the next start: {}",
                    format_error_chain(&error)
                )),
            }
            wanted.save(directory)?;
        }
        Ok(settings)
    }

    /// Two logs must not write to one generation, so a copy of a data directory leaves the original's storage.
    fn wanted(&self, saved: &Record) -> Record {
        let mut wanted = saved.with(self.directory, self.args);
        if self.args.storage.is_none()
            && let Some(original) = saved.shared_with(self.directory)
            && let Some(location) = wanted.location.take()
        {
            self.warn(&format!(
                "this copy of {} uses its own storage: if it replaces the original, pass `--storage '{location}'`",
                original.display()
            ));
        }
        wanted
    }

    /// Directs the broker to the default storage that was moved or copied with it, before anything reads the archive.
    async fn follow_move(&self, current: &mut Binding) -> Result<(), Failure> {
        let own = self.in_own_storage(current);
        if own != *current && Generation::open(own.clone()).await.is_ok() {
            self.attach(&own.settings).await?;
            *current = own;
        }
        Ok(())
    }

    async fn attach(&self, settings: &Settings) -> Result<(), Failure> {
        let generation = Box::pin(self.admin.attach(settings)).await;
        require_unfenced(generation.map_err(failure)?.binding()).await
    }

    /// Returns whether the storage in use is available. The services work without it.
    async fn check(&self, current: Binding, may_create: bool) -> Result<bool, Failure> {
        let location = &current.settings.location;
        let opening = timeout(CHECK_TIMEOUT, Generation::open(current.clone()));
        let (unfenced, opened) = tokio::join!(require_unfenced(&current), opening);
        unfenced?;
        let problem = match opened {
            Ok(Ok(_)) => {
                self.require_whole_log(location).await?;
                return Ok(true);
            }
            Ok(Err(error @ StorageError::WrongKey { .. })) => {
                return Err(Failure::Usage(format!(
                    "{error}\nput the current key back; to rotate it, keep it in place and specify a second file"
                )));
            }
            Ok(Err(error @ StorageError::Newer(_))) => return Err(failure(error)),
            // This succeeds only if the broker still has every event.
            Ok(Err(StorageError::Missing { .. })) if may_create => {
                match self.attach(&current.settings).await {
                    Ok(()) => {
                        self.warn(&format!(
                            "the backup was missing from `{location}`, and starts again"
                        ));
                        return Ok(true);
                    }
                    Err(failure) => failure.chain(),
                }
            }
            Ok(Err(error)) => format_error_chain(&error),
            Err(_) => format!("`{location}` is not responding"),
        };
        self.warn(&format!(
            "until the storage is available, nothing is backed up and archived events cannot be read: {problem}"
        ));
        Ok(false)
    }

    /// The services would repeat the calls whose events are missing. A restore brings those events back.
    async fn require_whole_log(&self, location: &Location) -> Result<(), Failure> {
        if self.is_joined
            && let Err(error) = self.admin.require_whole_log().await
            && error.is_loss()
        {
            return Err(lost_events(self.directory, location));
        }
        Ok(())
    }

    /// Completes the new backup, and then deletes the copies in the same location and in the data directory.
    async fn retire(&self, record: &Record, settings: &Settings) -> Result<(), StorageError> {
        let generation = self.admin.attach(settings).await?;
        self.admin.ship().await?;
        generation.activate(System.now()).await?;
        let own = self.in_own_storage(generation.binding());
        if record.location.is_some() && self.directory.storage().exists() {
            own.discard_before(u64::MAX).await?;
            // This succeeds only for empty directories.
            for entry in fs::read_dir(self.directory.storage())
                .into_iter()
                .flatten()
                .flatten()
            {
                let _ = fs::remove_dir(entry.path());
            }
            let _ = fs::remove_dir(self.directory.storage());
        }
        for old in &record.replaced {
            if old.settings.location != own.settings.location
                && let Some(warning) = remaining_copy(old, generation.binding())
            {
                self.warn(&warning);
            }
        }
        Ok(())
    }

    fn in_own_storage(&self, binding: &Binding) -> Binding {
        let mut own = binding.clone();
        own.settings.location = Location::Directory(self.directory.storage());
        own
    }

    fn warn(&self, text: &str) {
        self.screen.note("warning", text);
    }
}

/// A mistyped path would otherwise be created, on whichever disk it leads to.
fn require_parent(location: &Location) -> Result<(), Failure> {
    if let Location::Directory(path) = location
        && let Some(parent) = path.parent().filter(|it| !it.is_dir())
    {
        return Err(Failure::Usage(format!(
            "cannot create the storage `{location}`, because there is no directory `{}`: create it, or correct `--storage`",
            parent.display()
        )));
    }
    Ok(())
}
