//! The generations in a storage, and what can be known about them without the key.

use std::{collections::BTreeMap, fmt};

use contracts::time::Timestamp;
use serde::{Deserialize, Serialize};
use storage::{Location, Settings, Storage};
use uuid::Uuid;

use super::error::StorageError;

pub(super) const FORMAT: u32 = 1;
pub(super) const DESCRIPTION: &str = "generation.json";

/// Marks a generation that has been in use. Others are left over from an interrupted restore or erasure.
pub(super) const ACTIVE: &str = "active";

const GENERATIONS: &str = "generations";

/// Identifies a generation. The broker records that of its log, so no process needs storage settings of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    pub settings: Settings,
    pub installation: Uuid,
    pub generation: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Description {
    pub format: u32,
    pub installation: Uuid,
    /// An empty message, encrypted with the key and encoded as base64. Absent without a key.
    pub key_check: Option<String>,
    pub keeps_earlier_until: Timestamp,
}

/// A restore's order that a generation's installation must cause no further effects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fence {
    pub restored_at: String,
    file: String,
    location: String,
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a restore replaced this installation at {}: use the restored one, or, if that never ran, delete `{}` \
             from the storage `{}`",
            self.restored_at, self.file, self.location
        )
    }
}

impl Binding {
    /// The file in which a data directory of `up` records its storage.
    pub const DATA_DIRECTORY_FILE: &str = "storage.json";

    /// Returns whether the storage is in a data directory of `up`, and is therefore lost with the broker. Blocks while
    /// the file system is unresponsive.
    pub fn is_in_data_directory(&self) -> bool {
        match &self.settings.location {
            Location::Directory(path) => path.with_file_name(Self::DATA_DIRECTORY_FILE).exists(),
            Location::Bucket(_) => false,
        }
    }

    /// Lists the generations that can be restored, oldest first.
    pub async fn active(settings: &Settings) -> Result<Vec<Self>, StorageError> {
        let storage = Storage::open(settings)?;
        let mut active = Vec::new();
        for (generation, description) in descriptions(&storage).await? {
            if let Some(description) = description
                && storage.get(&path(generation, ACTIVE)).await?.is_some()
            {
                active.push(Self {
                    settings: settings.clone(),
                    installation: description.installation,
                    generation,
                });
            }
        }
        Ok(active)
    }

    pub async fn fence(&self) -> Result<Option<Fence>, StorageError> {
        self.fence_in(&Storage::open(&self.settings)?).await
    }

    pub(super) async fn fence_in(&self, storage: &Storage) -> Result<Option<Fence>, StorageError> {
        let file = self.fence_file(self.generation);
        let content = storage.get(&file).await?;
        Ok(content.map(|it| Fence {
            restored_at: String::from_utf8_lossy(&it).trim().to_owned(),
            file,
            location: self.settings.location.to_string(),
        }))
    }

    /// Fences all existing generations of the installation.
    pub async fn fence_all(&self, at: Timestamp) -> Result<(), StorageError> {
        let storage = Storage::open(&self.settings)?;
        for generation in descriptions(&storage).await?.into_keys() {
            storage
                .create(&self.fence_file(generation), format!("{at}\n").into())
                .await?;
        }
        Ok(())
    }

    /// Deletes the installation's generations below a number, with all versions of their files.
    pub async fn discard_before(&self, end: u64) -> Result<(), StorageError> {
        let storage = Storage::open(&self.settings)?;
        for (generation, description) in descriptions(&storage).await? {
            // An interrupted deletion can leave a generation without its description.
            if generation < end && description.is_none_or(|it| it.installation == self.installation)
            {
                storage.delete(&path(generation, ACTIVE)).await?;
                storage.destroy(&folder(generation)).await?;
            }
        }
        Ok(())
    }

    /// Deletes the copies that failed attempts to replace this generation have left.
    pub(crate) async fn discard_abandoned(&self) -> Result<(), StorageError> {
        let storage = Storage::open(&self.settings)?;
        for (generation, description) in descriptions(&storage).await? {
            if generation > self.generation
                && description.is_some_and(|it| it.installation == self.installation)
                && storage.get(&path(generation, ACTIVE)).await?.is_none()
            {
                storage.destroy(&folder(generation)).await?;
            }
        }
        Ok(())
    }

    /// A fence is outside its generation's folder, because it must outlast it.
    fn fence_file(&self, generation: u64) -> String {
        format!("fences/{}-{generation}", self.installation)
    }
}

fn folder(generation: u64) -> String {
    format!("{GENERATIONS}/{generation}")
}

pub(super) fn path(generation: u64, name: &str) -> String {
    format!("{}/{name}", folder(generation))
}

pub(super) async fn descriptions(
    storage: &Storage,
) -> Result<BTreeMap<u64, Option<Description>>, StorageError> {
    let mut all = BTreeMap::new();
    for folder in storage.folders(GENERATIONS).await? {
        if let Ok(generation) = folder.parse() {
            all.insert(generation, description(storage, generation).await?);
        }
    }
    Ok(all)
}

pub(super) async fn description(
    storage: &Storage,
    generation: u64,
) -> Result<Option<Description>, StorageError> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let file = path(generation, DESCRIPTION);
    let Some(bytes) = storage.get(&file).await? else {
        return Ok(None);
    };
    let location = Box::new(storage.location().clone());
    if serde_json::from_slice(&bytes).is_ok_and(|it: Format| it.format > FORMAT) {
        return Err(StorageError::Newer(location));
    }
    serde_json::from_slice(&bytes)
        .map(Some)
        .map_err(|_| StorageError::Corrupt { location, file })
}
