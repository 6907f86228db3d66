//! Checkpoints that leave no deleted bytes in the database's files.
//!
//! `secure_delete` overwrites a deleted row, but not its earlier copies. When SQLite rebalances a B-tree, it leaves those
//! in the unallocated space of a page, which it never reads. Only `VACUUM` would remove them, by rewriting the whole file.
//! Each checkpoint therefore zeroes that space in the pages that it has copied. The offsets are those of the SQLite file
//! format, which is stable.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io, mem,
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use host::invariant::run_blocking;
use sqlx::{AssertSqlSafe, Connection as _, SqliteConnection};

use super::{BUSY_TIMEOUT, Writer};

/// The size of the write-ahead log (WAL) that triggers a checkpoint. A large value reduces I/O, because a page that was
/// written many times between checkpoints is copied only once.
pub(super) const WAL_BYTES: u64 = 32 << 20;

/// How long the projection waits for queries that still read the WAL, before it postpones emptying it.
const READERS_TIMEOUT: Duration = Duration::from_millis(50);

const WAL_HEADER_BYTES: u64 = 32;
const FRAME_HEADER_BYTES: u64 = 24;

pub(super) struct Files {
    /// Stays open, because closing any descriptor of a file releases all of the process's locks on it, including SQLite's.
    database: Arc<File>,
    wal: PathBuf,
    pub is_new: bool,
    /// Whether pages that the WAL no longer lists may have been copied without being cleared.
    has_unlisted_pages: bool,
}

impl Files {
    /// Must precede the first connection.
    pub fn open(path: &Path) -> io::Result<Self> {
        let database = File::options().read(true).write(true).open(path)?;
        let mut wal = fs::canonicalize(path)?.into_os_string();
        wal.push("-wal");
        Ok(Self {
            is_new: database.metadata()?.len() == 0,
            has_unlisted_pages: !fs::exists(&wal)?,
            database: Arc::new(database),
            wal: wal.into(),
        })
    }
}

impl Writer {
    /// Sets `user_version` until [`Self::close`]. If it was already set and the WAL is gone, SQLite has run its own checkpoint.
    pub(super) async fn mark_open(&mut self) -> sqlx::Result<()> {
        let was_open = pragma(&mut self.connection, "PRAGMA user_version").await? != 0;
        self.files.has_unlisted_pages &= was_open;
        self.execute("PRAGMA user_version = 1").await?;
        if self.files.has_unlisted_pages {
            self.checkpoint("PRAGMA wal_checkpoint(PASSIVE)").await?;
        }
        Ok(())
    }

    /// Call this between transactions. It waits for no query.
    pub async fn checkpoint_if_due(&mut self) -> sqlx::Result<()> {
        // SQLite truncates the WAL to this size when it starts to reuse it.
        if fs::metadata(&self.files.wal)?.len() > WAL_BYTES {
            self.checkpoint("PRAGMA wal_checkpoint(PASSIVE)").await?;
        }
        Ok(())
    }

    /// Removes all deleted bytes from the files. Returns false if a reader prevents that for now.
    pub async fn scrub(&mut self) -> sqlx::Result<bool> {
        self.set_busy_timeout(READERS_TIMEOUT).await?;
        let is_empty = self.empty_wal().await;
        self.set_busy_timeout(BUSY_TIMEOUT).await?;
        // The cached pages were not cleared, and would be written again.
        self.execute("PRAGMA shrink_memory").await?;
        is_empty
    }

    /// Closes the connection, leaving a self-contained database file.
    pub async fn close(mut self) -> sqlx::Result<()> {
        if self.checkpoint("PRAGMA wal_checkpoint(FULL)").await? {
            self.execute("PRAGMA user_version = 0").await?;
            self.execute("PRAGMA wal_checkpoint(TRUNCATE)").await?;
        }
        self.connection.close().await
    }

    async fn empty_wal(&mut self) -> sqlx::Result<bool> {
        if !self.checkpoint("PRAGMA wal_checkpoint(FULL)").await? {
            return Ok(false);
        }
        let is_busy = pragma(&mut self.connection, "PRAGMA wal_checkpoint(TRUNCATE)").await? != 0;
        Ok(!is_busy)
    }

    /// Returns whether the whole WAL was copied and cleared. SQLite does not reuse a WAL that was only partly copied.
    async fn checkpoint(&mut self, statement: &'static str) -> sqlx::Result<bool> {
        let connection = &mut self.connection;
        let version = pragma(connection, "PRAGMA data_version").await?;
        let (_, frames, copied): (i64, i64, i64) = sqlx::query_as(statement)
            .fetch_one(&mut *connection)
            .await?;
        if frames < 0 || copied < frames {
            return Ok(false);
        }
        let clears_all = mem::replace(&mut self.files.has_unlisted_pages, true);
        // INVARIANT: nothing else changes the file while it is cleared. No process has written since the complete
        // checkpoint, and the lock prevents it.
        let mut lock = connection.begin_with("BEGIN IMMEDIATE").await?;
        if pragma(&mut lock, "PRAGMA data_version").await? != version {
            return Ok(false);
        }
        let page_bytes = pragma(&mut lock, "PRAGMA page_size").await?;
        let page_count = pragma(&mut lock, "PRAGMA page_count").await?;
        let database = Arc::clone(&self.files.database);
        let wal = self.files.wal.clone();
        let clearing = run_blocking(move || {
            if clears_all {
                return clear_pages(&database, 1..=page_count, page_bytes, page_count);
            }
            let pages = pages_in_wal(&wal, frames.unsigned_abs(), page_bytes)?;
            clear_pages(&database, pages.into_iter(), page_bytes, page_count)
        });
        clearing
            .await
            .map_err(|it| io::Error::other(it.to_string()))??;
        lock.rollback().await?;
        self.files.has_unlisted_pages = false;
        Ok(true)
    }

    async fn set_busy_timeout(&mut self, timeout: Duration) -> sqlx::Result<()> {
        let statement = format!("PRAGMA busy_timeout = {}", timeout.as_millis());
        sqlx::query(AssertSqlSafe(statement))
            .persistent(false)
            .execute(&mut self.connection)
            .await?;
        Ok(())
    }

    async fn execute(&mut self, statement: &'static str) -> sqlx::Result<()> {
        sqlx::query(statement)
            .persistent(false)
            .execute(&mut self.connection)
            .await?;
        Ok(())
    }
}

async fn pragma(connection: &mut SqliteConnection, statement: &'static str) -> sqlx::Result<u32> {
    sqlx::query_scalar(statement).fetch_one(connection).await
}

fn pages_in_wal(wal: &Path, frames: u64, page_bytes: u32) -> io::Result<BTreeSet<u32>> {
    let wal = File::open(wal)?;
    let frame_bytes = FRAME_HEADER_BYTES + u64::from(page_bytes);
    let mut pages = BTreeSet::new();
    for frame in 0..frames {
        let mut number = [0; 4];
        wal.read_exact_at(&mut number, WAL_HEADER_BYTES + frame * frame_bytes)?;
        pages.insert(u32::from_be_bytes(number));
    }
    Ok(pages)
}

fn clear_pages(
    database: &File,
    numbers: impl Iterator<Item = u32>,
    page_bytes: u32,
    page_count: u32,
) -> io::Result<()> {
    let zeros = vec![0; page_bytes as usize];
    let mut page = zeros.clone();
    // Page 1 contains only the schema.
    for number in numbers.filter(|it| (2..=page_count).contains(it)) {
        let offset = u64::from(number - 1) * u64::from(page_bytes);
        database.read_exact_at(&mut page, offset)?;
        if let Some(unallocated) = unallocated_space(&page, page_count)
            && let Some(cleared) = zeros.get(unallocated.clone())
            && page.get(unallocated.clone()) != Some(cleared)
        {
            database.write_all_at(cleared, offset + unallocated.start as u64)?;
        }
    }
    database.sync_data()
}

/// Returns the space between the cell pointers and the cells, or `None` unless the page is certainly part of a B-tree.
fn unallocated_space(page: &[u8], page_count: u32) -> Option<Range<usize>> {
    // Overflow pages and freelist pages start with a page number.
    if u32::from_be_bytes(*page.first_chunk()?) <= page_count {
        return None;
    }
    let header_bytes = match page.first()? {
        // The interior pages of indexes and tables, and then their leaves.
        2 | 5 => 12,
        10 | 13 => 8,
        _ => return None,
    };
    let field = |offset: usize| {
        Some(usize::from(u16::from_be_bytes(
            *page.get(offset..)?.first_chunk()?,
        )))
    };
    let cell_count = field(3)?;
    let cells_start = field(5)?;
    Some(header_bytes + 2 * cell_count..cells_start)
}
