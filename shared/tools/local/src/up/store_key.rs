//! The key that encrypts the broker's store.
//!
//! nats-server starts even with a wrong key, and reports the streams as missing. The store therefore records a digest of
//! its key, which is checked before the server starts.

use std::{
    fs, io,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use contracts::canonical::{Digest, parsing::text::decode_text};
use journal::broker::STORE_KEY_VARIABLE;
use serde::{Deserialize, Serialize};
use storage::key_source;

use super::directory::{Directory, RUN, SOCKET, STORE};

const KEY_CHARS: RangeInclusive<usize> = 32..=1024;

/// The name of a store's [`KeyRecord`]. It is inside the store, so that both are replaced together.
pub(super) const RECORD: &str = "encryption.json";

#[derive(Clone)]
pub struct StoreKey {
    secret: String,
    pub(super) record: KeyRecord,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct KeyRecord {
    pub file: PathBuf,
    pub digest: Digest,
    #[serde(default)]
    pub is_piped: bool,
}

impl StoreKey {
    pub(super) fn read(file: &Path) -> Result<Self, Failure> {
        let invalid = |cause: String| {
            Failure::Usage(format!(
                "cannot use the store key `{}`: {cause}",
                file.display()
            ))
        };
        let is_piped = key_source::is_piped(file);
        let bytes = match key_source::read(file) {
            // The check below describes the expected content.
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => Vec::new(),
            read => read.map_err(|it| invalid(it.to_string()))?,
        };
        let text = decode_text(&bytes).unwrap_or_default();
        let secret = text.trim().to_owned();
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || "+/=_-".contains(it);
        if !KEY_CHARS.contains(&secret.len()) || !secret.chars().all(is_allowed) {
            let (min, max) = KEY_CHARS.into_inner();
            return Err(invalid(format!(
                "it must be one line of {min} to {max} hexadecimal or base64 characters, as from `openssl rand -hex 32`"
            )));
        }
        let digest = Digest::of_parts([b"cp.store-key.v1".as_slice(), secret.as_bytes()]);
        Ok(Self {
            secret,
            record: KeyRecord {
                file: resolve_directory(file).unwrap_or_else(|| file.to_owned()),
                digest,
                is_piped,
            },
        })
    }

    /// Returns the server's environment variable. Without quotes, the server would parse some keys as numbers.
    pub fn variable(&self) -> (&'static str, String) {
        (STORE_KEY_VARIABLE, format!("\"{}\"", self.secret))
    }

    /// Lets the services and the CLI read a piped key while this process runs, because it also encrypts the storage.
    pub(super) fn share(&self, directory: &Directory) -> anyhow::Result<()> {
        let socket = self.record.source(directory.root());
        if !self.record.is_piped || socket.exists() {
            return Ok(());
        }
        key_source::share(&socket, self.secret.clone())
            .with_context(|| format!("cannot create the socket `{}`", socket.display()))
    }

    pub(super) fn record_in(&self, store: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(store)
            .and_then(|()| write_private_json(&store.join(RECORD), &self.record))
            .context("cannot record which key encrypts the store")
    }
}

/// Removes `..` from a path. The file itself may be a link whose target changes, as in a Kubernetes secret.
fn resolve_directory(file: &Path) -> Option<PathBuf> {
    Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?))
}

/// `name` is the kind of key, for the error message.
pub(super) fn require_outside(
    directory: &Directory,
    name: &str,
    file: &Path,
) -> Result<(), Failure> {
    if file
        .canonicalize()
        .is_ok_and(|it| it.starts_with(directory.root()))
    {
        return Err(Failure::Usage(format!(
            "the {name} is inside the data directory, where it protects nothing: move it elsewhere"
        )));
    }
    Ok(())
}

impl KeyRecord {
    /// Returns `None` if the store in the data directory `data` is not encrypted.
    pub(super) fn of(data: &Path) -> anyhow::Result<Option<Self>> {
        read_json(&data.join(STORE).join(RECORD))
    }

    /// Returns the path from which other processes read the key. A rotation needs the sockets of two keys at once.
    pub(super) fn source(&self, data: &Path) -> PathBuf {
        if !self.is_piped {
            return self.file.clone();
        }
        let name = format!("key-{:.12}.{SOCKET}", self.digest.to_string());
        data.join(RUN).join(name)
    }

    /// Returns whether `path` is a pipe that supplies this key.
    pub(super) fn is_piped_through(&self, path: &Path) -> bool {
        key_source::is_piped(path)
            && StoreKey::read(path).is_ok_and(|it| it.record.digest == self.digest)
    }

    pub(super) fn key(&self) -> Result<StoreKey, Failure> {
        let problem = match StoreKey::read(&self.file) {
            Ok(key) if key.record.digest == self.digest => return Ok(key),
            Ok(_) => format!(
                "`{}` no longer contains the key that encrypts the store",
                self.file.display()
            ),
            Err(_) if self.is_piped => {
                return Err(Failure::Usage(
                    "the store's key was piped: pipe it again, as in `up --store-key <(COMMAND)`"
                        .to_owned(),
                ));
            }
            Err(failure) => failure.to_string(),
        };
        Err(Failure::Usage(format!(
            "{problem}\nput the current key back, or specify its new location with `--store-key`; to rotate it, \
             keep it in place and specify a second file"
        )))
    }
}
