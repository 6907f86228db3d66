//! Content-addressed objects, split into pieces of one message each: `cp.object.<sha256>.<piece>`. Each subject is
//! write-once, so storing an object again adds only the missing pieces.

use bytes::{Bytes, BytesMut};
use contracts::canonical::Digest;
use futures::FutureExt as _;

use super::{
    call::{CallError, READ_TIMEOUT, with_retries},
    direct::Batch,
    journal::JetStreamJournal,
    publish::{SUBJECT_FULL, publish},
};
use crate::{
    layout::OBJECTS,
    object::{OBJECT_BYTES_MAX, ObjectError, PIECE_BYTES, is_intact},
    stored::StoredMessage,
};

impl JetStreamJournal {
    /// Stores the object that has this digest, or its tombstone.
    pub(super) async fn put(&self, digest: Digest, bytes: Bytes) -> Result<Digest, ObjectError> {
        if bytes.len() > OBJECT_BYTES_MAX {
            return Err(ObjectError::TooLarge { bytes: bytes.len() });
        }
        let mut already_stored = false;
        for (index, start) in (0..bytes.len().max(1)).step_by(PIECE_BYTES).enumerate() {
            let piece = bytes.slice(start..bytes.len().min(start + PIECE_BYTES));
            let subject = piece_subject(&digest, index);
            let stored = with_retries(self.append_deadline, || async {
                match publish(&self.link, &subject, &[], piece.clone()).await {
                    Err(error) if error.api_code() == Some(SUBJECT_FULL) => Ok(None),
                    stored => stored.map(Some),
                }
            });
            already_stored |= stored.await?.is_none();
        }
        if already_stored {
            // Some pieces appeared to exist already, so read the object back to verify it. The broker returns the
            // same error for a full disk, and another writer may have stored different bytes.
            self.get(&digest).await?;
        }
        Ok(digest)
    }

    /// Reads from the broker and then from the storage, because an object is stored there before it is purged.
    pub(super) async fn get(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        match self.get_from_broker(digest).await {
            Err(error @ (ObjectError::Missing(_) | ObjectError::Corrupt(_))) => {
                self.get_from_storage(digest).boxed().await?.ok_or(error)
            }
            found => found,
        }
    }

    async fn get_from_storage(&self, digest: &Digest) -> Result<Option<Bytes>, CallError> {
        if !self.has_moved_now().await? {
            return Ok(None);
        }
        Ok(self.tier.generation().await?.object(digest).await?)
    }

    pub(super) async fn get_from_broker(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        let nearest = self.read_replica_pieces(digest).await?;
        if is_intact(digest, &nearest) {
            return Ok(nearest);
        }
        // The digest does not match, possibly because the replica is lagging, so read from the leader.
        match self.read_leader_pieces(digest).await? {
            None => Err(ObjectError::Missing(*digest)),
            Some(bytes) if is_intact(digest, &bytes) => Ok(bytes),
            Some(_) => Err(ObjectError::Corrupt(*digest)),
        }
    }

    /// Reads an object from the nearest replica. The caller must check its digest.
    pub(super) async fn read_replica_pieces(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        /// The number of pieces per request, totaling 8 MiB.
        const PAGE: usize = 16;
        let mut bytes = BytesMut::new();
        let mut next = 0;
        loop {
            let page: Vec<_> = (next..next + PAGE)
                .map(|index| piece_subject(digest, index))
                .collect();
            let Batch::Messages { mut messages, .. } = self.newest(OBJECTS, &page).await? else {
                return Ok(bytes.freeze());
            };
            let received = messages.len();
            // Sort by subject instead of sequence, because a retried upload may have stored the pieces out of
            // order.
            messages.sort_by_cached_key(|found| found.raw.subject.clone());
            for StoredMessage { raw, .. } in messages {
                bytes.extend_from_slice(&raw.payload);
            }
            next += received;
            let has_last_piece = !bytes.len().is_multiple_of(PIECE_BYTES);
            if received == 0 || has_last_piece || bytes.len() > OBJECT_BYTES_MAX {
                return Ok(bytes.freeze());
            }
        }
    }

    async fn read_leader_pieces(&self, digest: &Digest) -> Result<Option<Bytes>, ObjectError> {
        let mut bytes = BytesMut::new();
        for index in 0.. {
            let subject = piece_subject(digest, index);
            let piece = with_retries(READ_TIMEOUT, || self.last_message(OBJECTS, &subject)).await?;
            match piece {
                Some((_, raw)) if bytes.len() <= OBJECT_BYTES_MAX => {
                    bytes.extend_from_slice(&raw.payload);
                }
                Some(_) | None if index == 0 => return Ok(None),
                Some(_) | None => break,
            }
        }
        Ok(Some(bytes.freeze()))
    }
}

/// Returns the subject of a piece. The index is padded to four digits so that subjects sort in piece order.
fn piece_subject(digest: &Digest, index: usize) -> String {
    format!("cp.object.{digest}.{index:04}")
}

pub(super) fn pieces_filter(digest: &Digest) -> String {
    format!("cp.object.{digest}.*")
}
