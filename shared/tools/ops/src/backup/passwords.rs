//! The broker passwords of `up`.
//!
//! A client can have its own copy, or read the data directory's file, and the broker accepts one password for each user.
//! A restore therefore needs the passwords themselves. A backup has them only in encrypted form.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use auth::{
    seal::{Purpose, Seal},
    secret::Secret,
};
use client::secrets::write_private;
use contracts::{caller::caller_name, canonical::Digest};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};

use crate::users::{Callers, EVENTS_READER, Passwords, WORKER, WORKER_PREFIX, password_file};

/// The file of a full backup that has the passwords.
pub const FILE: &str = "passwords.json";

/// The file beside the passwords of `up` that has its checkpoint key.
const CHECKPOINT_KEY: &str = "checkpoints.pem";

/// The content of each password file, by its name.
type Files = BTreeMap<String, String>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedPasswords {
    /// The original's directory, which may still have its checkpoint key.
    directory: PathBuf,
    content: Content,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Content {
    /// In a storage that encrypts all of its files.
    Plain(Files),
    /// Encrypted with a key that is derived from the checkpoint key.
    Sealed(String),
}

impl SavedPasswords {
    /// Returns the files that [`Self::collect`] reads.
    pub fn files(passwords: &Passwords) -> Vec<PathBuf> {
        let entries = fs::read_dir(&passwords.0).into_iter().flatten().flatten();
        let files = entries.map(|it| it.path());
        files
            .filter(|it| it.extension().is_some_and(|it| it == "password"))
            .collect()
    }

    /// Returns `None` if there is nothing to encrypt them with.
    pub fn collect(passwords: &Passwords, is_encrypted: bool) -> Option<Self> {
        let mut files = Files::new();
        for path in Self::files(passwords) {
            // A revocation can delete a file at any time.
            if let Ok(password) = fs::read_to_string(&path) {
                files.insert(path.file_name()?.to_str()?.to_owned(), password);
            }
        }
        let content = if is_encrypted {
            Content::Plain(files)
        } else {
            let seal = seal(&passwords.0)?;
            Content::Sealed(seal.seal(Purpose::BrokerPasswords, &files, System.random_bytes())?)
        };
        Some(Self {
            directory: std::path::absolute(&passwords.0).ok()?,
            content,
        })
    }

    /// Writes the passwords of the workers, the events' reader and `callers`. Returns `false` without the key.
    pub fn restore(&self, passwords: &Passwords, callers: &Callers) -> anyhow::Result<bool> {
        let callers = callers
            .iter()
            .map(|(workspace, id)| caller_name(workspace, id));
        let callers: BTreeSet<_> = callers.map(|it| password_file(&it)).collect();
        self.write(passwords, |file, user| {
            callers.contains(file) || is_shared_user(user)
        })
    }

    /// Writes the passwords of all users that belong to no principal, which a joined broker still expects.
    pub fn restore_services(&self, passwords: &Passwords) -> anyhow::Result<bool> {
        // Only the user of a principal contains a dot.
        self.write(passwords, |_, user| !user.contains('.'))
    }

    fn write(
        &self,
        passwords: &Passwords,
        is_wanted: impl Fn(&str, &str) -> bool,
    ) -> anyhow::Result<bool> {
        let files = match &self.content {
            Content::Plain(files) => Some(files.clone()),
            Content::Sealed(text) => [&passwords.0, &self.directory]
                .into_iter()
                .find_map(|it| seal(it)?.open(Purpose::BrokerPasswords, text)),
        };
        let Some(files) = files else {
            return Ok(false);
        };
        for (name, password) in files {
            let user = name.strip_suffix(".password");
            if !name.contains('/') && user.is_some_and(|it| is_wanted(&name, it)) {
                let file = passwords.0.join(name);
                write_private(&file, password.as_bytes())
                    .with_context(|| format!("cannot write `{}`", file.display()))?;
            }
        }
        Ok(true)
    }
}

/// Returns whether clients connect as this user, which belongs to no principal.
fn is_shared_user(user: &str) -> bool {
    let workspace = user.strip_prefix(WORKER_PREFIX);
    [WORKER, EVENTS_READER].contains(&user)
        || workspace.is_some_and(|it| it.parse::<contracts::ids::WorkspaceId>().is_ok())
}

fn seal(directory: &Path) -> Option<Seal> {
    let key = crate::keys::read_key(&directory.join(CHECKPOINT_KEY)).ok()?;
    let secret = Digest::of_parts([b"broker passwords".as_slice(), key.as_bytes()]);
    Seal::parse(&Secret::new(&secret.to_string())).ok()
}
