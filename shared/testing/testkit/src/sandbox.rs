//! A temporary directory for the files, logs and failpoints of processes.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;

use crate::process::Process;

/// The directory is removed when this value is dropped.
pub struct Sandbox(TempDir);

impl Default for Sandbox {
    fn default() -> Self {
        Self(tempfile::tempdir().unwrap())
    }
}

impl Sandbox {
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Creates or replaces a file atomically, so that no reader sees partial content.
    pub fn write(&self, name: &str, content: &(impl ToString + ?Sized)) -> PathBuf {
        let (part, path) = (self.path(&format!("{name}.part")), self.path(name));
        std::fs::write(&part, content.to_string()).unwrap();
        std::fs::rename(part, &path).unwrap();
        path
    }

    /// Starts a process, with its output in a file of this directory.
    pub fn spawn(&self, name: &str, command: Command) -> Process {
        Process::spawn(name, command, &self.path(&format!("{name}.log")))
    }

    pub fn failpoint(&self, name: &'static str) -> Failpoint {
        let mark = self.path(&format!("{name}.reached")).display().to_string();
        Failpoint { name, mark }
    }
}

/// A named point in a service. It affects only the first process that reaches it.
pub struct Failpoint {
    name: &'static str,
    mark: String,
}

impl Failpoint {
    /// Returns the settings that kill a process at this point.
    pub fn kill(&self) -> Vec<(&str, &str)> {
        vec![
            ("CONTROL_PLANE_FAILPOINT", self.name),
            ("CONTROL_PLANE_FAILPOINT_FILE", &self.mark),
        ]
    }

    /// Returns the settings that suspend a process at this point.
    pub fn suspend(&self) -> Vec<(&str, &str)> {
        [self.kill(), vec![("CONTROL_PLANE_FAILPOINT_STOPS", "on")]].concat()
    }

    pub fn was_reached(&self) -> bool {
        Path::new(&self.mark).exists()
    }
}
