//! The Git repository around a directory, and its worktrees. Together, they are a session's project.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::paths::real_path;

/// The number of a repository's worktrees that count as the project.
const WORKTREES_MAX: usize = 256;

pub struct Repository {
    /// The checkout that contains the directory. Without a repository, it is the directory itself.
    current: PathBuf,
    /// The main checkout, which identifies the project.
    pub main: PathBuf,
}

impl Repository {
    /// A repository in the home directory does not count, because it would contain every project.
    pub fn around(directory: &Path, home: Option<&Path>) -> Self {
        let directory = real_path(directory);
        let home = home.map(real_path).unwrap_or_default();
        let mut candidates = directory.ancestors().take_while(|it| !home.starts_with(it));
        let root = candidates.find(|it| it.join(".git").exists());
        let current = root.unwrap_or(&directory).to_owned();
        Self {
            main: main_checkout(&current).unwrap_or_else(|| current.clone()),
            current,
        }
    }

    /// Returns all checkouts, starting with the current one.
    pub fn checkouts(self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.main.join(".git/worktrees"));
        let entries = entries.into_iter().flatten().flatten().take(WORKTREES_MAX);
        let links = entries.filter_map(|it| follow(&it.path().join("gitdir"), ""));
        let linked = links.filter_map(|it| Some(it.parent()?.to_owned()));
        let linked = linked.filter(|it| main_checkout(it).as_ref() == Some(&self.main));
        let others = linked
            .chain([self.main.clone()])
            .filter(|it| *it != self.current);
        [self.current.clone()].into_iter().chain(others).collect()
    }
}

/// Returns the repository of a linked worktree. Both must refer to each other, or any directory could claim to be one.
fn main_checkout(root: &Path) -> Option<PathBuf> {
    let link = root.join(".git");
    let entry = follow(&link, "gitdir:")?;
    let worktrees = entry.parent().filter(|it| it.ends_with(".git/worktrees"))?;
    let repository = worktrees.parent()?.parent()?;
    (follow(&entry.join("gitdir"), "")? == link).then(|| repository.to_owned())
}

/// Reads a file that contains a path after a prefix.
fn follow(file: &Path, prefix: &str) -> Option<PathBuf> {
    // Reading a named pipe would block the hook.
    let text = file.is_file().then(|| fs::read_to_string(file).ok())??;
    let target = text.strip_prefix(prefix)?.trim();
    Some(real_path(&file.parent()?.join(target)))
}
