//! The outcome of the last edit, for other commands.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use contracts::{bundle::Bundle, canonical::Digest};
use project::source::Source;
use serde::{Deserialize, Serialize};

use super::applied::Applied;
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

#[derive(Serialize, Deserialize)]
struct Saved {
    #[serde(flatten)]
    status: Status,
    /// The digest of the text that `up` last read.
    #[serde(default)]
    text: Option<Digest>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum State {
    Applied,
    /// The file has changed, and `up` has not finished with the edit yet.
    Reading,
    /// The edit waits for a confirmation.
    Waiting,
    Failed,
    /// The file was applied, but `apply` has since replaced it with another version.
    Replaced,
}

impl Status {
    /// Returns `None` unless `up` has read a project file for the data directory `data`.
    pub fn read(data: &Path) -> Option<Self> {
        let Saved { mut status, text } = read_json(&data.join(FILE)).ok()??;
        let current = Source::read(&status.file).ok().map(|it| it.digest());
        if status.state == State::Applied
            && text.zip(current).is_some_and(|(read, now)| read != now)
        {
            status.state = State::Reading;
        }
        Some(status)
    }

    /// Like [`Self::read`], and also compares the file with the workspace's active policy.
    pub fn read_for(data: &Path, active: Option<&Bundle>) -> Option<Self> {
        let mut status = Self::read(data)?;
        if status.state == State::Applied
            && active.is_some_and(|it| Applied::if_replaced(data, it).is_some())
        {
            status.state = State::Replaced;
            "see `controlplane diff`, and update this copy".clone_into(&mut status.detail);
        }
        Some(status)
    }

    pub(super) fn write(self, directory: &Directory, text: Option<Digest>) -> anyhow::Result<()> {
        write_private_json(&directory.root().join(FILE), &Saved { status: self, text })
            .context("cannot save the project's status")
    }
}

pub(super) fn clear(directory: &Directory) {
    // Usually there is none.
    let _ = std::fs::remove_file(directory.root().join(FILE));
}
