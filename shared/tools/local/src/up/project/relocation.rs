//! A project that a restore finds in another directory. Its rules contain absolute paths, so it would look edited.

use std::{fs, io, path::PathBuf};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use project::{loaded::Project, plan::Plan, workspace::Workspace};
use serde::{Deserialize, Serialize};
use serde_json::json;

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

/// Returns whether the project would need no confirmation in its original directory.
pub(super) fn explains_changes(
    directory: &Directory,
    project: &Project,
    workspace: &Workspace,
) -> anyhow::Result<bool> {
    let Some(original) = read_json::<Original>(&file(directory))? else {
        return Ok(false);
    };
    let original = original.root.display();
    let mut text = json!(workspace.bundle).to_string();
    // In JSON, a path ends with a quote, which is escaped inside a policy.
    for end in ['/', '"', '\\'] {
        text = text.replace(
            &format!("\"{original}{end}"),
            &format!("\"{}{end}", project.root.display()),
        );
    }
    let Ok(bundle) = serde_json::from_str(&text) else {
        return Ok(false);
    };
    let moved = Workspace {
        bundle,
        ..workspace.clone()
    };
    Ok(Plan::new(project, &moved).is_ok_and(|it| !it.needs_confirmation()))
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
