//! The source of a provider's keys: a file or a URL (see [`super::remote`]).

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    document::{self, Provider},
    key_set_error::KeySetError,
    keys::{Keys, log_loaded_keys},
    remote::RemoteKeySet,
    token::Token,
    token_error::InvalidToken,
};
use crate::watched::Watched;

pub enum KeySet {
    File { path: PathBuf, keys: Watched<Keys> },
    Url(Arc<RemoteKeySet>),
}

impl KeySet {
    /// Opens the key source. A file must already exist. A URL does not have to be reachable yet, because the
    /// provider may start later.
    pub fn open(provider: &Provider) -> Result<Self, KeySetError> {
        let document::Keys { file, .. } = &provider.keys;
        let Some(path) = file.clone() else {
            let remote = Arc::new(RemoteKeySet::open(provider)?);
            let first = Arc::clone(&remote);
            tokio::spawn(async move { first.refresh().await });
            return Ok(Self::Url(remote));
        };
        let paths = vec![path.clone()];
        let keys = Watched::load("a provider's keys", paths, || read(&path))?;
        Ok(Self::File { path, keys })
    }

    /// Verifies that the token is signed with one of the provider's keys.
    pub async fn verify(&self, token: &Token<'_>) -> Result<(), InvalidToken> {
        match self {
            Self::File { path, keys } => keys.current(|_| read(path)).verify(token),
            Self::Url(remote) => remote.verify(token).await,
        }
    }
}

fn read(path: &Path) -> Result<Keys, KeySetError> {
    let display_path = || path.display().to_string();
    let bytes = fs::read(path).map_err(|source| KeySetError::File {
        path: display_path(),
        source,
    })?;
    let keys = Keys::parse(&bytes).map_err(|source| KeySetError::Unreadable {
        path: display_path(),
        source,
    })?;
    log_loaded_keys(&keys, &display_path());
    Ok(keys)
}
