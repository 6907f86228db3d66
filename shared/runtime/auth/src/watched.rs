//! Files that are reloaded at runtime when they change.

use std::{
    collections::BTreeMap,
    error::Error,
    fs,
    os::unix::fs::MetadataExt as _,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, SystemTime},
};

use tokio::time::Instant;

/// The minimum interval between checks for changes. A token removed from a file stays valid for up to this long.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The files that this process has failed to reload, with the versions that it tried.
static REJECTED: Mutex<BTreeMap<Vec<PathBuf>, Stamps>> = Mutex::new(BTreeMap::new());

/// A value loaded from a set of related files.
pub struct Watched<T> {
    /// What the files contain, for the log message about a failed reload.
    description: &'static str,
    paths: Vec<PathBuf>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: Arc<T>,
    stamps: Stamps,
    /// The [`Stamp`] of each file at the last failed reload, so that each error is logged only once.
    rejected: Option<Stamps>,
    checked_at: Instant,
}

type Stamps = Vec<Option<Stamp>>;

/// A file's modification time, length and inode, which together detect a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp(SystemTime, u64, u64);

impl Stamp {
    /// Returns `None` if the file does not exist.
    pub fn of(path: &std::path::Path) -> Option<Self> {
        let metadata = fs::metadata(path).ok()?;
        Some(Self(
            metadata.modified().ok()?,
            metadata.len(),
            metadata.ino(),
        ))
    }
}

impl<T> Watched<T> {
    /// Performs the initial load.
    pub fn load<E>(
        description: &'static str,
        paths: Vec<PathBuf>,
        read: impl FnOnce() -> Result<T, E>,
    ) -> Result<Self, E> {
        // Record the file metadata before reading, so that a change made during the read triggers a reload.
        let stamps = stamps(&paths);
        Ok(Self::new(description, paths, stamps, read()?))
    }

    /// Creates a constant value that is not backed by a file.
    pub fn fixed(value: T) -> Self {
        Self::new("", Vec::new(), Vec::new(), value)
    }

    fn new(description: &'static str, paths: Vec<PathBuf>, stamps: Stamps, value: T) -> Self {
        Self {
            description,
            paths,
            state: Mutex::new(State {
                value: Arc::new(value),
                stamps,
                rejected: None,
                checked_at: Instant::now(),
            }),
        }
    }

    /// Returns the current value, reloading it if the files changed. If they are invalid, the previous value is
    /// kept, because a partially written file must not lock everyone out.
    pub fn current<E: Error>(&self, read: impl FnOnce(&T) -> Result<T, E>) -> Arc<T> {
        self.reload(false, read)
    }

    /// Like [`Self::current`], but checks the files now, unless their last version was invalid.
    pub fn latest<E: Error>(&self, read: impl FnOnce(&T) -> Result<T, E>) -> Arc<T> {
        self.reload(true, read)
    }

    fn reload<E: Error>(&self, is_urgent: bool, read: impl FnOnce(&T) -> Result<T, E>) -> Arc<T> {
        // A panic cannot leave this state partially updated, so a poisoned lock is safe to use.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due =
            (is_urgent && state.rejected.is_none()) || state.checked_at.elapsed() >= CHECK_INTERVAL;
        if !self.paths.is_empty() && is_due {
            state.checked_at = Instant::now();
            let found = stamps(&self.paths);
            if found != state.stamps {
                match read(&state.value) {
                    Ok(value) => {
                        state.value = Arc::new(value);
                        state.stamps = found;
                        state.rejected = None;
                        rejected().remove(&self.paths);
                    }
                    Err(error) if state.rejected.as_ref() != Some(&found) => {
                        let description = self.description;
                        let error = journal::format_error_chain(&error);
                        tracing::error!(
                            "cannot reload {description}; keeping the previous version: {error}"
                        );
                        rejected().insert(self.paths.clone(), found.clone());
                        state.rejected = Some(found);
                    }
                    Err(_) => {}
                }
            }
        }
        Arc::clone(&state.value)
    }
}

/// Returns the files that this process could not reload, and that have not changed since. They would fail its next start.
pub fn invalid_files() -> Vec<String> {
    let mut rejected = rejected();
    rejected.retain(|paths, tried| stamps(paths) == *tried);
    let describe = |paths: &Vec<PathBuf>| {
        let names: Vec<_> = paths.iter().map(|it| it.display().to_string()).collect();
        names.join(" or ")
    };
    rejected.keys().map(describe).collect()
}

fn rejected() -> MutexGuard<'static, BTreeMap<Vec<PathBuf>, Stamps>> {
    REJECTED.lock().unwrap_or_else(PoisonError::into_inner)
}

fn stamps(paths: &[PathBuf]) -> Stamps {
    paths.iter().map(|it| Stamp::of(it)).collect()
}
