//! A full backup's own copy of the events that have moved from the broker to the storage, and of the incomplete erasures.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use client::failure::Failure;
use contracts::{position::StreamId, time::Timestamp};
use journal::{
    Connection as _,
    erased::Redaction,
    generation::{Binding, Generation, Location, StoredArchive},
    jetstream::{ConnectOptions, JetStreamJournal},
};
use serde::{Deserialize, Serialize};

use crate::{log::connection_error, storage::failure};

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ArchiveCopy {
    pub bytes: u64,
    generation: u64,
    /// The number of windows, by stream name.
    windows: BTreeMap<String, u64>,
}

impl ArchiveCopy {
    /// Returns `None` if the broker has every event, and none is hidden. Call this after the last snapshot.
    pub async fn create(
        options: &ConnectOptions,
        backup: &Path,
        redaction: Option<&Redaction>,
    ) -> Result<Option<Self>, Failure> {
        let journal = JetStreamJournal::connect(options)
            .await
            .map_err(connection_error)?;
        let archive = journal.stored_archive().await;
        journal.close().await;
        let Some(archive) = archive.map_err(failure)? else {
            return Ok(None);
        };
        let directory = directory(backup)?;
        let settings = Location::Directory(directory.clone()).into();
        let installation = archive.generation.binding().installation;
        let copy = Generation::create(&settings, installation, Timestamp::from_millis(0))
            .await
            .map_err(failure)?;
        archive.copy_to(&copy, redaction).await.map_err(failure)?;
        let windows = archive.windows.into_iter();
        Ok(Some(Self {
            bytes: size(&directory).map_err(anyhow::Error::new)?,
            generation: copy.binding().generation,
            windows: windows
                .map(|(stream, count)| (stream.name(), count))
                .collect(),
        }))
    }

    /// Each file has a checksum, which is verified when the file is read.
    pub async fn open(&self, backup: &Path, original: &Binding) -> Result<StoredArchive, Failure> {
        let binding = Binding {
            settings: Location::Directory(directory(backup)?).into(),
            installation: original.installation,
            generation: self.generation,
        };
        let mut windows = BTreeMap::new();
        for (name, count) in &self.windows {
            let stream = StreamId::parse_name(name).ok_or_else(|| {
                Failure::Unsuccessful(format!(
                    "the backup lists the unknown stream `{name}`: use another copy of the backup"
                ))
            })?;
            windows.insert(stream, *count);
        }
        let generation = Generation::open(binding).await.map_err(failure)?;
        Ok(StoredArchive {
            generation,
            windows,
        })
    }
}

fn directory(backup: &Path) -> anyhow::Result<PathBuf> {
    Ok(std::path::absolute(backup.join("archive"))?)
}

fn size(path: &Path) -> io::Result<u64> {
    if path.is_dir() {
        fs::read_dir(path)?.map(|entry| size(&entry?.path())).sum()
    } else {
        Ok(path.metadata()?.len())
    }
}
