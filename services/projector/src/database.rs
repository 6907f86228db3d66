//! The SQLite read model. This module and its submodules contain all of the service's SQL.
//!
//! A single connection writes, with one transaction per batch, and a small pool reads. Other modules only pass the
//! connections along, so switching databases would barely affect them.
//!
//! * [`rows`]: the row types for events and aggregates
//! * [`write`]: storing a batch of events and the rows derived from it
//! * [`read`]: lookups for queries
//! * `checkpoint`: checkpoints that leave no deleted bytes in the files
//! * [`search_filters`]: the index of the erasure search
//! * `trees`: the Merkle tree of each stream
//! * [`waiting`]: counts of waiting executions, by reason

use std::{
    fs, io,
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    time::Duration,
};

use sqlx::{
    ConnectOptions as _, Connection as _, SqlSafeStr as _, SqliteConnection, SqlitePool,
    migrate::{Migration, MigrationType, Migrator},
    sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous},
};

use self::checkpoint::Files;

mod checkpoint;
pub mod messages;
pub mod read;
pub mod rows;
pub mod search_filters;
mod trees;
pub mod waiting;
pub mod write;

/// The writer's page cache size: 16 MiB. SQLite interprets a negative number as KiB. Doubling it gives no speedup.
const WRITER_CACHE: &str = "-16384";

/// The page size for a new file.
const PAGE_BYTES: u32 = 8192;

/// The version of the projection logic that derives rows from events. Increment it whenever that logic changes.
/// When a database is opened, rows from a different version are deleted and rebuilt from the log.
const PROJECTION_VERSION: i64 = 24;

/// The statements that delete every row whose content depends on [`PROJECTION_VERSION`].
const CLEAR_STATEMENTS: [&str; 28] = [
    "DELETE FROM projection",
    "DELETE FROM erasures",
    "DELETE FROM erasure_queue",
    "DELETE FROM search_filters",
    "DELETE FROM statistics",
    "INSERT INTO search_terms (search_terms, rank) VALUES ('secure-delete', 0)",
    "DELETE FROM search_terms",
    "INSERT INTO search_terms (search_terms) VALUES ('rebuild')",
    "DELETE FROM budgets",
    "DELETE FROM standing_approvals",
    "DELETE FROM events",
    "DELETE FROM executions",
    "INSERT INTO texts (texts) VALUES ('delete-all')",
    "DELETE FROM execution_skills",
    "DELETE FROM records",
    "DELETE FROM approvals",
    "DELETE FROM approval_names",
    "DELETE FROM audiences",
    "DELETE FROM effects",
    "DELETE FROM skills",
    "DELETE FROM policies",
    "DELETE FROM incidents",
    "DELETE FROM schedules",
    "DELETE FROM tasks",
    "DELETE FROM positions",
    "DELETE FROM subtrees",
    // Without this option, the full-text indexes would keep deleted words until their next merge.
    "INSERT INTO search_terms (search_terms, rank) VALUES ('secure-delete', 1)",
    "INSERT INTO texts (texts, rank) VALUES ('secure-delete', 1)",
];

/// The number of bytes that readers memory-map, which is SQLite's maximum. The page caches of all connections share
/// one limit. Without the mapping, a reader that connects while the writer has filled the cache could keep no pages
/// and would reread them for every row.
const READER_MMAP_BYTES: &str = "2147418112";

/// The number of concurrent database readers. Each uses its own thread.
const READERS: u32 = 4;

/// The time a statement waits for a lock held by another process, such as a backup.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "unsupported database URL `{0}`: set `CONTROL_PLANE_DATABASE_URL` to `sqlite://<path>`"
    )]
    Url(String),
    #[error("cannot create `{}`", path.display())]
    Create {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot open `{}`; if it is damaged, delete it to rebuild it from the log", path.display())]
    Open {
        path: PathBuf,
        #[source]
        source: sqlx::Error,
    },
    #[error(
        "cannot migrate `{}` to the current schema: delete it to rebuild it from the log",
        path.display()
    )]
    Migrate {
        path: PathBuf,
        #[source]
        source: sqlx::migrate::MigrateError,
    },
}

/// An open read model database.
pub struct Database {
    pub writer: Writer,
    pub readers: SqlitePool,
}

/// The only connection that writes.
pub struct Writer {
    options: SqliteConnectOptions,
    pub connection: SqliteConnection,
    files: Files,
}

impl Writer {
    /// Replaces the connection after a failed write. When the disk is full, SQLite rolls back automatically without
    /// the connection being aware of it.
    pub async fn reopen(&mut self) -> Result<(), sqlx::Error> {
        self.connection = self.options.clone().connect().await?;
        Ok(())
    }
}

impl Database {
    /// Opens the database and migrates it to the current schema. A new file is readable only by its owner.
    pub async fn open(url: &str) -> Result<Self, OpenError> {
        let path = path(url).ok_or_else(|| OpenError::Url(url.to_owned()))?;
        let files = create(&path)
            .and_then(|()| Files::open(&path))
            .map_err(|source| OpenError::Create {
                path: path.clone(),
                source,
            })?;
        let options = SqliteConnectOptions::new()
            .filename(&path)
            .create_if_missing(false)
            .page_size(PAGE_BYTES)
            .journal_mode(SqliteJournalMode::Wal)
            // This mode can lose the last transactions on power loss. That is safe, because their log positions
            // are rolled back too and the events are projected again.
            .synchronous(SqliteSynchronous::Normal)
            .busy_timeout(BUSY_TIMEOUT);
        let open_error = |source| OpenError::Open {
            path: path.clone(),
            source,
        };
        let writer_options = options.clone();
        let writer_options = writer_options
            .pragma("cache_size", WRITER_CACHE)
            .pragma("secure_delete", "ON")
            .pragma("wal_autocheckpoint", "0")
            .pragma("journal_size_limit", checkpoint::WAL_BYTES.to_string());
        let mut writer = writer_options.connect().await.map_err(open_error)?;
        // Overwriting whole tables would be slow, and the file is rewritten after they are emptied.
        sqlx::query("PRAGMA secure_delete = FAST")
            .execute(&mut writer)
            .await
            .map_err(open_error)?;
        migrations()
            .run(&mut writer)
            .await
            .map_err(|source| OpenError::Migrate {
                path: path.clone(),
                source,
            })?;
        clear_if_other_version(&mut writer, files.is_new)
            .await
            .map_err(open_error)?;
        sqlx::query("PRAGMA secure_delete = ON")
            .execute(&mut writer)
            .await
            .map_err(open_error)?;
        let readers = SqlitePoolOptions::new()
            .max_connections(READERS)
            .acquire_timeout(BUSY_TIMEOUT)
            .connect_with(
                options
                    .pragma("mmap_size", READER_MMAP_BYTES)
                    .read_only(true),
            )
            .await
            .map_err(open_error)?;
        let mut writer = Writer {
            options: writer_options,
            connection: writer,
            files,
        };
        writer.mark_open().await.map_err(open_error)?;
        Ok(Self { writer, readers })
    }

    /// Deletes the files, because deleted rows would remain in them.
    pub async fn delete(self) -> anyhow::Result<()> {
        self.readers.close().await;
        self.writer.connection.close().await?;
        for suffix in ["-wal", "-shm", ""] {
            let mut file = self.writer.options.get_filename().as_os_str().to_owned();
            file.push(suffix);
            if let Err(error) = fs::remove_file(&file)
                && error.kind() != io::ErrorKind::NotFound
            {
                anyhow::bail!("cannot delete `{}`: {error}", file.display());
            }
        }
        Ok(())
    }
}

/// Extracts the file path from a URL. `sqlite:///var/lib/read.db` is absolute and `sqlite://read.db` is relative.
fn path(url: &str) -> Option<PathBuf> {
    let path = url.strip_prefix("sqlite://")?;
    (!path.is_empty() && !path.contains('?')).then(|| PathBuf::from(path))
}

/// Creates the file, readable only by its owner. SQLite uses the same mode for its auxiliary files.
fn create(path: &Path) -> io::Result<()> {
    if let Some(parent) = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
    {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(parent)?;
    }
    fs::OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)
        .map(drop)
}

fn migrations() -> Migrator {
    macro_rules! files {
        ($($name:literal,)+) => {
            [$(($name, include_str!(concat!("../migrations/", $name, ".sql"))),)+]
        };
    }
    let files = files![
        "0001_read_model",
        "0002_filters_and_feeds",
        "0003_modes",
        "0004_sparse_feeds",
        "0005_narrow_events",
        "0006_who_asked_for_bundles",
        "0007_trees",
        "0008_what_is_voted_on",
        "0009_records",
        "0010_consoles",
        "0011_incidents",
        "0012_searching",
        "0013_schedules",
        "0014_deputies",
        "0015_reused_names",
        "0016_tasks",
        "0017_task_list",
        "0018_event_index",
        "0019_effect_identity",
        "0020_secret_sources",
        "0021_erased_executions",
        "0022_overview",
        "0023_similar_effects",
        "0024_policy_messages",
        "0025_summaries",
        "0026_erasures",
        "0027_caller_requests",
        "0028_outcomes",
        "0029_audiences",
    ];
    let migrations = (1..).zip(files).map(|(version, (name, sql))| {
        Migration::new(
            version,
            name.into(),
            MigrationType::Simple,
            sql.into_sql_str(),
            false,
        )
    });
    Migrator::with_migrations(migrations.collect())
}

/// Atomically deletes all rows if they were written by a different projection version.
async fn clear_if_other_version(
    writer: &mut SqliteConnection,
    is_new: bool,
) -> Result<(), sqlx::Error> {
    let mut transaction = writer.begin_with("BEGIN IMMEDIATE").await?;
    let found: Option<i64> = sqlx::query_scalar("SELECT MAX(version) FROM projection")
        .fetch_one(&mut *transaction)
        .await?;
    if found == Some(PROJECTION_VERSION) {
        return transaction.rollback().await;
    }
    tracing::info!(
        found,
        wanted = PROJECTION_VERSION,
        "rebuilding the read model from the log"
    );
    for delete in CLEAR_STATEMENTS {
        sqlx::query(delete).execute(&mut *transaction).await?;
    }
    transaction.commit().await?;
    if !is_new {
        // This removes the deleted bytes, so a crash must repeat it. The tables are empty, so it is quick.
        sqlx::query("VACUUM").execute(&mut *writer).await?;
    }
    sqlx::query("REPLACE INTO projection (version) VALUES (?)")
        .bind(PROJECTION_VERSION)
        .execute(writer)
        .await?;
    Ok(())
}
