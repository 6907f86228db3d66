//! Errors and retries for broker requests.

use std::time::Duration;

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::Unavailable;

/// The timeout for one attempt of an API request. Long enough for an fsync on a busy disk, and short enough for
/// several attempts during a leader election.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for a read, including retries. Long enough for a leader election.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a request got no usable response.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum CallError {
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
    #[error("unexpected response: {0}")]
    UnexpectedResponse(String),
    #[error("JetStream error: {0}")]
    Api(ApiError),
}

/// An error response from JetStream.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, thiserror::Error)]
#[error("{description} ({code}, {err_code})")]
pub(super) struct ApiError {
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
            | Self::Forbidden(_)
            | Self::Client(_)
            | Self::UnexpectedResponse(_) => None,
        }
    }
}

impl Unavailable {
    /// Returns `true` if the broker rejected a write because of the storage limit of a server or of the account.
    pub fn is_storage_limit(&self) -> bool {
        /// "insufficient resources" and "resource limits exceeded for account"
        const CODES: [u16; 2] = [10023, 10002];
        let error = self.source.downcast_ref::<CallError>();
        let code = error.and_then(CallError::api_code);
        code.is_some_and(|code| CODES.contains(&code))
    }
}

/// Calls `attempt` repeatedly until it succeeds, fails permanently or the time limit elapses.
pub(super) async fn with_retries<T, F: Future<Output = Result<T, CallError>>>(
    time_limit: Duration,
    mut attempt: impl FnMut() -> F,
) -> Result<T, CallError> {
    let mut last = CallError::Timeout;
    let retries = async {
        let mut backoff = Backoff::default();
        loop {
            match attempt().await {
                Err(error) if error.is_transient() => last = error,
                done => return done,
            }
            backoff.wait().await;
        }
    };
    match timeout(time_limit, retries).await {
        Ok(done) => done,
        Err(_) => Err(last),
    }
}

/// Exponential backoff between attempts.
#[derive(Default)]
pub(super) struct Backoff(u32);

impl Backoff {
    pub async fn wait(&mut self) {
        self.0 = (self.0 + 1).min(6);
        tokio::time::sleep(Duration::from_millis(5 << self.0)).await;
    }
}

/// Decodes a response, which may be an error.
pub(super) fn parse_response<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CallError> {
    #[derive(Deserialize)]
    struct Failure {
        error: Option<ApiError>,
    }
    let parse_error = |error: serde_json::Error| CallError::UnexpectedResponse(error.to_string());
    // Look for the word `error` first, to avoid parsing every successful response twice. Nearly all responses are
    // append acknowledgments.
    let text = std::str::from_utf8(bytes)
        .map_err(|error| CallError::UnexpectedResponse(error.to_string()))?;
    if text.contains("\"error\"") {
        let failure: Failure = serde_json::from_str(text).map_err(parse_error)?;
        if let Some(error) = failure.error {
            return Err(CallError::Api(error));
        }
    }
    serde_json::from_str(text).map_err(parse_error)
}

/// Converts a duration to the JetStream API format.
pub(super) fn nanoseconds(duration: Duration) -> Value {
    json!(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}
