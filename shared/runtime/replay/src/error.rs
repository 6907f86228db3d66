//! Errors that prevent replaying a log.

use contracts::ids::{ExecutionId, WorkspaceId};
use journal::{Unavailable, tail::TailError};

use crate::{
    export::{ExportError, erasure_watch::Interrupted, file::FileError},
    remote::RemoteError,
};

#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("execution `{execution}` not found in workspace `{workspace}`")]
    NotFound {
        workspace: WorkspaceId,
        execution: ExecutionId,
    },
    #[error("cannot read the log")]
    Log(#[source] ExportError),
    #[error("cannot follow the execution")]
    Tail(#[from] TailError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Remote(RemoteError),
    #[error(transparent)]
    Interrupted(#[from] Interrupted),
}

impl ReplayError {
    /// Returns true if the broker did not respond. All other errors are caused by the request.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::Log(ExportError::Read(_) | ExportError::Tail(TailError::Unavailable(_)))
            | Self::Tail(TailError::Unavailable(_)) => true,
            Self::Log(_)
            | Self::Tail(TailError::BeyondEnd { .. })
            | Self::NotFound { .. }
            | Self::File(_)
            | Self::Interrupted(_)
            | Self::Remote(_) => false,
        }
    }
}

impl From<ExportError> for ReplayError {
    fn from(error: ExportError) -> Self {
        Self::Log(error)
    }
}

impl From<Unavailable> for ReplayError {
    fn from(error: Unavailable) -> Self {
        Self::Log(error.into())
    }
}
