//! A temporary directory for the read model's SQLite database.

use std::{
    fs, io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

/// A private temporary directory, in memory if the system supports that. It is removed on drop.
pub struct DatabaseDir {
    directory: PathBuf,
    /// The number of calls to [`Self::switch_to_copy`], which is also the name of the current database file.
    copies: u32,
}

impl DatabaseDir {
    pub fn new() -> io::Result<Self> {
        static CREATED: AtomicU64 = AtomicU64::new(0);
        let memory = Path::new("/dev/shm");
        let parent = if memory.is_dir() {
            memory.to_owned()
        } else {
            std::env::temp_dir()
        };
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let directory = parent.join(format!("read-model-{}-{number}", std::process::id()));
        // Remove any stale directory that a killed process with the same PID left behind.
        match fs::remove_dir_all(&directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        fs::DirBuilder::new().mode(0o700).create(&directory)?;
        Ok(Self {
            directory,
            copies: 0,
        })
    }

    pub fn database(&self) -> PathBuf {
        self.directory.join(format!("{}.db", self.copies))
    }

    pub fn url(&self) -> String {
        format!("sqlite://{}", self.database().display())
    }

    /// Switches to a copy of the files in their current state. Later writes to the originals have no effect, as
    /// after `kill -9`.
    pub fn switch_to_copy(&mut self) -> io::Result<()> {
        let wal = |database: PathBuf| database.with_extension("db-wal");
        let before = self.database();
        self.copies += 1;
        fs::copy(&before, self.database())?;
        match fs::copy(wal(before), wal(self.database())) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

impl Drop for DatabaseDir {
    fn drop(&mut self) {
        // Ignore errors: at worst, a small temporary directory remains.
        let _ = fs::remove_dir_all(&self.directory);
    }
}
