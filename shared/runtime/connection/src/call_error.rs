//! The errors of requests to the broker itself.

use serde::Deserialize;

/// Why a request got no usable response.
#[derive(Debug, Clone, thiserror::Error)]
pub enum CallError {
    #[error("the request timed out")]
    Timeout,
    #[error("no responders: JetStream is not ready")]
    NoResponders,
    #[error("the connection was lost during the operation")]
    Reconnected,
    /// The consumer has terminated. A new consumer can resume from the same position.
    #[error("the consumer has terminated: {0}")]
    ConsumerTerminated(String),
    /// The message was purged in the meantime, or the broker cannot read it.
    #[error("the broker cannot find the stored message")]
    MessageNotFound,
    #[error(
        "{0}: the broker configuration does not match this version or this user; regenerate it with \
         `controlplane broker-config` and reload the broker"
    )]
    Forbidden(String),
    #[error("{0}")]
    Client(String),
    /// The broker refers to data in the storage, which cannot be read.
    #[error("{0}")]
    Storage(String),
    #[error("unexpected response: {0}")]
    UnexpectedResponse(String),
    #[error("JetStream error: {0}")]
    Api(ApiError),
}

/// An error response from JetStream.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, thiserror::Error)]
#[error("{description} ({code}, {err_code})")]
pub struct ApiError {
    pub code: u16,
    #[serde(default)]
    pub err_code: u16,
    #[serde(default)]
    pub description: String,
}

impl CallError {
    /// Returns `true` if the same request may succeed when retried.
    pub fn is_transient(&self) -> bool {
        /// "no suitable peers for placement". This is transient, because the cluster treats a newly started server
        /// as absent until that server reports in.
        const NO_PEERS: u16 = 10005;
        match self {
            Self::Timeout
            | Self::NoResponders
            | Self::Reconnected
            | Self::ConsumerTerminated(_)
            | Self::Storage(_)
            | Self::MessageNotFound => true,
            Self::Api(error) => {
                matches!(error.code, 408 | 429 | 500 | 503) || error.err_code == NO_PEERS
            }
            Self::Forbidden(_) | Self::Client(_) | Self::UnexpectedResponse(_) => false,
        }
    }

    pub fn api_code(&self) -> Option<u16> {
        match self {
            Self::Api(error) => Some(error.err_code),
            Self::Timeout
            | Self::NoResponders
            | Self::Reconnected
            | Self::ConsumerTerminated(_)
            | Self::MessageNotFound
            | Self::Storage(_)
            | Self::Forbidden(_)
            | Self::Client(_)
            | Self::UnexpectedResponse(_) => None,
        }
    }
}
