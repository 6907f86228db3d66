//! Reads ranges of a stream exactly as stored, restricted to what one workspace may see.

use contracts::{
    canonical::Digest,
    event::EventName,
    ids::{ExecutionId, WorkspaceId},
    position::{Position, StreamId},
    subject::ROOT,
    time::Timestamp,
};
use journal::stored::Raw;
use sqlx::{FromRow as _, QueryBuilder, Row as _, Sqlite, sqlite::SqliteRow};

use super::{ReadError, Reader, push_in};
use crate::database::{
    messages::{self, MessageRef},
    write::{digest, signed, unsigned},
};

/// Selects events of a workspace, and the shared catalog events that its decisions depend on.
pub struct StoredFilter {
    pub workspace: WorkspaceId,
    /// Applies only to the execution streams.
    pub execution: Option<ExecutionId>,
    pub types: Option<Vec<EventName>>,
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
}

/// The sequence numbers of a stream from `after`, exclusive, to `last`, inclusive.
#[derive(Debug, Clone, Copy)]
pub struct SequenceRange {
    pub stream: StreamId,
    pub after: u64,
    pub last: u64,
}

pub struct StoredRow {
    pub sequence: u64,
    pub stored_at: Option<Timestamp>,
    pub raw: Raw,
}

impl Reader {
    /// Returns the sequence number and the size in bytes of the first `limit` matching events, without reading their
    /// payloads.
    pub async fn stored_sizes(
        &self,
        filter: &StoredFilter,
        range: SequenceRange,
        limit: usize,
    ) -> Result<Vec<(u64, u64)>, ReadError> {
        let columns = "sequence, bytes";
        let mut query = select(columns, filter, range);
        query.push(" LIMIT ").push_bind(signed(limit as u64));
        let rows: Vec<(i64, i64)> = query.build_query_as().fetch_all(&self.pool).await?;
        let rows = rows.into_iter();
        Ok(rows
            .map(|(sequence, bytes)| (unsigned(sequence), unsigned(bytes)))
            .collect())
    }

    /// Returns all matching events. Use [`Self::stored_sizes`] to choose a range that fits in memory.
    pub async fn stored_events(
        &self,
        filter: &StoredFilter,
        range: SequenceRange,
    ) -> Result<Vec<StoredRow>, ReadError> {
        let columns = concat!(messages::columns!(), ", stored_at");
        let mut query = select(columns, filter, range);
        let rows = query.build().fetch_all(&self.pool).await?;
        let rows = rows
            .into_iter()
            .map(|it| Ok((MessageRef::from_row(&it)?, it)));
        let rows = rows.collect::<sqlx::Result<_>>()?;
        let rows = self.with_messages(rows).await?;
        let parse = |(raw, row): (_, SqliteRow)| {
            let stored_at: Option<i64> = row.try_get("stored_at")?;
            Ok(StoredRow {
                sequence: unsigned(row.try_get("sequence")?),
                stored_at: stored_at.map(Timestamp::from_millis),
                raw,
            })
        };
        rows.into_iter().map(parse).collect()
    }

    /// Returns the hash of every event in the range, regardless of its workspace.
    pub async fn event_hashes(&self, range: SequenceRange) -> Result<Vec<Digest>, ReadError> {
        let found: Vec<Option<Vec<u8>>> = sqlx::query_scalar(
            "SELECT hash FROM events WHERE stream = ? AND sequence > ? AND sequence <= ? ORDER BY sequence",
        )
        .bind(range.stream.name())
        .bind(signed(range.after))
        .bind(signed(range.last))
        .fetch_all(&self.pool)
        .await?;
        let hashes: Vec<Digest> = found.into_iter().flatten().filter_map(digest).collect();
        if hashes.len() as u64 == range.last - range.after {
            Ok(hashes)
        } else {
            Err(ReadError::Missing(range.stream.name()))
        }
    }

    /// Returns the hash of the event at a position, or `None` at the start of a stream.
    pub async fn event_hash(&self, position: Position) -> Result<Option<Digest>, ReadError> {
        let Some(after) = position.sequence.checked_sub(1) else {
            return Ok(None);
        };
        let range = SequenceRange {
            stream: position.stream,
            after,
            last: position.sequence,
        };
        Ok(self.event_hashes(range).await?.pop())
    }
}

fn select(columns: &str, filter: &StoredFilter, range: SequenceRange) -> QueryBuilder<Sqlite> {
    let workspace = filter.workspace.as_str();
    let is_catalogue = range.stream == StreamId::Catalogue;
    let mut query = QueryBuilder::new(format!("SELECT {columns} FROM events"));
    if !is_catalogue && let Some(execution) = filter.execution {
        query.push(" INDEXED BY events_of_aggregate WHERE workspace = ");
        query.push_bind(workspace);
        query.push(" AND aggregate = ");
        query.push_bind(execution.to_string());
    } else {
        // An event with an unknown subject has no `workspace`. The `+` makes SQLite use the index on the sequences.
        query.push(" WHERE (+workspace = ").push_bind(workspace);
        query.push(" OR instr(subject, ");
        query.push_bind(format!("{ROOT}.{workspace}."));
        query.push(") = 1");
        if is_catalogue {
            query.push(" OR (+workspace = ");
            query.push_bind(WorkspaceId::GLOBAL);
            query.push(
                " AND kind IN ('skill', 'policy', 'hold') AND NOT (kind = 'policy' AND aggregate IN ('notices', 'erasures')))",
            );
        }
        query.push(")");
    }
    query.push(" AND stream = ").push_bind(range.stream.name());
    query.push(" AND sequence > ");
    query.push_bind(signed(range.after));
    query.push(" AND sequence <= ");
    query.push_bind(signed(range.last));
    query.push(" AND (fault IS NOT NULL OR (TRUE");
    if let Some(types) = &filter.types {
        push_in(&mut query, "event", types.iter().map(|it| it.as_str()));
    }
    if let Some(since) = filter.since {
        query.push(" AND time >= ").push_bind(since.as_millis());
    }
    if let Some(until) = filter.until {
        query.push(" AND time < ").push_bind(until.as_millis());
    }
    query.push(")) ORDER BY sequence");
    query
}
