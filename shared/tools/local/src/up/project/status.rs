//! The outcome of the last edit, for other commands.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use serde::{Deserialize, Serialize};

use crate::up::directory::Directory;

/// The file's path in the data directory.
const FILE: &str = "run/project.json";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Status {
    /// The absolute path of the project file.
    pub file: PathBuf,
    pub state: State,
    pub detail: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum State {
    Applied,
    /// The edit waits for a confirmation.
    Waiting,
    Failed,
}

impl Status {
    /// Returns `None` unless `up` has read a project file for the data directory `data`.
    pub fn read(data: &Path) -> Option<Self> {
        read_json(&data.join(FILE)).ok()?
    }

    pub(super) fn write(&self, directory: &Directory) -> anyhow::Result<()> {
        write_private_json(&directory.root().join(FILE), self)
            .context("cannot save the project's status")
    }
}

pub(super) fn clear(directory: &Directory) {
    // Usually there is none.
    let _ = std::fs::remove_file(directory.root().join(FILE));
}
