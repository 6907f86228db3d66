//! A *recovery point* lists the files from which the log can be restored as it was at one moment.
//!
//! Points are numbered, and each is created only if its number is free. Several shippers therefore extend one chain.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{canonical::Digest, position::StreamId, time::Timestamp};
use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::journal::JetStreamJournal;
use crate::generation::{Generation, StorageError, window_file};

const POINTS: &str = "points";
const POINTS_KEPT: u64 = 32;

/// The folder of the files that later points replace.
pub(super) const RECENT: &str = "recent";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RecoveryPoint {
    pub number: u64,
    /// The point contains every event that was stored before this time.
    pub taken_at: Timestamp,
    /// The number of sequences in a window.
    pub window: u64,
    pub streams: BTreeMap<String, Shipped>,
    pub queues: QueueFiles,
}

/// The events of one stream.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Shipped {
    /// The number of complete windows, which have one segment each.
    pub windows: u64,
    /// The segments of the incomplete window, in order.
    pub recent: Vec<String>,
    pub last: u64,
    pub last_hash: Option<Digest>,
}

/// The files with everything in the broker that is not an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct QueueFiles {
    pub taken_at: Timestamp,
    pub list: String,
    pub chunks: Vec<String>,
}

/// How current the continuous backup is.
#[derive(Debug, Clone, Copy)]
pub struct BackupStatus {
    pub taken_at: Timestamp,
    /// The number of events that the backup lacks, including any padding.
    pub pending: u64,
    /// The age of the oldest of them.
    pub lag_ms: u64,
}

impl Shipped {
    /// Returns the segments from a window on, in order.
    pub fn segments(&self, stream: StreamId, from: u64) -> Vec<String> {
        let windows = (from..self.windows).map(|it| window_file(stream, it));
        windows.chain(self.recent.iter().cloned()).collect()
    }
}

impl RecoveryPoint {
    /// Reads the newest point, unless it is the `known` one.
    pub async fn newest(
        generation: &Generation,
        known: Option<&Self>,
    ) -> Result<Option<Self>, StorageError> {
        let Some(number) = Self::newest_number(generation).await? else {
            return Ok(None);
        };
        match known.filter(|it| it.number == number) {
            Some(known) => Ok(Some(known.clone())),
            None => Self::read(generation, number).await.map(Some),
        }
    }

    pub async fn newest_number(generation: &Generation) -> Result<Option<u64>, StorageError> {
        Ok(Self::numbers(generation).await?.pop_last())
    }

    pub async fn numbers(generation: &Generation) -> Result<BTreeSet<u64>, StorageError> {
        let names = generation.list(POINTS).await?;
        Ok(names.iter().filter_map(|it| number_of(it)).collect())
    }

    pub async fn read(generation: &Generation, number: u64) -> Result<Self, StorageError> {
        generation.read(&point_file(number)).await
    }

    /// Counts the messages that an earlier point lacks.
    pub fn messages_after(&self, earlier: &Self) -> u64 {
        let counts = self.streams.iter().map(|(name, shipped)| {
            let before = earlier.streams.get(name).map_or(0, |it| it.last);
            shipped.last.saturating_sub(before)
        });
        counts.sum()
    }

    /// Reads back the files that the archiver never verifies: the catalog, the incomplete windows and the queues.
    pub async fn verify(&self, generation: &Generation) -> Result<(), StorageError> {
        generation.read::<IgnoredAny>(&self.queues.list).await?;
        for name in &self.queues.chunks {
            generation.read::<IgnoredAny>(name).await?;
        }
        for index in 0..self.shipped(StreamId::Catalogue).windows {
            generation
                .read_segment(&window_file(StreamId::Catalogue, index))
                .await?;
        }
        for shipped in self.streams.values() {
            for name in &shipped.recent {
                generation.read_segment(name).await?;
            }
        }
        Ok(())
    }

    /// Returns `false` if another shipper has taken the number.
    pub async fn publish(&self, generation: &Generation) -> Result<bool, StorageError> {
        generation.write_new(&point_file(self.number), self).await
    }

    pub fn shipped(&self, stream: StreamId) -> Shipped {
        self.streams
            .get(&stream.name())
            .cloned()
            .unwrap_or_default()
    }

    /// Deletes all but the last few points, because every shipment lists them.
    pub async fn delete_old_points(&self, generation: &Generation) -> Result<(), StorageError> {
        for name in generation.list(POINTS).await? {
            if let Some(number) =
                number_of(&name).filter(|it| *it < self.number.saturating_sub(POINTS_KEPT))
            {
                generation.delete(&point_file(number)).await?;
            }
        }
        Ok(())
    }

    /// Deletes what neither this point nor a later one can refer to. A point refers only to the files of its
    /// predecessor and to files with its own number.
    pub async fn delete_superseded(&self, generation: &Generation) -> Result<(), StorageError> {
        let own = point_file(self.number);
        let mut kept = BTreeSet::from([&own, &self.queues.list]);
        kept.extend(&self.queues.chunks);
        kept.extend(self.streams.values().flat_map(|it| &it.recent));
        for folder in [POINTS, RECENT] {
            for name in generation.list(folder).await? {
                let file = format!("{folder}/{name}");
                if number_of(&name).is_some_and(|it| it <= self.number) && !kept.contains(&file) {
                    generation.delete(&file).await?;
                }
            }
        }
        Ok(())
    }
}

/// Returns a unique name for a new file of a point.
#[expect(
    clippy::disallowed_methods,
    reason = "no decision depends on a file name"
)]
pub(super) fn recent_file(point: u64) -> String {
    format!("{RECENT}/{point:012}-{}", uuid::Uuid::new_v4().simple())
}

fn point_file(number: u64) -> String {
    format!("{POINTS}/{number:012}")
}

fn number_of(name: &str) -> Option<u64> {
    name.split('-').next()?.parse().ok()
}

impl JetStreamJournal {
    /// Verifies the newest part of the backup, and compares it with the broker. Returns `None` until the first backup is complete.
    pub async fn backup_status(&self) -> Result<Option<BackupStatus>, StorageError> {
        let Some((point, status)) = self.compare_backup().await? else {
            return Ok(None);
        };
        point.verify(&self.tier.generation().await?).await?;
        Ok(Some(status))
    }

    /// Like [`Self::backup_status`], but reads only the newest point, and none of its files.
    pub async fn backup_lag(&self) -> Result<Option<BackupStatus>, StorageError> {
        Ok(self.compare_backup().await?.map(|(_, status)| status))
    }

    async fn compare_backup(&self) -> Result<Option<(RecoveryPoint, BackupStatus)>, StorageError> {
        self.binding().await?;
        let generation = self.tier.generation().await?;
        generation.require_current().await?;
        let Some(point) = RecoveryPoint::newest(&generation, None).await? else {
            return Ok(None);
        };
        let now = self.time.now(&self.link).await?;
        let mut status = BackupStatus {
            taken_at: point.taken_at,
            pending: 0,
            lag_ms: 0,
        };
        for stream in self.count.streams() {
            let shipped = point.shipped(stream).last;
            let pending = self.live_range(stream).await?.last_seq.checked_sub(shipped);
            status.pending +=
                pending.ok_or_else(|| StorageError::Diverged(generation.location().into()))?;
            let oldest = self.read_live(stream, shipped, 1).await?.pop();
            let age = oldest
                .and_then(|it| it.stored_at)
                .map_or(0, |it| now.since_ms(it));
            status.lag_ms = status.lag_ms.max(age);
        }
        Ok(Some((point, status)))
    }
}
