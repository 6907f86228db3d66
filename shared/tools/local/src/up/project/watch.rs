//! Detects edits of a project's files.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use auth::watched::Stamp;
use contracts::canonical::Digest;
use project::loaded::lock_path;

use crate::skill_project::{SCAN_INTERVAL, code_digest};

#[derive(Clone, PartialEq)]
struct Snapshot {
    files: BTreeMap<PathBuf, Option<Stamp>>,
    /// The digest of the sources in each directory of functions.
    code: BTreeMap<PathBuf, Option<Digest>>,
}

#[derive(Clone)]
pub struct Watch {
    file: PathBuf,
    /// The files as they were when they were last read.
    seen: Snapshot,
}

impl Watch {
    pub fn new(file: &Path) -> Self {
        let paths = [file.to_owned(), lock_path(file)];
        Self {
            file: file.to_owned(),
            seen: Snapshot {
                files: paths.into_iter().map(|it| (it, None)).collect(),
                code: BTreeMap::new(),
            },
        }
    }

    fn scan(&self) -> Snapshot {
        let files = self.seen.files.keys();
        let code = self.seen.code.keys();
        Snapshot {
            files: files.map(|it| (it.clone(), Stamp::of(it))).collect(),
            code: code.map(|it| (it.clone(), code_digest(it).ok())).collect(),
        }
    }

    pub fn mark_seen(&mut self) {
        self.seen = self.scan();
    }

    /// Ignores a write of the lock file by this process.
    pub fn mark_lock_seen(&mut self) {
        let lock = lock_path(&self.file);
        self.seen.files.insert(lock.clone(), Stamp::of(&lock));
    }

    /// Sets the files to watch in addition to the project file and its lock file.
    pub fn set_referenced(&mut self, paths: Vec<PathBuf>) {
        let lock = lock_path(&self.file);
        let files = &mut self.seen.files;
        files.retain(|it, _| *it == self.file || *it == lock || paths.contains(it));
        for path in paths {
            files.entry(path).or_insert_with_key(|it| Stamp::of(it));
        }
    }

    /// Sets the directories of functions whose code to watch.
    pub fn set_code(&mut self, directories: Vec<PathBuf>) {
        let code = &mut self.seen.code;
        code.retain(|it, _| directories.contains(it));
        for directory in directories {
            code.entry(directory)
                .or_insert_with_key(|it| code_digest(it).ok());
        }
    }

    /// Returns a watch that ignores the lock file, which this process writes while it pins tools.
    #[must_use]
    pub fn without_lock(&self) -> Self {
        let mut watch = self.clone();
        watch.seen.files.remove(&lock_path(&self.file));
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
