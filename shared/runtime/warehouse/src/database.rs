//! The connection to PostgreSQL, and all SQL statements.

use std::{collections::BTreeMap, time::Duration};

use contracts::{
    ids::ExecutionId,
    plan::Status,
    position::{Position, Positions, StreamId},
    subject::AggregateId,
};
use serde_json::Value;
use sqlx::{
    AssertSqlSafe, Connection as _, Executor as _, PgConnection, Row as _, SqlSafeStr as _,
    migrate::{Migration, MigrationType, Migrator},
    postgres::PgConnectOptions,
    types::Uuid,
};
use tokio::time::{Instant, timeout};

use crate::{
    error::Error,
    rows::{PositionRow, Row, Rows},
};

/// The server ends a silent session after 30 s, which releases the writer lock of a frozen or unreachable replica.
///
/// Commits are asynchronous. A crash of the server can lose the last transactions, but it loses their positions
/// too, so they are written again.
const SESSION_SETTINGS: &str = "
    SET search_path = control_plane;
    SET synchronous_commit = off;
    SET lock_timeout = '5s';
    SET statement_timeout = '30s';
    SET idle_session_timeout = '30s';
    SET idle_in_transaction_session_timeout = '30s';
    SET client_min_messages = warning";

/// The interval at which an idle writer uses its session, so that the server keeps it.
const HEARTBEAT: Duration = Duration::from_secs(5);

/// The limit for each operation, in case the server stops responding without closing the connection.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(45);

/// The limit for the second connection that detects a transaction pooler. A full session pool leaves it waiting.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The key of the advisory lock that the writer holds: `cp.write` in ASCII.
const WRITER_LOCK: i64 = 0x6370_2e77_7269_7465;

/// The oldest version that has `idle_session_timeout`.
const SERVER_VERSION_MIN: i32 = 14;

/// The sequence and event hash that the tables have reached in each stream, by stream name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursor(pub BTreeMap<String, (u64, Option<String>)>);

impl Cursor {
    pub fn positions(&self) -> Positions {
        let mut positions = Positions::start();
        for (name, &(sequence, _)) in &self.0 {
            if let Some(stream) = StreamId::parse_name(name) {
                positions.advance(Position { stream, sequence });
            }
        }
        positions
    }
}

/// How much of an execution's history the tables contain.
pub enum Stored {
    Valid { version: u64 },
    Corrupt,
}

pub struct Database {
    connection: PgConnection,
    /// The contents of `positions` when this session last read or wrote them.
    cursor: Cursor,
    used_at: Instant,
}

impl Database {
    pub async fn connect(options: &PgConnectOptions) -> Result<Self, Error> {
        limited(async {
            let mut connection = PgConnection::connect_with(options).await?;
            if is_shared(&mut connection, options).await? {
                return Err(Error::TransactionPooling);
            }
            let (version, encoding): (i32, String) = sqlx::query_as(
                "SELECT current_setting('server_version_num')::int / 10000, current_setting('server_encoding')",
            )
            .fetch_one(&mut connection)
            .await?;
            if version < SERVER_VERSION_MIN {
                return Err(Error::ServerVersion(version));
            }
            if encoding != "UTF8" {
                return Err(Error::Encoding(encoding));
            }
            connection.execute(SESSION_SETTINGS).await?;
            Ok(Self {
                connection,
                cursor: Cursor::default(),
                used_at: Instant::now(),
            })
        })
        .await
    }

    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Waits a few seconds for the writer lock, and returns whether this session now holds it.
    pub async fn acquire_writer_lock(&mut self) -> Result<bool, Error> {
        // The timeout is caught on the server, which would otherwise log an error for every wait.
        let wait = format!(
            "DO $$ BEGIN PERFORM pg_advisory_lock({WRITER_LOCK}); EXCEPTION WHEN lock_not_available THEN NULL; END $$"
        );
        limited(async {
            self.connection.execute(AssertSqlSafe(wait)).await?;
            let held = sqlx::query_scalar("SELECT pg_try_advisory_lock($1)").bind(WRITER_LOCK);
            Ok(held.fetch_one(&mut self.connection).await?)
        })
        .await
    }

    /// Returns the cursor of the replica that writes. It is empty until that replica has created the tables.
    pub async fn peek(&mut self) -> Result<Cursor, Error> {
        limited(async {
            let exists = sqlx::query_scalar("SELECT to_regclass('positions') IS NOT NULL");
            if !exists.fetch_one(&mut self.connection).await? {
                return Ok(Cursor::default());
            }
            read_cursor(&mut self.connection, false).await
        })
        .await
    }

    /// Creates or migrates the schema and reads the positions. If there are none, empties the tables so that they
    /// are rebuilt. Requires the writer lock.
    pub async fn prepare(&mut self, streams: &[StreamId]) -> Result<(), Error> {
        let connection = &mut self.connection;
        self.cursor = limited(async {
            // `CREATE SCHEMA IF NOT EXISTS` requires a privilege on the database even if the schema exists.
            let missing = sqlx::query_scalar("SELECT to_regnamespace('control_plane') IS NULL");
            if missing.fetch_one(&mut *connection).await? {
                connection.execute("CREATE SCHEMA control_plane").await?;
            }
            migrations()
                .run_direct(None, &mut *connection, false)
                .await?;
            if read_cursor(connection, false).await?.0.is_empty() {
                reset(connection, streams).await?;
            }
            read_cursor(connection, false).await
        })
        .await?;
        Ok(())
    }

    pub fn heartbeat_due(&self) -> Instant {
        self.used_at + HEARTBEAT
    }

    /// Keeps the session and its lock if a heartbeat is due. Fails if an operator has requested a rebuild.
    pub async fn keep_alive(&mut self) -> Result<(), Error> {
        if Instant::now() >= self.heartbeat_due() {
            if limited(read_cursor(&mut self.connection, false)).await? != self.cursor {
                return Err(Error::PositionsChanged);
            }
            self.used_at = Instant::now();
        }
        Ok(())
    }

    /// Returns those of the executions that have a row.
    pub async fn stored_executions<'a>(
        &mut self,
        executions: impl Iterator<Item = &'a AggregateId>,
    ) -> Result<BTreeMap<AggregateId, Stored>, Error> {
        let ids: Vec<Uuid> = executions
            .filter_map(AggregateId::execution_id)
            .map(ExecutionId::uuid)
            .collect();
        if ids.is_empty() {
            return Ok(BTreeMap::new());
        }
        let query = sqlx::query_as(
            "SELECT workspace, execution_id, status, version FROM executions WHERE execution_id = ANY($1)",
        )
        // A plan that was cached while the table was empty would scan the whole table.
        .persistent(false)
        .bind(ids);
        let rows: Vec<(String, Uuid, String, i64)> =
            limited(async { Ok(query.fetch_all(&mut self.connection).await?) }).await?;
        let stored = rows
            .into_iter()
            .filter_map(|(workspace, id, status, version)| {
                let aggregate =
                    AggregateId::execution(workspace.parse().ok()?, ExecutionId::of(id));
                let version = version.unsigned_abs();
                let is_corrupt = status == Status::Corrupt.as_str();
                Some((
                    aggregate,
                    if is_corrupt {
                        Stored::Corrupt
                    } else {
                        Stored::Valid { version }
                    },
                ))
            });
        Ok(stored.collect())
    }

    /// Writes the rows and the new positions in one transaction, provided that the stored positions are still those
    /// from which the rows were computed. This check, not the writer lock, ensures that each event is applied once.
    pub async fn commit(&mut self, rows: &Rows, reached: Vec<PositionRow>) -> Result<(), Error> {
        limited(async {
            let mut transaction = self.connection.begin().await?;
            if read_cursor(&mut transaction, true).await? != self.cursor {
                return Err(Error::PositionsChanged);
            }
            upsert(&mut transaction, &rows.executions).await?;
            upsert(&mut transaction, &rows.steps).await?;
            upsert(&mut transaction, &rows.approvals).await?;
            upsert(&mut transaction, &rows.votes).await?;
            upsert(&mut transaction, &rows.budgets).await?;
            for execution in &rows.erased {
                delete_execution(&mut transaction, execution).await?;
            }
            upsert(&mut transaction, &reached).await?;
            Ok(transaction.commit().await?)
        })
        .await?;
        for row in reached {
            self.cursor
                .0
                .insert(row.stream, (row.sequence, row.event_hash));
        }
        self.used_at = Instant::now();
        Ok(())
    }
}

async fn delete_execution(
    connection: &mut PgConnection,
    execution: &AggregateId,
) -> Result<(), Error> {
    for statement in [
        "DELETE FROM control_plane.executions WHERE execution_id = $1::uuid AND workspace = $2",
        "DELETE FROM control_plane.steps WHERE execution_id = $1::uuid AND workspace = $2",
        "DELETE FROM control_plane.approvals WHERE execution_id = $1::uuid AND workspace = $2",
        "DELETE FROM control_plane.votes WHERE execution_id = $1::uuid AND workspace = $2",
    ] {
        sqlx::query(statement)
            .bind(execution.id())
            .bind(execution.workspace().as_str())
            .execute(&mut *connection)
            .await?;
    }
    Ok(())
}

/// Returns whether a pooler shares the connection's session with other clients, who would inherit its settings and its
/// lock. Such a pooler either rotates its sessions, or gives the one that was used last to the next client.
async fn is_shared(
    connection: &mut PgConnection,
    options: &PgConnectOptions,
) -> Result<bool, Error> {
    // Some proxies reserve a session for a client once it has changed a setting. This one has no effect.
    connection.execute("SET control_plane.probe = on").await?;
    let own = session_id(connection).await?;
    if session_id(connection).await? != own {
        return Ok(true);
    }
    let other = timeout(PROBE_TIMEOUT, async {
        let mut other = PgConnection::connect_with(options).await?;
        let id = session_id(&mut other).await?;
        other.close().await?;
        Ok::<_, Error>(id)
    });
    // The second connection fails if the user is limited to one session.
    let is_reused = matches!(other.await, Ok(Ok(id)) if id == own);
    Ok(is_reused || session_id(connection).await? != own)
}

/// Uses no prepared statement, which would outlive the transaction in a shared session.
async fn session_id(connection: &mut PgConnection) -> Result<i32, Error> {
    let row = connection.fetch_one("SELECT pg_backend_pid()").await?;
    Ok(row.try_get(0)?)
}

async fn limited<T>(operation: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let result = timeout(RESPONSE_TIMEOUT, Box::pin(operation)).await;
    result.map_err(|_| Error::Timeout(RESPONSE_TIMEOUT.as_secs()))?
}

/// Returns the migrations. One that changes how existing rows are derived must also delete the positions.
fn migrations() -> Migrator {
    let tables = include_str!("../migrations/0001_tables.sql").into_sql_str();
    let mut migrator = Migrator::with_migrations(vec![Migration::new(
        1,
        "tables".into(),
        MigrationType::Simple,
        tables,
        false,
    )]);
    // The writer lock already excludes other replicas.
    migrator.set_locking(false);
    migrator
}

async fn read_cursor(connection: &mut PgConnection, lock: bool) -> Result<Cursor, Error> {
    let query = if lock {
        "SELECT stream, sequence, event_hash FROM positions FOR UPDATE"
    } else {
        "SELECT stream, sequence, event_hash FROM positions"
    };
    let rows: Vec<(String, i64, Option<String>)> =
        sqlx::query_as(query).fetch_all(connection).await?;
    let rows = rows.into_iter();
    let rows = rows.map(|(stream, sequence, hash)| (stream, (sequence.unsigned_abs(), hash)));
    Ok(Cursor(rows.collect()))
}

/// Empties the tables and positions every stream before its first event. Grants and views are kept.
async fn reset(connection: &mut PgConnection, streams: &[StreamId]) -> Result<(), Error> {
    let start = streams.iter().map(|stream| PositionRow {
        stream: stream.name(),
        sequence: 0,
        event_hash: None,
        event_time: None,
    });
    let start: Vec<_> = start.collect();
    let mut transaction = connection.begin().await?;
    let truncate = "TRUNCATE executions, steps, approvals, votes, budget_usage";
    transaction.execute(truncate).await?;
    upsert(&mut transaction, &start).await?;
    Ok(transaction.commit().await?)
}

/// Inserts or replaces rows with one statement.
async fn upsert<R: Row>(connection: &mut PgConnection, rows: &[R]) -> Result<(), Error> {
    let mut rows = serde_json::to_value(rows)?;
    let Some(Value::Object(first)) = rows.get(0) else {
        return Ok(());
    };
    let columns: Vec<&str> = first.keys().map(String::as_str).collect();
    let table = R::TABLE;
    let key = R::KEY;
    let names = columns.join(", ");
    let excluded = columns.join(", excluded.");
    // The statement contains only the names of Rust fields and constants.
    let statement = AssertSqlSafe(format!(
        "INSERT INTO {table} ({names}) SELECT {names} FROM jsonb_populate_recordset(NULL::{table}, $1) \
         ON CONFLICT ({key}) DO UPDATE SET ({names}) = (excluded.{excluded})"
    ));
    replace_nul(&mut rows);
    sqlx::query(statement)
        .bind(rows)
        .execute(connection)
        .await?;
    Ok(())
}

/// Replaces NUL characters, which PostgreSQL cannot store, with U+FFFD.
fn replace_nul(value: &mut Value) {
    match value {
        Value::String(text) if text.contains('\0') => *text = text.replace('\0', "\u{fffd}"),
        Value::Array(items) => items.iter_mut().for_each(replace_nul),
        Value::Object(fields) => fields.values_mut().for_each(replace_nul),
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
