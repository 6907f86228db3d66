//! Stops the children of an `up` that was killed. Only Linux does that automatically.
//!
//! Each child has a locked file as its standard input, so the lock shows whether its recorded process ID is still valid.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    thread::sleep,
    time::Duration,
};

use client::failure::Failure;

use super::is_locked;
use crate::up::child::signal;

const EXTENSION: &str = "child";

/// The interval and the number of checks whether a killed broker has exited.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
const CHECKS_MAX: u32 = 500;

/// The name of the child that must never run twice on one store.
pub const BROKER: &str = "nats-server";

#[derive(Debug, Clone)]
pub struct ChildLock(PathBuf);

impl ChildLock {
    pub fn new(run: &Path, name: &str) -> Self {
        Self(run.join(name).with_added_extension(EXTENSION))
    }

    /// Returns the file to pass to the child.
    pub fn acquire(&self) -> io::Result<File> {
        // A process that an earlier child started may still have the old file.
        let _ = fs::remove_file(self.pid_file());
        let _ = fs::remove_file(&self.0);
        File::create(&self.0)?;
        let file = File::open(&self.0)?;
        file.lock()?;
        Ok(file)
    }

    pub fn record(&self, pid: u32) -> io::Result<()> {
        fs::write(self.pid_file(), pid.to_string())
    }

    fn pid_file(&self) -> PathBuf {
        self.0.with_added_extension("pid")
    }

    fn pid(&self) -> Option<u32> {
        fs::read_to_string(self.pid_file()).ok()?.parse().ok()
    }
}

/// The data directory must be locked. Every child tolerates being killed.
pub(super) fn stop(run: &Path) -> Result<(), Failure> {
    for entry in fs::read_dir(run).into_iter().flatten().flatten() {
        let lock = ChildLock(entry.path());
        if lock.0.extension().is_some_and(|it| it == EXTENSION) && is_locked(&lock.0) {
            signal(lock.pid().filter(|it| leads_own_group(*it)), libc::SIGKILL);
        }
    }
    let broker = ChildLock::new(run, BROKER);
    for _ in 0..CHECKS_MAX {
        if !is_locked(&broker.0) {
            return Ok(());
        }
        sleep(CHECK_INTERVAL);
    }
    Err(Failure::Unsuccessful(format!(
        "a broker from an earlier run still uses `{}`: stop that nats-server, and run the command again",
        run.parent().unwrap_or(run).display()
    )))
}

/// A child leads its own process group. Its ID is not reused while a process that it has started is in that group.
#[expect(
    unsafe_code,
    reason = "the standard library does not expose process groups"
)]
fn leads_own_group(pid: u32) -> bool {
    // SAFETY: the function accesses no memory of this process.
    libc::pid_t::try_from(pid).is_ok_and(|it| it > 1 && unsafe { libc::getpgid(it) } == it)
}
