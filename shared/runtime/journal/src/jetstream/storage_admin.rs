//! Gives a log its storage, or moves it to a new generation.

use std::{collections::BTreeMap, time::Duration};

use contracts::{event::Service, time::Timestamp};
use futures::FutureExt as _;
use serde_json::json;
use uuid::Uuid;

use super::{
    archiver::Archiver,
    connect::{ConnectError, open},
    link::Link,
    options::ConnectOptions,
    settings::bind,
    shipper::Shipper,
    snapshot::SnapshotClient,
};
use crate::{
    Unavailable,
    archive::{LiveWindow, index::INDEX_ROOT},
    erased::Redaction,
    generation::{
        Binding, Generation, Settings, StorageError, StoredArchive, Successor, window_file,
    },
    layout::ARCHIVE,
};

pub struct StorageAdmin {
    installer: Link,
    archiver: Archiver,
}

/// The installation that a restored log continues.
#[derive(Debug, Clone, Copy)]
pub struct Succession {
    pub installation: Uuid,
    /// How long its earlier generations stay in the storage.
    pub keeps_earlier: Duration,
}

impl StorageAdmin {
    pub async fn connect(
        installer: &ConnectOptions,
        archiver: &ConnectOptions,
    ) -> Result<Self, ConnectError> {
        Ok(Self {
            installer: open(installer).await?,
            archiver: Archiver::connect(archiver, LiveWindow::DEFAULT).await?,
        })
    }

    pub async fn binding(&self) -> Result<Option<Binding>, StorageError> {
        self.archiver.journal.binding().await
    }

    /// Lists the connected services, and whether each has a process of a release that cannot read a storage. Empty if
    /// the broker does not report connections.
    pub async fn running_services(&self) -> BTreeMap<Service, bool> {
        super::presence::running_services(self.archiver.link()).await
    }

    /// Makes the log use a storage. The services may be running only if the log has none yet, or has this one.
    ///
    /// If the settings lead to the log's generation, for example in a renamed directory, nothing is copied.
    pub async fn attach(&self, settings: &Settings) -> Result<Generation, StorageError> {
        let Some(current) = self.binding().await? else {
            return self.adopt(settings, None, None).boxed().await;
        };
        let wanted = Binding {
            settings: settings.clone(),
            ..current.clone()
        };
        match Generation::open(wanted.clone()).await {
            Ok(generation) if wanted == current => Ok(generation),
            Ok(generation) => {
                // An outdated copy of the storage lacks the newest windows.
                for (stream, count) in self.archiver.journal.all_indexed_windows().await? {
                    generation.contents(&window_file(stream, count - 1)).await?;
                }
                self.bind(&generation).await?;
                Ok(generation)
            }
            Err(
                StorageError::Missing { .. }
                | StorageError::WrongKey { .. }
                | StorageError::Foreign(_),
            ) => self.relocate(settings, None).boxed().await,
            Err(error) => Err(error),
        }
    }

    /// Copies the archive to a new generation, without any erased content, and makes the log use it. No service may be
    /// running. [`Generation::activate`] deletes the earlier generations in the same location.
    pub async fn relocate(
        &self,
        settings: &Settings,
        redaction: Option<&Redaction>,
    ) -> Result<Generation, StorageError> {
        let journal = &self.archiver.journal;
        let current = self.binding().await?.ok_or(StorageError::Unbound)?;
        let in_target = Binding {
            settings: settings.clone(),
            ..current.clone()
        };
        // The old location may be gone, which matters only if it has archived events.
        if let Some(fence) = in_target
            .fence()
            .await?
            .or(current.fence().await.ok().flatten())
        {
            return Err(StorageError::Fenced(fence.to_string()));
        }
        let archive = journal.indexed_archive().await?;
        in_target.discard_abandoned().await?;
        let generation = Generation::create_after(
            current.generation,
            settings,
            current.installation,
            Timestamp::from_millis(0),
        )
        .await?;
        if let Some(archive) = archive {
            archive.copy_to(&generation, redaction).boxed().await?;
        }
        // Encrypted settings can contain secrets.
        let decrypts = current.settings.key_file.is_some() && settings.key_file.is_none();
        if !decrypts
            && let Ok(source) = journal.tier.generation().await
            && let Some(saved) = source.saved_settings().await?
        {
            generation.save_settings(&saved).await?;
        }
        if current.settings.location != settings.location
            && let Ok(source) = journal.tier.generation().await
        {
            let successor = Successor {
                location: settings.location.clone(),
                since: journal.time.now(&journal.link).await?,
            };
            // The old location may be the reason for the move.
            let _ = source.write_successor(&successor).await;
        }
        self.bind(&generation).await?;
        Ok(generation)
    }

    /// Creates a generation for a log that has none. For a restored log, `archive` has the events that the broker
    /// lacks. Without a `succession`, the log is a new installation.
    pub async fn adopt(
        &self,
        settings: &Settings,
        archive: Option<&StoredArchive>,
        succession: Option<Succession>,
    ) -> Result<Generation, StorageError> {
        let journal = &self.archiver.journal;
        SnapshotClient::on(self.installer.clone()).version()?;
        if let Some(binding) = self.binding().await? {
            return Err(StorageError::Foreign(Box::new(binding.settings.location)));
        }
        // A full backup can contain parts of the original's index.
        self.archiver
            .purge_stream(ARCHIVE, json!({ "filter": format!("{INDEX_ROOT}.>") }))
            .await?;
        #[expect(
            clippy::disallowed_methods,
            reason = "no decision depends on the installation's ID"
        )]
        let installation = succession.map_or_else(Uuid::new_v4, |it| it.installation);
        let until = match succession
            .map(|it| it.keeps_earlier)
            .filter(|it| !it.is_zero())
        {
            Some(period) => journal
                .time
                .now(&journal.link)
                .await?
                .plus_ms(period.as_secs() * 1000),
            None => Timestamp::from_millis(0),
        };
        let generation = Generation::create(settings, installation, until).await?;
        let Some(archive) = archive else {
            self.bind(&generation).await?;
            return Ok(generation);
        };
        let mut archive = archive.clone();
        for (stream, count) in &mut archive.windows {
            let last = journal.live_range(*stream).await?.last_seq;
            *count = (*count).min(self.archiver.complete_windows(last));
        }
        archive.copy_to(&generation, None).boxed().await?;
        self.bind(&generation).await?;
        for (stream, count) in archive.windows {
            for index in 0..count {
                journal.index_window(stream, index).await?;
            }
        }
        for erasure in generation.erasures().await? {
            journal.announce(&erasure).await?;
        }
        journal.finish_move().await?;
        Ok(generation)
    }

    /// Completes the backup, as a running projector does. It does not activate the generation.
    pub async fn ship(&self) -> Result<(), StorageError> {
        self.archiver.migrate(|| {}).boxed().await?;
        Shipper::new(&self.archiver).ship().boxed().await
    }

    /// See [`crate::Connection::require_whole_log`].
    pub async fn require_whole_log(&self) -> Result<(), StorageError> {
        self.archiver.journal.compare_with_backup().await
    }

    pub async fn close(&self) {
        self.installer.close().await;
        self.archiver.close().await;
    }

    async fn bind(&self, generation: &Generation) -> Result<(), StorageError> {
        let bound = bind(&self.installer, generation.binding()).await;
        bound.map_err(|error| Unavailable::new("record the storage in the broker", error))?;
        self.binding().await.map(drop)
    }
}
