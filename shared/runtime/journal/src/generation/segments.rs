//! Reads and writes the segments and large payloads of a generation.

use std::{
    borrow::Borrow,
    ops::Range,
    panic::resume_unwind,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use contracts::{canonical::Digest, position::StreamId};
use hashlink::LruCache;
use storage::Cipher;
use tokio::task::spawn_blocking;

use super::{Generation, error::StorageError};
use crate::{
    archive::segment::{Contents, decode_block, decode_segment, encode_segment, reencode_segment},
    object::is_intact,
    stored::StoredMessage,
};

/// Enough for the table of contents of a typical segment.
const FIRST_READ_BYTES: u64 = 64 * 1024;

/// The number of cached tables and of cached blocks. Each takes about 250 KB.
const CACHED_MAX: usize = 32;

const OBJECTS: &str = "objects";

type Block = Arc<Vec<StoredMessage>>;

pub(super) struct Cache {
    contents: Mutex<LruCache<String, Arc<Contents>>>,
    blocks: Mutex<LruCache<(String, usize, u64), Block>>,
}

impl Default for Cache {
    fn default() -> Self {
        Self {
            contents: Mutex::new(LruCache::new(CACHED_MAX)),
            blocks: Mutex::new(LruCache::new(CACHED_MAX)),
        }
    }
}

pub(crate) fn window_file(stream: StreamId, index: u64) -> String {
    format!("log/{}/{index:010}", stream.name())
}

fn object_file(digest: &Digest) -> String {
    format!("{OBJECTS}/{digest}")
}

impl Generation {
    pub(crate) async fn write_segment(
        &self,
        name: &str,
        messages: Vec<impl Borrow<StoredMessage> + Send + 'static>,
    ) -> Result<(), StorageError> {
        let bytes = self
            .offload(name, move |cipher, name| {
                encode_segment(cipher, name, &messages)
            })
            .await?;
        self.storage.put(&self.path(name), bytes).await?;
        lock(&self.cache.contents).remove(name);
        Ok(())
    }

    /// Replaces the content of a segment's messages. Each stays in its block, which readers may have looked up.
    pub(crate) async fn rewrite_segment(
        &self,
        name: &str,
        messages: Vec<StoredMessage>,
    ) -> Result<(), StorageError> {
        let layout = self.contents(name).await?;
        let bytes = self
            .offload(name, move |cipher, name| {
                reencode_segment(cipher, name, &messages, &layout)
            })
            .await?;
        self.storage.put(&self.path(name), bytes).await?;
        lock(&self.cache.contents).remove(name);
        Ok(())
    }

    /// Reads and verifies a whole segment, bypassing the cache.
    pub(crate) async fn read_segment(
        &self,
        name: &str,
    ) -> Result<Vec<StoredMessage>, StorageError> {
        let bytes = self.bytes(name).await?;
        let messages = self
            .offload(name, move |cipher, name| {
                decode_segment(cipher, name, &bytes)
            })
            .await;
        messages.ok_or_else(|| self.corrupt(name))
    }

    /// Reads a segment and its large payloads.
    pub(crate) async fn verify_segment(&self, name: &str) -> Result<(), StorageError> {
        for message in self.read_segment(name).await? {
            if let Some(digest) = message.raw.data_ref() {
                self.object(&digest).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn contents(&self, name: &str) -> Result<Arc<Contents>, StorageError> {
        if let Some(cached) = lock(&self.cache.contents).get(name) {
            return Ok(Arc::clone(cached));
        }
        let mut start = self.range(name, 0..FIRST_READ_BYTES).await?;
        let length = Contents::length(&start).ok_or_else(|| self.corrupt(name))?;
        if length > FIRST_READ_BYTES {
            start = self.range(name, 0..length).await?;
        }
        let contents = Arc::new(
            Contents::decode(&self.cipher, name, &start).ok_or_else(|| self.corrupt(name))?,
        );
        lock(&self.cache.contents).insert(name.to_owned(), Arc::clone(&contents));
        Ok(contents)
    }

    pub(crate) async fn block(&self, name: &str, block: usize) -> Result<Block, StorageError> {
        match self.block_at_known_offset(name, block).await {
            Err(StorageError::Corrupt { .. }) => {
                // Another process may have written the segment again, with other offsets.
                lock(&self.cache.contents).remove(name);
                self.block_at_known_offset(name, block).await
            }
            read => read,
        }
    }

    async fn block_at_known_offset(&self, name: &str, block: usize) -> Result<Block, StorageError> {
        let range = self
            .contents(name)
            .await?
            .range_of(block)
            .ok_or_else(|| self.corrupt(name))?;
        let key = (name.to_owned(), block, range.start);
        if let Some(cached) = lock(&self.cache.blocks).get(&key) {
            return Ok(Arc::clone(cached));
        }
        let bytes = self.range(name, range).await?;
        let messages = Arc::new(
            decode_block(&self.cipher, name, block, &bytes).ok_or_else(|| self.corrupt(name))?,
        );
        lock(&self.cache.blocks).insert(key, Arc::clone(&messages));
        Ok(messages)
    }

    pub(crate) async fn write_object(
        &self,
        digest: &Digest,
        bytes: &Bytes,
    ) -> Result<(), StorageError> {
        self.write(&object_file(digest), bytes).await
    }

    pub(crate) async fn replace_object(
        &self,
        digest: &Digest,
        tombstone: &Bytes,
    ) -> Result<(), StorageError> {
        self.write_object(digest, tombstone).await?;
        self.prune(&object_file(digest)).await
    }

    pub(crate) async fn destroy_object(&self, digest: &Digest) -> Result<(), StorageError> {
        let name = object_file(digest);
        self.delete(&name).await?;
        self.prune(&name).await
    }

    pub(crate) async fn objects(&self) -> Result<Vec<Digest>, StorageError> {
        let names = self.list(OBJECTS).await?;
        Ok(names.iter().filter_map(|it| it.parse().ok()).collect())
    }

    pub(crate) async fn has_object(&self, digest: &Digest) -> Result<bool, StorageError> {
        let start = self
            .storage
            .get_range(&self.path(&object_file(digest)), 0..1)
            .await?;
        Ok(start.is_some())
    }

    pub(crate) async fn object(&self, digest: &Digest) -> Result<Option<Bytes>, StorageError> {
        let name = object_file(digest);
        match self.read::<Bytes>(&name).await {
            Ok(bytes) if is_intact(digest, &bytes) => Ok(Some(bytes)),
            Ok(_) => Err(self.corrupt(&name)),
            // An unmounted storage is an outage, and must not make the event look corrupt.
            Err(StorageError::Missing { .. }) => self.bytes(super::DESCRIPTION).await.map(|_| None),
            Err(error) => Err(error),
        }
    }

    async fn range(&self, name: &str, range: Range<u64>) -> Result<Bytes, StorageError> {
        self.storage
            .get_range(&self.path(name), range)
            .await?
            .ok_or_else(|| self.missing(name))
    }

    /// Runs on another thread, because a whole segment would delay the process's other work.
    async fn offload<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Cipher, &str) -> T + Send + 'static,
    ) -> T {
        let cipher = Arc::clone(&self.cipher);
        let name = name.to_owned();
        match spawn_blocking(move || work(&cipher, &name)).await {
            Ok(done) => done,
            Err(panicked) => resume_unwind(panicked.into_panic()),
        }
    }
}

fn lock<T>(cache: &Mutex<T>) -> MutexGuard<'_, T> {
    cache.lock().unwrap_or_else(PoisonError::into_inner)
}
