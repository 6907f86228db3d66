//! Detects edits of a project's files.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use auth::watched::Stamp;
use project::loaded::lock_path;

use crate::skill_project::SCAN_INTERVAL;

type Stamps = BTreeMap<PathBuf, Option<Stamp>>;

#[derive(Clone)]
pub struct Watch {
    file: PathBuf,
    /// The files as they were when they were last read.
    seen: Stamps,
}

impl Watch {
    pub fn new(file: &Path) -> Self {
        let paths = [file.to_owned(), lock_path(file)];
        Self {
            file: file.to_owned(),
            seen: paths.into_iter().map(|it| (it, None)).collect(),
        }
    }

    fn scan(&self) -> Stamps {
        self.seen
            .keys()
            .map(|it| (it.clone(), Stamp::of(it)))
            .collect()
    }

    pub fn mark_seen(&mut self) {
        self.seen = self.scan();
    }

    /// Ignores a write of the lock file by this process.
    pub fn mark_lock_seen(&mut self) {
        let lock = lock_path(&self.file);
        self.seen.insert(lock.clone(), Stamp::of(&lock));
    }

    /// Sets the files to watch in addition to the project file and its lock file.
    pub fn set_referenced(&mut self, paths: Vec<PathBuf>) {
        let lock = lock_path(&self.file);
        self.seen
            .retain(|it, _| *it == self.file || *it == lock || paths.contains(it));
        for path in paths {
            self.seen.entry(path).or_insert_with_key(|it| Stamp::of(it));
        }
    }

    /// Returns a watch that ignores the lock file, which this process writes while it pins tools.
    #[must_use]
    pub fn without_lock(&self) -> Self {
        let mut watch = self.clone();
        watch.seen.remove(&lock_path(&self.file));
        watch
    }

    pub fn has_changed(&self) -> bool {
        self.scan() != self.seen
    }

    /// Waits until the files differ from those last seen, and have stopped changing. Cancel-safe.
    pub async fn changed(&self) {
        let mut previous = self.seen.clone();
        loop {
            tokio::time::sleep(SCAN_INTERVAL).await;
            let current = self.scan();
            if current != self.seen && current == previous {
                return;
            }
            previous = current;
        }
    }
}
