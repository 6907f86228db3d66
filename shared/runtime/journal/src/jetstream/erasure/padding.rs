//! Fills a stream's current block, because the broker reliably deletes only whole blocks.
//!
//! The filling is in a header that readers discard like the broker's own, so it never reaches the storage.

use bytes::Bytes;
use contracts::position::StreamId;
use tokio::time::sleep;

use super::{
    pace::Pace,
    state::{Padding, unique_id},
};
use crate::{
    archive::index::INDEX_ROOT,
    erased::HASH_HEADER,
    generation::StorageError,
    jetstream::{
        archiver::Archiver,
        call::{CallError, with_retries},
        publish::publish,
    },
    layout::OBJECTS,
    stub::Stub,
};

/// The broker's largest block.
const BLOCK_BYTES: usize = 8 * 1024 * 1024;

/// The maximum number of events in a block. Even a stub takes more than 170 bytes.
const BLOCK_EVENTS_MAX: u64 = BLOCK_BYTES as u64 / 170;

/// The broker limits the headers of a message to 64 KiB.
const FILLING_BYTES: usize = 60_000;
const FILLING_HEADER: &str = "Nats-Padding";

const BURST_MESSAGES: u64 = 8;

impl Archiver {
    /// Returns the end of a window whose purge deletes the block that contains `sequence`, unless that needs padding.
    pub(super) async fn block_end(
        &self,
        stream: StreamId,
        sequence: u64,
        is_replicated: bool,
    ) -> Result<Option<u64>, StorageError> {
        let journal = &self.journal;
        let last = journal.live_range(stream).await?.last_seq;
        let earlier = journal
            .erasure_state()
            .await?
            .paddings
            .remove(&stream.name());
        let padded = earlier
            .filter(|it| it.covers >= sequence)
            .map(|it| it.through);
        // A server that was down skips what has been purged since, so its block can span any number of sequences.
        let filled =
            (!is_replicated).then(|| journal.window.window_of(sequence + BLOCK_EVENTS_MAX).last);
        Ok(padded
            .into_iter()
            .chain(filled)
            .min()
            .filter(|it| *it < last))
    }

    pub(super) async fn pad_log(&self, stream: StreamId) -> Result<Padding, StorageError> {
        let journal = &self.journal;
        let covers = journal.live_range(stream).await?.last_seq;
        let subject = || journal.count.padding_subject(stream);
        let filled = self.fill_block(&subject).await?;
        // Only whole windows are purged, and one message must remain.
        let through = journal.window.window_of(filled).last;
        while self.append_padding(&subject, "0").await? <= through {}
        Ok(Padding {
            covers,
            through,
            at: journal.now().await?,
        })
    }

    pub(super) async fn pad_objects(&self, last: u64) -> Result<Padding, CallError> {
        let through = self
            .fill_block(&|| format!("cp.object.padding.{}", unique_id()))
            .await?;
        let padding = Padding {
            covers: last,
            through,
            at: self.journal.now().await?,
        };
        self.record_padding(OBJECTS.to_owned(), padding).await?;
        Ok(padding)
    }

    /// Keeps the index out of the blocks of the broker's archive, so that they are deleted after its migration.
    pub(in crate::jetstream) async fn pad_archive(&self) -> Result<(), CallError> {
        self.fill_block(&|| format!("{INDEX_ROOT}.padding"))
            .await
            .map(drop)
    }

    /// Returns a sequence whose block has no message from before the call.
    async fn fill_block(&self, subject: &(dyn Fn() -> String + Sync)) -> Result<u64, CallError> {
        let filling = "0".repeat(FILLING_BYTES);
        for _ in 0..BLOCK_BYTES.div_ceil(FILLING_BYTES) {
            self.append_padding(subject, &filling).await?;
        }
        self.append_padding(subject, "0").await
    }

    async fn append_padding(
        &self,
        subject: &(dyn Fn() -> String + Sync),
        filling: &str,
    ) -> Result<u64, CallError> {
        let hash = Stub::padding_hash().to_string();
        let headers = [(HASH_HEADER, hash.as_str()), (FILLING_HEADER, filling)];
        let attempt = || async { publish(self.link(), &subject(), &headers, Bytes::new()).await };
        let sequence = with_retries(self.journal.append_deadline, attempt).await?;
        if sequence.is_multiple_of(BURST_MESSAGES) {
            sleep(Pace::of(self.live).padding).await;
        }
        Ok(sequence)
    }

    pub(super) async fn record_padding(
        &self,
        stream: String,
        padding: Padding,
    ) -> Result<(), CallError> {
        self.journal
            .change_erasure_state(|it| {
                it.paddings.insert(stream.clone(), padding);
            })
            .await
    }
}
