//! Makes histories unreadable.
//!
//! A tombstone covers a fixed number of events, and a retry must not start while its execution is erased. One append
//! cannot check several histories, so they are frozen before they are assessed.

use std::time::Duration;

use contracts::{envelope::Envelope, subject::AggregateId};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::{
    pace::{FREEZE, Pace, later},
    state::{Frozen, freeze_key, unique_id},
};
use crate::{
    Journal, Unavailable, append::AppendError, erased::PendingErasure, generation::StorageError,
    jetstream::archiver::Archiver, layout::REJECTED,
};

/// The end of a freeze is reserved for the append of the record.
const RESERVE: Duration = Duration::from_secs(40);

/// Proof that nothing is appended to some histories.
pub struct Freeze {
    id: Uuid,
    frozen: Frozen,
    started: Instant,
    /// The broker may have lost the freeze in a later connection epoch.
    epoch: u64,
}

impl Archiver {
    pub async fn has_storage(&self) -> Result<bool, StorageError> {
        Ok(self.journal.has_moved_now().await?)
    }

    /// Stops appends to these histories and their incidents, and waits for those in flight.
    pub async fn freeze(&self, histories: &[AggregateId]) -> Result<Freeze, StorageError> {
        let journal = &self.journal;
        if !self.has_storage().await? {
            return Err(StorageError::Unbound);
        }
        journal.tier.generation().await?.require_current().await?;
        let now = journal.now().await?;
        // A freeze is never empty, because readers of rejected messages must notice it too.
        let prefixes = histories.iter().map(AggregateId::prefix).chain([REJECTED]);
        let freeze = Freeze {
            id: unique_id(),
            frozen: Frozen {
                until: later(now, FREEZE),
                keys: prefixes.map(freeze_key).collect(),
            },
            started: Instant::now(),
            epoch: journal.link.epoch(),
        };
        journal
            .change_erasure_state(|state| {
                state.freezes.retain(|_, it| it.until > now);
                state.freezes.insert(freeze.id, freeze.frozen.clone());
            })
            .await?;
        sleep(Pace::of(self.live).appends).await;
        Ok(freeze)
    }

    /// Distributes the tombstones, and commits them by appending their record. Returns `false` after a conflict.
    pub async fn hide(
        &self,
        freeze: &Freeze,
        erasure: PendingErasure,
        record: &Envelope,
        writer: &dyn Journal,
    ) -> Result<bool, StorageError> {
        const OPERATION: &str = "record an erasure";
        assert!(
            erasure
                .tombstones
                .keys()
                .all(|it| freeze.frozen.keys.contains(&freeze_key(it))),
            "only frozen histories are erased"
        );
        let journal = &self.journal;
        journal.announce(&erasure).await?;
        // INVARIANT: a backup that has the record also has its tombstones.
        journal
            .tier
            .generation()
            .await?
            .write_erasure(&erasure)
            .await?;
        if freeze.started.elapsed() + RESERVE > FREEZE || freeze.epoch != journal.link.epoch() {
            return Err(Unavailable::new(
                OPERATION,
                "its histories may have changed since they were assessed",
            )
            .into());
        }
        match writer.append(record).await {
            Ok(_) => Ok(true),
            Err(AppendError::Conflict { .. }) => {
                self.withdraw(erasure.record).await.map(|()| false)
            }
            Err(error) => Err(Unavailable::new(OPERATION, error).into()),
        }
    }

    pub async fn thaw(&self, freeze: Freeze) -> Result<(), StorageError> {
        let thawing = self.journal.change_erasure_state(|it| {
            it.freezes.remove(&freeze.id);
        });
        Ok(thawing.await?)
    }
}
