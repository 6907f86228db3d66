//! The commands for the project file.
//!
//! * [`init`]: creates it from an MCP client's configuration; [`export`]: from a workspace
//! * [`check`]: shows what its rules decide; `one_call`: for a single call
//! * [`remote`]: `diff` and `apply`
//! * [`suggest`]: proposes rules for it

pub mod check;
pub mod export;
pub mod init;
mod one_call;
pub mod remote;
pub mod suggest;

use std::{
    collections::BTreeMap,
    fs::File,
    io::Write as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{create_private_directory, write_private},
};
use local::up::project::{absolute, status::Saved};
use project::workspace::Location;
use terminal::session::GlobalArgs;

/// Returns whether the selected control plane is an `up` that applies this file itself.
fn is_supervised(global: &GlobalArgs, file: &Path) -> bool {
    let saved = Saved::read(&global.context_sibling(""));
    global.selected_workspace().is_none()
        && saved.is_some_and(|it| it.status.file == absolute(file))
}

fn location_of(global: &GlobalArgs, file: &Path) -> Location {
    if is_supervised(global, file) {
        Location::Local
    } else {
        Location::Remote
    }
}

/// Returns the absolute directory of a project file.
fn root_of(file: &Path) -> Result<PathBuf, Failure> {
    let directory = file.with_file_name(".");
    Ok(directory
        .canonicalize()
        .with_context(|| format!("cannot use the directory `{}`", directory.display()))?)
}

/// Writes files, by their path relative to the project, to the directory that git ignores.
fn write_private_files(
    root: &Path,
    files: &BTreeMap<PathBuf, impl AsRef<[u8]>>,
) -> anyhow::Result<()> {
    for (path, content) in files {
        let written = create_private_directory(root);
        let written = written.and_then(|()| write_private(&root.join(path), content.as_ref()));
        written.with_context(|| format!("cannot write `{}`", path.display()))?;
    }
    Ok(())
}

fn create(file: &Path, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
    let written = File::create_new(file).and_then(|mut it| it.write_all(content.as_ref()));
    written.with_context(|| format!("cannot create `{}`", file.display()))
}
