//! Why an operation on the log's storage failed.

use connection::{Unavailable, call_error::CallError};
use storage::Location;

use super::Loss;
use crate::{archive::ArchiveError, format_error_chain, object::ObjectError};

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("the log has no storage")]
    Unbound,
    #[error("`{file}` is missing from the storage `{location}`")]
    Missing {
        location: Box<Location>,
        file: String,
    },
    #[error("`{file}` in the storage `{location}` is corrupt")]
    Corrupt {
        location: Box<Location>,
        file: String,
    },
    #[error("the storage `{location}` {problem}")]
    WrongKey {
        location: Box<Location>,
        problem: &'static str,
    },
    #[error("the storage `{0}` was written by a newer version: upgrade `controlplane`")]
    Newer(Box<Location>),
    #[error("the storage `{0}` contains no complete backup")]
    NoBackup(Box<Location>),
    #[error(
        "the storage `{0}` belongs to another installation: restore from it, or choose another location"
    )]
    Foreign(Box<Location>),
    #[error("{0}")]
    Fenced(String),
    #[error(
        "the storage `{0}` has events that the broker lacks, so it is not overwritten: restore from it, or choose \
         another location"
    )]
    Diverged(Box<Location>),
    #[error(
        "the broker has lost its newest events, which the backup has: run `controlplane restore`; to continue without \
         them, start the projector without its database"
    )]
    Lost(Loss),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error(transparent)]
    Broker(#[from] CallError),
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Object(#[from] ObjectError),
}

impl From<StorageError> for CallError {
    fn from(error: StorageError) -> Self {
        Self::Storage(format_error_chain(&error))
    }
}

impl From<StorageError> for ArchiveError {
    fn from(error: StorageError) -> Self {
        if let StorageError::Archive(error) = error {
            return error;
        }
        Unavailable::new("archive to the storage", CallError::from(error)).into()
    }
}

impl StorageError {
    /// Returns whether the storage responded, but without an intact file.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Missing { .. } | Self::Corrupt { .. })
    }

    /// Returns whether the backup has events that the broker lacks.
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Lost(_) | Self::Diverged(_))
    }
}
