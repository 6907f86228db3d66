//! What a restore reads: a full backup, or the continuous backup in a storage.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use client::{failure::Failure, secrets::read_json};
use contracts::{event::Service, position::StreamId, time::Timestamp, wording::count};
use journal::{
    Connection as _,
    generation::{Binding, Generation, Settings, StorageError, StoredArchive},
    jetstream::{JetStreamJournal, Recovery, Snapshot, SnapshotClient},
    layout::{ARCHIVE, StreamCount},
};
use serde_json::{Value, json};

use super::{
    Backup, MANIFEST_FILE,
    passwords::{self, SavedPasswords},
    snapshot_error, snapshot_path,
};
use crate::{broker::BrokerSettings, log::connection_error, storage::failure};

pub enum Source {
    Full {
        backup: Box<Backup>,
        directory: PathBuf,
        archive: Option<StoredArchive>,
    },
    Storage(Box<Recovery>),
}

impl Source {
    pub fn is_full_backup(directory: &Path) -> bool {
        directory.join(MANIFEST_FILE).exists()
    }

    pub async fn full_backup(directory: &Path) -> Result<Self, Failure> {
        let backup = Box::new(Backup::read(directory).await?);
        let archive = match backup.archive.as_ref().zip(backup.storage.as_ref()) {
            Some((copy, original)) => Some(copy.open(directory, original).await?),
            None => None,
        };
        Ok(Self::Full {
            backup,
            directory: directory.to_owned(),
            archive,
        })
    }

    /// Opens the newest intact recovery point of the newest generation. The caller must report its [`Self::losses`].
    pub async fn storage(settings: &Settings) -> Result<Self, StorageError> {
        let recovery = Recovery::newest_intact(newest_generation(settings).await?, None).await?;
        Ok(Self::Storage(Box::new(recovery)))
    }

    /// Advances to what the original has shipped since the storage was opened.
    pub(super) async fn refresh(&mut self) -> Result<(), StorageError> {
        if let Self::Storage(recovery) = self {
            let generation =
                newest_generation(&recovery.archive.generation.binding().settings).await?;
            **recovery = Recovery::newest_intact(generation, Some(recovery)).await?;
        }
        Ok(())
    }

    /// Describes each damaged file that a restore can do without, and what is lost with it.
    pub async fn losses(&self) -> Result<Vec<String>, Failure> {
        let Self::Storage(recovery) = self else {
            return Ok(Vec::new());
        };
        let mut losses = Vec::new();
        if let Some(loss) = &recovery.loss {
            let lost = match loss.events_max {
                Some(0) => "no events, but later inbox messages and access records".to_owned(),
                Some(events) => format!("up to {}", count(events, "later event")),
                None => "all later events".to_owned(),
            };
            losses.push(format!(
                "{}: the newest intact recovery point is from {}, and lacks {lost}",
                loss.damage, recovery.taken_at
            ));
        }
        match recovery.archive.generation.saved_settings().await {
            Ok(_) => {}
            Err(error) if error.is_damage() => {
                losses.push(format!(
                    "{error}: the settings of `up` are lost, including `--workspace`"
                ));
            }
            Err(error) => return Err(failure(error)),
        }
        Ok(losses)
    }

    /// Fails if the archive is damaged, or if the log did not exist at the time `at`. A restore that cannot succeed must not
    /// stop the original.
    pub async fn verify(&self, at: Option<Timestamp>) -> Result<(), Failure> {
        let verified = match self {
            Self::Full { archive: None, .. } => Ok(()),
            Self::Full {
                archive: Some(archive),
                ..
            } => archive.verify().await,
            Self::Storage(recovery) => {
                if let Some(at) = at
                    && let Some(created_at) = recovery.created_at().await.map_err(failure)?
                    && at < created_at
                {
                    return Err(Failure::Usage(format!(
                        "the log begins at {created_at}: specify a later time with `--at`"
                    )));
                }
                recovery.archive.verify().await
            }
        };
        verified.map_err(unrestorable)
    }

    /// The source contains every event that was stored before this time.
    pub fn taken_at(&self) -> Timestamp {
        match self {
            Self::Full { backup, .. } => backup.taken_at,
            Self::Storage(recovery) => recovery.taken_at,
        }
    }

    pub fn stream_count(&self) -> Result<StreamCount, Failure> {
        match self {
            Self::Full { backup, .. } => backup.stream_count(),
            Self::Storage(recovery) => Ok(recovery.stream_count),
        }
    }

    /// Returns the description of a full backup.
    pub fn backup(&self) -> Option<&Backup> {
        match self {
            Self::Full { backup, .. } => Some(backup),
            Self::Storage(_) => None,
        }
    }

    /// Returns the storage of the installation that was backed up.
    pub fn original(&self) -> Option<&Binding> {
        match self {
            Self::Full { backup, .. } => backup.storage.as_ref(),
            Self::Storage(recovery) => Some(recovery.archive.generation.binding()),
        }
    }

    /// Returns what requires a storage: the archived events and the incomplete erasures.
    pub fn archive(&self) -> Option<&StoredArchive> {
        match self {
            Self::Full { archive, .. } => archive.as_ref(),
            Self::Storage(recovery) => Some(&recovery.archive),
        }
    }

    pub async fn saved_settings(&self) -> Result<Option<Vec<u8>>, Failure> {
        let Self::Storage(recovery) = self else {
            return Ok(None);
        };
        match recovery.archive.generation.saved_settings().await {
            // This is among the losses.
            Err(error) if error.is_damage() => Ok(None),
            saved => Ok(saved.map_err(failure)?.map(Vec::from)),
        }
    }

    /// Returns the passwords in a full backup. Those in a storage are among its settings.
    pub fn saved_passwords(&self) -> Result<Option<SavedPasswords>, Failure> {
        match self {
            Self::Full { directory, .. } => Ok(read_json(&directory.join(passwords::FILE))?),
            Self::Storage(_) => Ok(None),
        }
    }

    pub fn last_sequences(&self) -> BTreeMap<StreamId, u64> {
        let mut ends = BTreeMap::new();
        for snapshot in self.snapshots() {
            let last = json!(snapshot)
                .pointer("/state/last_seq")
                .and_then(Value::as_u64);
            ends.extend(StreamId::parse_name(&snapshot.stream).zip(last));
        }
        ends
    }

    pub(super) fn snapshots(&self) -> Vec<Snapshot> {
        match self {
            Self::Full { backup, .. } => {
                backup.files.iter().map(|it| it.snapshot.clone()).collect()
            }
            Self::Storage(recovery) => recovery.snapshots.clone(),
        }
    }

    /// Creates the stream of one of the snapshots, without its consumers.
    pub(super) async fn load_stream(
        &self,
        client: &SnapshotClient,
        snapshot: &Snapshot,
    ) -> Result<(), Failure> {
        match self {
            Self::Storage(recovery) => recovery.load(client, snapshot).await.map_err(failure),
            // This stream has only the index, which is rebuilt from the copy.
            Self::Full {
                archive: Some(_), ..
            } if snapshot.stream == ARCHIVE => {
                client.restore_empty(snapshot).await.map_err(snapshot_error)
            }
            Self::Full { directory, .. } => {
                let input = tokio::fs::File::open(snapshot_path(directory, &snapshot.stream)).await;
                let mut input = input.map_err(anyhow::Error::new)?;
                client
                    .restore(snapshot, &mut input)
                    .await
                    .map_err(snapshot_error)
            }
        }
    }

    /// Stores the large payloads that no snapshot contains.
    pub(super) async fn load_objects(&self, broker: &BrokerSettings) -> Result<(), Failure> {
        let Self::Storage(recovery) = self else {
            return Ok(());
        };
        let options = broker.required_options(Service::Intake.as_str())?;
        let journal = Box::pin(JetStreamJournal::connect(&options))
            .await
            .map_err(connection_error)?;
        let loaded = recovery.load_objects(&journal).await;
        journal.close().await;
        loaded.map_err(failure)
    }
}

/// Reports an error that a restore has found before its first change.
pub fn unrestorable(error: StorageError) -> Failure {
    if !error.is_damage() {
        return failure(error);
    }
    Failure::Unsuccessful(format!(
        "{error}, so nothing was changed: put back an intact copy of that file, or restore another backup"
    ))
}

pub(super) async fn newest_generation(settings: &Settings) -> Result<Generation, StorageError> {
    let newest = Binding::active(settings).await?.pop();
    let newest =
        newest.ok_or_else(|| StorageError::NoBackup(Box::new(settings.location.clone())))?;
    Generation::open(newest).await
}
