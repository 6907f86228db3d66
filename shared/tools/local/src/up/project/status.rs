//! The outcome of the last edit, for other commands.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use client::secrets::{read_json, write_private, write_private_json};
use contracts::{bundle::Bundle, canonical::Digest};
use project::{restrictions::IN_EFFECT, source::Source};
use serde::{Deserialize, Serialize};

use super::applied::Applied;
use crate::up::directory::Directory;

/// The file's path in the data directory.
const FILE: &str = "run/project.json";

/// A copy of the project file, which `git clean` deletes if it is not committed.
const COPY: &str = "run/project.yaml";

const WITHDRAWN: &str = "its restrictions no longer apply, because another version has been applied since: update this copy, and save it";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Status {
    /// The absolute path of the project file.
    pub file: PathBuf,
    pub state: State,
    pub detail: String,
}

/// What `up` knows. Another copy of the file may have been applied since.
#[derive(Serialize, Deserialize)]
pub struct Saved {
    #[serde(flatten)]
    pub status: Status,
    /// The digest of the text that `up` last read.
    #[serde(default)]
    text: Option<Digest>,
    /// Whether `up` has applied the restrictions of that text.
    #[serde(default)]
    is_restricted: bool,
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

impl Saved {
    /// Returns `None` unless `up` has read a project file for the data directory `data`.
    pub fn read(data: &Path) -> Option<Self> {
        read_json(&data.join(FILE)).ok()?
    }

    /// Compares it with the file, and with a policy that was fetched after [`Self::read`].
    pub fn current(self, data: &Path, active: Option<&Bundle>) -> Status {
        let Self {
            mut status,
            text,
            is_restricted,
        } = self;
        let current = Source::read(&status.file).ok().map(|it| it.digest());
        let is_edited = text.zip(current).is_some_and(|(read, now)| read != now);
        if status.state == State::Applied && is_edited {
            status.state = State::Reading;
        } else if status.state == State::Applied
            && active.is_some_and(|it| Applied::if_replaced(data, it).is_some())
        {
            status.state = State::Replaced;
            "see `controlplane diff`, and update this copy".clone_into(&mut status.detail);
        } else if is_restricted && !is_edited {
            let is_withdrawn = active.is_some_and(|it| it.pending_source() != text);
            let effect = if is_withdrawn { WITHDRAWN } else { IN_EFFECT };
            status.detail = format!("{}; {effect}", status.detail);
        }
        status
    }
}

impl Status {
    pub(super) fn write(
        self,
        directory: &Directory,
        text: Option<Digest>,
        is_restricted: bool,
    ) -> anyhow::Result<()> {
        let saved = Saved {
            status: self,
            text,
            is_restricted,
        };
        write_private_json(&directory.root().join(FILE), &saved)
            .context("cannot save the project's status")
    }
}

pub(super) fn save_text(data: &Path, source: &Source) -> anyhow::Result<()> {
    write_private(&data.join(COPY), source.text().as_bytes())
        .context("cannot copy the project file")
}

/// Returns the project file as it was last applied.
pub fn last_text(data: &Path) -> Option<String> {
    std::fs::read_to_string(data.join(COPY)).ok()
}

pub(super) fn clear(directory: &Directory) {
    // Usually there is none.
    let _ = std::fs::remove_file(directory.root().join(FILE));
}
