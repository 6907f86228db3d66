//! Archives a window in the storage. The continuous backup has usually written its segment already.

use std::ops::Range;

use contracts::position::StreamId;
use futures::FutureExt as _;
use serde_json::json;

use super::{Archiver, VerifiedRange};
use crate::{
    archive::ArchiveError,
    generation::{StorageError, window_file},
    jetstream::objects::pieces_filter,
    layout::OBJECTS,
    stored::StoredMessage,
};

impl Archiver {
    /// Stores, verifies and indexes a window. All earlier windows must be archived.
    pub async fn store(&self, stream: StreamId, index: u64) -> Result<VerifiedRange, ArchiveError> {
        self.migrate(|| {}).boxed().await?;
        let window = self.journal.window.window(index);
        let epoch = self.journal.link.epoch();
        let progress = self.progress(stream).await?;
        if index > progress.sealed || window.last > progress.last {
            return Err(ArchiveError::OutOfOrder {
                stream,
                index,
                doing: "stored",
            });
        }
        let live = self
            .journal
            .live_messages(stream, window.first.max(progress.first)..=window.last)
            .await;
        if live.is_err() && self.progress(stream).await?.first > progress.first {
            return Err(ArchiveError::ConcurrentlyArchived { stream, index });
        }
        self.ensure_stored(stream, index, live?).boxed().await?;
        if index == progress.sealed {
            self.journal.index_window(stream, index).boxed().await?;
        }
        Ok(VerifiedRange::new(stream, window, epoch))
    }

    /// Reads a window back from the storage, and compares it with the `originals`, which may lack its first messages.
    /// A missing or corrupt segment is written first.
    pub(super) async fn ensure_stored(
        &self,
        stream: StreamId,
        index: u64,
        originals: Vec<StoredMessage>,
    ) -> Result<(), StorageError> {
        let generation = self.journal.tier.generation().await?;
        generation.require_current().await?;
        let name = window_file(stream, index);
        let size = self.journal.window.get();
        let stored = match generation.read_segment(&name).await {
            Err(StorageError::Missing { .. } | StorageError::Corrupt { .. })
                if originals.len() as u64 == size =>
            {
                self.journal
                    .store_segment(&generation, &name, originals.clone())
                    .await?;
                generation.read_segment(&name).await?
            }
            stored => stored?,
        };
        let mut pairs = stored.iter().rev().zip(originals.iter().rev());
        if stored.len() as u64 == size
            && pairs.all(|(one, other)| one.sequence == other.sequence && one.raw == other.raw)
        {
            return Ok(());
        }
        let first = self.journal.window.window(index).first;
        let reason = format!("the segment `{name}` has other events");
        Err(ArchiveError::Mismatch {
            stream,
            first,
            reason,
        }
        .into())
    }

    /// Removes the large payloads of archived windows from the broker, each after reading it back from the storage.
    /// Fails unless readers use the storage and its segments are present.
    pub(super) async fn purge_objects(
        &self,
        stream: StreamId,
        windows: Range<u64>,
    ) -> Result<(), StorageError> {
        if !self.journal.has_moved().await? {
            return Err(ArchiveError::OutOfOrder {
                stream,
                index: windows.start,
                doing: "purged",
            }
            .into());
        }
        let generation = self.journal.tier.generation().await?;
        generation.require_current().await?;
        for index in windows {
            let contents = generation.contents(&window_file(stream, index)).await?;
            for digest in &contents.objects {
                if self
                    .journal
                    .ensure_object_stored(&generation, digest)
                    .await?
                {
                    self.purge_stream(OBJECTS, json!({ "filter": pieces_filter(digest) }))
                        .await?;
                }
            }
        }
        Ok(())
    }
}
