//! Lookups for evidence: the streams' Merkle roots, inclusion proofs, and an execution's events together with the
//! skill, policy and hold events that its decisions used.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
};

use contracts::{
    canonical::Digest,
    ids::WorkspaceId,
    position::{Position, Positions, StreamId},
    subject::AggregateId,
    time::Timestamp,
};
use domain::evidence::{
    checkpoint::{Checkpoint, Tree},
    completeness::CatalogueBound,
    tree,
};
use futures::TryStreamExt as _;
use journal::stored::Raw;
use sqlx::{FromRow as _, Row as _, Sqlite, Transaction, query::Query, sqlite::SqliteArguments};

use super::{ReadError, Reader};
use crate::database::{
    messages::{self, MessageRef},
    trees,
    write::signed,
};

/// A consistent snapshot of the log, for running several lookups.
pub struct LogSnapshot {
    transaction: Transaction<'static, Sqlite>,
    position: Positions,
    reader: Reader,
    /// A cache of computed hashes. Proofs of neighboring events share most of them.
    hash_cache: HashMap<(StreamId, Range<u64>), Digest>,
}

#[derive(Debug)]
pub struct EvidenceEvent {
    pub position: Position,
    /// The time the event was stored, according to the broker's clock.
    pub stored_at: Option<Timestamp>,
    pub hash: Digest,
    pub raw: Raw,
}

/// Selects the events and incidents of an execution.
const SELECT_EXECUTION_EVENTS: &str = concat!(
    "SELECT stored_at, ",
    messages::columns!(),
    " FROM events INDEXED BY events_of_aggregate WHERE workspace = ? AND aggregate = ? \
    AND kind IN ('execution', 'incident') ORDER BY ordinal"
);

/// Selects the skill, policy, hold and principal events that decisions are based on, up to a sequence number or
/// timestamp. The inner query sorts without the large columns, which are then read one event at a time.
const SELECT_CATALOGUE_EVENTS: &str = concat!(
    "SELECT stored_at, ",
    messages::columns!(),
    " FROM \
    (SELECT ordinal AS place FROM events INDEXED BY events_by_version WHERE kind <> 'execution' \
     AND workspace IN (?1, ?2) AND kind IN ('skill', 'policy', 'hold', 'principal') \
     AND NOT (kind = 'policy' AND aggregate <> 'active') \
     AND (kind <> 'principal' OR (workspace = ?1 AND aggregate IN (SELECT value FROM json_each(?5)))) \
     AND (sequence <= ?3 OR time <= ?4) \
     ORDER BY sequence LIMIT -1) \
    CROSS JOIN events ON ordinal = place"
);

impl Reader {
    pub async fn log_snapshot(&self) -> Result<LogSnapshot, ReadError> {
        let (snapshot, position) = self.snapshot().await?;
        Ok(LogSnapshot {
            transaction: snapshot,
            position,
            reader: self.clone(),
            hash_cache: HashMap::new(),
        })
    }
}

impl LogSnapshot {
    pub fn position(&self) -> &Positions {
        &self.position
    }

    pub async fn checkpoint(&mut self, at: Timestamp) -> Result<Checkpoint, ReadError> {
        let mut trees = BTreeMap::new();
        for stream in self.reader.streams.clone() {
            let size = self.position.get(stream);
            let root = self.range_hash(stream, 0..size).await?;
            trees.insert(stream, Tree { size, root });
        }
        Ok(Checkpoint {
            at,
            trees,
            claim: None,
        })
    }

    /// Returns the inclusion proof for the event at a position.
    pub async fn inclusion_proof(
        &mut self,
        Position { stream, sequence }: Position,
    ) -> Result<Vec<Digest>, ReadError> {
        let size = self.position.get(stream);
        let ranges = tree::inclusion_ranges(sequence.saturating_sub(1), size);
        self.range_hashes(stream, ranges).await
    }

    /// Returns the consistency proof that a stream has only been appended to since it ended at this position.
    pub async fn consistency_proof(
        &mut self,
        Position { stream, sequence }: Position,
    ) -> Result<Vec<Digest>, ReadError> {
        let ranges = tree::consistency_ranges(sequence, self.position.get(stream));
        self.range_hashes(stream, ranges).await
    }

    async fn range_hashes(
        &mut self,
        stream: StreamId,
        ranges: Vec<Range<u64>>,
    ) -> Result<Vec<Digest>, ReadError> {
        let mut hashes = Vec::with_capacity(ranges.len());
        for range in ranges {
            hashes.push(self.range_hash(stream, range).await?);
        }
        Ok(hashes)
    }

    async fn range_hash(
        &mut self,
        stream: StreamId,
        range: Range<u64>,
    ) -> Result<Digest, ReadError> {
        let key = (stream, range);
        if let Some(cached) = self.hash_cache.get(&key) {
            return Ok(*cached);
        }
        let hash = trees::range_hash(&mut self.transaction, stream, key.1.clone()).await?;
        let hash = hash.ok_or_else(|| ReadError::Missing(stream.name()))?;
        self.hash_cache.insert(key, hash);
        Ok(hash)
    }

    /// Returns the events of an execution, or `None` if they exceed `bytes_max`. Their size is subtracted from
    /// `bytes_max`.
    pub async fn execution(
        &mut self,
        aggregate: &AggregateId,
        bytes_max: &mut usize,
    ) -> Result<Option<Vec<EvidenceEvent>>, ReadError> {
        let query = sqlx::query(SELECT_EXECUTION_EVENTS)
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.id());
        self.events(query, bytes_max).await
    }

    /// Returns the skill and policy events that a workspace's decisions were based on, up to a catalog position and
    /// a timestamp. `bytes_max` works as in [`Self::execution`].
    pub async fn catalogue(
        &mut self,
        workspace: &WorkspaceId,
        CatalogueBound {
            sequence,
            until,
            principals,
        }: CatalogueBound,
        bytes_max: &mut usize,
    ) -> Result<Option<Vec<EvidenceEvent>>, ReadError> {
        let query = sqlx::query(SELECT_CATALOGUE_EVENTS)
            .bind(workspace.as_str())
            .bind(WorkspaceId::GLOBAL)
            .bind(signed(sequence))
            .bind(until.as_millis())
            .bind(serde_json::to_string(&principals)?);
        self.events(query, bytes_max).await
    }

    async fn events(
        &mut self,
        query: Query<'_, Sqlite, SqliteArguments>,
        bytes_max: &mut usize,
    ) -> Result<Option<Vec<EvidenceEvent>>, ReadError> {
        let mut rows = query.fetch(&mut *self.transaction);
        let mut events = Vec::new();
        while let Some(row) = rows.try_next().await? {
            let message = MessageRef::from_row(&row)?;
            let Some(remaining) = bytes_max.checked_sub(message.bytes) else {
                return Ok(None);
            };
            *bytes_max = remaining;
            let stored_at: Option<i64> = row.try_get("stored_at")?;
            let rest = (
                message.position,
                message.hash,
                stored_at.map(Timestamp::from_millis),
            );
            events.push((message, rest));
        }
        let events = self.reader.with_messages(events).await?.into_iter();
        let events = events.map(|(raw, (position, hash, stored_at))| EvidenceEvent {
            position,
            stored_at,
            hash,
            raw,
        });
        Ok(Some(events.collect()))
    }
}
