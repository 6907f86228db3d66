//! Deletes erased data from the storage: its segments, large payloads, backup files and earlier generations.

use std::{collections::BTreeSet, sync::Arc};

use contracts::position::StreamId;
use futures::FutureExt as _;
use tokio::time::sleep;

use super::{due::Due, pace::PROPAGATION, sweeper::Sweeper};
use crate::{
    Unavailable,
    erased::{Hidden, PendingErasure},
    generation::{Generation, StorageError, window_file},
    jetstream::{
        recovery_point::{RECENT, RecoveryPoint},
        shipper::Shipper,
    },
};

impl Sweeper<'_> {
    pub(super) async fn delete_from_storage(&self, due: &Due) -> Result<(), StorageError> {
        let journal = self.journal;
        let generation = journal.tier.generation().await?;
        // INVARIANT: before a segment changes, every remaining recovery point has the record.
        self.replace_backup(&generation).boxed().await?;
        for (stream, index) in self.windows(&due.hidden.erasures).await? {
            self.rewrite(&generation, &window_file(stream, index), &due.hidden)
                .boxed()
                .await?;
        }
        for (digest, tombstone) in &due.replacements {
            generation.replace_object(digest, tombstone).await?;
        }
        let now = journal.now().await?;
        journal
            .change_erasure_state(|it| it.rewritten_at = Some(now))
            .await?;
        sleep(PROPAGATION).await;
        Ok(())
    }

    /// Returns the archived windows that contain the erased histories.
    pub(super) async fn windows(
        &self,
        erasures: &[Arc<PendingErasure>],
    ) -> Result<BTreeSet<(StreamId, u64)>, StorageError> {
        let mut windows = BTreeSet::new();
        for erasure in erasures {
            for (history, _) in erasure.histories() {
                if let Some(entry) = self.journal.index_entry(&history).await? {
                    let stream = self.journal.count.stream_of(&history);
                    windows.extend(entry.windows().into_iter().map(|it| (stream, it)));
                }
            }
        }
        Ok(windows)
    }

    /// Returns a recovery point that has every stored event.
    pub(super) async fn ship(&self) -> Result<RecoveryPoint, StorageError> {
        Shipper::new(self.archiver).ship().await?;
        let generation = self.journal.tier.generation().await?;
        let newest = RecoveryPoint::newest(&generation, None).await?;
        newest.ok_or_else(|| StorageError::NoBackup(generation.location().into()))
    }

    async fn replace_backup(&self, generation: &Generation) -> Result<(), StorageError> {
        let journal = self.journal;
        let now = journal.now().await?;
        journal
            .change_erasure_state(|it| it.queues_due_at = Some(now))
            .await?;
        sleep(PROPAGATION).await;
        let point = self.ship().await?;
        if point.queues.taken_at < now {
            return Err(Unavailable::new("back up the inboxes", "see the projector's log").into());
        }
        sleep(self.pace.transfers).await;
        point.delete_superseded(generation).await?;
        generation.prune(&format!("{RECENT}/")).await?;
        generation.activate(now).await?;
        let binding = generation.binding();
        binding.discard_before(binding.generation).await
    }

    async fn rewrite(
        &self,
        generation: &Generation,
        name: &str,
        due: &Hidden,
    ) -> Result<(), StorageError> {
        let mut messages = generation.read_segment(name).await?;
        let mut is_changed = false;
        for message in &mut messages {
            if let Some(stub) = due.replacement(&message.raw) {
                // The stub does not name the object, so the object must be deleted first. A payload contains the ID of its
                // history, so no other history refers to it.
                if let Some(digest) = message.raw.data_ref() {
                    generation.destroy_object(&digest).await?;
                }
                message.raw = stub;
                is_changed = true;
            }
        }
        if is_changed {
            generation.require_current().await?;
            self.renew_lease().await?;
            generation.rewrite_segment(name, messages).await?;
            // In a versioned bucket, the original can be recovered until this has succeeded.
            generation.read_segment(name).await?;
        }
        generation.prune(name).await
    }
}
