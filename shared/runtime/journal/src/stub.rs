//! What remains of an erased event. See [`crate::erased`].

use contracts::{canonical::Digest, erasure::Tombstone, subject::Subject};

/// A decoded stub. Only replay verifies that its tombstone is authentic.
#[derive(Debug)]
pub struct Stub {
    pub subject: Subject,
    pub hash: Digest,
    pub tombstone: Option<Tombstone>,
}
