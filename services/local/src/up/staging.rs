//! Keeps the broker's batch staging area in memory.
//!
//! A standalone nats-server writes each atomic batch to a staging directory before committing it, which costs three
//! fsyncs in addition to the log's. The staged copy is used only to finish a partially written batch after a crash.
//! Such a batch was never acknowledged, and the log never relies on atomicity. The directory can therefore be a
//! symbolic link to a memory file system.
//!
//! Without the link, or if that file system is missing or full, appends are slower but equally safe.

use std::{
    fs::{self, File, Permissions},
    io,
    os::{
        fd::AsRawFd as _,
        unix::fs::{PermissionsExt as _, symlink},
    },
    path::{Path, PathBuf},
};

use journal::{broker::ACCOUNT, layout::StreamCount};
use tempfile::TempDir;

use super::child::Children;

const TMPFS_PATH: &str = "/dev/shm";

/// The staging directories of all log streams.
pub struct Staging(Vec<PathBuf>);

impl Staging {
    /// Locates the staging directories and removes links left by a killed process. Must be called before the broker
    /// starts.
    pub fn locate(store: &Path, streams: StreamCount) -> Self {
        let root = store.join("jetstream").join(ACCOUNT).join("streams");
        let streams = streams.streams().into_iter();
        let staging = Self(
            streams
                .map(|it| root.join(it.name()).join("batches"))
                .collect(),
        );
        staging.unlink();
        staging
    }

    /// Links the directories to the memory file system until the children stop. The streams must exist.
    pub fn keep_in_memory(self, children: &mut Children) {
        let (Some(broker), Ok(memory)) = (children.brokers().first(), MemoryDirectory::new())
        else {
            return;
        };
        let (mut starts, screen) = (broker.watch_restarts(), children.screen());
        children.start_task(|stop| async move {
            // The broker removes the links whenever it starts, so recreate them after each restart.
            loop {
                if let Err(error) = self.link(&memory.path) {
                    screen.note(
                        "nats-server",
                        &format!("staging batches on disk, which is slower: {error}"),
                    );
                }
                if stop.run_until_cancelled(starts.next()).await != Some(true) {
                    break;
                }
            }
            self.unlink();
            drop(memory);
        });
    }

    fn link(&self, memory: &Path) -> io::Result<()> {
        self.unlink();
        self.0.iter().try_for_each(|folder| {
            // The broker creates this directory on the first append, which may already have happened. The
            // directory is empty between batches, so it can be replaced.
            let _ = fs::remove_dir(folder);
            symlink(memory, folder)
        })
    }

    fn unlink(&self) {
        for folder in self.0.iter().filter(|it| it.is_symlink()) {
            let _ = fs::remove_file(folder);
        }
    }
}

/// A private directory on the memory file system.
struct MemoryDirectory {
    /// The path `/proc/<pid>/fd/<n>` of the open directory. Using the directory's name would be unsafe: if the
    /// directory were deleted, another user could recreate it.
    path: PathBuf,
    _handle: File,
    _directory: TempDir,
}

impl MemoryDirectory {
    fn new() -> io::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("control-plane-staging-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(TMPFS_PATH)?;
        let handle = File::open(directory.path())?;
        let path = fs::canonicalize("/proc/self")?.join(format!("fd/{}", handle.as_raw_fd()));
        Ok(Self {
            path,
            _handle: handle,
            _directory: directory,
        })
    }
}
