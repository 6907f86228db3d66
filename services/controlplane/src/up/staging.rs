//! Keeps the broker's staging of batches in memory.
//!
//! A single server writes each atomic batch into a folder of its own before it commits it, which takes three
//! fsyncs beside that of the log. The copy only serves to finish a half-written batch after a crash. Such a batch
//! was not acknowledged, and the log never relies on atomicity. So the folder can be a link into memory.
//!
//! Appends are slower and just as safe without the link, or if the memory is gone or full.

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

const MEMORY: &str = "/dev/shm";

/// The staging folders of all streams of the log.
pub struct Staging(Vec<PathBuf>);

impl Staging {
    /// Removes the links that a killed process left behind, so it must be called before the broker starts.
    pub fn of(store: &Path, streams: StreamCount) -> Self {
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

    /// Links the folders into memory until the children stop. The streams must exist.
    pub fn keep_in_memory(self, children: &mut Children) {
        let (Some(broker), Ok(memory)) = (children.brokers().first(), Memory::new()) else {
            return;
        };
        let (mut starts, screen) = (broker.starts(), children.screen());
        children.start_task(|stop| async move {
            // The broker removes the links whenever it starts.
            loop {
                if let Err(error) = self.link(&memory.path) {
                    screen.note(
                        "nats-server",
                        &format!("stages batches on disk, which is slower: {error}"),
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
            // A service may have been quicker. The folder is then empty between two batches.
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

/// A private directory in memory.
struct Memory {
    /// The path leads through the handle. If the directory is cleaned away, another user could take its name.
    path: PathBuf,
    _handle: File,
    _directory: TempDir,
}

impl Memory {
    fn new() -> io::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("control-plane-staging-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(MEMORY)?;
        let handle = File::open(directory.path())?;
        let path = fs::canonicalize("/proc/self")?.join(format!("fd/{}", handle.as_raw_fd()));
        Ok(Self {
            path,
            _handle: handle,
            _directory: directory,
        })
    }
}
