//! Finds the events that the backup has and the broker has lost.

use std::{collections::BTreeMap, time::Duration};

use contracts::position::StreamId;
use futures::FutureExt as _;
use tokio::time::timeout;

use super::{
    journal::JetStreamJournal,
    recovery_point::{RecoveryPoint, Shipped},
};
use crate::{
    archive::LIVE_AGE_MIN,
    format_error_chain,
    generation::{Generation, Loss, StorageError},
};

/// How long an unresponsive storage can delay a comparison.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(3);

impl JetStreamJournal {
    /// See [`crate::Connection::require_whole_log`].
    pub(super) async fn compare_with_backup(&self) -> Result<(), StorageError> {
        if self.binding().await?.is_none() {
            return Ok(());
        }
        let newest = async {
            let generation = self.tier.generation().await?;
            let point = RecoveryPoint::newest(&generation, None).await?;
            Ok::<_, StorageError>((generation, point))
        };
        let reason = match timeout(STORAGE_TIMEOUT, newest.boxed()).await {
            Ok(Ok((_, None))) => return Ok(()),
            Ok(Ok((generation, Some(point)))) => {
                let shipped = self.shipped_in(&point);
                let accepted = Loss::default();
                let lost = self.lost_windows(&generation, &shipped, &accepted);
                return lost.boxed().await.map(drop);
            }
            Ok(Err(error)) => format_error_chain(&error),
            Err(error) => error.to_string(),
        };
        tracing::warn!(reason, "cannot compare the log with its backup");
        Ok(())
    }

    pub(super) fn shipped_in(&self, point: &RecoveryPoint) -> BTreeMap<StreamId, Shipped> {
        let streams = self.count.streams().into_iter();
        streams.map(|it| (it, point.shipped(it))).collect()
    }

    /// Returns the first window in which each stream has lost shipped events. Fails unless exactly that loss is `accepted`.
    pub(super) async fn lost_windows(
        &self,
        generation: &Generation,
        shipped: &BTreeMap<StreamId, Shipped>,
        accepted: &Loss,
    ) -> Result<BTreeMap<StreamId, u64>, StorageError> {
        let mut loss = Loss::default();
        let mut windows = BTreeMap::new();
        for (stream, shipped) in shipped {
            let window = self.first_lost_window(generation, *stream, shipped, &mut loss);
            windows.extend(window.await?.map(|it| (*stream, it)));
        }
        if !loss.workspaces.is_empty() && loss != *accepted {
            return Err(StorageError::Lost(loss));
        }
        Ok(windows)
    }

    /// Adds the shipped events that the broker has lost to `loss`, as it can in a power failure.
    ///
    /// A longer loss is an error. The broker's disk is then an old copy, and the backup may be the only newer one.
    async fn first_lost_window(
        &self,
        generation: &Generation,
        stream: StreamId,
        shipped: &Shipped,
        loss: &mut Loss,
    ) -> Result<Option<u64>, StorageError> {
        let Some(hash) = shipped.last_hash else {
            return Ok(None);
        };
        let found = self.read_live(stream, shipped.last - 1, 1).await?.pop();
        if found.is_some_and(|it| it.sequence > shipped.last || it.raw.stored_hash() == hash) {
            return Ok(None);
        }
        let live = self.live_range(stream).await?;
        if live.first_seq > shipped.last {
            // They were archived and purged, and no event has followed.
            return Ok(None);
        }
        let mut newest_at = None;
        let mut first_lost = shipped.last;
        let segments = shipped.segments(stream, self.window.window_of(live.first_seq).index);
        'segments: for name in segments.iter().rev() {
            for message in generation.read_segment(name).await?.into_iter().rev() {
                if message.sequence <= live.last_seq {
                    let found = self.read_live(stream, message.sequence - 1, 1).await?.pop();
                    if found.is_some_and(|it| it.raw.stored_hash() == message.raw.stored_hash()) {
                        break 'segments;
                    }
                }
                first_lost = message.sequence;
                loss.add(stream, &message);
                newest_at = newest_at.or(message.stored_at);
                let lost_ms = newest_at
                    .zip(message.stored_at)
                    .map_or(0, |(newest, at)| newest.since_ms(at));
                if u128::from(lost_ms) > LIVE_AGE_MIN.as_millis() {
                    return Err(StorageError::Diverged(generation.location().into()));
                }
            }
        }
        Ok(Some(self.window.window_of(first_lost).index))
    }
}
