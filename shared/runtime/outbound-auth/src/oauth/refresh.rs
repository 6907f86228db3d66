//! The file that stores a refresh token. Many servers invalidate a refresh token on use and issue a new one,
//! and revoke the whole grant if an old one is used again.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use outbound::secret::{self, SecretError};

pub struct RefreshToken {
    file: PathBuf,
    /// The content of the file when it was last read.
    stored: String,
    /// A rotated token that could not be written. It is used until the file changes.
    unsaved: Option<String>,
}

impl RefreshToken {
    pub fn new(file: PathBuf) -> Self {
        Self {
            file,
            stored: String::new(),
            unsaved: None,
        }
    }

    /// Locks the file against other clients, including those in other processes, until the result is dropped.
    /// Returns `None` if the directory is read-only.
    pub async fn lock(&self) -> Option<File> {
        let path = sibling(&self.file, ".lock");
        let locking = tokio::task::spawn_blocking(move || {
            let file = create(&path).ok()?;
            file.lock().ok().map(|()| file)
        });
        locking.await.ok().flatten()
    }

    pub fn current(&mut self) -> Result<String, SecretError> {
        let stored = secret::read(&self.file)?;
        if stored != self.stored {
            self.stored = stored;
            self.unsaved = None;
        }
        Ok(self.unsaved.as_ref().unwrap_or(&self.stored).clone())
    }

    pub fn replace(&mut self, token: &str) {
        self.unsaved = None;
        if let Err(error) = write(&self.file, token) {
            tracing::warn!(
                "cannot save the rotated refresh token to `{}`, so a restart will lose it: {error}: \
                 make the file and its directory writable",
                self.file.display()
            );
            self.unsaved = Some(token.to_owned());
        }
    }
}

/// Replaces the file atomically. A file that is a mount point cannot be renamed over, so it is overwritten in
/// place.
fn write(path: &Path, token: &str) -> io::Result<()> {
    let write_to = |path: &Path| {
        let mut file = create(path)?;
        file.write_all(format!("{token}\n").as_bytes())?;
        file.sync_all()
    };
    let path = fs::canonicalize(path)?;
    let temporary = sibling(&path, ".new");
    let replaced = write_to(&temporary).and_then(|()| fs::rename(&temporary, &path));
    replaced.or_else(|_| {
        let _ = fs::remove_file(&temporary);
        write_to(&path)
    })
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)
}

fn sibling(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
