//! Why a credential is unavailable.

use std::fmt::Display;

use contracts::step_error::StepError;
use worker::Failure;

use crate::{file::BridgeFileError, store::StoreError};

/// An error in obtaining credentials, which prevents the request from being sent. The message contains no secrets.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct CredentialsError {
    message: String,
    pub(crate) cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Transient,
    Permanent,
    /// The authorization server does not accept the client's ID or secret.
    ClientRejected,
    /// Only a new sign-in or a new key can help.
    Expired,
}

impl Cause {
    pub fn transient_if(is_transient: bool) -> Self {
        if is_transient {
            Self::Transient
        } else {
            Self::Permanent
        }
    }

    pub fn error(self, message: impl Display) -> CredentialsError {
        CredentialsError {
            message: message.to_string(),
            cause: self,
        }
    }
}

impl CredentialsError {
    /// Returns whether a retry can succeed without a configuration change.
    pub fn is_transient(&self) -> bool {
        self.cause == Cause::Transient
    }

    /// Returns the step failure, which reports that the action was not performed.
    pub fn failure(&self) -> Failure {
        if self.cause == Cause::Expired {
            return Failure::of(StepError::ConnectionExpired, self.message.clone());
        }
        Failure {
            retryable: self.is_transient(),
            ..Failure::of(StepError::CredentialsUnavailable, self.message.clone())
        }
    }
}

impl From<BridgeFileError> for CredentialsError {
    fn from(error: BridgeFileError) -> Self {
        // A secret file can be missing or incomplete while it is being rotated.
        Cause::Transient.error(error)
    }
}

impl From<StoreError> for CredentialsError {
    fn from(error: StoreError) -> Self {
        Cause::Transient.error(error)
    }
}
