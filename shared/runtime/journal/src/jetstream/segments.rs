//! Reads archived events from the storage, and copies live events to it.

use std::{
    borrow::Borrow,
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};

use contracts::{canonical::Digest, position::StreamId, subject::AggregateId};

use super::journal::JetStreamJournal;
use crate::{
    archive::{
        ArchiveError,
        index::{IndexEntry, Key},
        part::parse_event_subject,
    },
    generation::{Generation, StorageError, window_file},
    object::ObjectError,
    stored::StoredMessage,
};

/// A block that contains events of a particular aggregate.
pub(super) struct HistoryBlock {
    file: String,
    block: usize,
    first_version: u64,
}

impl JetStreamJournal {
    pub(super) async fn stored_history(
        &self,
        aggregate: &AggregateId,
        entry: &IndexEntry,
    ) -> Result<Vec<StoredMessage>, StorageError> {
        let mut events = Vec::new();
        for window in entry.windows() {
            for block in self.blocks_in(aggregate, window).await? {
                events.extend(self.read_block(aggregate, &block).await?);
            }
        }
        Ok(events)
    }

    /// Finds the block that contains a version, or else the nearest one. This is a binary search, because a budget or
    /// a task can span thousands of windows.
    pub(super) async fn block_with(
        &self,
        aggregate: &AggregateId,
        entry: &IndexEntry,
        version: u64,
    ) -> Result<Option<HistoryBlock>, StorageError> {
        let version = version.max(entry.versions.first);
        let mut candidates = entry.windows();
        if version >= entry.versions.last {
            candidates.drain(..candidates.len().saturating_sub(1));
        }
        let mut found = None;
        while !candidates.is_empty() {
            let middle = candidates.len() / 2;
            let blocks = self.blocks_in(aggregate, candidates.remove(middle)).await?;
            if blocks.is_empty() {
                continue;
            }
            if let Some(block) = blocks.into_iter().rfind(|it| it.first_version <= version) {
                found = Some(block);
                candidates.drain(..middle);
            } else {
                candidates.truncate(middle);
            }
        }
        Ok(found)
    }

    async fn blocks_in(
        &self,
        aggregate: &AggregateId,
        window: u64,
    ) -> Result<Vec<HistoryBlock>, StorageError> {
        let file = window_file(self.count.stream_of(aggregate), window);
        let contents = self.tier.generation().await?.contents(&file).await?;
        let history = contents.histories.get(&Key::of(aggregate.prefix()));
        let blocks = history.into_iter().flat_map(|it| &it.blocks);
        Ok(blocks
            .map(|(&block, &first_version)| HistoryBlock {
                file: file.clone(),
                block,
                first_version,
            })
            .collect())
    }

    pub(super) async fn read_block(
        &self,
        aggregate: &AggregateId,
        block: &HistoryBlock,
    ) -> Result<Vec<StoredMessage>, StorageError> {
        let messages = self.stored_block(&block.file, block.block).await?;
        let is_own = |it: &&StoredMessage| {
            parse_event_subject(&it.raw.subject)
                .is_some_and(|(prefix, _)| prefix == aggregate.prefix())
        };
        Ok(messages.iter().filter(is_own).cloned().collect())
    }

    async fn stored_block(
        &self,
        file: &str,
        block: usize,
    ) -> Result<Arc<Vec<StoredMessage>>, StorageError> {
        // This discards the cached blocks if an erasure has rewritten any.
        self.view().await?;
        self.tier.generation().await?.block(file, block).await
    }

    pub(super) async fn stored_window(
        &self,
        stream: StreamId,
        index: u64,
    ) -> Result<Vec<StoredMessage>, StorageError> {
        self.tier
            .generation()
            .await?
            .read_segment(&window_file(stream, index))
            .await
    }

    /// Reads those of the sequences that are archived, in order.
    pub(super) async fn stored_sequences(
        &self,
        stream: StreamId,
        sequences: &BTreeSet<u64>,
    ) -> Result<Vec<StoredMessage>, StorageError> {
        let end = self
            .window
            .window(self.indexed_windows(stream).await?)
            .first;
        let mut windows: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for &sequence in sequences.range(..end) {
            windows
                .entry(self.window.window_of(sequence).index)
                .or_default()
                .push(sequence);
        }
        let mut found = Vec::new();
        for (index, wanted) in windows {
            let generation = self.tier.generation().await?;
            let file = window_file(stream, index);
            let contents = generation.contents(&file).await?;
            let blocks: BTreeSet<_> = wanted
                .into_iter()
                .filter_map(|it| contents.block_of(it))
                .collect();
            for block in blocks {
                let messages = self.stored_block(&file, block).await?;
                found.extend(
                    messages
                        .iter()
                        .filter(|it| sequences.contains(&it.sequence))
                        .cloned(),
                );
            }
        }
        found.sort_unstable_by_key(|it| it.sequence);
        Ok(found)
    }

    /// Reads a range of live messages. Fails if any is missing.
    pub(super) async fn live_messages(
        &self,
        stream: StreamId,
        range: RangeInclusive<u64>,
    ) -> Result<Vec<StoredMessage>, StorageError> {
        let (mut sequence, last) = range.into_inner();
        let mut messages = Vec::new();
        while sequence <= last {
            let wanted = usize::try_from(last + 1 - sequence).unwrap_or(usize::MAX);
            let batch = self.read_live(stream, sequence - 1, wanted).await?;
            let end = sequence + batch.len().max(1) as u64;
            if !batch.iter().map(|it| it.sequence).eq(sequence..end) {
                return Err(ArchiveError::Missing { stream, sequence }.into());
            }
            messages.extend(batch);
            sequence = end;
        }
        Ok(messages)
    }

    /// Writes a segment, after the large payloads that it refers to.
    pub(super) async fn store_segment(
        &self,
        generation: &Generation,
        name: &str,
        messages: Vec<impl Borrow<StoredMessage> + Send + Sync + 'static>,
    ) -> Result<(), StorageError> {
        for message in &messages {
            if let Some(digest) = message.borrow().raw.data_ref()
                && !generation.has_object(&digest).await?
            {
                self.store_object(generation, &digest).await?;
            }
        }
        generation.write_segment(name, messages).await
    }

    /// Reads a large payload back from the storage, and repairs it if necessary. Returns whether it is intact.
    pub(super) async fn ensure_object_stored(
        &self,
        generation: &Generation,
        digest: &Digest,
    ) -> Result<bool, StorageError> {
        match generation.object(digest).await {
            Ok(Some(_)) => Ok(true),
            Ok(None) | Err(StorageError::Corrupt { .. }) => {
                Ok(self.store_object(generation, digest).await?
                    && generation.object(digest).await?.is_some())
            }
            Err(error) => Err(error),
        }
    }

    /// Returns `false` if there is no intact copy to store. That event is already unreadable, and must not block the
    /// backup of all later ones.
    pub(super) async fn store_object(
        &self,
        generation: &Generation,
        digest: &Digest,
    ) -> Result<bool, StorageError> {
        match self.get_from_broker(digest).await {
            Ok(bytes) => generation.write_object(digest, &bytes).await.map(|()| true),
            Err(ObjectError::Unavailable(error)) => Err(error.into()),
            Err(error) => {
                tracing::warn!(%error, "cannot copy a large payload to the storage");
                Ok(false)
            }
        }
    }
}
