//! Keeps the broker's batch staging area in memory.
//!
//! A standalone nats-server writes each atomic batch to a staging directory before committing it, which costs three
//! fsyncs in addition to the log's. The staged copy is used only to finish a partially written batch after a crash.
//! Such a batch was never acknowledged, and the log never relies on atomicity. The directory can therefore be a
//! symbolic link to a memory file system.
//!
//! Without the link, or if that file system is missing or full, appends are slower but equally safe.

mod memory;

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use journal::{broker::ACCOUNT, layout::StreamCount};

use self::memory::{MemoryDirectory, remove_recorded};
use super::child::Children;

/// The staging directories of all log streams.
pub struct Staging {
    folders: Vec<PathBuf>,
    /// The link that records which directory on the memory file system is in use.
    record: PathBuf,
}

impl Staging {
    /// Locates the staging directories and removes what a killed process left behind. Must be called before the
    /// broker starts.
    pub fn locate(store: &Path, run: &Path, streams: StreamCount) -> Self {
        let root = store.join("jetstream").join(ACCOUNT).join("streams");
        let streams = streams.streams().into_iter();
        let staging = Self {
            folders: streams
                .map(|it| root.join(it.name()).join("batches"))
                .collect(),
            record: run.join("staging"),
        };
        staging.unlink();
        remove_recorded(&staging.record);
        staging
    }

    /// Links the directories to the memory file system until the children stop. The streams must exist.
    pub fn keep_in_memory(self, children: &mut Children) {
        let Some(broker) = children.brokers().first() else {
            return;
        };
        let Ok(memory) = MemoryDirectory::create(&self.record) else {
            return;
        };
        let mut starts = broker.watch_restarts();
        let screen = children.screen();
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
            memory.remove().await;
        });
    }

    fn link(&self, memory: &Path) -> io::Result<()> {
        self.unlink();
        self.folders.iter().try_for_each(|folder| {
            // The broker creates this directory on the first append, which may already have happened. The
            // directory is empty between batches, so it can be replaced.
            let _ = fs::remove_dir(folder);
            symlink(memory, folder)
        })
    }

    fn unlink(&self) {
        for folder in self.folders.iter().filter(|it| it.is_symlink()) {
            let _ = fs::remove_file(folder);
        }
    }
}
