//! A bounded map for the state of sign-ins in progress, which any replica can continue.
//!
//! Strangers can add entries, so there is a fixed number of slots. If nearly all are in use, a new entry replaces another.

use std::{marker::PhantomData, time::Duration};

use client::secrets::random_secret;
use contracts::{canonical::Digest, time::Timestamp};
use futures::stream::BoxStream;
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use shared_state::{Store, StoreError};
use tokio::sync::Mutex;

/// The longest lifetime that RFC 6749 recommends for an authorization code.
const LIFETIME_MS: u64 = 10 * 60 * 1000;
const LIFETIME: Option<Duration> = Some(Duration::from_millis(LIFETIME_MS));

const SLOTS: u16 = 1024;

/// How many secrets are tried for a free slot.
const ATTEMPTS: usize = 4;

pub struct Expiring<T> {
    store: Store,
    folder: &'static str,
    /// Each insertion costs the broker a write to disk, so a replica makes one at a time.
    inserting: Mutex<()>,
    value: PhantomData<T>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry<T> {
    /// Keys are secrets. Comparing their hashes reveals nothing through timing.
    key: Digest,
    value: T,
    expires_at: Timestamp,
}

impl<T> Entry<T> {
    fn is_current(&self) -> bool {
        System.now() < self.expires_at
    }

    fn has_key(&self, key: &str) -> bool {
        self.key == Digest::of(key.as_bytes()) && self.is_current()
    }
}

impl<T: Serialize + DeserializeOwned> Expiring<T> {
    pub fn new(store: &Store, folder: &'static str) -> Self {
        Self {
            store: store.clone(),
            folder,
            inserting: Mutex::default(),
            value: PhantomData,
        }
    }

    /// Adds an entry whose key and value derive from a new secret, and returns that secret.
    pub async fn insert(
        &self,
        key_of: impl Fn(&str) -> String,
        value_of: impl Fn(&str) -> T,
    ) -> Result<String, StoreError> {
        let _turn = self.inserting.lock().await;
        let mut attempts = 1..ATTEMPTS;
        loop {
            let is_last = attempts.next().is_none();
            let secret = random_secret();
            let key = key_of(&secret);
            let occupy = |slot: &mut Option<Entry<T>>| {
                let is_free = is_last || !slot.as_ref().is_some_and(Entry::is_current);
                if is_free {
                    *slot = Some(Entry {
                        key: Digest::of(key.as_bytes()),
                        value: value_of(&secret),
                        expires_at: System.now().plus_ms(LIFETIME_MS),
                    });
                }
                is_free
            };
            if self
                .store
                .update(&self.slot(&key), LIFETIME, occupy)
                .await?
            {
                return Ok(secret);
            }
        }
    }

    pub async fn get(&self, key: &str) -> Result<Option<T>, StoreError> {
        let entry: Option<Entry<T>> = self.store.get(&self.slot(key)).await?;
        Ok(entry.filter(|it| it.has_key(key)).map(|it| it.value))
    }

    /// Changes a value atomically. Returns `None` if there is none.
    pub async fn update<R>(
        &self,
        key: &str,
        edit: impl Fn(&mut T) -> R,
    ) -> Result<Option<R>, StoreError> {
        let edit_slot = |slot: &mut Option<Entry<T>>| {
            let entry = slot.as_mut().filter(|it| it.has_key(key))?;
            Some(edit(&mut entry.value))
        };
        self.store
            .update(&self.slot(key), LIFETIME, edit_slot)
            .await
    }

    pub async fn changes(&self, key: &str) -> Result<BoxStream<'static, ()>, StoreError> {
        self.store.changes(&self.slot(key)).await
    }

    fn slot(&self, key: &str) -> String {
        let [first, second, ..] = *Digest::of(key.as_bytes()).bytes();
        let number = u16::from_be_bytes([first, second]) % SLOTS;
        format!("{}/{number}", self.folder)
    }
}
