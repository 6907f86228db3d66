//! Deletes erased data from the broker's files.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use contracts::{canonical::Digest, position::StreamId, subject::Subject};
use futures::FutureExt as _;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{due::Due, pace::later, state::Padding, sweeper::Sweeper};
use crate::{
    Unavailable,
    archive::{ArchiveError, PurgeOutcome, SealDue},
    erased::Hidden,
    generation::StorageError,
    jetstream::call::CallError,
    layout::{OBJECTS, REJECTED},
    outbox::Origin,
};

/// A purge blocks appends for about 10 ms per window.
const PURGE_WINDOWS_MAX: u64 = 16;

impl Sweeper<'_> {
    pub(super) async fn delete_from_broker(&self, due: &Due) -> Result<(), StorageError> {
        // These come first, because a publisher can still read them.
        self.delete_outcomes(&due.hidden).boxed().await?;
        let last = self.last_sequences(&due.hidden).boxed().await?;
        let objects = self.pad_objects().await?;
        for (stream, through) in self.pad_logs(&last).boxed().await? {
            self.purge_log(stream, through).boxed().await?;
        }
        self.purge_objects(objects, due).boxed().await?;
        self.archiver.discard_migrated().boxed().await?;
        // A server that misses the deletion of a single message would not overwrite it later.
        self.await_replicas(Duration::ZERO).await?;
        self.delete_rejections(&due.hidden).await?;
        Ok(self.await_replicas(self.pace.compaction).await?)
    }

    /// Returns how far each stream must be purged.
    ///
    /// INVARIANT: every server has stored the padding before it is purged. Otherwise a server would skip it, and keep its block.
    async fn pad_logs(
        &self,
        last: &BTreeMap<StreamId, u64>,
    ) -> Result<BTreeMap<StreamId, u64>, StorageError> {
        let archiver = self.archiver;
        let is_replicated = self.archiver.is_replicated().await?;
        loop {
            let mut ends = BTreeMap::new();
            let mut paddings = Vec::new();
            for (&stream, &sequence) in last {
                if let Some(end) = archiver.block_end(stream, sequence, is_replicated).await? {
                    ends.insert(stream, end);
                } else {
                    paddings.push((stream, archiver.pad_log(stream).await?));
                }
            }
            self.await_replicas(self.pace.replication).await?;
            for (stream, padding) in paddings {
                // Ordinary archiving does not wait for the servers.
                if !is_replicated || archiver.progress(stream).await?.first <= padding.covers + 1 {
                    archiver.record_padding(stream.name(), padding).await?;
                    ends.insert(stream, padding.through);
                }
            }
            if ends.len() == last.len() {
                return Ok(ends);
            }
        }
    }

    /// Returns the last erased event of each stream. Even if it has been purged, its block may remain.
    async fn last_sequences(&self, due: &Hidden) -> Result<BTreeMap<StreamId, u64>, StorageError> {
        let journal = self.journal;
        let mut last = BTreeMap::new();
        for erasure in &due.erasures {
            for (history, _) in erasure.histories() {
                let stream = journal.count.stream_of(&history);
                if stream != StreamId::Catalogue
                    && let Some((sequence, raw)) = journal.leader_head(&history, stream).await?
                    && raw.stub().is_none()
                {
                    let known = last.entry(stream).or_default();
                    *known = sequence.max(*known);
                }
            }
        }
        for (stream, index) in self.windows(&due.erasures).await?.into_iter().rev() {
            if last
                .get(&stream)
                .is_none_or(|it| *it < journal.window.window(index).last)
            {
                let messages = journal.stored_window(stream, index).await?;
                if let Some(found) = messages
                    .iter()
                    .rfind(|it| due.replacement(&it.raw).is_some())
                {
                    let known = last.entry(stream).or_default();
                    *known = found.sequence.max(*known);
                }
            }
        }
        Ok(last)
    }

    async fn purge_log(&self, stream: StreamId, through: u64) -> Result<(), StorageError> {
        let archiver = self.archiver;
        assert_ne!(stream, StreamId::Catalogue, "the catalog is never purged");
        archiver.expedite(stream, through);
        let end = archiver.complete_windows(through);
        loop {
            let first = archiver.first_live(&archiver.progress(stream).await?);
            if first >= end {
                return Ok(self.report(None).await?);
            }
            let last = end.min(first + PURGE_WINDOWS_MAX) - 1;
            match self.purge_windows(stream, first, last).boxed().await {
                Ok(PurgeOutcome::UpTo(_)) | Err(ArchiveError::ConcurrentlyArchived { .. }) => {}
                Ok(PurgeOutcome::StillLive(SealDue::AfterTime(remaining))) => {
                    sleep(remaining).await;
                }
                Ok(PurgeOutcome::StillLive(_)) => {
                    // The broker has lost some of the padding, which the next attempt appends again.
                    return Err(CallError::Reconnected.into());
                }
                Ok(PurgeOutcome::AwaitingConsumer { consumer, .. }) => {
                    let obstacle = format!(
                        "the consumer `{consumer}` is still processing earlier events: check its service with `doctor`"
                    );
                    self.report(Some(obstacle)).await?;
                    sleep(self.pace.recheck).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn purge_windows(
        &self,
        stream: StreamId,
        first: u64,
        last: u64,
    ) -> Result<PurgeOutcome, ArchiveError> {
        let archiver = self.archiver;
        if let Some(blocker) = archiver.purge_blocker(stream, first, last).await? {
            return Ok(blocker);
        }
        let mut verified = archiver.store(stream, first).await?;
        for index in first + 1..=last {
            verified = verified.extended_by(&archiver.store(stream, index).await?);
        }
        archiver.purge(verified).await
    }

    /// Any block of objects can have erased data, because an append that failed leaves its payload behind.
    async fn pad_objects(&self) -> Result<Option<Padding>, StorageError> {
        let mut padding = self.object_padding.lock().await;
        let size = self.archiver.stream_info(OBJECTS).await?.state;
        let earlier = self.journal.erasure_state().await?.paddings.remove(OBJECTS);
        let is_clean = size.messages == 0 && size.last_seq == earlier.map_or(0, |it| it.through);
        if padding.is_none() && !is_clean {
            *padding = Some(self.archiver.pad_objects(size.last_seq).await?);
        }
        Ok(*padding)
    }

    /// Purges all earlier objects, and puts back those of live events. In between, readers use the storage.
    async fn purge_objects(&self, padding: Option<Padding>, due: &Due) -> Result<(), StorageError> {
        let journal = self.journal;
        let generation = journal.tier.generation().await?;
        if let Some(padding) = padding {
            // By then, every event that refers to an earlier object is stored.
            let due_at = later(padding.at, self.pace.purge_age);
            sleep(Duration::from_millis(due_at.since_ms(journal.now().await?))).await;
            for digest in self.live_objects().await? {
                journal.ensure_object_stored(&generation, &digest).await?;
            }
            self.archiver
                .purge_stream(OBJECTS, json!({ "seq": padding.through + 1 }))
                .await?;
        }
        for digest in self.live_objects().await? {
            if let Some(tombstone) = due.replacements.get(&digest) {
                self.put_tombstone(digest, tombstone).await?;
            } else if journal.get_from_broker(&digest).await.is_err()
                && let Some(bytes) = generation.object(&digest).await?
            {
                journal.put(digest, bytes).await?;
            }
        }
        Ok(())
    }

    /// Subjects are write-once, so a payload that a replaced sweeper has put back needs another purge.
    async fn put_tombstone(&self, digest: Digest, tombstone: &Bytes) -> Result<(), StorageError> {
        self.journal.put(digest, tombstone.clone()).await?;
        if self.journal.get_from_broker(&digest).await? == *tombstone {
            return Ok(());
        }
        *self.object_padding.lock().await = None;
        Err(Unavailable::new("delete a schedule", "the broker still has its payload").into())
    }

    async fn live_objects(&self) -> Result<BTreeSet<Digest>, StorageError> {
        let journal = self.journal;
        let point = self.ship().boxed().await?;
        let generation = journal.tier.generation().await?;
        let mut objects = BTreeSet::new();
        for stream in journal.count.streams() {
            let first = journal
                .window
                .window_of(journal.live_range(stream).await?.first_seq);
            for name in point.shipped(stream).segments(stream, first.index) {
                objects.extend(&generation.contents(&name).await?.objects);
            }
        }
        Ok(objects)
    }

    /// The broker overwrites a message that is deleted singly.
    async fn delete_rejections(&self, due: &Hidden) -> Result<(), CallError> {
        let operation = format!("STREAM.MSG.DELETE.{REJECTED}");
        for erasure in &due.erasures {
            for &sequence in &erasure.rejected_messages {
                let request = json!({ "seq": sequence });
                let found = self.journal.leader_message(REJECTED, &request).await?;
                let rejection = found.and_then(|it| serde_json::from_slice(&it.raw.payload).ok());
                if rejection.is_some_and(|it| due.has_rejection(sequence, &it)) {
                    self.journal
                        .link
                        .api::<IgnoredAny>(&operation, &request)
                        .await?;
                }
            }
        }
        Ok(())
    }

    async fn delete_outcomes(&self, due: &Hidden) -> Result<(), CallError> {
        let is_erased = |origin: &Origin| {
            let mut erasures = due.erasures.iter();
            erasures.any(|it| origin.is_erased(&it.tombstones, &it.rejected_messages))
        };
        let records = due.erasures.iter().flat_map(|it| it.subject.parse());
        let workspaces: BTreeSet<_> = records
            .map(|it: Subject| it.aggregate.workspace().clone())
            .collect();
        for workspace in workspaces {
            self.journal.erase_outcomes(&workspace, is_erased).await?;
        }
        Ok(())
    }

    /// Waits until all servers have followed the leaders for a period.
    async fn await_replicas(&self, period: Duration) -> Result<(), CallError> {
        let mut present_since = None;
        loop {
            if let Some(name) = self.archiver.absent_replica().await? {
                present_since = None;
                let obstacle = format!(
                    "the server `{name}` is down or behind, and may still have the data: start it, or remove it from the cluster and destroy its disk"
                );
                self.report(Some(obstacle)).await?;
            } else {
                self.report(None).await?;
                let since = *present_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= period || !self.archiver.is_replicated().await? {
                    return Ok(());
                }
            }
            sleep(self.pace.recheck).await;
        }
    }
}
