//! The progress of `events forward`, saved between runs.

use std::{
    fs::{self, File, TryLockError},
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private_json};
use contracts::{position::Positions, time::Timestamp};
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Progress {
    /// The API cursor after the last page that was written completely.
    pub cursor: Option<String>,
    /// The first run's `--since`. A relative time would move with every run, and skip events after an outage.
    pub since: Option<Timestamp>,
    pub pending: Option<PendingWrite>,
}

/// A page that may have been written in part.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingWrite {
    /// The end of the page's snapshot. Together with the cursor, it determines the page's content.
    pub up_to: Positions,
    /// The length of the output file before the page.
    pub offset: u64,
}

/// The progress, and the file that stores it, if any.
pub struct CursorFile {
    pub progress: Progress,
    path: Option<PathBuf>,
    _lock: Option<File>,
}

impl CursorFile {
    pub fn open(path: Option<PathBuf>, since: Option<Timestamp>) -> Result<Self, Failure> {
        let lock = path.as_deref().map(lock).transpose()?;
        let saved = path.as_deref().map(read).transpose()?.flatten();
        Ok(Self {
            progress: saved.unwrap_or_else(|| Progress {
                since,
                ..Progress::default()
            }),
            path,
            _lock: lock,
        })
    }

    pub fn begin_write(&mut self, pending: PendingWrite) -> Result<(), Failure> {
        self.progress.pending = Some(pending);
        self.save()
    }

    /// Records that everything before `cursor` has been written.
    pub fn advance(&mut self, cursor: &str) -> Result<(), Failure> {
        let was_pending = self.progress.pending.take().is_some();
        if !was_pending && self.progress.cursor.as_deref() == Some(cursor) {
            return Ok(());
        }
        self.progress.cursor = Some(cursor.to_owned());
        self.save()
    }

    /// If the server rejected the saved progress, returns an error that explains how to start again.
    pub fn explain(&self, failure: Failure) -> Failure {
        if let Failure::Rejected(rejection) = &failure
            && let Some(path) = &self.path
            && let [finding] = rejection.findings.as_slice()
            && matches!(finding.path.as_str(), "/cursor" | "/upTo")
        {
            return Failure::Unsuccessful(format!(
                "cannot resume from `{}`: the log was restored from a backup or replaced, or the cursor belongs to \
                 another workspace\nafter a restore, delete that file and run the command again with `--since` \
                 set to the time of the backup; repeated events have the same `eventhash`",
                path.display()
            ));
        }
        failure
    }

    fn save(&self) -> Result<(), Failure> {
        let Some(path) = &self.path else {
            return Ok(());
        };
        let written = write_private_json(path, &self.progress);
        Ok(written.with_context(|| format!("cannot write `{}`", path.display()))?)
    }
}

fn read(path: &Path) -> Result<Option<Progress>, Failure> {
    let name = path.display();
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.with_context(|| format!("cannot read `{name}`"))?,
    };
    serde_json::from_slice(&bytes).map(Some).map_err(|error| {
        Failure::Usage(format!(
            "`{name}` is not a cursor file ({error}): specify another file, or delete it to start again"
        ))
    })
}

/// Excludes other processes. The lock is on a separate file, because saving replaces the cursor file.
fn lock(path: &Path) -> Result<File, Failure> {
    let lock_path = path.with_added_extension("lock");
    let cannot_lock = || format!("cannot lock `{}`", lock_path.display());
    let file = File::create(&lock_path).with_context(cannot_lock)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Failure::Unsuccessful(format!(
            "`{}` is in use by another `events forward`: stop that process, or use another cursor file",
            path.display()
        ))),
        Err(TryLockError::Error(error)) => {
            Err(anyhow::Error::new(error).context(cannot_lock()).into())
        }
    }
}
