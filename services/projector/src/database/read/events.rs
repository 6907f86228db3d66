//! Paginated access to a workspace's events, in storage order.

use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc};

use contracts::{
    event::EventName,
    facts::Actor,
    ids::{ExecutionId, WorkspaceId},
    plan::Status,
    position::{Position, Positions, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
    time::Timestamp,
};
use futures::TryStreamExt as _;
use sqlx::{FromRow as _, QueryBuilder, Row as _, Sqlite, sqlite::SqliteRow};

use super::{ReadError, Reader, build_requester, parse_json_string, push_in};
use crate::database::{
    messages::{self, MessageRef},
    rows::StateAfterEvent,
    write::{digest, last_ordinal, signed, unsigned},
};

/// The maximum number of events and of bytes in a page. A stalled client retains this much memory.
const PAGE: usize = 256;
const PAGE_BYTES: usize = 512 * 1024;

/// The maximum number of events, matching or not, that one page scans in a workspace or aggregate. Scanning this
/// many occupies a reader thread for a few milliseconds, during which other queries wait. The next page continues
/// where the scan stopped. Finding the end of the scan range costs as much as reading a page, so it is cached in
/// `EventCursor::until`.
pub const SCAN_LIMIT: u32 = 10_000;

/// A filter for the events of a workspace.
#[derive(Debug, Clone)]
pub struct EventFilter {
    pub workspace: WorkspaceId,
    pub events: BTreeSet<EventName>,
    /// The ID of an aggregate.
    pub aggregate: Option<String>,
    pub statuses: Option<BTreeSet<Status>>,
}

/// A position in the storage order of events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventCursor {
    ordinal: i64,
    /// The last ordinal of the current scan range (see [`SCAN_LIMIT`]). It is computed once and reused for each
    /// page in the range.
    until: Option<i64>,
}

impl EventCursor {
    const fn at(ordinal: i64) -> Self {
        let until = None;
        Self { ordinal, until }
    }
}

#[derive(Debug)]
pub struct StoredEventRow {
    pub position: Position,
    pub recorded: RecordedEvent,
    pub execution_state: Option<StateAfterEvent>,
    /// The requester of the execution that the event belongs to, without grants.
    pub requester: Option<Actor>,
}

/// A page of events, and the position where the next page starts.
#[derive(Debug)]
pub struct EventPage {
    pub events: Vec<StoredEventRow>,
    pub cursor: EventCursor,
    /// The log position of the event at `cursor`, if the page stopped at the scan limit. All earlier events in the
    /// same stream have been scanned.
    pub scanned_to: Option<Position>,
    /// The log positions that have been read, if the page reached the current end of the read model.
    pub end: Option<Positions>,
}

impl Reader {
    /// Returns a cursor just before the first stored event that is newer than `after`. Streams are interleaved, so
    /// some events after the cursor may still be older than `after`.
    pub async fn cursor_after(&self, after: &Positions) -> Result<EventCursor, ReadError> {
        let (mut snapshot, _) = self.snapshot().await?;
        let mut first = QueryBuilder::<Sqlite>::new("SELECT MIN(ordinal) FROM (");
        let mut each = first.separated(" UNION ALL ");
        for stream in &self.streams {
            each.push("SELECT * FROM (SELECT ordinal FROM events WHERE stream = ");
            each.push_bind_unseparated(stream.name());
            each.push_unseparated(" AND sequence > ");
            each.push_bind_unseparated(signed(after.get(*stream)));
            each.push_unseparated(" ORDER BY sequence LIMIT 1) AS one");
        }
        first.push(") AS firsts");
        let first: Option<i64> = first.build_query_scalar().fetch_one(&mut *snapshot).await?;
        Ok(match first {
            Some(first) => EventCursor::at(first - 1),
            None => EventCursor::at(last_ordinal(&mut snapshot).await?),
        })
    }

    /// Returns the current end of the read model.
    pub async fn end(&self) -> Result<(EventCursor, Positions), ReadError> {
        let (mut snapshot, positions) = self.snapshot().await?;
        Ok((
            EventCursor::at(last_ordinal(&mut snapshot).await?),
            positions,
        ))
    }

    /// Returns the next page of matching events. Events that cannot be decoded are skipped.
    pub async fn events(
        &self,
        filter: &EventFilter,
        cursor: EventCursor,
    ) -> Result<EventPage, ReadError> {
        let (mut snapshot, positions) = self.snapshot().await?;
        let end = last_ordinal(&mut snapshot).await?;
        let until = match cursor.until.filter(|until| *until > cursor.ordinal) {
            Some(until) => until,
            None => find_scan_end(&mut snapshot, filter, cursor)
                .await?
                .unwrap_or(end),
        };
        let (rows, is_full) =
            page_rows(&mut snapshot, filtered_query(filter, cursor, until)).await?;
        let mut page = EventPage {
            events: Vec::new(),
            cursor: EventCursor::at(until),
            scanned_to: None,
            end: None,
        };
        if is_full && let Some((_, (_, last))) = rows.last() {
            page.cursor = EventCursor {
                ordinal: last.try_get("ordinal")?,
                until: Some(until),
            };
        } else if until < end {
            page.scanned_to = self.position_at(&mut snapshot, until).await?;
        } else {
            page.end = Some(positions);
        }
        drop(snapshot);
        for (raw, (position, row)) in self.with_messages(rows).await? {
            if let Ok(recorded) = raw.decode() {
                page.events.push(parse_event(position, recorded, &row)?);
            }
        }
        Ok(page)
    }

    /// Returns the executions that have an event in a range of a stream.
    pub async fn changed_executions(
        &self,
        stream: StreamId,
        sequences: RangeInclusive<u64>,
    ) -> Result<Vec<(WorkspaceId, ExecutionId)>, ReadError> {
        let rows: Vec<(String, String)> = sqlx::query_as(
            "SELECT DISTINCT +workspace, +aggregate FROM events \
             WHERE stream = ? AND sequence BETWEEN ? AND ? AND +kind = 'execution' AND fault IS NULL",
        )
        .bind(stream.name())
        .bind(signed(*sequences.start()))
        .bind(signed(*sequences.end()))
        .fetch_all(&self.pool)
        .await?;
        let parse = |(workspace, id)| Ok((parse_json_string(workspace)?, parse_json_string(id)?));
        rows.into_iter().map(parse).collect()
    }

    /// Finds an aggregate's last event at or before a position, and returns the head of the event before it.
    /// Returns `None` unless the read model has both events, exactly once and in order.
    pub async fn head_before(
        &self,
        aggregate: &AggregateId,
        Position { stream, sequence }: Position,
    ) -> Result<Option<Head>, ReadError> {
        // Exclude the status `corrupt`, which marks events stored after a duplicate or missing version in an
        // execution.
        let found: Option<(i64, Option<Vec<u8>>, Option<i64>)> = sqlx::query_as(
            "SELECT before.version, before.hash, before.time FROM events AS this \
             CROSS JOIN events AS before INDEXED BY events_of_aggregate \
             ON before.workspace = this.workspace AND before.aggregate = this.aggregate \
             AND before.ordinal < this.ordinal AND before.kind = this.kind \
             WHERE this.ordinal = (SELECT ordinal FROM events INDEXED BY events_of_aggregate \
             WHERE workspace = ? AND kind = ? AND aggregate = ? AND stream = ? AND sequence <= ? \
             ORDER BY ordinal DESC LIMIT 1) AND this.status <> 'corrupt' \
             AND before.version = this.version - 1 \
             ORDER BY before.ordinal DESC LIMIT 1",
        )
        .bind(aggregate.workspace().as_str())
        .bind(aggregate.kind().as_str())
        .bind(aggregate.id())
        .bind(stream.name())
        .bind(signed(sequence))
        .fetch_optional(&self.pool)
        .await?;
        Ok(found.and_then(|(version, hash, time)| {
            Some(Head {
                version: unsigned(version),
                hash: digest(hash?)?,
                time: Timestamp::from_millis(time?),
            })
        }))
    }

    async fn position_at(
        &self,
        snapshot: &mut sqlx::SqliteConnection,
        ordinal: i64,
    ) -> Result<Option<Position>, ReadError> {
        let found: Option<(String, i64)> =
            sqlx::query_as("SELECT stream, sequence FROM events WHERE ordinal = ?")
                .bind(ordinal)
                .fetch_optional(snapshot)
                .await?;
        Ok(found.and_then(|(name, sequence)| {
            let stream = *self.streams.iter().find(|stream| stream.name() == name)?;
            let sequence = unsigned(sequence);
            Some(Position { stream, sequence })
        }))
    }
}

/// Returns the rows of a page, and whether they fill it.
async fn page_rows(
    snapshot: &mut sqlx::SqliteConnection,
    mut query: QueryBuilder<Sqlite>,
) -> Result<(Vec<(MessageRef, (Position, SqliteRow))>, bool), ReadError> {
    let mut rows = query.build().fetch(snapshot);
    let mut page = Vec::new();
    let mut bytes = 0;
    while let Some(row) = rows.try_next().await? {
        let message = MessageRef::from_row(&row)?;
        let position = message.position;
        bytes += message.bytes;
        page.push((message, (position, row)));
        if bytes >= PAGE_BYTES || page.len() == PAGE {
            return Ok((page, true));
        }
    }
    Ok((page, false))
}

fn parse_event(
    position: Position,
    recorded: RecordedEvent,
    row: &SqliteRow,
) -> Result<StoredEventRow, ReadError> {
    let status: Option<String> = row.try_get("status")?;
    let requester: Option<String> = row.try_get("requester")?;
    let state = status
        .map(|status| {
            Ok::<_, ReadError>(StateAfterEvent {
                may_have_secrets: true,
                status: parse_json_string(status)?,
                requester: requester
                    .map(|requester| serde_json::from_str(&requester))
                    .transpose()?
                    .map(Arc::new),
            })
        })
        .transpose()?;
    Ok(StoredEventRow {
        position,
        recorded,
        execution_state: state,
        requester: build_requester((
            row.try_get("asker")?,
            row.try_get("asker_via")?,
            row.try_get("asker_since")?,
            row.try_get("asker_task")?,
        ))?,
    })
}

/// Returns the ordinal that is [`SCAN_LIMIT`] events after the cursor, or `None` if fewer events remain.
async fn find_scan_end(
    snapshot: &mut sqlx::SqliteConnection,
    filter: &EventFilter,
    cursor: EventCursor,
) -> Result<Option<i64>, ReadError> {
    let mut query = QueryBuilder::new("SELECT ordinal");
    push_scan_range(&mut query, filter, cursor);
    query.push(" ORDER BY ordinal LIMIT 1 OFFSET ");
    query.push_bind(i64::from(SCAN_LIMIT - 1));
    Ok(query.build_query_scalar().fetch_optional(snapshot).await?)
}

/// Adds the range of events to scan. The index is specified explicitly, because
/// SQLite's planner does not know how small the range is and would prefer an index by event name.
fn push_scan_range(query: &mut QueryBuilder<Sqlite>, filter: &EventFilter, cursor: EventCursor) {
    query.push(" FROM events INDEXED BY ");
    query.push(match &filter.aggregate {
        None => "events_by_workspace",
        Some(_) => "events_of_aggregate",
    });
    query.push(" WHERE workspace = ");
    query.push_bind(filter.workspace.as_str());
    if let Some(aggregate) = &filter.aggregate {
        query.push(" AND aggregate = ").push_bind(aggregate);
    }
    query.push(" AND ordinal > ").push_bind(cursor.ordinal);
}

fn filtered_query(filter: &EventFilter, cursor: EventCursor, until: i64) -> QueryBuilder<Sqlite> {
    let mut query = QueryBuilder::new(concat!(
        "SELECT ",
        messages::columns!(),
        ", ordinal, status, requester, \
         (SELECT actor FROM executions WHERE executions.workspace = events.workspace \
         AND executions.id = events.aggregate) AS asker, \
         (SELECT via FROM executions WHERE executions.workspace = events.workspace \
         AND executions.id = events.aggregate) AS asker_via, \
         (SELECT name_since FROM executions WHERE executions.workspace = events.workspace \
         AND executions.id = events.aggregate) AS asker_since, \
         (SELECT task FROM executions WHERE executions.workspace = events.workspace \
         AND executions.id = events.aggregate) AS asker_task",
    ));
    push_scan_range(&mut query, filter, cursor);
    query.push(" AND ordinal <= ").push_bind(until);
    query.push(" AND fault IS NULL");
    if filter.events.is_empty() {
        query.push(" AND 1 = 0");
    } else if filter.events.len() < EventName::ALL.len() {
        let names = filter.events.iter().map(|it| it.as_str());
        push_in(&mut query, "event", names);
    }
    if let Some(statuses) = &filter.statuses {
        push_in(&mut query, "status", statuses.iter().map(|it| it.as_str()));
    }
    query
        .push(" ORDER BY ordinal LIMIT ")
        .push_bind(signed(PAGE as u64));
    query
}
