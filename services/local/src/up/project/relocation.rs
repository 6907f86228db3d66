//! A project that a restore finds in another directory. Its rules contain absolute paths, so it would look edited.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private_json};
use project::{loaded::Project, plan::Plan, workspace::Workspace};
use serde_json::json;

use crate::up::directory::{Directory, read_json};

/// Remembers the directory of the original's project file, until the project is next applied.
pub(in crate::up) fn expect(directory: &Directory, original: &Path) -> Result<(), Failure> {
    Ok(write_private_json(&file(directory), &original.parent())
        .context("cannot record the project's directory")?)
}

/// Returns whether the project would need no confirmation in its original directory.
pub(super) fn explains_changes(
    directory: &Directory,
    project: &Project,
    workspace: &Workspace,
) -> Result<bool, Failure> {
    let Some(original) = read_json::<String>(&file(directory))? else {
        return Ok(false);
    };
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
