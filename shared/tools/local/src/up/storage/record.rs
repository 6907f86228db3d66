//! The storage options that a data directory remembers.
//!
//! The broker records the storage that is in use, with absolute paths. This file adds which of them are defaults, and
//! so follow the data directory and its store key.

use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use journal::generation::{Binding, Location, Settings};
use ops::storage::{StorageArgs, check_key};
use serde::{Deserialize, Serialize};
use storage::key_source::is_piped;

use crate::up::{
    directory::{Directory, STORAGE},
    store_key::{KeyRecord, require_outside},
};

const FILE: &str = Binding::DATA_DIRECTORY_FILE;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record {
    /// The data directory's path when this was saved.
    directory: PathBuf,
    /// Absent for the directory's own storage.
    pub location: Option<Location>,
    /// If absent, the store key applies.
    key_file: Option<PathBuf>,
    credentials_file: Option<PathBuf>,
    /// The generations that were in use before a change that is not complete yet.
    pub replaced: Vec<Binding>,
}

impl Record {
    /// Without the file, the broker's settings stay in effect.
    pub fn load(directory: &Directory, current: Option<&Binding>) -> anyhow::Result<Self> {
        match (read_json(&directory.root().join(FILE))?, current) {
            (Some(record), _) => Ok(record),
            (None, Some(current)) => Self::inferred(directory, current.settings.clone()),
            (None, None) => Ok(Self::default()),
        }
    }

    /// Treats each setting that equals its default as unspecified.
    pub fn inferred(directory: &Directory, mut settings: Settings) -> anyhow::Result<Self> {
        if let Some(key) = KeyRecord::of(directory.root())? {
            let source = key.source(directory.root());
            let is_store_key = |it: &mut PathBuf| {
                is_same_file(it, &key.file) || *it == source || key.is_piped_through(it)
            };
            settings.key_file.take_if(is_store_key);
        }
        Ok(Self::new(directory, settings))
    }

    fn new(directory: &Directory, settings: Settings) -> Self {
        Self {
            directory: directory.root().to_owned(),
            location: Some(settings.location).filter(|it| !is_own(directory, it)),
            key_file: settings.key_file,
            credentials_file: settings.credentials_file,
            replaced: Vec::new(),
        }
    }

    pub fn with(&self, directory: &Directory, args: &StorageArgs) -> Self {
        Self {
            replaced: self.replaced.clone(),
            ..Self::new(directory, args.applied_to(self.specified(directory.root())))
        }
    }

    /// Applies the defaults, and checks the key.
    pub fn settings(&self, directory: &Directory) -> Result<Settings, Failure> {
        let root = directory.root();
        let mut settings = self.specified(root);
        match &settings.key_file {
            Some(file) => require_outside(directory, "storage key", file)?,
            None => settings.key_file = KeyRecord::of(root)?.map(|it| it.source(root)),
        }
        if let Some(file) = settings.key_file.as_deref().filter(|it| is_piped(it)) {
            return Err(Failure::Usage(format!(
                "each service reads the storage's key, but `{}` is not a regular file: specify one with `--storage-key`, or pipe the key to `--store-key`",
                file.display()
            )));
        }
        check_key(&settings).map_err(|failure| {
            Failure::Usage(format!(
                "{failure}\nput the key there, or specify its location with `--storage-key`"
            ))
        })?;
        Ok(settings)
    }

    /// Returns the data directory that this one was copied from, if both specify the same storage.
    pub fn shared_with(&self, directory: &Directory) -> Option<&Path> {
        if self.location.is_none() || is_same_file(&self.directory, directory.root()) {
            return None;
        }
        let original: Self = read_json(&self.directory.join(FILE)).ok()??;
        (original.location == self.location).then_some(&self.directory)
    }

    pub fn save(&self, directory: &Directory) -> anyhow::Result<()> {
        let file = directory.root().join(FILE);
        if read_json::<Self>(&file)?.as_ref() == Some(self) {
            return Ok(());
        }
        write_private_json(&file, self)
            .with_context(|| format!("cannot write `{}`", file.display()))
    }

    fn specified(&self, root: &Path) -> Settings {
        let own = Location::Directory(root.join(STORAGE));
        Settings {
            location: self.location.clone().unwrap_or(own),
            key_file: self.key_file.clone(),
            credentials_file: self.credentials_file.clone(),
        }
    }
}

/// Returns the storage of the data directory at the absolute path `root`, which may be in use or damaged.
/// The caller must supply a key that was piped.
pub fn of_directory(root: &Path) -> Result<Option<Settings>, Failure> {
    let Some(record) = read_json::<Record>(&root.join(FILE))? else {
        return Ok(None);
    };
    let mut settings = record.specified(root);
    if settings.key_file.is_none() {
        let key = KeyRecord::of(root)?.filter(|it| !it.is_piped);
        settings.key_file = key.map(|it| it.file);
    }
    Ok(Some(settings))
}

/// Recognizes the default storage by any path, and before it exists.
fn is_own(directory: &Directory, location: &Location) -> bool {
    let Location::Directory(path) = location else {
        return false;
    };
    let own = directory.storage();
    let is_in_root = path
        .parent()
        .is_some_and(|it| is_same_file(it, directory.root()));
    is_same_file(path, &own) || (is_in_root && path.file_name() == own.file_name())
}

fn is_same_file(left: &Path, right: &Path) -> bool {
    let identity = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    identity(left).is_some_and(|it| Some(it) == identity(right))
}
