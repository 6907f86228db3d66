//! Keeps the data directory and the secrets of a project that `init` created in its home.
//!
//! The project has only two symbolic links under the usual names. `git clean` deletes just those, and the next command
//! creates them again.

use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, symlink},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    context::{DATA_DIRECTORY, PRIVATE_DIRECTORY, PROJECT_FILE},
    secrets::write_private,
};

use super::{ProjectHome, Record};
use crate::directories::Directories;

/// Inside the home's private directory. It exists only if the project keeps its files in the home.
const SECRETS: &str = "secrets";

const NAMES: [&str; 2] = [DATA_DIRECTORY, PRIVATE_DIRECTORY];

/// Creates the missing links of the project in `root`, and removes those that were copied from another project. If that
/// fails, the command that needs them reports their absence.
pub fn restore(root: &Path, directories: &Directories) {
    let Ok(root) = root.canonicalize() else {
        return;
    };
    let is_complete = NAMES.iter().all(|it| root.join(it).exists());
    if original_home(&root).is_some() {
        let _ = ProjectHome::claim(&root, Some(directories));
    } else if !is_complete && let Ok(home) = ProjectHome::find(&root, Some(directories)) {
        let _ = home.link();
    }
}

/// Returns the home that the links in `root` lead into, if it belongs to another project that still exists.
fn original_home(root: &Path) -> Option<PathBuf> {
    let own = Record::of(root).ok()?;
    let is_original = |owner: &Record| {
        !owner.is_same_directory(&own)
            && Record::of(&owner.path).is_ok_and(|it| it.is_same_directory(owner))
    };
    let mut linked = NAMES.iter().filter_map(|it| home_behind(&root.join(it)));
    linked.find(|it| is_original(&it.1)).map(|it| it.0)
}

/// Returns the project that keeps this data directory in its home.
pub fn project_of(data: &Path) -> Option<PathBuf> {
    let owner = Record::read(data.parent()?)?;
    let is_there = owner.path.join(PROJECT_FILE).is_file()
        || Record::of(&owner.path).is_ok_and(|it| it.is_same_directory(&owner));
    (data.ends_with(DATA_DIRECTORY) && is_there).then_some(owner.path)
}

/// Returns whether `init` has created a project in this directory. Its links and its file may be missing.
pub fn has_home(root: &Path, directories: &Directories) -> bool {
    ProjectHome::find(root, Some(directories)).is_ok_and(|it| it.keeps_files())
}

impl ProjectHome {
    /// Like [`Self::find`], for a command that writes the project's data. A project that was moved to another disk gets its
    /// home back. A copy or a worktree gets its own, with the secrets but without the log. A clone gets an empty one.
    pub fn claim(root: &Path, directories: Option<&Directories>) -> anyhow::Result<Self> {
        let mut home = Self::find(root, directories)?;
        let linked = NAMES.iter().find_map(|it| home_behind(&root.join(it)));
        let foreign = linked.filter(|it| !it.1.is_same_directory(&home.record));
        match foreign.filter(|_home| directories.is_some()) {
            Some((other, _)) if original_home(root).is_some() => home.separate_from(&other)?,
            Some((other, _)) => home.directory = other,
            None if NAMES.iter().all(|it| !root.join(it).exists()) && !home.keeps_files() => {
                let main = crate::git::in_main_checkout(root)
                    .and_then(|it| Self::find(&it, directories).ok());
                if let Some(main) = main.filter(Self::keeps_files) {
                    home.separate_from(&main.directory)?;
                } else if is_clone(root) {
                    home.keep_files()?;
                }
            }
            None => {}
        }
        if home.keeps_files() {
            // This records the project's current path.
            home.create()?;
            home.link()?;
        }
        Ok(home)
    }

    /// Keeps the secrets and the data directory here from now on, unless the project already has them.
    pub fn keep_files(&self) -> anyhow::Result<()> {
        if self.directory == self.record.path {
            return Ok(());
        }
        create_private(&self.create()?.join(SECRETS))?;
        self.link()
    }

    /// Creates the data directory here, if this is its place and the project has none. Commands select a project's control
    /// plane as soon as it has one.
    pub fn prepare_data(&self) -> anyhow::Result<()> {
        if self.keeps_files() && !self.record.path.join(DATA_DIRECTORY).exists() {
            create_private(&self.target(DATA_DIRECTORY))?;
            self.link()?;
        }
        Ok(())
    }

    fn keeps_files(&self) -> bool {
        self.target(PRIVATE_DIRECTORY).is_dir()
    }

    fn target(&self, name: &str) -> PathBuf {
        if name == PRIVATE_DIRECTORY {
            self.private().join(SECRETS)
        } else {
            self.directory.join(name)
        }
    }

    fn link(&self) -> anyhow::Result<()> {
        let root = &self.record.path;
        for name in NAMES.into_iter().filter(|_name| self.keeps_files()) {
            let link = root.join(name);
            let target = self.target(name);
            if link.exists() {
                continue;
            }
            // Its target has been deleted, or the user's data directory has moved.
            let _ = fs::remove_file(&link);
            if !target.is_dir() {
                continue;
            }
            ignore(root)
                .with_context(|| format!("cannot write `{}`", root.join(".gitignore").display()))?;
            // Another command may just have created it.
            if let Err(error) = symlink(&target, &link)
                && !link.exists()
            {
                return Err(error).with_context(|| format!("cannot create `{}`", link.display()));
            }
        }
        Ok(())
    }

    fn separate_from(&self, original: &Path) -> anyhow::Result<()> {
        let secrets = self.create()?.join(SECRETS);
        create_private(&secrets)?;
        let copy = || {
            for entry in fs::read_dir(original.join(PRIVATE_DIRECTORY).join(SECRETS))? {
                let entry = entry?;
                if entry.path().is_file() {
                    write_private(&secrets.join(entry.file_name()), &fs::read(entry.path())?)?;
                }
            }
            let links = NAMES.iter().map(|it| self.record.path.join(it));
            links
                .filter(|it| home_behind(it).is_some())
                .try_for_each(fs::remove_file)
        };
        copy().context("cannot separate this copy from the original project")
    }
}

/// Returns the home that a link leads into, and the project that it belongs to.
fn home_behind(link: &Path) -> Option<(PathBuf, Record)> {
    let target = link.read_link().ok()?;
    let mut candidates = target.ancestors().skip(1).take(2);
    candidates.find_map(|it| Some((it.to_owned(), Record::read(it)?)))
}

/// Recognizes the clone of a project that `init` has created by the lines that [`ignore`] adds.
fn is_clone(root: &Path) -> bool {
    let text = fs::read_to_string(root.join(".gitignore")).unwrap_or_default();
    let is_listed = |name: &&str| text.lines().any(|it| it.strip_prefix('/') == Some(name));
    NAMES.iter().all(is_listed)
}

/// Git sees a link as a file, so neither a file inside it nor a pattern that ends with `/` hides it.
fn ignore(root: &Path) -> io::Result<()> {
    let file = root.join(".gitignore");
    let bytes = fs::read(&file).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let is_listed = |name: &&str| {
        text.lines()
            .any(|it| it.trim().trim_start_matches('/') == *name)
    };
    let missing: Vec<_> = NAMES.into_iter().filter(|it| !is_listed(it)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let mut file = fs::File::options().append(true).create(true).open(file)?;
    let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    if !text.is_empty() && !text.ends_with('\n') {
        file.write_all(line_end.as_bytes())?;
    }
    missing
        .iter()
        .try_for_each(|name| write!(file, "/{name}{line_end}"))
}

fn create_private(directory: &Path) -> anyhow::Result<()> {
    let created = fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory);
    created.with_context(|| format!("cannot create `{}`", directory.display()))
}
