//! What remains of an erased event. See [`crate::erased`].

use contracts::{canonical::Digest, erasure::Tombstone, subject::Subject};

/// A decoded stub. Only replay verifies that its tombstone is authentic.
#[derive(Debug)]
pub struct Stub {
    pub subject: Subject,
    pub hash: Digest,
    pub tombstone: Option<Tombstone>,
}

impl Stub {
    /// No event has this hash, so padding cannot replace one without invalidating the checkpoints.
    pub const fn padding_hash() -> Digest {
        Digest::from_bytes([0; 32])
    }

    /// Returns whether the message never was an event. An erasure appends these to fill the broker's current block.
    pub fn is_padding(&self) -> bool {
        self.hash == Self::padding_hash()
            && self.tombstone.is_none()
            && self.subject.aggregate.workspace().is_global()
    }
}
