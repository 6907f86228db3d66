//! Encrypted values that replicas share, and that stay out of the log and its backups: sign-ins, personal credentials
//! and the positions of channels.
//!
//! A key is a relative path. The encrypted content includes it, so a copy under another key is invalid. Nothing is
//! cached, so every replica sees a change at once.
//!
//! * `broker`: values in the broker, for any number of hosts; `lease`: its locks
//! * [`directory`]: values in files, for the processes of one host
//! * `lock`: the exclusive right to a key

mod broker;
pub mod directory;
mod lease;
mod lock;

use std::{collections::BTreeSet, io, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
pub use contracts::shared_state::Scope;
use futures::stream::BoxStream;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use worker::{Worker, shared_entries::EntryError};

pub use self::lock::Lock;
use self::{broker::Broker, directory::Directory, lease::Lease, lock::Queues};

/// Encrypts values with a key that neither the broker nor the directory has.
pub trait Cipher: Send + Sync {
    fn seal(&self, value: &Value) -> Result<String, StoreError>;

    /// Returns `None` if the text was altered, or encrypted with another key.
    fn open(&self, text: &str) -> Result<Option<Value>, StoreError>;
}

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("cannot use `{path}`: {error}")]
    File { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Broker(#[from] EntryError),
    /// The location or the key is missing or invalid.
    #[error("{0}")]
    Settings(String),
    #[error("cannot encrypt a value")]
    Encryption,
}

#[derive(Clone)]
pub struct Store {
    place: Arc<Place>,
    cipher: Arc<dyn Cipher>,
    queues: Arc<Queues>,
}

enum Place {
    Broker(Box<Broker>),
    Directory(Directory),
}

#[derive(Deserialize)]
struct Envelope {
    path: String,
    value: Value,
}

/// What to store instead of an entry's bytes. Empty bytes delete it, and `None` leaves it unchanged.
type Replacement = Option<Bytes>;

impl StoreError {
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::Broker(EntryError::Transient(_)))
    }

    /// Returns whether the broker was set up by a release without shared state.
    pub fn is_unsupported(&self) -> bool {
        matches!(
            self,
            Self::Broker(EntryError::MissingStream | EntryError::NotPermitted)
        )
    }
}

impl Store {
    pub fn in_broker(worker: &Worker, scope: Scope, cipher: Arc<dyn Cipher>) -> Self {
        let broker = Broker::new(worker.shared_entries(scope));
        Self::new(Place::Broker(Box::new(broker)), cipher)
    }

    /// Nothing is created until a value is stored.
    pub fn in_directory(path: PathBuf, cipher: Arc<dyn Cipher>) -> Self {
        Self::new(Place::Directory(Directory::new(path)), cipher)
    }

    fn new(place: Place, cipher: Arc<dyn Cipher>) -> Self {
        Self {
            place: Arc::new(place),
            cipher,
            queues: Arc::default(),
        }
    }

    /// Fails if the broker lacks the stream or a permission, or does not respond to one attempt.
    pub async fn check(&self) -> Result<(), StoreError> {
        match &*self.place {
            Place::Broker(broker) => Ok(broker.check().await?),
            Place::Directory(_) => Ok(()),
        }
    }

    /// Returns `None` if the value is missing, cannot be decrypted, or has another type.
    pub async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, StoreError> {
        let value = self.open(key, &self.read(key).await?)?;
        Ok(value.and_then(|it| serde_json::from_value(it).ok()))
    }

    /// Returns whether a value is stored that none of the keys can decrypt.
    pub async fn is_undecryptable(&self, key: &str) -> Result<bool, StoreError> {
        let bytes = self.read(key).await?;
        Ok(!bytes.is_empty()
            && self
                .cipher
                .open(&String::from_utf8_lossy(&bytes))?
                .is_none())
    }

    /// Replaces a value durably. In a directory, the caller must hold the lock of the key without its extension.
    pub async fn put(&self, key: &str, value: &Value) -> Result<(), StoreError> {
        self.replace(key, self.seal(key, value)?).await
    }

    /// Stores a number that is no secret. It is not encrypted, so that replicas with any key can read it.
    pub async fn put_plain(&self, key: &str, number: i64) -> Result<(), StoreError> {
        self.replace(key, number.to_string().into()).await
    }

    /// Returns the number from [`Self::put_plain`], or 0 for any other value.
    pub async fn get_plain(&self, key: &str) -> Result<Option<i64>, StoreError> {
        let value = self.read(key).await?;
        Ok((!value.is_empty()).then(|| serde_json::from_slice(&value).unwrap_or(0)))
    }

    /// Like [`Self::put`], without a value.
    pub async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.replace(key, Bytes::new()).await
    }

    /// Changes a value atomically. `edit` runs again if another replica has changed it meanwhile. If the broker's
    /// response was also lost, its first result may already be part of that value.
    ///
    /// The broker removes a value that was last changed `lifetime` ago, which must be the same for every change of a key. A
    /// directory keeps it, and so can a broker that has crashed, so readers must check its age.
    pub async fn update<T: Serialize + DeserializeOwned, R>(
        &self,
        key: &str,
        lifetime: Option<Duration>,
        edit: impl Fn(&mut Option<T>) -> R,
    ) -> Result<R, StoreError> {
        let edit_bytes = |bytes: &[u8]| -> Result<(Replacement, R), StoreError> {
            let before = self.open(key, bytes)?;
            let mut value = before.as_ref().and_then(|it| T::deserialize(it).ok());
            let result = edit(&mut value);
            let replacement = match value.map(|it| json!(it)) {
                after if after == before => None,
                Some(after) => Some(self.seal(key, &after)?),
                None => Some(Bytes::new()),
            };
            Ok((replacement, result))
        };
        match &*self.place {
            Place::Broker(broker) => broker.update(key, lifetime, edit_bytes).await,
            Place::Directory(directory) => {
                let _lock = self.lock(key).await?;
                let (replacement, result) = edit_bytes(&directory.read(key).await?)?;
                if let Some(bytes) = replacement {
                    directory.write(key, &bytes)?;
                }
                Ok(result)
            }
        }
    }

    /// Returns the names of the values and folders in `folder`, which is empty or ends with `/`.
    pub async fn names(&self, folder: &str) -> Result<BTreeSet<String>, StoreError> {
        let mut names = match &*self.place {
            Place::Broker(broker) => broker.names(folder).await?,
            Place::Directory(directory) => directory.names(folder)?,
        };
        names.retain(|it| !it.ends_with(lock::SUFFIX));
        Ok(names)
    }

    /// Waits until no other task of any replica holds this lock. The lock of a process that dies is released.
    pub async fn lock(&self, key: &str) -> Result<Lock, StoreError> {
        self.lock_as(key, None).await
    }

    /// Like [`Self::lock`]. A process that restarts with the same `holder` need not wait for its earlier lock to expire.
    pub async fn lock_as(&self, key: &str, holder: Option<String>) -> Result<Lock, StoreError> {
        let turn = self.queues.turn(key).await;
        let key = format!("{key}{}", lock::SUFFIX);
        match &*self.place {
            Place::Broker(broker) => Lease::acquire(Broker::clone(broker), key, holder, turn).await,
            Place::Directory(directory) => directory.lock(&key, turn).await,
        }
    }

    /// Yields when the value may have changed. A notification can be lost, so wait with a timeout. In a directory, it
    /// covers only the changes through this store.
    pub async fn changes(&self, key: &str) -> Result<BoxStream<'static, ()>, StoreError> {
        match &*self.place {
            Place::Broker(broker) => Ok(broker.entries.changes(key).await?),
            Place::Directory(directory) => Ok(directory.changes()),
        }
    }

    async fn read(&self, key: &str) -> Result<Bytes, StoreError> {
        match &*self.place {
            Place::Broker(broker) => Ok(broker.read(key).await?.value),
            Place::Directory(directory) => directory.read(key).await,
        }
    }

    async fn replace(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        match &*self.place {
            Place::Broker(broker) => {
                let replace = |stored: &[u8]| Ok(((stored != bytes).then(|| bytes.clone()), ()));
                broker.update(key, None, replace).await
            }
            Place::Directory(directory) => directory.write(key, &bytes),
        }
    }

    fn seal(&self, key: &str, value: &Value) -> Result<Bytes, StoreError> {
        let envelope = json!({ "path": key, "value": value });
        self.cipher.seal(&envelope).map(Bytes::from)
    }

    fn open(&self, key: &str, bytes: &[u8]) -> Result<Option<Value>, StoreError> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let opened = self.cipher.open(&String::from_utf8_lossy(bytes))?;
        let envelope = opened.and_then(|it| Envelope::deserialize(it).ok());
        let value = envelope.filter(|it| it.path == key).map(|it| it.value);
        if value.is_none() {
            tracing::warn!(
                entry = key,
                "cannot decrypt a stored value: check that all replicas have the same key file"
            );
        }
        Ok(value)
    }
}
