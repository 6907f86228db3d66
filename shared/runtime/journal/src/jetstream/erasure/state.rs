//! The state of the erasures in progress. It is in the archive's index, so it is readable without the storage.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use contracts::{canonical::Digest, position::StreamId, time::Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use crate::{
    archive::{
        index::INDEX_ROOT,
        segment::{pack, unpack},
    },
    erased::PendingErasure,
    generation::StorageError,
    jetstream::{
        archiver::Archiver,
        call::{CallError, READ_TIMEOUT, with_retries},
        journal::JetStreamJournal,
    },
    layout::ARCHIVE,
    object::PIECE_BYTES,
};

/// These types are encoded without field names, so the order of their fields is part of the format.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct State {
    pub freezes: BTreeMap<Uuid, Frozen>,
    /// By the hash of the record. An erasure takes effect only once the catalog has that record.
    pub erasures: BTreeMap<Digest, Announced>,
    pub sweeper: Option<Lease>,
    pub obstacle: Option<String>,
    /// The latest padding of each stream.
    pub paddings: BTreeMap<String, Padding>,
    /// The backup must replace any snapshot of a queue that is older.
    pub queues_due_at: Option<Timestamp>,
    /// When segments were last rewritten. Blocks that were cached earlier may have erased content.
    pub rewritten_at: Option<Timestamp>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Frozen {
    pub until: Timestamp,
    /// See [`freeze_key`].
    pub keys: BTreeSet<u64>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Announced {
    pub subject: String,
    pub at: Timestamp,
    /// The number of messages that contain the [`PendingErasure`].
    pieces: usize,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Lease {
    pub holder: Uuid,
    pub until: Timestamp,
}

/// Purging a stream through the sequence `through` deletes every block that has a sequence up to `covers`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Padding {
    pub covers: u64,
    pub through: u64,
    pub at: Timestamp,
}

/// Hashes the workspace and ID in a subject, which an execution shares with its incidents.
pub(super) fn freeze_key(subject: &str) -> u64 {
    let token = |index| subject.split('.').nth(index).unwrap_or_default().as_bytes();
    let digest = Digest::of_parts([token(1), token(4)]);
    digest
        .bytes()
        .first_chunk()
        .copied()
        .map_or(0, u64::from_be_bytes)
}

#[expect(
    clippy::disallowed_methods,
    reason = "no decision depends on the ID of a freeze or a lease"
)]
pub(super) fn unique_id() -> Uuid {
    Uuid::new_v4()
}

impl JetStreamJournal {
    pub(super) async fn erasure_state(&self) -> Result<State, CallError> {
        Ok(self.index_value(&state_subject()).await?.1)
    }

    /// The change must be idempotent.
    pub(super) async fn change_erasure_state(
        &self,
        change: impl Fn(&mut State),
    ) -> Result<(), CallError> {
        self.update_index(&state_subject(), change).await
    }

    pub(super) async fn now(&self) -> Result<Timestamp, CallError> {
        self.time.now(&self.link).await
    }

    pub(in crate::jetstream) async fn has_announced_erasures(&self) -> Result<bool, CallError> {
        Ok(!self.erasure_state().await?.erasures.is_empty())
    }

    pub(in crate::jetstream) async fn announce(
        &self,
        erasure: &PendingErasure,
    ) -> Result<(), CallError> {
        let packed = Bytes::from(pack(erasure));
        for (index, piece) in packed.chunks(PIECE_BYTES).enumerate() {
            let subject = piece_subject(erasure.record, index);
            self.update_index(&subject, |it: &mut Bytes| *it = packed.slice_ref(piece))
                .await?;
        }
        let announced = Announced {
            subject: erasure.subject.clone(),
            at: self.now().await?,
            pieces: packed.len().div_ceil(PIECE_BYTES),
        };
        self.change_erasure_state(|it| {
            it.erasures.insert(erasure.record, announced.clone());
        })
        .await
    }

    pub(super) async fn is_recorded(
        &self,
        record: Digest,
        announced: &Announced,
    ) -> Result<bool, CallError> {
        let catalogue = StreamId::Catalogue.name();
        let found = with_retries(READ_TIMEOUT, || {
            self.last_message(&catalogue, &announced.subject)
        })
        .await?;
        Ok(found.is_some_and(|(_, raw)| raw.hash() == record))
    }

    pub(super) async fn read_announced(
        &self,
        record: Digest,
        announced: &Announced,
    ) -> Result<PendingErasure, CallError> {
        let mut packed = Vec::new();
        for index in 0..announced.pieces {
            let (_, piece) = self
                .index_value::<Bytes>(&piece_subject(record, index))
                .await?;
            packed.extend_from_slice(&piece);
        }
        // If the erasure was withdrawn in the meantime, a transient error makes the caller read the state again.
        unpack(&packed).ok_or(CallError::Timeout)
    }
}

impl Archiver {
    /// Forgets an erasure that is complete, or that was never recorded.
    pub(super) async fn withdraw(&self, record: Digest) -> Result<(), StorageError> {
        let journal = &self.journal;
        journal
            .tier
            .generation()
            .await?
            .delete_erasure(record)
            .await?;
        journal
            .change_erasure_state(|it| {
                it.erasures.remove(&record);
            })
            .await?;
        Ok(self
            .purge_stream(ARCHIVE, json!({ "filter": piece_subject(record, "*") }))
            .await?)
    }
}

fn state_subject() -> String {
    format!("{INDEX_ROOT}.erasures")
}

fn piece_subject(record: Digest, piece: impl std::fmt::Display) -> String {
    format!("{INDEX_ROOT}.erasure.{record}.{piece}")
}
