//! Writes a batch atomically: its events, the rows derived from them, and the new positions.
//!
//! * `erasure`, `word_index`: removing erased histories
//! * `execution`: the auxiliary tables of an execution
//! * `incident`: incidents
//! * `outcome`: the outcomes for publishers
//! * `schedule`: schedules

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, LazyLock},
};

use contracts::{
    canonical::Digest,
    ids::{PrincipalId, StepId},
    operations::execution::{ExecutionRecord, WaitingFor},
    plan::{Mode, RiskTier, Verdict},
    position::{Position, Positions, StreamId},
    schedule::Occurrence,
    subject::AggregateId,
    time::Timestamp,
};
use sqlx::{Connection as _, Sqlite, SqliteConnection, Transaction};
use unicode_normalization::UnicodeNormalization as _;

use super::{
    messages::{self, MessageError, MessageRef},
    rows::{EventRow, ExecutionRow, PolicyRow, SkillRow},
    trees,
};

mod budget;
mod erasure;
mod execution;
mod incident;
mod outcome;
mod schedule;
mod task;
mod word_index;

/// The allowed row counts of a multi-row statement. There are only a few, so that prepared statements are reused.
/// Large counts reduce the number of round trips to SQLite's thread.
const CHUNKS: [usize; 9] = [256, 128, 64, 32, 16, 8, 4, 2, 1];

/// The SQL of a statement for each size in [`CHUNKS`]. `OR FAIL` stops at an error and keeps the preceding rows.
/// This is safe because the caller rolls back the whole transaction, and it saves SQLite from preparing a
/// statement-level rollback.
struct ChunkedStatement([String; CHUNKS.len()]);

static INSERT_EVENTS: LazyLock<ChunkedStatement> = LazyLock::new(|| {
    ChunkedStatement::new(
        "INSERT OR FAIL INTO events (ordinal, stream, sequence, subject, workspace, kind, aggregate, \
         version, event, time, stored_at, hash, headers, payload, fault, status, requester, step, bytes, approver, \
         adds_secrets)",
        21,
        "",
    )
});

static UPSERT_EXECUTIONS: LazyLock<ChunkedStatement> = LazyLock::new(|| {
    ChunkedStatement::new(
        "INSERT OR FAIL INTO executions (workspace, id, version, status, verdict, risk_tier, \
         requires_approval, waiting, waits, actor, via, channel, text, text_folded, plan_hash, \
         error_code, mode, created_at, updated_at, schedule, scheduled_at, name_since, task, has_secrets, \
         measures, requests, drafter)",
        27,
        "ON CONFLICT (workspace, id) DO UPDATE SET version = excluded.version, \
         status = excluded.status, verdict = excluded.verdict, \
         risk_tier = excluded.risk_tier, requires_approval = excluded.requires_approval, \
         waiting = excluded.waiting, waits = excluded.waits, plan_hash = excluded.plan_hash, \
         error_code = excluded.error_code, mode = excluded.mode, updated_at = excluded.updated_at, \
         text = excluded.text, text_folded = excluded.text_folded, has_secrets = excluded.has_secrets, \
         task = coalesce(excluded.task, executions.task), measures = excluded.measures, \
         requests = excluded.requests, drafter = excluded.drafter \
         WHERE excluded.version > executions.version OR excluded.status = 'corrupt'",
    )
});

const EVENTS_OF_AGGREGATE: &str = concat!(
    "SELECT ",
    messages::columns!(),
    " FROM events INDEXED BY events_of_aggregate \
     WHERE workspace = ? AND kind = ? AND aggregate = ? ORDER BY version, ordinal"
);

const EVENTS_AFTER_VERSION: &str = concat!(
    "SELECT ",
    messages::columns!(),
    " FROM events INDEXED BY events_by_version WHERE kind <> 'execution' \
     AND workspace = ? AND kind = ? AND aggregate = ? AND version > ? ORDER BY version, ordinal"
);

/// Finds which of several executions already have events. A new execution has none, unless its first event was
/// written twice.
static FIND_AGGREGATES: LazyLock<ChunkedStatement> = LazyLock::new(|| {
    ChunkedStatement::new(
        "WITH wanted (workspace, aggregate) AS (",
        2,
        ") SELECT workspace, aggregate FROM wanted WHERE EXISTS (SELECT 1 FROM events \
         INDEXED BY events_of_aggregate WHERE events.workspace = wanted.workspace \
         AND events.aggregate = wanted.aggregate)",
    )
});

impl ChunkedStatement {
    fn new(begin: &str, columns: usize, end: &str) -> Self {
        let row = format!("({})", vec!["?"; columns].join(", "));
        Self(CHUNKS.map(|rows| {
            let values = vec![row.as_str(); rows].join(", ");
            format!("{begin} VALUES {values} {end}")
        }))
    }

    /// Returns the statement for a chunk of this many rows, which must be one of [`CHUNKS`].
    fn for_rows(&'static self, rows: usize) -> &'static str {
        let mut sizes = CHUNKS.iter().zip(&self.0);
        sizes
            .find(|(size, _)| **size == rows)
            .map_or("", |(_, statement)| statement)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error("the read model contains erased data: restart the projector to rebuild it")]
    PredatesErasure,
    #[error("cannot write to the read model")]
    Sql(#[from] sqlx::Error),
    #[error("cannot load earlier events from the log")]
    Log(#[from] MessageError),
    #[error("cannot serialize a row as JSON")]
    Json(#[from] serde_json::Error),
    /// Another process is writing to the same database. Continuing would leave the read model incomplete, because
    /// each process would write only some of the rows.
    #[error(
        "another process has advanced `{stream}` in this database: run only one projector per database"
    )]
    OtherWriter { stream: String },
    #[error(
        "the read model was built from a different log: stream `{0}` does not exist in this one"
    )]
    OtherLog(String),
}

/// A transaction that acquires the write lock when it starts.
pub struct Write<'c> {
    transaction: Transaction<'c, Sqlite>,
}

pub async fn begin(connection: &mut SqliteConnection) -> Result<Write<'_>, WriteError> {
    Ok(Write {
        transaction: connection.begin_with("BEGIN IMMEDIATE").await?,
    })
}

/// Returns the position up to which each of the log's streams has been read.
pub async fn positions(
    connection: &mut SqliteConnection,
    streams: &[StreamId],
) -> Result<Positions, WriteError> {
    let names: BTreeMap<String, StreamId> = streams
        .iter()
        .map(|stream| (stream.name(), *stream))
        .collect();
    let rows: Vec<(String, i64)> = sqlx::query_as("SELECT stream, sequence FROM positions")
        .fetch_all(connection)
        .await?;
    let mut positions = Positions::start();
    for (name, sequence) in rows {
        let Some(&stream) = names.get(&name) else {
            return Err(WriteError::OtherLog(name));
        };
        positions.advance(Position {
            stream,
            sequence: unsigned(sequence),
        });
    }
    Ok(positions)
}

/// Returns the ordinal of the last stored event, or 0 if there is none.
pub async fn last_ordinal(connection: &mut SqliteConnection) -> Result<i64, sqlx::Error> {
    let last: Option<i64> = sqlx::query_scalar("SELECT MAX(ordinal) FROM events")
        .fetch_one(connection)
        .await?;
    Ok(last.unwrap_or(0))
}

/// Returns the type and the hash of the event at a position.
pub async fn event_at(
    connection: &mut SqliteConnection,
    position: Position,
) -> Result<Option<(String, Digest)>, WriteError> {
    let found: Option<(String, Vec<u8>)> = sqlx::query_as(
        "SELECT coalesce(event, subject, 'padding'), hash FROM events WHERE stream = ? AND sequence = ?",
    )
    .bind(position.stream.name())
    .bind(signed(position.sequence))
    .fetch_optional(connection)
    .await?;
    Ok(found.and_then(|(name, hash)| Some((name, digest(hash)?))))
}

/// Converts a digest from its stored form.
pub(super) fn digest(bytes: Vec<u8>) -> Option<Digest> {
    bytes.try_into().ok().map(Digest::from_bytes)
}

impl Write<'_> {
    /// Lists an aggregate's events in version order. If a version was written twice, its events are in storage order.
    pub async fn events_of(
        &mut self,
        aggregate: &AggregateId,
    ) -> Result<Vec<MessageRef>, WriteError> {
        let query = sqlx::query_as(EVENTS_OF_AGGREGATE)
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.kind().as_str())
            .bind(aggregate.id());
        Ok(query.fetch_all(&mut *self.transaction).await?)
    }

    /// Like [`Self::events_of`], for the events after a version. The aggregate must not be an execution.
    pub async fn events_after(
        &mut self,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<Vec<MessageRef>, WriteError> {
        let query = sqlx::query_as(EVENTS_AFTER_VERSION)
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.kind().as_str())
            .bind(aggregate.id())
            .bind(signed(version));
        Ok(query.fetch_all(&mut *self.transaction).await?)
    }

    /// Returns the aggregates that have no stored events yet.
    pub async fn new_aggregates<'e>(
        &mut self,
        mut aggregates: BTreeSet<&'e AggregateId>,
    ) -> Result<BTreeSet<&'e AggregateId>, WriteError> {
        let wanted: Vec<_> = aggregates.iter().copied().collect();
        let mut found = BTreeSet::new();
        for chunk in chunks(&wanted) {
            let mut query = sqlx::query_as(FIND_AGGREGATES.for_rows(chunk.len()));
            for aggregate in chunk {
                query = query
                    .bind(aggregate.workspace().as_str())
                    .bind(aggregate.id());
            }
            let rows: Vec<(String, String)> = query.fetch_all(&mut *self.transaction).await?;
            found.extend(rows);
        }
        aggregates.retain(|it| {
            let pair = |(workspace, id): &(String, String)| {
                workspace == it.workspace().as_str() && id == it.id()
            };
            !found.iter().any(pair)
        });
        Ok(aggregates)
    }

    /// Returns whether a version of an aggregate is stored. The aggregate must not be an execution.
    pub async fn has_version(
        &mut self,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<bool, WriteError> {
        let found: Option<i64> = sqlx::query_scalar(
            "SELECT 1 FROM events INDEXED BY events_by_version WHERE kind <> 'execution' \
             AND workspace = ? AND kind = ? AND aggregate = ? AND version = ? LIMIT 1",
        )
        .bind(aggregate.workspace().as_str())
        .bind(aggregate.kind().as_str())
        .bind(aggregate.id())
        .bind(signed(version))
        .fetch_optional(&mut *self.transaction)
        .await?;
        Ok(found.is_some())
    }

    pub async fn events(&mut self, rows: &[EventRow<'_>]) -> Result<(), WriteError> {
        let mut strings = StringInterner::default();
        for chunk in chunks(rows) {
            let mut query = sqlx::query(INSERT_EVENTS.for_rows(chunk.len()));
            for row in chunk {
                let subject = row.subject.as_deref();
                let copy = row.copy();
                let aggregate = subject.map(|subject| &subject.aggregate);
                query = query
                    .bind(row.ordinal)
                    .bind(strings.stream(row.position.stream))
                    .bind(signed(row.position.sequence))
                    .bind(copy.map(|it| &it.subject))
                    .bind(aggregate.map(|it| strings.intern(it.workspace().as_str())))
                    .bind(aggregate.map(|it| strings.intern(it.kind().as_str())))
                    .bind(aggregate.map(|it| strings.intern(it.id())))
                    .bind(subject.map(|it| signed(it.version)))
                    .bind(subject.map(|it| strings.intern(it.event.as_str())))
                    .bind(row.time.map(Timestamp::as_millis))
                    .bind(row.stored_at.map(Timestamp::as_millis))
                    .bind(row.hash.bytes().to_vec())
                    .bind(
                        copy.map(|it| serde_json::to_string(&it.headers))
                            .transpose()?,
                    )
                    .bind(copy.map(|it| it.payload.as_ref()))
                    .bind(&row.error)
                    .bind(
                        row.execution_state
                            .as_ref()
                            .map(|it| strings.intern(it.status.as_str())),
                    )
                    .bind(row.requester.clone())
                    .bind(row.step.map(StepId::as_str))
                    .bind(signed(row.raw.bytes() as u64))
                    .bind(&row.approver)
                    .bind(row.adds_secrets);
            }
            query.execute(&mut *self.transaction).await?;
        }
        Ok(())
    }

    /// Extends the Merkle trees with the events stored since `before`.
    pub async fn trees(&mut self, before: &Positions, to: &Positions) -> Result<(), WriteError> {
        for Position { stream, sequence } in to.iter() {
            let before = before.get(stream);
            trees::grow(&mut self.transaction, stream, before, sequence).await?;
        }
        Ok(())
    }

    /// Writes execution rows. A row is only ever updated to a later version of its aggregate.
    pub async fn executions(&mut self, rows: &[ExecutionRow]) -> Result<(), WriteError> {
        for chunk in chunks(rows) {
            let mut query = sqlx::query(UPSERT_EXECUTIONS.for_rows(chunk.len()));
            for row in chunk {
                let record = &row.record;
                query = query
                    .bind(row.workspace.as_str())
                    .bind(record.execution_id.to_string())
                    .bind(signed(record.version.unwrap_or(0)))
                    .bind(record.status.as_str())
                    .bind(record.verdict.map(Verdict::as_str))
                    .bind(record.risk_tier.map(RiskTier::as_str))
                    .bind(record.requires_approval)
                    .bind(i64::try_from(row.approvals.len()).unwrap_or(i64::MAX))
                    .bind(wait_mask(record))
                    .bind(record.actor.as_ref().map(|actor| actor.id.as_str()))
                    .bind(
                        record
                            .actor
                            .as_ref()
                            .and_then(|actor| actor.via.as_ref())
                            .map(PrincipalId::as_str),
                    )
                    .bind(&record.channel_key)
                    .bind(&row.listed_text)
                    .bind(normalize_for_search(&row.listed_text))
                    .bind(record.plan_hash.map(|hash| hash.to_string()))
                    .bind(record.failure.as_ref().map(|failure| &failure.code))
                    .bind(record.mode.map(Mode::as_str))
                    .bind(record.created_at.as_millis())
                    .bind(record.updated_at.as_millis())
                    .bind(record.schedule.as_ref().map(|run| run.id.as_str()))
                    .bind(record.schedule.as_ref().and_then(scheduled_at))
                    .bind(
                        record
                            .actor
                            .as_ref()
                            .and_then(|it| it.name_since)
                            .map(signed),
                    )
                    .bind(record.task_id.map(|id| id.to_string()))
                    .bind(row.has_secrets)
                    .bind(serde_json::to_string(&row.measures)?)
                    .bind(&row.requests)
                    .bind(row.drafter.as_ref().map(ToString::to_string));
            }
            query.execute(&mut *self.transaction).await?;
        }
        Ok(())
    }

    /// Replaces the built-in skills of the previous build with those of this build.
    pub async fn builtin_skills(&mut self, rows: &[SkillRow]) -> Result<(), WriteError> {
        sqlx::query("DELETE FROM skills WHERE version = 0")
            .execute(&mut *self.transaction)
            .await?;
        self.skills(rows).await
    }

    pub async fn skills(&mut self, rows: &[SkillRow]) -> Result<(), WriteError> {
        for row in rows {
            sqlx::query(
                "INSERT INTO skills (workspace, key, skill_version, version, status, publisher, \
                 provenance, manifest_digest, installed_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) \
                 ON CONFLICT (workspace, key, skill_version) DO UPDATE SET \
                 version = excluded.version, status = excluded.status, \
                 publisher = excluded.publisher, provenance = excluded.provenance, \
                 manifest_digest = excluded.manifest_digest, installed_at = excluded.installed_at",
            )
            .bind(row.workspace.as_str())
            .bind(row.key.as_str())
            .bind(row.skill_version.as_str())
            .bind(signed(row.version))
            .bind(row.status.as_str())
            .bind(&row.publisher)
            .bind(&row.provenance)
            .bind(&row.manifest_digest)
            .bind(row.installed_at.map(Timestamp::as_millis))
            .execute(&mut *self.transaction)
            .await?;
        }
        Ok(())
    }

    /// Writes bundle activation requests. For a request that is already stored, only the status is updated.
    pub async fn policies(&mut self, rows: &[PolicyRow]) -> Result<(), WriteError> {
        for row in rows {
            let changed = sqlx::query(
                "UPDATE policies SET status = ?, findings = ?, answered_at = ?, replaced_at = ? \
                 WHERE workspace = ? AND version = ?",
            )
            .bind(row.status.as_str())
            .bind(serde_json::to_string(&row.findings)?)
            .bind(row.decided_at.map(Timestamp::as_millis))
            .bind(row.replaced_at.map(Timestamp::as_millis))
            .bind(row.workspace.as_str())
            .bind(signed(row.version))
            .execute(&mut *self.transaction)
            .await?;
            if changed.rows_affected() > 0 {
                continue;
            }
            sqlx::query(
                "INSERT INTO policies (workspace, version, hash, status, bundle, findings, \
                 requested_at, requested_by, answered_at, replaced_at, message) \
                 VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
            )
            .bind(row.workspace.as_str())
            .bind(signed(row.version))
            .bind(row.request.hash.to_string())
            .bind(row.status.as_str())
            .bind(serde_json::to_string(&row.request.bundle)?)
            .bind(serde_json::to_string(&row.findings)?)
            .bind(row.request.requested_at.as_millis())
            .bind(row.request.by.id.as_str())
            .bind(row.decided_at.map(Timestamp::as_millis))
            .bind(row.replaced_at.map(Timestamp::as_millis))
            .bind(row.request.message.as_deref())
            .execute(&mut *self.transaction)
            .await?;
        }
        Ok(())
    }

    /// Advances each stream from the position that this process last reached. Fails if another process has changed
    /// it.
    pub async fn advance(&mut self, from: &Positions, to: &Positions) -> Result<(), WriteError> {
        for reached in to.iter() {
            let stream = reached.stream.name();
            let before = from.get(reached.stream);
            if before == reached.sequence {
                continue;
            }
            let result = if before == 0 {
                sqlx::query(
                    "INSERT INTO positions (sequence, stream) VALUES (?, ?) ON CONFLICT DO NOTHING",
                )
                .bind(signed(reached.sequence))
                .bind(&stream)
                .execute(&mut *self.transaction)
                .await?
            } else {
                sqlx::query("UPDATE positions SET sequence = ? WHERE stream = ? AND sequence = ?")
                    .bind(signed(reached.sequence))
                    .bind(&stream)
                    .bind(signed(before))
                    .execute(&mut *self.transaction)
                    .await?
            };
            if result.rows_affected() != 1 {
                return Err(WriteError::OtherWriter { stream });
            }
        }
        Ok(())
    }

    pub async fn commit(self) -> Result<(), WriteError> {
        Ok(self.transaction.commit().await?)
    }
}

/// Strings that many rows of a batch share. Each is allocated once.
#[derive(Default)]
struct StringInterner<'e> {
    streams: BTreeMap<StreamId, Arc<str>>,
    strings: HashMap<&'e str, Arc<str>>,
}

impl<'e> StringInterner<'e> {
    fn stream(&mut self, stream: StreamId) -> Arc<str> {
        let name = self.streams.entry(stream);
        Arc::clone(name.or_insert_with(|| stream.name().into()))
    }

    fn intern(&mut self, word: &'e str) -> Arc<str> {
        Arc::clone(self.strings.entry(word).or_insert_with(|| word.into()))
    }
}

fn chunks<T>(mut rows: &[T]) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let size = CHUNKS.into_iter().find(|size| *size <= rows.len())?;
        let (chunk, rest) = rows.split_at(size);
        rows = rest;
        Some(chunk)
    })
}

/// The bit for an execution that has a step with an unknown outcome, which an operator must resolve.
pub(super) const OUTCOME_UNKNOWN_BIT: i64 = 1 << 32;

/// Returns the scheduled time of a run, unless it was skipped.
fn scheduled_at(run: &Occurrence) -> Option<i64> {
    run.after.is_none().then(|| run.at.as_millis())
}

fn wait_mask(record: &ExecutionRecord) -> i64 {
    // Only a retry lets an operator resolve unchecked steps.
    let outcome_unknown = record.may_have_been_done.is_some()
        || (record.unchecked.is_some() && record.may_retry == Some(true));
    wait_bits(record.waiting_for.iter().flatten())
        | if outcome_unknown {
            OUTCOME_UNKNOWN_BIT
        } else {
            0
        }
}

/// Returns a bit mask with one bit for each kind of wait.
pub(super) fn wait_bits<'a>(waits: impl IntoIterator<Item = &'a WaitingFor>) -> i64 {
    let bit = |wait: &WaitingFor| {
        let kinds = WaitingFor::ALL.iter();
        kinds
            .take_while(|kind| *kind != wait)
            .fold(1, |bit, _| bit << 1)
    };
    waits.into_iter().fold(0, |bits, wait| bits | bit(wait))
}

/// Normalizes text for searching. The search ignores case and Unicode composition, such as whether `ü` is one code
/// point or two.
pub(super) fn normalize_for_search(text: &str) -> String {
    let lower = text.nfkc().collect::<String>().to_lowercase();
    lower.nfc().collect()
}

/// Converts a sequence number or version for SQLite, which has only signed integers. These values stay far below
/// 2⁶³.
pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) fn unsigned(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}
