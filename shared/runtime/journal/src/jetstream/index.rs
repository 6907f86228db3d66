//! Reads and updates the index of the archive in the storage. Only the leader is read, because a missing entry proves
//! that an aggregate does not exist.

use std::collections::BTreeMap;

use contracts::{position::StreamId, subject::AggregateId};
use futures::future::try_join_all;
use serde::{Serialize, de::DeserializeOwned};

use super::{
    archived::is_archived,
    call::{CallError, READ_TIMEOUT, with_retries},
    journal::JetStreamJournal,
    publish::{CONFLICTS, publish},
};
use crate::{
    archive::index::{Bucket, INDEX_ROOT, IndexEntry, Key, Versions},
    generation::{Binding, StorageError, StoredArchive, window_file},
    layout::ARCHIVE,
};

const CONCURRENT_UPDATES: usize = 32;

impl JetStreamJournal {
    /// Returns the log's storage, if it has one.
    pub async fn binding(&self) -> Result<Option<Binding>, StorageError> {
        Ok(self.tier.refresh(&self.link).await?)
    }

    /// Returns the archive in the storage, or `None` if the broker has every event. A backup must call this after its
    /// last snapshot. The result then replaces the snapshot of the archive's stream.
    pub async fn stored_archive(&self) -> Result<Option<StoredArchive>, StorageError> {
        if !self.has_moved_now().await? {
            return Ok(None);
        }
        self.indexed_archive().await
    }

    /// Returns `None` if the index refers to no window and no erasure.
    pub(super) async fn indexed_archive(&self) -> Result<Option<StoredArchive>, StorageError> {
        let windows = self.all_indexed_windows().await?;
        if windows.is_empty() && !self.has_announced_erasures().await? {
            return Ok(None);
        }
        let generation = self.tier.generation().await?;
        Ok(Some(StoredArchive {
            generation,
            windows,
        }))
    }

    /// Returns whether readers must use the storage, given the last observed settings of the archive's stream.
    pub(super) async fn has_moved(&self) -> Result<bool, CallError> {
        if !self.tier.has_moved()
            && self.tier.is_bound()
            && self.index_value::<bool>(&moved_subject()).await?.1
        {
            self.tier.set_moved();
        }
        Ok(self.tier.has_moved())
    }

    pub(super) async fn has_moved_now(&self) -> Result<bool, CallError> {
        if !self.tier.has_moved() {
            self.tier.refresh(&self.link).await?;
        }
        self.has_moved().await
    }

    /// INVARIANT: every purged window is indexed by now.
    pub(super) async fn finish_move(&self) -> Result<(), CallError> {
        self.update_index(&moved_subject(), |it: &mut bool| *it = true)
            .await?;
        self.tier.set_moved();
        Ok(())
    }

    pub(super) async fn index_entry(
        &self,
        aggregate: &AggregateId,
    ) -> Result<Option<IndexEntry>, CallError> {
        let key = Key::of(aggregate.prefix());
        let (_, mut bucket) = self.index_value::<Bucket>(&key.subject()).await?;
        Ok(bucket.remove(&key))
    }

    pub(super) async fn indexed_windows(&self, stream: StreamId) -> Result<u64, CallError> {
        Ok(self.index_value(&count_subject(stream)).await?.1)
    }

    /// Omits the streams that have none.
    pub(super) async fn all_indexed_windows(&self) -> Result<BTreeMap<StreamId, u64>, CallError> {
        let mut windows = BTreeMap::new();
        for stream in self.count.streams() {
            if is_archived(stream) {
                windows.insert(stream, self.indexed_windows(stream).await?);
            }
        }
        windows.retain(|_, count| *count > 0);
        Ok(windows)
    }

    /// Adds a stored window to the index. All earlier windows must be indexed.
    pub(super) async fn index_window(
        &self,
        stream: StreamId,
        window: u64,
    ) -> Result<(), StorageError> {
        let contents = self
            .tier
            .generation()
            .await?
            .contents(&window_file(stream, window))
            .await?;
        let histories: Vec<_> = contents.histories.iter().collect();
        for batch in histories.chunks(CONCURRENT_UPDATES) {
            let mut updates = Vec::new();
            for (key, history) in batch {
                updates.push(self.index_history(key, window, history.versions));
            }
            try_join_all(updates).await?;
        }
        let advance = |count: &mut u64| *count = (*count).max(window + 1);
        Ok(self.update_index(&count_subject(stream), advance).await?)
    }

    async fn index_history(
        &self,
        key: &Key,
        window: u64,
        versions: Versions,
    ) -> Result<(), CallError> {
        let add = |bucket: &mut Bucket| {
            let entry = bucket.entry(key.clone());
            entry
                .and_modify(|it| it.add(window, versions))
                .or_insert_with(|| IndexEntry::new(window, versions));
        };
        self.update_index(&key.subject(), add).await
    }

    /// Returns a message's sequence and value, or zero and the default value.
    pub(super) async fn index_value<T: DeserializeOwned + Default>(
        &self,
        subject: &str,
    ) -> Result<(u64, T), CallError> {
        let Some((sequence, raw)) =
            with_retries(READ_TIMEOUT, || self.last_message(ARCHIVE, subject)).await?
        else {
            return Ok((0, T::default()));
        };
        let value = rmp_serde::from_slice(&raw.payload)
            .map_err(|error| CallError::UnexpectedResponse(format!("`{subject}`: {error}")))?;
        Ok((sequence, value))
    }

    /// Applies an idempotent change, with an optimistic concurrency check.
    pub(super) async fn update_index<T: Serialize + DeserializeOwned + Default>(
        &self,
        subject: &str,
        change: impl Fn(&mut T),
    ) -> Result<(), CallError> {
        let encode = |value: &T| {
            rmp_serde::to_vec(value).map_err(|error| CallError::Client(error.to_string()))
        };
        with_retries(self.append_deadline, || async {
            let (sequence, mut value) = self.index_value::<T>(subject).await?;
            let before = encode(&value)?;
            change(&mut value);
            let after = encode(&value)?;
            if after == before {
                return Ok(());
            }
            let sequence = sequence.to_string();
            let guard = [("Nats-Expected-Last-Subject-Sequence", sequence.as_str())];
            match publish(&self.link, subject, &guard, after.into()).await {
                // A transient error makes the next attempt read the other archiver's value.
                Err(error) if error.api_code().is_some_and(|it| CONFLICTS.contains(&it)) => {
                    Err(CallError::Timeout)
                }
                published => published.map(drop),
            }
        })
        .await
    }
}

fn moved_subject() -> String {
    format!("{INDEX_ROOT}.complete")
}

fn count_subject(stream: StreamId) -> String {
    format!("{INDEX_ROOT}.windows.{}", stream.name())
}
