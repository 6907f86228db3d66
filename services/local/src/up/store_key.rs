//! The key that encrypts the broker's store.
//!
//! nats-server starts even with a wrong key, and reports the streams as missing. The store therefore records a digest of
//! its key, which is checked before the server starts.

use std::{
    fs::{self, File},
    io::Read as _,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private_json};
use contracts::canonical::{Digest, parsing::text::decode_text};
use journal::broker::STORE_KEY_VARIABLE;
use serde::{Deserialize, Serialize};

use super::{
    child::Children,
    directory::read_json,
    setup::LocalSetup,
    store_copy::{self, Store, StoreCopy},
};

const KEY_CHARS: RangeInclusive<usize> = 32..=1024;
const FILE_BYTES_MAX: u64 = 8192;

/// The name of a store's [`KeyRecord`]. It is inside the store, so that both are replaced together.
const RECORD: &str = "encryption.json";

#[derive(Clone)]
pub struct StoreKey {
    secret: String,
    record: KeyRecord,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct KeyRecord {
    file: PathBuf,
    digest: Digest,
}

impl StoreKey {
    fn read(file: &Path) -> Result<Self, Failure> {
        let invalid = |cause: String| {
            Failure::Usage(format!(
                "cannot use the store key `{}`: {cause}",
                file.display()
            ))
        };
        let mut bytes = Vec::new();
        File::open(file)
            .and_then(|it| it.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
            .map_err(|it| invalid(it.to_string()))?;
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
            },
        })
    }

    /// Returns the server's environment variable. Without quotes, the server would parse some keys as numbers.
    pub fn variable(&self) -> (&'static str, String) {
        (STORE_KEY_VARIABLE, format!("\"{}\"", self.secret))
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

impl KeyRecord {
    fn key(&self) -> Result<StoreKey, Failure> {
        let problem = match StoreKey::read(&self.file) {
            Ok(key) if key.record.digest == self.digest => return Ok(key),
            Ok(_) => format!(
                "`{}` no longer contains the key that encrypts the store",
                self.file.display()
            ),
            Err(failure) => failure.to_string(),
        };
        Err(Failure::Usage(format!(
            "{problem}\nput the current key back, or specify its new location with `--store-key`; to rotate it, \
             keep it in place and specify a second file"
        )))
    }
}

/// Converts the store to the requested key if necessary, and returns the key that opens it.
pub(super) async fn prepare(
    setup: &LocalSetup<'_>,
    binary: &Path,
    store: &Path,
    children: &Children,
) -> Result<Option<StoreKey>, Failure> {
    if store_copy::is_abandoned(store) {
        setup.screen.note(
            "store",
            "an interrupted erasure or key change was discarded; the data is unchanged",
        );
    }
    if store_copy::is_committed(store) {
        setup
            .screen
            .note("store", "completing an interrupted erasure or key change");
    }
    store_copy::recover(store)?;
    let recorded: Option<KeyRecord> = read_json(&store.join(RECORD))?;
    let current = || recorded.as_ref().map(KeyRecord::key).transpose();
    let wanted = match &setup.args.store_key {
        Some(option) => option.file()?.as_deref().map(StoreKey::read).transpose()?,
        None => current()?,
    };
    if let Some(key) = &wanted {
        if key
            .record
            .file
            .canonicalize()
            .is_ok_and(|it| it.starts_with(setup.directory.root()))
        {
            return Err(Failure::Usage("the store key is inside the data directory, where it protects nothing: move it elsewhere".to_owned()));
        }
        setup.settings.save_format(setup.directory, true)?;
    }
    if store.exists()
        && recorded.as_ref().map(|it| it.digest) != wanted.as_ref().map(|it| it.record.digest)
    {
        let copy = StoreCopy {
            directory: setup.directory,
            from: &Store::new(setup, binary, store, current()?)?,
            to: wanted.clone(),
        };
        setup
            .screen
            .note("store", "copying all streams to change their encryption");
        Box::pin(copy.replace(None, children)).await?;
        if let Some(old) = &recorded {
            setup.screen.note(
                "store",
                &format!(
                    "the previous key in {} is no longer needed",
                    old.file.display()
                ),
            );
        }
    }
    if let Some(key) = &wanted {
        key.record_in(store)?;
        let file = key.record.file.display();
        setup.screen.note(
            "store",
            &format!(
                "encrypted with the key in {file}; the read model and backups are not encrypted"
            ),
        );
    } else if recorded.is_some() {
        setup.settings.save_format(setup.directory, false)?;
        setup.screen.note("store", "no longer encrypted");
    }
    Ok(wanted)
}
