//! Moves an archive from the broker to the storage while the services run.
//!
//! Readers use the broker's archive until the storage has all of it, and nothing is purged in the meantime. Every step
//! can be interrupted and repeated.

use contracts::position::StreamId;
use serde_json::json;

use super::Archiver;
use crate::{
    archive::{
        ArchiveError, PARTS_ROOT, SEALS_ROOT, index::INDEX_ROOT, part::STRAYS, seal::digest,
    },
    generation::StorageError,
    jetstream::{
        archived::decode_part,
        archived_windows::PartFetcher,
        call::{CallError, READ_TIMEOUT, with_retries},
    },
    layout::ARCHIVE,
    stored::StoredMessage,
};

/// A purge blocks the stream, and with it the detection of duplicates, so it is divided into steps.
const PURGE_MESSAGES_MAX: u64 = 50_000;

impl Archiver {
    /// Copies the broker's archive to the storage, and then directs all readers there.
    pub async fn migrate(
        &self,
        on_window_stored: impl Fn() + Send + Sync,
    ) -> Result<(), StorageError> {
        let _migrating = self.migrating.lock().await;
        if self.journal.has_moved_now().await? {
            return Ok(());
        }
        self.journal.tier.generation().await?;
        if self.first_sequence(">").await?.is_some()
            && self.journal.all_indexed_windows().await?.is_empty()
        {
            self.pad_archive().await?;
        }
        for stream in self.streams() {
            let count = self.windows_in_broker(stream).await?;
            loop {
                // Another archiver may be ahead.
                let index = self.journal.indexed_windows(stream).await?;
                if index >= count {
                    break;
                }
                let messages = self.sealed_messages(stream, index).await?;
                self.ensure_stored(stream, index, messages).await?;
                on_window_stored();
                self.journal.index_window(stream, index).await?;
                tracing::info!(
                    stream = stream.name(),
                    window = index + 1,
                    of = count,
                    "moved a window to the storage"
                );
            }
        }
        Ok(self.journal.finish_move().await?)
    }

    /// Removes the broker's copy of a migrated archive. A read that began before the migration ended can then fail, so
    /// the caller should let some time pass.
    pub async fn discard_migrated(&self) -> Result<(), StorageError> {
        if !self.journal.has_moved_now().await? {
            return Ok(());
        }
        let seals = format!("{SEALS_ROOT}.>");
        if self.first_sequence(&seals).await?.is_some() {
            for (stream, count) in self.journal.all_indexed_windows().await? {
                self.purge_objects(stream, 0..count).await?;
            }
        }
        let mut first = self.first_sequence(">").await?.unwrap_or(0);
        let end = self
            .first_sequence(&format!("{INDEX_ROOT}.>"))
            .await?
            .unwrap_or(0);
        while first < end {
            first = end.min(first + PURGE_MESSAGES_MAX);
            self.purge_stream(ARCHIVE, json!({ "seq": first })).await?;
        }
        // Another archiver may have finished a window after the index was begun. The index's subjects are shorter.
        for filter in [
            format!("{PARTS_ROOT}.*.*.*.*.>"),
            format!("{PARTS_ROOT}.{STRAYS}.>"),
            seals,
        ] {
            if self.first_sequence(&filter).await?.is_some() {
                self.purge_stream(ARCHIVE, json!({ "filter": filter }))
                    .await?;
            }
        }
        Ok(())
    }

    async fn first_sequence(&self, filter: &str) -> Result<Option<u64>, CallError> {
        let request = json!({ "seq": 1, "next_by_subj": filter });
        let found = with_retries(READ_TIMEOUT, || {
            self.journal.leader_message(ARCHIVE, &request)
        })
        .await?;
        Ok(found.map(|it| it.sequence))
    }

    /// Reads a window from the broker's archive, and checks it against its seal.
    async fn sealed_messages(
        &self,
        stream: StreamId,
        index: u64,
    ) -> Result<Vec<StoredMessage>, StorageError> {
        let window = self.journal.window.window(index);
        let mismatch = |reason: &str| ArchiveError::Mismatch {
            stream,
            first: window.first,
            reason: reason.to_owned(),
        };
        let seal = self.journal.read_leader_seal(stream, window).await?;
        let seal = seal.ok_or_else(|| mismatch("the seal is missing"))?;
        let mut parts = PartFetcher::new(&seal.parts);
        let mut messages = Vec::new();
        for span in seal.parts {
            messages.extend(decode_part(&parts.fetch(&self.journal, span).await?)?);
        }
        messages.sort_unstable_by_key(|it| it.sequence);
        let hashes: Vec<_> = messages.iter().map(|it| it.raw.stored_hash()).collect();
        if digest(&hashes) != seal.digest {
            return Err(mismatch("the seal's digest does not match").into());
        }
        Ok(messages)
    }
}
