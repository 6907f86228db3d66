//! The keys of the credential store. The file is read on each use, so that a new key applies to all bridges at once.

use std::{fs, io::ErrorKind, path::PathBuf};

use auth::{
    seal::{Purpose, Seal},
    secret::Secret,
};
use contracts::canonical::Digest;
use serde_json::Value;
use shared_state::{
    Cipher, StoreError,
    directory::{file_error, sync_parent, write_durably},
};

pub struct KeyFile {
    pub path: PathBuf,
    /// Whether a missing file is created. A provided one is not, because its volume may only be unmounted.
    is_automatic: bool,
}

impl KeyFile {
    pub fn automatic(path: PathBuf) -> Self {
        Self {
            path,
            is_automatic: true,
        }
    }

    pub fn provided(path: PathBuf) -> Self {
        Self {
            path,
            is_automatic: false,
        }
    }

    fn read(&self) -> Result<Option<Seal>, StoreError> {
        let keys = self.text()?.map(|it| Seal::parse(&Secret::new(&it)));
        keys.transpose().map_err(|_| self.invalid())
    }

    fn read_or_create(&self) -> Result<Seal, StoreError> {
        if let Some(keys) = self.read()? {
            return Ok(keys);
        }
        self.create()?;
        self.read()?.ok_or_else(|| self.invalid())
    }

    /// Fails if the file is invalid, or was provided and cannot be read.
    pub fn check(&self) -> Result<(), StoreError> {
        self.read().map(drop)
    }

    pub fn has_several(&self) -> Result<bool, StoreError> {
        let text = self.text()?.unwrap_or_default();
        Ok(text.lines().filter(|it| !it.trim().is_empty()).count() > 1)
    }

    pub fn fingerprints(&self) -> Vec<String> {
        let keys = self.read().ok().flatten();
        keys.map(|it| it.fingerprints().to_vec())
            .unwrap_or_default()
    }

    pub const fn is_provided(&self) -> bool {
        !self.is_automatic
    }

    fn invalid(&self) -> StoreError {
        StoreError::Settings(format!(
            "invalid key file `{}`: put one key on each line, and generate each with `openssl rand -hex 32`",
            self.path.display()
        ))
    }

    fn text(&self) -> Result<Option<String>, StoreError> {
        match fs::read_to_string(&self.path) {
            Err(error) if self.is_automatic && error.kind() == ErrorKind::NotFound => Ok(None),
            text => text.map(Some).map_err(file_error(&self.path)),
        }
    }

    /// Unlike a rename, a link never replaces the key that another process has just created.
    fn create(&self) -> Result<(), StoreError> {
        let key = format!("{}\n", Digest::from_bytes(random()?));
        let temporary = self
            .path
            .with_extension(Digest::from_bytes(random()?).to_string());
        let linked = write_durably(&temporary, key.as_bytes())
            .and_then(|()| fs::hard_link(&temporary, &self.path));
        let removed = fs::remove_file(&temporary);
        let created = match linked {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
            Ok(()) | Err(_) => removed.and_then(|()| sync_parent(&self.path)),
        };
        created.map_err(file_error(&self.path))
    }
}

impl Cipher for KeyFile {
    fn seal(&self, value: &Value) -> Result<String, StoreError> {
        let keys = self.read_or_create()?;
        let sealed = keys.seal(Purpose::ToolCredential, value, random()?);
        sealed.ok_or(StoreError::Encryption)
    }

    fn open(&self, text: &str) -> Result<Option<Value>, StoreError> {
        Ok(self
            .read()?
            .and_then(|it| it.open(Purpose::ToolCredential, text)))
    }
}

fn random() -> Result<[u8; 32], StoreError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|_| StoreError::Encryption)?;
    Ok(bytes)
}
