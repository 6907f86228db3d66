//! Content-addressed storage for payloads that are too large for a message, and for those of schedules.

pub use contracts::object::OBJECT_BYTES_MAX;
use contracts::{canonical::Digest, erasure::Tombstone};

use crate::Unavailable;

/// The size in bytes of the pieces that an object is split into: half the broker's message limit.
pub(crate) const PIECE_BYTES: usize = 512 * 1024;

#[derive(Debug, thiserror::Error)]
pub enum ObjectError {
    #[error("the object is {bytes} bytes, which exceeds the limit of {OBJECT_BYTES_MAX}")]
    TooLarge { bytes: usize },
    #[error("no object found with digest `{0}`")]
    Missing(Digest),
    #[error("the object stored under `{0}` does not match that digest")]
    Corrupt(Digest),
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// Returns whether the bytes are the object, or a tombstone that has replaced it.
pub(crate) fn is_intact(digest: &Digest, bytes: &[u8]) -> bool {
    Digest::of(bytes) == *digest || Tombstone::from_note(bytes).is_some()
}
