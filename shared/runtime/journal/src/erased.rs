//! Stubs, which replace erased events.
//!
//! A stub has the subject, sequence and hash of its event. Concurrency checks, archive seals and Merkle trees therefore
//! work as before. The stub of version 1 also contains the history's signed tombstone.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use contracts::{
    canonical::Digest,
    erasure::Tombstone,
    subject::{ROOT, Subject},
    time::Timestamp,
};

use crate::stored::{Entry, Raw, Unreadable};
pub use crate::{
    hidden::{HIDDEN_MAX, Hidden, PendingErasure},
    stub::Stub,
};

/// The only header of a stub. Its value is the hash of the erased event.
pub(crate) const HASH_HEADER: &str = "cp-erased";

/// The changes that one erasure makes to the streams.
#[derive(Clone)]
pub struct Redaction {
    /// The signed tombstone of each history to erase, by subject prefix.
    pub tombstones: BTreeMap<String, Bytes>,
    /// The objects that the remaining events refer to. All others are deleted.
    pub objects: BTreeSet<Digest>,
    /// The sequences of the rejected inbox messages to delete.
    pub rejected_messages: BTreeSet<u64>,
    /// The events to append to the catalog.
    pub records: Vec<Raw>,
    pub at: Timestamp,
}

impl Redaction {
    /// Looks up the aggregate whose four tokens follow the first `skipped` tokens of the subject.
    pub(crate) fn tombstone(&self, subject: &str, skipped: usize) -> Option<&Bytes> {
        let tokens: Vec<_> = [ROOT]
            .into_iter()
            .chain(subject.split('.').skip(skipped).take(4))
            .collect();
        self.tombstones.get(&tokens.join("."))
    }
}

impl Raw {
    /// Returns the stub for this event. `tombstone` is the signed note of its history.
    #[must_use]
    pub fn erased(&self, tombstone: &Bytes) -> Self {
        Self::new_stub(self.subject.clone(), self.hash(), tombstone)
    }

    pub fn new_stub(subject: String, hash: Digest, tombstone: &Bytes) -> Self {
        let is_first = subject.parse::<Subject>().is_ok_and(|it| it.version == 1);
        Self {
            subject,
            headers: vec![(HASH_HEADER.to_owned(), hash.to_string())],
            payload: if is_first {
                tombstone.clone()
            } else {
                Bytes::new()
            },
        }
    }

    /// Decodes the message as a stub. A message that deviates from that form in any way is not one.
    pub fn stub(&self) -> Option<Stub> {
        let [(name, hash)] = self.headers.as_slice() else {
            return None;
        };
        let subject: Subject = self.subject.parse().ok()?;
        let tombstone = match subject.version {
            1 => Some(Tombstone::from_note(&self.payload)?),
            _ if self.payload.is_empty() => None,
            _ => return None,
        };
        let hash = hash.parse().ok()?;
        (name == HASH_HEADER && subject.aggregate.kind().is_erasable()).then_some(Stub {
            subject,
            hash,
            tombstone,
        })
    }
}

impl Entry {
    pub fn stub(&self) -> Option<&Stub> {
        if let Err(Unreadable::Erased(stub)) = &self.recorded {
            Some(stub)
        } else {
            None
        }
    }
}
