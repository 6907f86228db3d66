//! The Git repository around a directory, and its worktrees. Together, they are a session's project.

use std::path::{Path, PathBuf};

use desktop::git::{main_checkout, worktrees};

use super::paths::real_path;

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
        let others = worktrees(&self.main)
            .chain([self.main.clone()])
            .filter(|it| *it != self.current);
        [self.current.clone()].into_iter().chain(others).collect()
    }
}
