//! Stores the Bloom filters with which an erasure search skips ranges of the log. See [`erasure::search::filter`].

use contracts::{
    ids::WorkspaceId,
    position::{Position, StreamId},
};
use futures::TryStreamExt as _;
use sqlx::{SqliteConnection, SqlitePool};

use super::{
    read::stored::SequenceRange,
    write::{signed, unsigned},
};

/// A filter covers one block of this many sequences, or part of one if the events are large. A search reads a whole range
/// for each match, and one filter for each range.
const BLOCK_SEQUENCES: u64 = 1024;

/// One lookup ends once it has reached either limit.
const FILTERS_MAX: u32 = 256;
const BYTES_MAX: usize = 4 << 20;

pub struct Filter {
    pub range: SequenceRange,
    pub bits: Vec<u8>,
}

pub struct NewFilter {
    pub workspace: WorkspaceId,
    pub key_id: u64,
    /// The number of readable events in the filter.
    pub events: u64,
    pub filter: Filter,
}

/// Returns the last sequence of the block that contains `sequence`.
pub const fn block_end(sequence: u64) -> u64 {
    sequence.next_multiple_of(BLOCK_SEQUENCES)
}

/// Does nothing unless the read model has the same events. One of them may have been erased since the filter was built.
pub async fn store(connection: &mut SqliteConnection, new: &NewFilter) -> sqlx::Result<()> {
    let Filter { range, bits } = &new.filter;
    sqlx::query(
        "REPLACE INTO search_filters SELECT ?1, ?2, ?3, ?4, ?5, ?6 \
         WHERE ?4 <= (SELECT sequence FROM positions WHERE stream = ?2) \
         AND ?7 = (SELECT count(*) FROM events \
         WHERE +workspace = ?1 AND stream = ?2 AND sequence > ?3 AND sequence <= ?4 AND fault IS NULL)",
    )
    .bind(new.workspace.as_str())
    .bind(range.stream.name())
    .bind(signed(range.after))
    .bind(signed(range.last))
    .bind(new.key_id.cast_signed())
    .bind(bits)
    .bind(signed(new.events))
    .execute(connection)
    .await?;
    Ok(())
}

/// Returns the first few filters that end after a position, in order. They can have gaps, and can overlap.
pub async fn following(
    pool: &SqlitePool,
    workspace: &WorkspaceId,
    key_id: u64,
    Position { stream, sequence }: Position,
) -> sqlx::Result<Vec<Filter>> {
    let mut rows = sqlx::query_as::<_, (i64, i64, Vec<u8>)>(
        "SELECT after_sequence, last_sequence, bits FROM search_filters \
         WHERE workspace = ? AND stream = ? AND last_sequence > ? AND key_id = ? ORDER BY last_sequence LIMIT ?",
    )
    .bind(workspace.as_str())
    .bind(stream.name())
    .bind(signed(sequence))
    .bind(key_id.cast_signed())
    .bind(FILTERS_MAX)
    .fetch(pool);
    let mut filters = Vec::new();
    let mut bytes = 0;
    while bytes < BYTES_MAX
        && let Some((after, last, bits)) = rows.try_next().await?
    {
        bytes += bits.len();
        let range = SequenceRange {
            stream,
            after: unsigned(after),
            last: unsigned(last),
        };
        filters.push(Filter { range, bits });
    }
    Ok(filters)
}

pub(super) async fn delete_block(
    connection: &mut SqliteConnection,
    workspace: &WorkspaceId,
    stream: StreamId,
    end: u64,
) -> sqlx::Result<()> {
    sqlx::query("DELETE FROM search_filters WHERE workspace = ? AND stream = ? AND last_sequence > ? AND last_sequence <= ?")
        .bind(workspace.as_str())
        .bind(stream.name())
        .bind(signed(end - BLOCK_SEQUENCES))
        .bind(signed(end))
        .execute(connection)
        .await?;
    Ok(())
}
