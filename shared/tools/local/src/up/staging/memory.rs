//! A private directory on the memory file system, which is removed however this process exits.

use std::{
    fs::{self, File, Permissions},
    io,
    os::{
        fd::AsRawFd as _,
        unix::fs::{PermissionsExt as _, symlink},
    },
    path::{Path, PathBuf},
    process::Stdio,
};

use tempfile::TempDir;
use tokio::process::{Child, Command};

const TMPFS_PATH: &str = "/dev/shm";
const NAME_PREFIX: &str = "control-plane-staging-";

/// Removes the directory `$1` when standard input is closed, which also happens if this process is killed. The
/// second attempt covers a file that the dying broker created during the first.
const CLEANUP_SCRIPT: &str =
    r#"trap '' HUP INT TERM; read -r line; rm -rf -- "$1" || rm -rf -- "$1""#;

pub(super) struct MemoryDirectory {
    /// The path `/proc/<pid>/fd/<n>` of the open directory. Using the directory's name would be unsafe: if the
    /// directory were deleted, another user could recreate it.
    pub path: PathBuf,
    /// A link to the directory. If the cleanup process is killed too, the next start follows this link.
    record: PathBuf,
    /// Absent on a system without a shell.
    cleanup: Option<Child>,
    _handle: File,
    _directory: TempDir,
}

impl MemoryDirectory {
    pub fn create(record: &Path) -> io::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix(NAME_PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(TMPFS_PATH)?;
        symlink(directory.path(), record)?;
        let handle = File::open(directory.path())?;
        let path = fs::canonicalize("/proc/self")?.join(format!("fd/{}", handle.as_raw_fd()));
        let cleanup = Command::new("/bin/sh")
            .args(["-c", CLEANUP_SCRIPT, "control-plane-cleanup"])
            .arg(directory.path())
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .current_dir("/")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Survive a signal to this process's group.
            .process_group(0)
            .spawn();
        Ok(Self {
            path,
            record: record.to_owned(),
            cleanup: cleanup.ok(),
            _handle: handle,
            _directory: directory,
        })
    }

    pub async fn remove(mut self) {
        if let Some(cleanup) = &mut self.cleanup {
            // This closes the process's standard input first.
            let _ = cleanup.wait().await;
        }
        remove_recorded(&self.record);
    }
}

/// Removes the link `record` and the directory that it refers to, if they exist.
pub(super) fn remove_recorded(record: &Path) {
    let is_staging = |directory: &PathBuf| {
        let name = directory.file_name().unwrap_or_default();
        directory.parent() == Some(Path::new(TMPFS_PATH))
            && name.to_string_lossy().starts_with(NAME_PREFIX)
    };
    if let Some(directory) = fs::read_link(record).ok().filter(is_staging) {
        let _ = fs::remove_dir_all(directory);
    }
    let _ = fs::remove_file(record);
}
