//! A project after a restore, whose file may be older than what was restored.

use std::{fs, io, path::PathBuf};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use serde::{Deserialize, Serialize};

use crate::up::directory::Directory;

/// What a restore remembers until the project is next applied.
#[derive(Serialize, Deserialize)]
pub(in crate::up) struct Original {
    pub root: PathBuf,
    /// The restored copy of a missing project file.
    pub file: Option<PathBuf>,
}

impl Original {
    pub fn save(&self, directory: &Directory) -> anyhow::Result<()> {
        write_private_json(&file(directory), self).context("cannot record the project's directory")
    }
}

/// Returns a warning for a project that differs from the restored workspace, because the operator's copy may be old.
pub(super) fn warning(directory: &Directory) -> anyhow::Result<Option<String>> {
    let original = read_json::<Original>(&file(directory))?;
    Ok(original.map(|it| {
        let source = it.file.map_or_else(|| "controlplane export".to_owned(), |it| it.display().to_string());
        format!("the project file differs from what was restored, and may be an old copy: compare it with `{source}`")
    }))
}

pub(super) fn finish(directory: &Directory) -> anyhow::Result<()> {
    match fs::remove_file(file(directory)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.context("cannot remove the record of the project's original directory"),
    }
}

fn file(directory: &Directory) -> PathBuf {
    directory.root().join("restored-project.json")
}
