//! A *generation* is one log's folder in the storage: its archive and its continuous backup
//! (`shared/docs/internals/event-log.md`, "Storage").
//!
//! Generations share no files. A restore, an offline erasure or a new key copies the archive to a new one, so the original
//! stays valid until the broker refers to the copy, and a replaced installation cannot damage its successor.
//!
//! * `binding`: finds, fences and deletes generations
//! * `segments`: reads and writes events and large payloads; `copy`: copies them to another generation
//! * `erasures`: the tombstones that have yet to be written into the segments
//! * `loss`: the events that only the backup still has; `successor`: where the log has moved to

mod binding;
mod copy;
mod erasures;
mod error;
mod loss;
mod segments;
mod successor;

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use contracts::time::Timestamp;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use storage::{Cipher, Storage};
pub use storage::{Location, Settings};
use uuid::Uuid;

use self::binding::{ACTIVE, DESCRIPTION, Description, FORMAT, description, descriptions, path};
pub(crate) use self::segments::window_file;
pub use self::{
    binding::{Binding, Fence},
    copy::StoredArchive,
    error::StorageError,
    loss::{Loss, LostEvents},
    successor::Successor,
};
use crate::archive::segment::{pack, unpack};

const SETTINGS: &str = "settings";

#[derive(Clone)]
pub struct Generation {
    binding: Arc<Binding>,
    storage: Arc<Storage>,
    cipher: Arc<Cipher>,
    cache: Arc<segments::Cache>,
    keeps_earlier_until: Timestamp,
}

impl Generation {
    /// Creates the next generation. Fails if another installation uses the storage.
    pub async fn create(
        settings: &Settings,
        installation: Uuid,
        keeps_earlier_until: Timestamp,
    ) -> Result<Self, StorageError> {
        Self::create_after(0, settings, installation, keeps_earlier_until).await
    }

    /// Numbers increase across locations, so an abandoned copy is never mistaken for the log's generation.
    pub(crate) async fn create_after(
        previous: u64,
        settings: &Settings,
        installation: Uuid,
        keeps_earlier_until: Timestamp,
    ) -> Result<Self, StorageError> {
        let storage = Storage::open(settings)?;
        let cipher = Cipher::open(settings)?;
        let active = Binding::active(settings).await?;
        if active.iter().any(|it| it.installation != installation) {
            return Err(StorageError::Foreign(Box::new(settings.location.clone())));
        }
        let key_check = STANDARD.encode(cipher.protect(DESCRIPTION, &[])?);
        let description = Description {
            format: FORMAT,
            installation,
            key_check: cipher.encrypts().then_some(key_check),
            keeps_earlier_until,
        };
        let description = Bytes::from(json!(description).to_string());
        let mut generation = descriptions(&storage)
            .await?
            .into_keys()
            .fold(previous, u64::max)
            + 1;
        while !storage
            .create(&path(generation, DESCRIPTION), description.clone())
            .await?
        {
            generation += 1;
        }
        if storage
            .create(&path(generation, DESCRIPTION), description)
            .await?
        {
            let reason = format!(
                "the storage `{}` ignores `If-None-Match`: upgrade its server",
                settings.location
            );
            return Err(storage::Error::Settings(reason).into());
        }
        Self::open(Binding {
            settings: settings.clone(),
            installation,
            generation,
        })
        .await
    }

    pub async fn open(binding: Binding) -> Result<Self, StorageError> {
        let storage = Storage::open(&binding.settings)?;
        let cipher = Cipher::open(&binding.settings)?;
        let location = Box::new(binding.settings.location.clone());
        let Some(description) = description(&storage, binding.generation).await? else {
            return Err(StorageError::Missing {
                location,
                file: path(binding.generation, DESCRIPTION),
            });
        };
        if description.installation != binding.installation {
            return Err(StorageError::Foreign(location));
        }
        if let Some(problem) = key_problem(&cipher, &description) {
            return Err(StorageError::WrongKey { location, problem });
        }
        Ok(Self {
            binding: Arc::new(binding),
            storage: Arc::new(storage),
            cipher: Arc::new(cipher),
            cache: Arc::default(),
            keeps_earlier_until: description.keeps_earlier_until,
        })
    }

    pub fn binding(&self) -> &Binding {
        &self.binding
    }

    /// Makes this the generation that a restore uses, and deletes the earlier ones if they are due. Returns whether
    /// they were. The generation must have a complete backup.
    pub async fn activate(&self, now: Timestamp) -> Result<bool, StorageError> {
        self.require_current().await?;
        self.storage
            .create(&self.path(ACTIVE), format!("{now}\n").into())
            .await?;
        let is_due = now >= self.keeps_earlier_until;
        if is_due {
            self.binding.discard_before(self.binding.generation).await?;
        }
        Ok(is_due)
    }

    /// Stores the installation's settings, which the journal does not interpret.
    pub async fn save_settings(&self, settings: &Bytes) -> Result<(), StorageError> {
        self.write(SETTINGS, settings).await
    }

    pub async fn saved_settings(&self) -> Result<Option<Bytes>, StorageError> {
        match self.read(SETTINGS).await {
            Err(StorageError::Missing { .. }) => Ok(None),
            read => read.map(Some),
        }
    }

    pub(crate) async fn fence(&self) -> Result<Option<Fence>, StorageError> {
        self.binding.fence_in(&self.storage).await
    }

    /// Fails if the generation was fenced or deleted.
    pub(crate) async fn require_current(&self) -> Result<(), StorageError> {
        if let Some(fence) = self.fence().await? {
            return Err(StorageError::Fenced(fence.to_string()));
        }
        self.bytes(DESCRIPTION).await.map(drop)
    }

    pub(crate) async fn write(
        &self,
        name: &str,
        value: &impl Serialize,
    ) -> Result<(), StorageError> {
        let bytes = self.cipher.protect(name, &pack(value))?;
        Ok(self.storage.put(&self.path(name), bytes.into()).await?)
    }

    /// Returns `false` if the file exists.
    pub(crate) async fn write_new(
        &self,
        name: &str,
        value: &impl Serialize,
    ) -> Result<bool, StorageError> {
        let bytes = self.cipher.protect(name, &pack(value))?;
        Ok(self.storage.create(&self.path(name), bytes.into()).await?)
    }

    pub(crate) async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<T, StorageError> {
        let bytes = self.bytes(name).await?;
        let content = self.cipher.verify(name, &bytes);
        content
            .and_then(|it| unpack(&it))
            .ok_or_else(|| self.corrupt(name))
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<String>, StorageError> {
        Ok(self.storage.files(&self.path(folder)).await?)
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), StorageError> {
        Ok(self.storage.delete(&self.path(name)).await?)
    }

    /// See [`Storage::prune`].
    pub(crate) async fn prune(&self, prefix: &str) -> Result<(), StorageError> {
        Ok(self.storage.prune(&self.path(prefix)).await?)
    }

    pub(crate) fn location(&self) -> Location {
        self.binding.settings.location.clone()
    }

    async fn bytes(&self, name: &str) -> Result<Bytes, StorageError> {
        self.storage
            .get(&self.path(name))
            .await?
            .ok_or_else(|| self.missing(name))
    }

    fn path(&self, name: &str) -> String {
        path(self.binding.generation, name)
    }

    fn missing(&self, name: &str) -> StorageError {
        StorageError::Missing {
            location: self.location().into(),
            file: self.path(name),
        }
    }

    pub(crate) fn corrupt(&self, name: &str) -> StorageError {
        StorageError::Corrupt {
            location: self.location().into(),
            file: self.path(name),
        }
    }
}

fn key_problem(cipher: &Cipher, description: &Description) -> Option<&'static str> {
    match (&description.key_check, cipher.encrypts()) {
        (None, false) => None,
        (None, true) => Some("is not encrypted: omit `--storage-key`"),
        (Some(_), false) => Some("is encrypted: specify its key with `--storage-key`"),
        (Some(check), true) => {
            let check = STANDARD.decode(check).unwrap_or_default();
            cipher
                .verify(DESCRIPTION, &check)
                .is_none()
                .then_some("is encrypted with another key")
        }
    }
}
