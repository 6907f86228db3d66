//! Selects the erasures that a sweep can complete. One that it cannot must not delay the others.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use contracts::{canonical::Digest, position::StreamId};
use serde_json::json;

use super::{
    pace::{FREEZE, later},
    sweeper::Sweeper,
};
use crate::{
    erased::{Hidden, PendingErasure},
    generation::StorageError,
};

pub(super) const DAMAGED: &str = "an archived segment is damaged, which delays the erasures in it: put back the file that the projector logs";

/// The tombstones that replace objects, by digest.
type Replacements = BTreeMap<Digest, Bytes>;

#[derive(Default)]
pub(super) struct Due {
    /// Its obstacle concerns the erasures that it omits.
    pub hidden: Hidden,
    /// The events of schedules stay in the catalog, so only their payloads are replaced.
    pub replacements: Replacements,
}

impl Sweeper<'_> {
    /// Reads the affected segments only if an earlier attempt `has_found_damage`.
    pub(super) async fn due(&self, has_found_damage: bool) -> Result<Due, StorageError> {
        self.withdraw_unrecorded().await?;
        let mut due = Due::default();
        for erasure in &self.journal.reload_view().await?.hidden.erasures {
            if has_found_damage && self.has_damaged_segment(erasure).await? {
                due.hidden.obstacle = Some(DAMAGED.to_owned());
            } else if let Some(replacements) = self.replacements(erasure).await? {
                due.replacements.extend(replacements);
                due.hidden.erasures.push(Arc::clone(erasure));
            } else if due.hidden.obstacle.is_none() {
                due.hidden.obstacle = Some(Hidden::IN_CATALOGUE.to_owned());
            }
        }
        Ok(due)
    }

    async fn withdraw_unrecorded(&self) -> Result<(), StorageError> {
        let journal = self.journal;
        for (record, announced) in journal.erasure_state().await?.erasures {
            if later(announced.at, 2 * FREEZE) < journal.now().await?
                && !journal.is_recorded(record, &announced).await?
            {
                journal.binding().await?;
                self.archiver.withdraw(record).await?;
            }
        }
        Ok(())
    }

    async fn has_damaged_segment(
        &self,
        erasure: &Arc<PendingErasure>,
    ) -> Result<bool, StorageError> {
        for (stream, index) in self.windows(std::slice::from_ref(erasure)).await? {
            match self.journal.stored_window(stream, index).await {
                Ok(_) => {}
                Err(error) if error.is_damage() => {
                    tracing::error!(%error, "cannot delete erased data from a segment");
                    return Ok(true);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// Returns `None` if the catalog itself contains an erased payload.
    async fn replacements(
        &self,
        erasure: &PendingErasure,
    ) -> Result<Option<Replacements>, StorageError> {
        let catalogue = StreamId::Catalogue.name();
        let mut replacements = Replacements::new();
        for (history, tombstone) in erasure.histories() {
            if !history.kind().in_catalogue() {
                continue;
            }
            let events = history.filter();
            let after = |sequence: u64| json!({ "seq": sequence + 1, "next_by_subj": events });
            let mut request = after(0);
            while let Some(found) = self.journal.leader_message(&catalogue, &request).await? {
                if let Some(digest) = found.raw.data_ref() {
                    replacements.insert(digest, tombstone.clone());
                } else if found.raw.stub().is_none() {
                    return Ok(None);
                }
                request = after(found.sequence);
            }
        }
        Ok(Some(replacements))
    }
}
