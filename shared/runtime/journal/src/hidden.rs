//! Erasures that are recorded, but whose bytes still exist. A journal returns stubs instead of their events.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use contracts::{canonical::Digest, subject::AggregateId, time::Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    inbox::InboxRejection,
    stored::{Entry, Raw},
};

/// The number of hidden histories at which expired data has to wait. Every process keeps about 1 KB for each.
pub const HIDDEN_MAX: usize = 32_768;

/// What one `policy.erasure.recorded` event erases. The event itself omits this, because the catalog is never purged.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingErasure {
    /// The event's hash.
    pub record: Digest,
    /// The event's subject.
    pub subject: String,
    pub at: Timestamp,
    /// The signed tombstone of each history, by subject prefix.
    pub tombstones: BTreeMap<String, Bytes>,
    pub rejected_messages: BTreeSet<u64>,
}

#[derive(Debug, Clone, Default)]
pub struct Hidden {
    pub erasures: Vec<Arc<PendingErasure>>,
    /// Why the deletion of the bytes is delayed.
    pub obstacle: Option<String>,
}

impl PendingErasure {
    /// Returns each history with its tombstone.
    pub(crate) fn histories(&self) -> Vec<(AggregateId, &Bytes)> {
        self.tombstones
            .iter()
            .filter_map(|(prefix, tombstone)| {
                Some((AggregateId::from_prefix(prefix).ok()?, tombstone))
            })
            .collect()
    }
}

impl Hidden {
    /// The only obstacle that concerns some erasures and not others.
    pub const IN_CATALOGUE: &str = "a schedule was created before version 0.3.0 or with `--republish`, so a running broker cannot delete it: stop the services, and run `controlplane erase --due`";

    /// Accepts the subject of an event, or the subject prefix of a history.
    pub fn tombstone(&self, subject: &str) -> Option<&Bytes> {
        if self.erasures.is_empty() {
            return None;
        }
        let end = subject
            .match_indices('.')
            .nth(4)
            .map_or(subject.len(), |(index, _)| index);
        let prefix = subject.get(..end)?;
        self.erasures
            .iter()
            .find_map(|it| it.tombstones.get(prefix))
    }

    pub fn redact(&self, entry: Entry) -> Entry {
        match self.tombstone(&entry.raw.subject) {
            Some(tombstone) => {
                Entry::new(entry.position, entry.raw.erased(tombstone)).stored_at(entry.stored_at)
            }
            None => entry,
        }
    }

    pub fn histories(&self) -> usize {
        self.erasures.iter().map(|it| it.tombstones.len()).sum()
    }

    /// Returns the stub that has yet to replace a stored message.
    pub(crate) fn replacement(&self, raw: &Raw) -> Option<Raw> {
        let tombstone = self.tombstone(&raw.subject)?;
        raw.stub().is_none().then(|| raw.erased(tombstone))
    }

    /// After a restore, a later message can have the sequence of an erased one.
    pub(crate) fn has_rejection(&self, sequence: u64, rejection: &InboxRejection) -> bool {
        self.erasures
            .iter()
            .any(|it| it.rejected_messages.contains(&sequence) && rejection.refused_at <= it.at)
    }
}
