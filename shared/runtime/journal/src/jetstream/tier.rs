//! What one process knows about where the archive is.
//!
//! The archive's stream names the storage in its metadata. Every lookup in that stream returns the metadata, so a
//! running process notices a new storage without further requests.

use std::sync::{
    Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::{sync::OnceCell, task::spawn_blocking};

use super::{
    call::{CallError, READ_TIMEOUT},
    link::Link,
    settings::binding_of,
};
use crate::{
    generation::{Binding, Fence, Generation, StorageError},
    layout::ARCHIVE,
};

#[derive(Default)]
pub(super) struct Tier {
    binding: Mutex<Option<Binding>>,
    opened: Mutex<Option<Generation>>,
    /// Whether the storage is known to have the whole archive. That never changes back.
    has_moved: AtomicBool,
    /// The location changes only while no service runs.
    may_outlast_broker: OnceCell<bool>,
}

impl Tier {
    /// Records the metadata of the archive's stream.
    pub fn observe(&self, metadata: Option<&Value>) -> Result<(), CallError> {
        *lock(&self.binding) = binding_of(metadata)?;
        Ok(())
    }

    pub async fn refresh(&self, link: &Link) -> Result<Option<Binding>, CallError> {
        #[derive(Deserialize)]
        struct Info {
            config: Map<String, Value>,
        }
        let operation = format!("STREAM.INFO.{ARCHIVE}");
        let info: Info = link
            .api_with_retries(&operation, &Value::Null, READ_TIMEOUT)
            .await?;
        self.observe(info.config.get("metadata"))?;
        Ok(self.binding())
    }

    pub fn is_bound(&self) -> bool {
        lock(&self.binding).is_some()
    }

    /// Returns whether there is a storage that the operator chose, and that may therefore survive the broker.
    pub async fn may_outlast_broker(&self) -> bool {
        let Some(binding) = self.binding() else {
            return false;
        };
        let check = || async {
            let is_inside = spawn_blocking(move || binding.is_in_data_directory()).await;
            !matches!(is_inside, Ok(true))
        };
        *self.may_outlast_broker.get_or_init(check).await
    }

    pub fn has_moved(&self) -> bool {
        self.has_moved.load(Ordering::Relaxed)
    }

    pub fn set_moved(&self) {
        self.has_moved.store(true, Ordering::Relaxed);
    }

    /// Opens the storage on first use, so that a process starts and works without it.
    pub async fn generation(&self) -> Result<Generation, StorageError> {
        let binding = self.binding().ok_or(StorageError::Unbound)?;
        if let Some(opened) = lock(&self.opened)
            .as_ref()
            .filter(|it| *it.binding() == binding)
        {
            return Ok(opened.clone());
        }
        let opened = Box::pin(Generation::open(binding)).await?;
        *lock(&self.opened) = Some(opened.clone());
        Ok(opened)
    }

    pub fn discard_cache(&self) {
        *lock(&self.opened) = None;
    }

    pub async fn fence(&self, link: &Link) -> Result<Option<Fence>, StorageError> {
        let Some(binding) = self.refresh(link).await? else {
            return Ok(None);
        };
        match self.generation().await {
            Ok(generation) => generation.fence().await,
            // A fence needs no key, and outlasts its generation.
            Err(_) => binding.fence().await,
        }
    }

    fn binding(&self) -> Option<Binding> {
        lock(&self.binding).clone()
    }
}

fn lock<T>(held: &Mutex<T>) -> MutexGuard<'_, T> {
    held.lock().unwrap_or_else(PoisonError::into_inner)
}
