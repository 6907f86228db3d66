//! The error for a request whose outcome is unknown.

use std::error::Error;

use crate::call_error::CallError;

/// The broker did not complete a request in time. The outcome is unknown: for example, an append that fails with
/// this error may still be stored.
#[derive(Debug, thiserror::Error)]
#[error("cannot {operation}{}", if self.is_storage_failure() { "" } else { ": no usable response from the broker" })]
pub struct Unavailable {
    operation: String,
    permanent: bool,
    #[source]
    source: Box<dyn Error + Send + Sync>,
}

impl Unavailable {
    pub fn new(doing: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self {
            operation: doing.into(),
            permanent: false,
            source: source.into(),
        }
    }

    /// Marks the error as permanent: the broker will return the same response until an operator intervenes.
    #[must_use]
    pub fn permanent(self, is_permanent: bool) -> Self {
        Self {
            permanent: is_permanent,
            ..self
        }
    }

    /// Returns `true` if retrying cannot succeed until an operator intervenes.
    pub fn is_permanent(&self) -> bool {
        self.permanent
    }

    /// Returns `true` if the log's storage failed, and not the broker.
    pub fn is_storage_failure(&self) -> bool {
        matches!(self.source.downcast_ref(), Some(CallError::Storage(_)))
    }

    /// Returns `true` if the broker rejected a write because of the storage limit of a server or of the account.
    pub fn is_storage_limit(&self) -> bool {
        /// "insufficient resources" and "resource limits exceeded for account"
        const CODES: [u16; 2] = [10023, 10002];
        let error = self.source.downcast_ref::<CallError>();
        let code = error.and_then(CallError::api_code);
        code.is_some_and(|code| CODES.contains(&code))
    }
}
