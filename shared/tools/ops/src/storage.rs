//! The options that specify a storage, which holds the archive and the continuous backup.

use std::{
    io,
    path::{Path, PathBuf},
};

use client::failure::Failure;
use edge::config::archive;
use journal::{
    generation::{Binding, Location, Settings, StorageError},
    jetstream::StorageAdmin,
};

use storage::Storage;

use crate::{broker::BrokerSettings, log::connection_error, users::INSTALLER};

/// The value that removes a file from the current settings.
const OFF: &str = "off";

#[derive(Debug, Clone, Default, clap::Args)]
pub struct StorageArgs {
    /// Directory or `s3://BUCKET/PREFIX` for the archive and the continuous backup
    #[arg(long, value_name = "LOCATION")]
    pub storage: Option<Location>,
    /// Key that encrypts the storage
    #[arg(long, value_name = "FILE", value_parser = parse_file)]
    pub storage_key: Option<PathBuf>,
    /// The bucket's `AWS_*` variables [default: the environment]
    #[arg(long, value_name = "FILE", value_parser = parse_file)]
    pub storage_credentials: Option<PathBuf>,
}

impl StorageArgs {
    pub fn is_specified(&self) -> bool {
        self.storage.is_some() || self.storage_key.is_some() || self.storage_credentials.is_some()
    }

    /// Returns `None` without `--storage`.
    pub fn settings(&self) -> Option<Settings> {
        Some(self.applied_to(self.storage.clone()?.into()))
    }

    /// Overrides the settings that these options specify.
    pub fn applied_to(&self, current: Settings) -> Settings {
        let file = |option: Option<&Path>, current| match option {
            Some(file) if file == Path::new(OFF) => None,
            Some(file) => Some(file.to_owned()),
            None => current,
        };
        Settings {
            location: self.storage.clone().unwrap_or(current.location),
            key_file: file(self.storage_key.as_deref(), current.key_file),
            credentials_file: file(
                self.storage_credentials.as_deref(),
                current.credentials_file,
            ),
        }
    }
}

/// Connects as the installer and the archiver.
pub async fn admin(broker: &BrokerSettings) -> Result<StorageAdmin, Failure> {
    let installer = broker.required_options(INSTALLER)?;
    let archiver = broker.required_options(archive::USER)?;
    Box::pin(StorageAdmin::connect(&installer, &archiver))
        .await
        .map_err(connection_error)
}

/// Distinguishes wrong options from other failures.
pub fn failure(error: StorageError) -> Failure {
    let is_usage = matches!(
        error,
        StorageError::WrongKey { .. } | StorageError::Storage(storage::Error::Settings(_))
    );
    if is_usage {
        Failure::Usage(error.to_string())
    } else {
        Failure::Other(error.into())
    }
}

/// Fails if the settings specify a key file that is missing or invalid.
pub fn check_key(settings: &Settings) -> Result<(), Failure> {
    let opened = storage::Cipher::open(settings);
    opened.map(drop).map_err(|error| failure(error.into()))
}

pub fn describe(settings: &Settings) -> String {
    match &settings.key_file {
        Some(key) => format!(
            "{}, encrypted with the key in {}",
            settings.location,
            key.display()
        ),
        None => format!("{}, not encrypted", settings.location),
    }
}

/// Returns a warning if the archive was copied to another location. With the same generation, nothing was copied, and
/// both locations may lead to the same files.
pub fn remaining_copy(old: &Binding, new: &Binding) -> Option<String> {
    let location = &old.settings.location;
    (old.generation != new.generation && *location != new.settings.location).then(|| {
        format!("the previous storage `{location}` keeps its copy of the log, which erasures do not cover: delete it once nothing uses it")
    })
}

/// Other processes read the file, so its path must be absolute.
fn parse_file(text: &str) -> io::Result<PathBuf> {
    match text {
        OFF => Ok(OFF.into()),
        path => std::path::absolute(path),
    }
}

/// Returns a warning if the storage cannot keep two projectors apart. Other errors are reported where it is used.
pub async fn feature_warning(settings: &Settings) -> Option<String> {
    let storage = Storage::open(settings).ok()?;
    let is_ignored = storage.ignores_conditional_writes().await.ok()?;
    is_ignored.then(|| {
        format!(
            "`{}` ignores conditional writes (`If-None-Match`), so two projectors could overwrite each other's backup: run only one, or use another server",
            settings.location
        )
    })
}
